/**
 * The disk redundancy checker (I24). While the host considers a disk safe to lose, the nodes on the
 * other disks must hold every acknowledged write. This guarantee covers keys that have a replica
 * node on every disk.
 */
import { decodeVersionSet } from '../../core/clock/version-set.ts';
import { describeKey } from '../../core/protocol/describe.ts';
import { plannedDiskOf } from '../plan/disks.ts';
import type { SharedRun } from './checked-run.ts';
import { writeNames } from './timeline.ts';

export function checkDiskRedundancy({ world, plan, keys, oracle, model, report }: SharedRun): void {
  if (world.diskWatch === null) return;
  const disks = new Set(world.nodes.map((node) => plannedDiskOf(plan, node)!));
  for (const disk of disks) {
    const others = world.nodes.filter((node) => plannedDiskOf(plan, node) !== disk);
    if (others.length === 0 || !others.every((node) => world.isUp(node))) continue;
    if (!world.diskWatch.cover.canLose(disk)) continue;
    for (const { key, partition, bucket } of keys) {
      if (bucket.replication.n < plan.disks! || !model.isIntact(partition)) continue;
      const sets = others
        .flatMap((node) => [
          world.store(node).get(partition, key),
          world.node(node).hints.read(partition, key),
        ])
        .flatMap((record) => (record instanceof Uint8Array ? [decodeVersionSet(record)] : []));
      const missing = oracle.missingFrom(key, sets);
      if (missing.length === 0) continue;
      report(
        'I24 disks',
        `${describeKey(key)}: only ${disk} holds ${writeNames(missing)}, although that disk is considered safe to lose`,
      );
      return;
    }
  }
}
