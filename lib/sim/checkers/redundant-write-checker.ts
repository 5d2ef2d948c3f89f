/**
 * Nodes that have nothing to learn write nothing.
 *
 * - I10: a write to a replica that arrives again changes nothing.
 * - I12: reading replicas that agree, or comparing them, changes nothing.
 *
 * Both would else cost a disk write for each duplicate and each comparison, for ever.
 */
import { decodeHint } from '../../../actors/replica/hint-table.ts';
import { type ActorAddress, isBucketKey } from '../../core/base/address.ts';
import { equalBytes } from '../../core/base/bytes.ts';
import {
  contextOf,
  decodeVersionSet,
  isDeleted,
  isEqualVersionSet,
  replicationFactorOf,
  vectorOf,
} from '../../core/clock/version-set.ts';
import { descends } from '../../core/clock/version-vector.ts';
import { describe, describeAddress } from '../../core/protocol/describe.ts';
import type { RecordCopy, ReplicaPut } from '../../core/protocol/messages.ts';
import { CORRUPT, type StoredRecord } from '../../core/store/contract.ts';
import type { CommittedPut } from '../disk/disk-file.ts';
import type { LocatedKey } from '../plan/buckets.ts';
import { type CheckedRun, waitFor } from './checked-run.ts';
import { isTombstone } from './convergence.ts';
import { awaitCoordinatorCleanup, pendingCount } from './deadlines.ts';

/**
 * One write to a replica in this many is kept, to be delivered once more at rest; the newest of
 * them.
 */
const REPEAT_EVERY = 16;
const REPEAT_COUNT_MAX = 24;
/** A node has handled a message this long after its arrival. */
const HANDLE_MS = 10;
/** The longest that a read at rest takes. */
const READ_MS_MAX = 10_000;

/** A message to be delivered again. */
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
  /** Records and hints that nodes stored, those of deleted keys left out. */
  private changeCount = 0;
  /** The records among them. A late copy may become a hint, where its node is no owner any more. */
  private recordChangeCount = 0;

  constructor(run: CheckedRun) {
    this.run = run;
  }

  /** Keeps some of the writes that arrive at replicas. */
  onReplicaPut(source: ActorAddress, target: ActorAddress, message: ReplicaPut): void {
    if (this.putCount++ % REPEAT_EVERY !== 0 || message.copies.some(mayBeStoredAgain)) return;
    this.repeated[this.repeatedCount++ % REPEAT_COUNT_MAX] = { source, target, message };
  }

  /** Counts what a node has stored. */
  onCommitted(puts: readonly CommittedPut[]): void {
    for (const { space, key, record, previous } of puts) {
      // Writes to maps are finished whenever that is possible.
      if (space === 'notes' || record === null || !isBucketKey(key)) continue;
      const held = space === 'hints' ? decodeHint(record).record : record;
      const isShortened = space === 'records' && hasOtherVector(previous, record);
      if (isTombstone(held) || isShortened) continue;
      this.changeCount++;
      if (space === 'records') this.recordChangeCount++;
    }
  }

  /**
   * I12. Deleted keys do not count: owners collect them one after the other, and differ meanwhile.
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

  /** Reads a key at all its replicas. The read may fail, because too few of them are sound. */
  private readEverywhere({ partition, key, bucket }: LocatedKey): void {
    const { world } = this.run;
    const replication = { n: bucket.replication.n, r: 1, w: 1, pr: 0, pw: 0, strict: true };
    const settings = { replication, timeoutMs: READ_MS_MAX, signal: null, required: [] };
    world.clients[0]!.startGet(partition, key, 'all', settings, ignore, ignore);
    waitFor(this.run, READ_MS_MAX, () => pendingCount(world) === 0);
  }

  /**
   * False if partitions may have moved since `epoch`: a member that has left departs by itself,
   * which changes the ring.
   */
  private isRingAtRest(epoch: number): boolean {
    const { world } = this.run;
    return world.ring.epoch === epoch && world.isRingSettled;
  }

  /**
   * I10. Partitions with a hurt copy are left out: what a message brought may have been lost since,
   * and is rightly stored once more.
   */
  checkRedelivery(): void {
    const { world, model, sometimes, report } = this.run;
    const { epoch } = world.ring;
    for (const { source, target, message } of this.repeated) {
      const isIntact = ({ partition }: RecordCopy) => model.isIntact(partition);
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

  /** A node that is no owner any more would keep the copy as a hint. */
  private isOwner(target: ActorAddress, { partition, record }: RecordCopy): boolean {
    const { preferenceLists } = this.run.world;
    return preferenceLists.of(partition, replicationFactorOf(record)).includes(target);
  }

  /**
   * The power may have taken what the message brought before it was synced, at its target and at
   * its sender.
   */
  private mayHaveLost(target: ActorAddress, { partition, key, record }: RecordCopy): boolean {
    const { world } = this.run;
    if (!world.isUp(target)) return true;
    const held = world.store(target).get(partition, key);
    return world.bootCount > 0 && held !== CORRUPT && !descends(vectorOf(held), vectorOf(record));
  }
}

function ignore(): void {}

/**
 * True for copies that would rightly be stored once more: a hint that was handed over since, and a
 * tombstone that was collected.
 */
function mayBeStoredAgain({ hintFor, record }: RecordCopy): boolean {
  return hintFor !== null || isDeleted(decodeVersionSet(record));
}

/**
 * True if only the vector has changed. Owners drop entries that no sibling needs one after the
 * other, and an entry comes back when an owner that still has it is read.
 */
function hasOtherVector(before: StoredRecord, after: Uint8Array): boolean {
  if (!(before instanceof Uint8Array) || equalBytes(before, after)) return false;
  const set = decodeVersionSet(after);
  return isEqualVersionSet({ ...decodeVersionSet(before), vector: contextOf(set) }, set);
}
