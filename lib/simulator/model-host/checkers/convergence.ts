/**
 * The convergence checker (I4). After all faults are healed, the replica nodes of a key must come
 * to store identical bytes, no other node may store the key, and no hints or gaps may remain.
 *
 * The nodes must converge through hinted handoff, anti-entropy and scrubbing alone (Dynamo §4.6,
 * §4.7). No client reads during this time, because read repair would hide a bug in those
 * mechanisms.
 *
 * If the plan sets `awaitsCollection`, this file also checks that tombstones are garbage collected
 * while all nodes are up (I17).
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../../core/base/address.ts';
import { decodeVersionSet, isDeleted, mergeRecords } from '../../../core/clock/version-set.ts';
import { describeAddress, describeKey, describeRecord } from '../../../core/protocol/describe.ts';
import { CORRUPT, type StoredRecord } from '../../../core/store/partition-store.ts';
import type { LocatedKey } from '../plan/buckets.ts';
import { areReplicasEqual } from '../world/stored-keys.ts';
import type { World } from '../world/world.ts';
import { type CheckedRun, waitFor } from './checked-run.ts';

/**
 * Replicas must converge within this time, plus {@link COMPARISON_COUNT_MAX} anti-entropy periods
 * and two scrub periods.
 */
const CONVERGE_MS_MAX = 120_000;
const COMPARISON_COUNT_MAX = 64;

/**
 * Tombstones must be garbage collected within this time, plus {@link COLLECTION_COUNT_MAX} GC
 * periods.
 */
const COLLECT_MS_MAX = 60_000;
const COLLECTION_COUNT_MAX = 64;

export class Convergence {
  private readonly run: CheckedRun;
  /** The highest replication factor of any bucket. */
  private readonly factorMax: number;

  constructor(run: CheckedRun) {
    this.run = run;
    this.factorMax = Math.max(...run.keys.map(({ bucket }) => bucket.replication.n));
  }

  /**
   * Updates the coverage counters that show whether diverged replicas, hints or tombstones remained
   * when the faults were healed.
   */
  countDivergence(): void {
    const { keys, sometimes } = this.run;
    sometimes(
      'invariants: replicas differ in an idle cluster',
      !keys.every(this.isEqualEverywhere),
    );
    sometimes('invariants: a hint remains in an idle cluster', this.hintCount > 0);
    const hasDeleted = keys.some((located) => this.hasTombstone(located));
    sometimes('invariants: a tombstone remains in an idle cluster', hasDeleted);
  }

  /**
   * Waits until all replicas have converged and all hints are delivered. On timeout, it reports a
   * convergence violation (I4).
   */
  awaitConvergence(): void {
    const { run } = this;
    const { world, keys, plan, isOver, report } = run;
    const { antiEntropyMs, scrubPeriodMs } = plan;
    const boundMs = CONVERGE_MS_MAX + COMPARISON_COUNT_MAX * antiEntropyMs + 2 * scrubPeriodMs;
    const isConverged = () => {
      // The administrator accepts the loss of keys that a majority has lost.
      if (this.gapCount > 0) run.advanceRing();
      return this.gapCount === 0 && this.hintCount === 0 && keys.every(this.isEqualEverywhere);
    };
    if (waitFor(run, boundMs, isConverged) || isOver()) return;
    const different = keys.find((located) => !this.isEqualEverywhere(located));
    if (different === undefined) {
      const { hintCount, gapCount } = this;
      report(
        'I4 convergence',
        hintCount > 0
          ? `${hintCount} hints were never delivered`
          : `the gaps of ${gapCount} partitions were never closed`,
      );
      return;
    }
    const records = world
      .recordsOf(different.partition, different.key)
      .map(({ node, record }) => `${describeAddress(node)} ${textOf(record)}`);
    const text = `the replicas of ${describeKey(different.key)} did not converge: ${records.join(', ')}`;
    report('I4 convergence', text);
  }

  /**
   * Waits until all tombstones are garbage collected. On timeout, it reports a liveness violation
   * (I17).
   */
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

  /** Returns true if any node stores a record of the key that contains only tombstones. */
  private hasTombstone({ key, partition }: LocatedKey): boolean {
    return this.run.world.recordsOf(partition, key).some(({ record }) => isTombstone(record));
  }

  private get gapCount(): number {
    const { world } = this.run;
    const up = world.nodes.filter((node) => world.isUp(node));
    return new Set(up.flatMap((node) => world.node(node).metadata.gaps.partitions)).size;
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
    // A corrupt record has no readable replication factor. A node may therefore keep such a record
    // if the node replicates the partition under the highest factor in use.
    const possibleOwners = world.preferenceLists.of(partition, this.factorMax);
    const isStray = records.some(({ node, record }) => {
      return record !== null && !(record === CORRUPT ? possibleOwners : owners).includes(node);
    });
    if (isStray) return false;
    const replicas = records.filter(({ node }) => owners.includes(node));
    return areReplicasEqual(replicas.map(({ record }) => record));
  };
}

/** Merges the readable replicas of a key on the given nodes. Returns `null` if there are none. */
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

/** Returns true if the record contains only tombstones. */
export function isTombstone(record: StoredRecord): boolean {
  return record instanceof Uint8Array && isDeleted(decodeVersionSet(record));
}

function textOf(record: StoredRecord): string {
  return record === CORRUPT ? 'damaged' : describeRecord(record);
}
