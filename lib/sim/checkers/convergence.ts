/**
 * I4: all owners of a key come to hold the same bytes, no other node holds any, and no hints are
 * left. Nodes must get there by hinted handoff, anti-entropy and scrubs alone (Dynamo §4.6, §4.7):
 * nobody reads meanwhile, because read repair would hide a failure of theirs.
 *
 * I17, where a plan asks for it: deleted keys are collected as long as all nodes are up.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../core/base/address.ts';
import { decodeVersionSet, isDeleted, mergeRecords } from '../../core/clock/version-set.ts';
import { describeAddress, describeKey, describeRecord } from '../../core/protocol/describe.ts';
import { CORRUPT, type StoredRecord } from '../../core/store/contract.ts';
import type { LocatedKey } from '../plan/buckets.ts';
import { areReplicasEqual } from '../world/stored-keys.ts';
import type { World } from '../world/world.ts';
import { type CheckedRun, waitFor } from './checked-run.ts';

/**
 * Copies become equal within this time, plus the time that this many comparisons of a node and two
 * scrubs take.
 */
const CONVERGE_MS_MAX = 120_000;
const COMPARISON_COUNT_MAX = 64;

/** Deleted keys are collected within this time and this many attempts. */
const COLLECT_MS_MAX = 60_000;
const COLLECTION_COUNT_MAX = 64;

export class Convergence {
  private readonly run: CheckedRun;
  /** The greatest N of all buckets. */
  private readonly factorMax: number;

  constructor(run: CheckedRun) {
    this.run = run;
    this.factorMax = Math.max(...run.keys.map(({ bucket }) => bucket.replication.n));
  }

  /** Counts the runs in which background work has something to do when the faults end. */
  countDivergence(): void {
    const { keys, sometimes } = this.run;
    sometimes('invariants: replicas differed at rest', !keys.every(this.isEqualEverywhere));
    sometimes('invariants: a hint was left at rest', this.hintCount > 0);
    const hasDeleted = keys.some((located) => this.hasTombstone(located));
    sometimes('invariants: a deleted key was left at rest', hasDeleted);
  }

  /** I4. */
  awaitConvergence(): void {
    const { run } = this;
    const { world, keys, plan, isOver, report } = run;
    const { antiEntropyMs, scrubPeriodMs } = plan;
    const boundMs = CONVERGE_MS_MAX + COMPARISON_COUNT_MAX * antiEntropyMs + 2 * scrubPeriodMs;
    const isConverged = () => this.hintCount === 0 && keys.every(this.isEqualEverywhere);
    if (waitFor(run, boundMs, isConverged) || isOver()) return;
    const different = keys.find((located) => !this.isEqualEverywhere(located));
    if (different === undefined) {
      report('I4 convergence', `${this.hintCount} hints were never delivered`);
      return;
    }
    const records = world
      .recordsOf(different.partition, different.key)
      .map(({ node, record }) => `${describeAddress(node)} ${textOf(record)}`);
    const text = `the replicas of ${describeKey(different.key)} did not converge: ${records.join(', ')}`;
    report('I4 convergence', text);
  }

  /** I17 of deletes. */
  awaitTombstoneGc(): void {
    const { run } = this;
    const { keys, plan, isOver, report } = run;
    const left = () => keys.filter((located) => this.hasTombstone(located));
    const boundMs = COLLECT_MS_MAX + COLLECTION_COUNT_MAX * plan.collectMs;
    if (waitFor(run, boundMs, () => left().length === 0) || isOver()) return;
    const names = left().map(({ key }) => describeKey(key));
    report(
      'I17 liveness',
      `tombstones were not garbage collected within ${boundMs} ms: ${names.join(', ')}`,
    );
  }

  /** Some node has a record of the key with nothing but tombstones. */
  private hasTombstone({ key, partition }: LocatedKey): boolean {
    return this.run.world.recordsOf(partition, key).some(({ record }) => isTombstone(record));
  }

  private get hintCount(): number {
    const { world } = this.run;
    const up = world.nodes.filter((node) => world.isUp(node));
    return up.reduce((sum, node) => sum + world.node(node).hints.count, 0);
  }

  private readonly isEqualEverywhere = ({ key, partition, bucket }: LocatedKey): boolean => {
    const { world } = this.run;
    const owners = world.preferenceLists.of(partition, bucket.replication.n);
    const records = world.recordsOf(partition, key);
    // A damaged record does not tell the N of its bucket. So a node keeps it that would be an owner
    // by any N.
    const keepers = world.preferenceLists.of(partition, this.factorMax);
    const isStray = records.some(({ node, record }) => {
      return record !== null && !(record === CORRUPT ? keepers : owners).includes(node);
    });
    if (isStray) return false;
    const replicas = records.filter(({ node }) => owners.includes(node));
    return areReplicasEqual(replicas.map(({ record }) => record));
  };
}

/** All readable copies of a key at some nodes, merged into one; `null` if there is none. */
export function mergeReplicas(
  world: World,
  partition: PartitionId,
  key: RecordKey,
  owners: readonly ActorAddress[],
) {
  const intact = world
    .recordsOf(partition, key)
    .flatMap(({ node, record }) =>
      owners.includes(node) && record instanceof Uint8Array ? [record] : [],
    );
  return intact.length === 0 ? null : decodeVersionSet(intact.reduce(mergeRecords));
}

/** True for a record that holds nothing but tombstones. */
export function isTombstone(record: StoredRecord): boolean {
  return record instanceof Uint8Array && isDeleted(decodeVersionSet(record));
}

function textOf(record: StoredRecord): string {
  return record === CORRUPT ? 'damaged' : describeRecord(record);
}
