/**
 * Checks that nodes do not write to disk when they receive no new data.
 *
 * - I10: replication is idempotent, so a redelivered write does not change a replica.
 * - I12: reads and anti-entropy do not change replicas that are already identical.
 *
 * A violation would cost a disk write for every duplicate message and every anti-entropy round.
 */
import { decodeHint } from '../../../actors/replica/hint-table.ts';
import { type ActorAddress, isBucketKey } from '../../../lib/core/base/address.ts';
import { equalBytes } from '../../../lib/core/base/bytes.ts';
import {
  contextOf,
  decodeVersionSet,
  isDeleted,
  isEqualVersionSet,
  replicationFactorOf,
  vectorOf,
} from '../../../lib/core/clock/version-set.ts';
import { descends } from '../../../lib/core/clock/version-vector.ts';
import { describe, describeAddress } from '../../../lib/core/protocol/describe.ts';
import type { ReplicaPut, ReplicaWrite } from '../../../lib/core/protocol/messages.ts';
import { CORRUPT, type StoredRecord } from '../../../lib/core/store/partition-store.ts';
import {
  type CheckedRun,
  waitFor,
} from '../../../lib/simulator/model-host/checkers/checked-run.ts';
import { isTombstone } from '../../../lib/simulator/model-host/checkers/convergence.ts';
import type { LocatedKey } from '../../../lib/simulator/model-host/plan/buckets.ts';
import type { CommittedPut } from '../../../lib/simulator/shared/disk/disk-file.ts';
import { awaitCoordinatorCleanup, pendingCount } from './deadlines.ts';

/**
 * One in this many replicated writes is sampled for redelivery after recovery. Only the newest
 * {@link REPEAT_COUNT_MAX} are kept.
 */
const REPEAT_EVERY = 16;
const REPEAT_COUNT_MAX = 24;
/** The time within which a node handles a message after it arrives. */
const HANDLE_MS = 10;
/** The timeout of a read after recovery. */
const READ_MS_MAX = 10_000;

/** A replicated write that was sampled for redelivery. */
interface RepeatedPut {
  readonly source: ActorAddress;
  readonly target: ActorAddress;
  readonly message: ReplicaPut;
}

export class RedundantWriteChecker {
  private readonly run: CheckedRun;
  private putCount = 0;
  private repeated: RepeatedPut[] = [];
  private repeatedCount = 0;
  /** The number of records and hints that nodes have stored, excluding tombstones. */
  private changeCount = 0;
  /**
   * The number of records that nodes have stored, excluding tombstones and hints. Hints are
   * excluded because a delayed write can reach a node that is no longer a replica node. That node
   * is right to store the write as a hint.
   */
  private recordChangeCount = 0;

  constructor(run: CheckedRun) {
    this.run = run;
  }

  /** Samples the writes that are sent to replica nodes, for later redelivery. */
  onReplicaPut(source: ActorAddress, target: ActorAddress, message: ReplicaPut): void {
    if (this.putCount++ % REPEAT_EVERY !== 0 || message.copies.some(mayBeStoredAgain)) return;
    this.repeated[this.repeatedCount++ % REPEAT_COUNT_MAX] = { source, target, message };
  }

  /** Counts the records and hints that a node has committed. */
  onCommitted(puts: readonly CommittedPut[]): void {
    for (const { space, key, record, previous } of puts) {
      // Map items are skipped, because a map may complete an in-doubt write at any time.
      if (space === 'notes' || record === null || !isBucketKey(key)) continue;
      const held = space === 'hints' ? decodeHint(record).record : record;
      const isShortened = space === 'records' && hasOtherVector(previous, record);
      if (isTombstone(held) || isShortened) continue;
      this.changeCount++;
      if (space === 'records') this.recordChangeCount++;
    }
  }

  /**
   * Checks that reads and anti-entropy do not modify identical replicas (I12). Tombstones are
   * ignored, because replica nodes garbage collect them one at a time and differ in between.
   */
  checkReads(): void {
    const { world, keys, plan, isOver, report } = this.run;
    const { epoch } = world.ring;
    const readBefore = this.recordChangeCount;
    for (const located of keys) this.readEverywhere(located);
    awaitCoordinatorCleanup(this.run);
    if (this.recordChangeCount > readBefore && this.isRingAtRest(epoch)) {
      report('I12 purity', 'a read modified a replica, although all replicas were identical');
    }
    const before = this.recordChangeCount;
    world.runUntil(world.nowMs + 2 * plan.antiEntropyMs, isOver);
    if (this.recordChangeCount === before || !this.isRingAtRest(epoch)) return;
    report('I12 purity', 'anti-entropy modified a replica, although all replicas were identical');
  }

