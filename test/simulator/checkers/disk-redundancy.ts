/**
 * The disk redundancy checker (I24). While the host considers a disk safe to lose, the nodes on the
 * other disks must hold every acknowledged write, or its intent. This guarantee covers keys that have a replica
 * node on every disk.
 */
import {
  type ActorAddress,
  INTENT_PREFIX,
  type PartitionId,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { newestSequenceNumber } from '../../../lib/core/clock/sequenced-record.ts';
import { decodeVersionSet } from '../../../lib/core/clock/version-set.ts';
import { describeKey } from '../../../lib/core/protocol/describe.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import type { SharedRun } from '../../../lib/simulator/model-host/checkers/checked-run.ts';
import { writeNames } from '../../../lib/simulator/model-host/checkers/timeline.ts';
import { plannedDiskOf } from '../../../lib/simulator/model-host/plan/disks.ts';
import { intendedOn } from './deferred-checker.ts';

/** The acknowledged writes of a key that some nodes lack. */
interface MissingWrites {
  readonly key: RecordKey;
  readonly names: string;
}

export function checkDiskRedundancy(run: SharedRun): void {
  const { world, plan, report } = run;
  if (world.diskWatch === null) return;
  const disks = new Set(world.nodes.map((node) => plannedDiskOf(plan, node)!));
  for (const disk of disks) {
    const others = world.nodes.filter((node) => plannedDiskOf(plan, node) !== disk);
    if (others.length === 0 || !others.every((node) => world.isUp(node))) continue;
    if (!world.diskWatch.cover.canLose(disk)) continue;
    const missing = missingFromBuckets(run, others) ?? missingFromMap(run, others);
    if (missing === null) continue;
    report(
      'I24 disks',
      `${describeKey(missing.key)}: only ${disk} holds ${missing.names}, although that disk is considered safe to lose`,
    );
    return;
  }
}

function missingFromBuckets(run: SharedRun, nodes: readonly ActorAddress[]): MissingWrites | null {
  const { plan, keys, oracle, model } = run;
  for (const { key, partition, bucket } of keys) {
    if (bucket.replication.n < plan.disks! || !model.isIntact(partition)) continue;
    const sets = recordsOn(run, nodes, partition, key).map((record) => decodeVersionSet(record));
    const missing = oracle.missingFrom(key, sets);
    if (missing.length > 0) return { key, names: writeNames(missing) };
  }
  return null;
}

function missingFromMap(run: SharedRun, nodes: readonly ActorAddress[]): MissingWrites | null {
  const { world, plan, acknowledgedItems, model } = run;
  if (plan.n < plan.disks! || !plan.isWithinModel) return null;
  if (!model.isIntact(partitionOf(world.ring, INTENT_PREFIX))) return null;
  for (const { recordKey: key, partition, sequenceNumber } of acknowledgedItems.values()) {
    if (!model.isIntact(partition)) continue;
    const records = recordsOn(run, nodes, partition, key);
    if (records.some((record) => newestSequenceNumber(record) >= sequenceNumber)) continue;
    const hasIntent = (node: ActorAddress): boolean =>
      intendedOn(world, node).some(
        ({ location, write }) =>
          location.recordKey === key && write.sequenceNumber >= sequenceNumber,
      );
    if (nodes.some(hasIntent)) continue;
    return { key, names: `the write with sequence number ${sequenceNumber}` };
  }
  return null;
}

/** Returns the records and hints that the nodes have for a key. */
function recordsOn(
  { world }: SharedRun,
  nodes: readonly ActorAddress[],
  partition: PartitionId,
  key: RecordKey,
): Uint8Array[] {
  return nodes
    .flatMap((node) => [
      world.store(node).get(partition, key),
      world.node(node).hints.read(partition, key),
    ])
    .filter((record) => record instanceof Uint8Array);
}