  /**
   * Reads a key from all of its replicas. Errors are ignored, because too few replicas may be
   * intact.
   */
  private readEverywhere({ partition, key, bucket }: LocatedKey): void {
    const { world } = this.run;
    const replication = { n: bucket.replication.n, r: 1, w: 1, pr: 0, pw: 0, strict: true };
    const settings = { replication, timeoutMs: READ_MS_MAX, signal: null, required: [] };
    world.clients[0]!.startGet(partition, key, 'all', settings, ignore, ignore);
    waitFor(this.run, READ_MS_MAX, () => pendingCount(world) === 0);
  }

  /**
   * Returns false if partitions may have moved to other nodes since the ring version `epoch`. This
   * can happen without an administrator's request, because a leaving member removes itself from the
   * ring.
   */
  private isRingAtRest(epoch: number): boolean {
    const { world } = this.run;
    return world.ring.epoch === epoch && world.isRingSettled;
  }

  /**
   * Redelivers the sampled writes and checks that they change nothing (I10). Partitions in which a
   * replica may have lost data are skipped, because a node that has lost the write is right to
   * store it again.
   */
  checkRedelivery(): void {
    const { world, model, sometimes, report } = this.run;
    const { epoch } = world.ring;
    for (const { source, target, message } of this.repeated) {
      const isIntact = ({ partition }: ReplicaWrite) => model.isIntact(partition);
      if (!message.copies.every(isIntact)) continue;
      if (message.copies.some((copy) => this.mayHaveLost(target, copy))) continue;
      if (!message.copies.every((copy) => this.isOwner(target, copy))) continue;
      const before = this.changeCount;
      world.inject({ source, target, message });
      world.runUntil(world.nowMs + HANDLE_MS, () => this.changeCount !== before);
      sometimes('invariants: a write to a replica was repeated', true);
      if (this.changeCount === before || !this.isRingAtRest(epoch)) continue;
      const name = `${describeAddress(source)} > ${describeAddress(target)}`;
      report(
        'I10 idempotence',
        `${name} ${describe(message)} modified the replica again when it was redelivered`,
      );
    }
    this.repeated = [];
    this.repeatedCount = 0;
    this.putCount = 0;
  }

  /**
   * Returns true if `target` is still a replica node of the record. Any other node would store it
   * as a hint.
   */
  private isOwner(target: ActorAddress, { partition, record }: ReplicaWrite): boolean {
    const { preferenceLists } = this.run.world;
    return preferenceLists.of(partition, replicationFactorOf(record)).includes(target);
  }

  /**
   * Returns true if the target is down or may have lost the write. A power loss can discard it on
   * both the sender and the target before it is fsynced.
   */
  private mayHaveLost(target: ActorAddress, { partition, key, record }: ReplicaWrite): boolean {
    const { world } = this.run;
    if (!world.isUp(target)) return true;
    const held = world.store(target).get(partition, key);
    return world.bootCount > 0 && held !== CORRUPT && !descends(vectorOf(held), vectorOf(record));
  }
}

function ignore(): void {}

/**
 * Returns true for records that a node is right to store again: hints, which may have been handed
 * off, and tombstones, which may have been garbage collected.
 */
function mayBeStoredAgain({ hintFor, record }: ReplicaWrite): boolean {
  return hintFor !== null || isDeleted(decodeVersionSet(record));
}

/**
 * Returns true if the two records differ only in their version vectors. Replica nodes prune unused
 * vector entries one at a time, and a read can restore an entry from a node that still has it.
 */
function hasOtherVector(before: StoredRecord, after: Uint8Array): boolean {
  if (!(before instanceof Uint8Array) || equalBytes(before, after)) return false;
  const set = decodeVersionSet(after);
  return isEqualVersionSet({ ...decodeVersionSet(before), vector: contextOf(set) }, set);
}
