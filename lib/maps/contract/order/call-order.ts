/**
 * Makes the calls of a client take effect in their order, by deciding which earlier calls each one waits for.
 *
 * The sequencer orders the writes of an item as it receives them, so a write waits only until the previous one has
 * started, and a hot key still shares its commits. A read behind an unfinished write takes the same path. Any other
 * read can use caches and replicas that know nothing of this order, so a later write waits until it has finished.
 *
 * The items of a callback are unknown, so it waits for no call, and no call waits for its end. A snapshot instead reaches the
 * sequencer before the next write. The commit of a transaction follows the calls that were made before the transaction,
 * and fails its validation if one of them changes what the callback has read.
 *
 * Invariants:
 *
 * 1. A call waits only for earlier calls on its own items, so there are no cycles. A range can count as its whole map.
 * 2. A call that fails while it waits keeps its position, so that its successors still wait for its predecessors.
 */

import type { RequestSettings } from '../../../client/request.ts';
import { type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import { createStorage, type Storage } from '../../../core/base/async-context.ts';
import { InFlightSet } from '../../../core/base/in-flight-map.ts';
import type { Latch } from '../../../core/base/latch.ts';
import type { ItemLocation } from '../format/item.ts';
import { GROUP_COUNT_MAX } from '../format/transaction-limits.ts';
import {
  type Call,
  Listing,
  LongWrite,
  Part,
  Read,
  TransactionCall,
  type UsedItems,
} from './call.ts';
import { CallsByItem } from './calls-by-item.ts';
import { CallsByMap } from './calls-by-map.ts';
import { LaterWrites } from './later-writes.ts';
import { LockWaiters } from './lock-waiters.ts';
import { SettledWrites } from './settled-writes.ts';

export type Outcome = 'done' | 'failed' | 'in doubt';

const IN_DOUBT_COUNT_MAX = 100_000;

export class CallOrder {
  readonly lockWaiters: LockWaiters = new LockWaiters();
  readonly laterWrites: LaterWrites = new LaterWrites();
  /** The number of calls so far that may write. */
  writeCount = 0;
  /** The functions that open the snapshots which have no position yet. They run before the next write. */
  readonly deferred: InFlightSet<() => void> = new InFlightSet();
  private readonly items = new CallsByItem();
  private readonly maps = new CallsByMap();
  private readonly settled = new SettledWrites();
  private lastOrdinal = 0;
  /** The items whose last write has an unknown outcome. It may still be waiting in the sequencer. */
  private readonly inDoubt = new Set<RecordKey>();
  /** The unfinished calls that a commit follows. */
  private readonly followed = new WeakSet<Call>();
  /** Has the long write whose callback is running. */
  private inner: Storage<Call> | null = null;
  private innerCount = 0;

  /** True if no earlier call affects a read of some items. */
  isFree(items: readonly ItemLocation[]): boolean {
    const calls = this.items;
    return (
      (calls.isEmpty || items.every(({ recordKey }) => calls.lastOf(recordKey) === undefined)) &&
      !this.isInDoubt(items)
    );
  }

  /** True if a call that has had no effect can run again without losing its position. */
  mayRepeat(call: Call): boolean {
    const { kind } = call;
    if (kind === 'snapshot' || kind === 'stream' || kind === 'step') return false;
    if (kind === 'read' || kind === 'long write') return true;
    return !this.hasSuccessor(call);
  }

  hasSuccessor(call: Call): boolean {
    return !this.isLast(call) || this.followed.has(call);
  }

  isLast(call: Call): boolean {
    return call.items.every(({ recordKey }) => this.items.lastOf(recordKey) === call);
  }

  /** True for a call that starts at once. One from the callback of a retry could otherwise wait for its reservation. */
  isExempt({ priority, enclosing, signal }: RequestSettings): boolean {
    if (priority === 'urgent' || enclosing !== undefined || signal?.aborted === true) return true;
    return this.innerCount > 0 && this.inner?.getStore()?.finished.isOpen === false;
  }

  /** Runs a callback for which a long write waits. Its own calls are exempt, or they could wait for that write. */
  async runInside<Result>(write: Call, callback: () => Result): Promise<Awaited<Result>> {
    this.inner ??= createStorage();
    this.innerCount++;
    try {
      return await (this.inner === null ? callback() : this.inner.run(write, callback));
    } finally {
      // Before Node.js 24, an enabled storage slows down every promise of the thread.
      if (--this.innerCount === 0) this.inner?.disable();
    }
  }

  hasUnstartedWrites(map: string): boolean {
    return this.maps.hasQueued(map);
  }

  /** Returns an unfinished write that a read must follow in the sequencer, or `null`. */
  writeBefore(items: readonly ItemLocation[]): Latch | null {
    for (const { recordKey } of items) {
      const last = this.items.lastOf(recordKey);
      if (last?.isSequenced !== true) continue;
      const write = last instanceof Read ? last.followedWrite! : last.finished;
      if (!write.isOpen) return write;
    }
    return null;
  }

  isInDoubt(items: readonly ItemLocation[]): boolean {
    return this.inDoubt.size > 0 && items.some(({ recordKey }) => this.inDoubt.has(recordKey));
  }

  /**
   * Call this before a transaction opens a snapshot. The result tells whether that snapshot may lack a write of some items
   * that was called before the transaction.
   */
  watchEarlier({ ordinal }: TransactionCall): (items: readonly ItemLocation[]) => boolean {
    const mark = this.settled.mark(ordinal);
    return (items) =>
      items.some(({ recordKey }) => this.items.before(recordKey, ordinal) !== undefined) ||
      this.isInDoubt(items) ||
      this.settled.hasAny(mark, ordinal, items);
  }

  /** Call this for each call, including an exempt one, before it can reach the store. */
  announce(call: Call): void {
    this.laterWrites.onCall(call, this.lastOrdinal);
    if (!call.isWrite && call.kind !== 'transaction') return;
    this.writeCount++;
    this.openDeferred();
  }

  openDeferred(): void {
    if (this.deferred.size === 0) return;
    const deferred = [...this.deferred];
    this.deferred.clear();
    for (const open of deferred) open();
  }

  /** Makes a new call follow its predecessors, and returns true if it need not wait for any. */
  add(call: Call): boolean {
    const { maps } = this;
    const { kind, ready, map } = call;
    call.ordinal = ++this.lastOrdinal;
    if (call instanceof Listing) ready.follow(maps.latchOfListing(map, call.range));
    else if (kind === 'range' && map === '')
      for (const started of maps.cutQueued()?.values() ?? []) ready.follow(started);
    else if (kind === 'range' || kind === 'stream') ready.follow(maps.cutUnfinished(map));
    if (call instanceof TransactionCall) call.queuedWrites = maps.cutQueued();
    else if (call instanceof LongWrite)
      for (const part of call.parts.toReversed()) this.addItems(part, part.items);
    else if (kind === 'read' && call.items.length > 1) this.addGetMany(call as Read);
    else if (kind !== 'step' && call.items.length > 0) this.addItems(call, call.items);
    return !ready.isBlocked && call.settings.after === undefined;
  }

  private addGetMany(call: Read): void {
    const followsGet = ({ recordKey }: ItemLocation): boolean => {
      const last = this.items.lastOf(recordKey);
      return last?.kind === 'read' && last.items.length === 1;
    };
    const apart = this.items.isEmpty ? [] : call.items.filter(followsGet);
    if (apart.length > 0) call.parts = apart.map((item) => new Part(call, [item]));
    this.addItems(
      call,
      apart.length === 0 ? call.items : call.items.filter((one) => !followsGet(one)),
    );
    for (const part of call.parts ?? []) this.addItems(part, part.items);
  }

  private addItems(call: Call, items: readonly ItemLocation[]): void {
    const { finished } = call;
    call.ordinal = this.lastOrdinal;
    let previous: Call | undefined;
    for (const { recordKey } of items) {
      const earlier = this.items.add(recordKey, call);
      if (earlier === undefined || earlier === previous) continue;
      if (earlier.ordinal < call.ordinal) call.ready.follow(latchOf(earlier, call));
      finished.follow(earlier.finished);
      previous = earlier;
    }
    const get = isGet(call) ? call : null;
    if (get !== null && previous !== undefined && isGet(previous)) get.earlierGet = previous;
    if (call.kind !== 'stream') this.maps.addUnfinished(call);
    finished.onOpen = () => {
      for (const { recordKey } of items) this.items.remove(recordKey, call);
      if (call.isWrite) this.settled.add(call.ordinal, items);
      if (get === null) return;
      // Gets that keep failing would otherwise form an endless chain.
      get.result ??= get.earlierGet?.result ?? null;
      get.earlierGet = null;
    };
  }

  /**
   * Makes a step of a transaction follow the calls that were made before the transaction, on the items that an attempt
   * has used. Returns true if the sequencer must finish that job (`RequestSettings.followsWrites`).
   *
   * For an item that was only read, it does not wait for a write that started at once. That write may be waiting for a
   * reservation whose holder awaits this transaction.
   *
   * @param isRetry True for the step before a retry, whose reservation the earlier writes must not run into.
   */
  followEarlier(
    step: Call,
    { ordinal, queuedWrites, followsWrittenMaps }: TransactionCall,
    { written, read, unchanged, listedMaps }: UsedItems,
    isRetry: boolean,
  ): boolean {
    const { ready } = step;
    // An earlier write that the callback has missed could have given such a write an effect.
    let followsWrites = unchanged.length > 0;
    for (const { recordKey } of this.items.isEmpty ? [] : unchanged)
      ready.follow(this.items.before(recordKey, ordinal)?.finished);
    for (const { recordKey } of this.items.isEmpty ? [] : written) {
      const earlier = this.items.before(recordKey, ordinal);
      if (earlier === undefined) continue;
      ready.follow(isRetry ? earlier.finished : latchOf(earlier, step));
      this.followed.add(earlier);
      followsWrites ||= earlier.isSequenced;
    }
    for (const { recordKey } of this.items.isEmpty ? [] : read) {
      const earlier = this.items.before(recordKey, ordinal);
      if (earlier === undefined) continue;
      if (earlier.kind === 'read') ready.follow(earlier.ready);
      else if (earlier.kind === 'long write')
        ready.follow(written.length > 0 ? earlier.finished : earlier.started);
      else if (earlier.wasQueued) ready.follow(earlier.finished);
    }
    if (queuedWrites === null) return followsWrites;
    for (const { recordKey } of followsWrittenMaps ? written : [])
      ready.follow(queuedWrites.get(splitRecordKey(recordKey).name));
    for (const map of listedMaps ?? []) {
      ready.follow(queuedWrites.get(map));
      followsWrites ||= queuedWrites.has(map);
    }
    return (
      followsWrites ||
      read.some(({ recordKey }) => queuedWrites.has(splitRecordKey(recordKey).name))
    );
  }

  /**
   * Call this if a commit has violated a unique index. Returns true if the transaction must run again, because it may have
   * overtaken a queued write that frees the value.
   */
  followWrittenMaps(call: TransactionCall, written: readonly ItemLocation[]): boolean {
    if (call.followsWrittenMaps) return false;
    call.followsWrittenMaps = written.some(({ recordKey }) =>
      call.queuedWrites?.has(splitRecordKey(recordKey).name),
    );
    return call.followsWrittenMaps;
  }

  /** False if a call certainly starts behind no unfinished one on its items. */
  mayFollow(call: Call): boolean {
    return this.items.hasOverlaps && call.isSequenced;
  }

  /** Returns an unfinished call that is this many calls ahead of a sequenced one, on one of its items. */
  aheadOf(call: Call, distance: number): Call | undefined {
    if (!this.mayFollow(call)) return undefined;
    for (const { recordKey } of call.items) {
      const ahead = this.items.before(recordKey, call.ordinal, distance);
      if (ahead !== undefined) return ahead;
    }
    return undefined;
  }

  /** Calls `onReady` once a call that could not start at once has no predecessor left, and `settings.after` has settled. */
  whenReady(call: Call, onReady: () => void, onFailed: (error: unknown) => void): void {
    const { ready, started, settings } = call;
    call.wasQueued = true;
    if (call.isWrite) this.maps.addQueued(call);
    started.follow(ready);
    ready.onOpen = onReady;
    if (settings.after === undefined) ready.release();
    else void settings.after.catch(onFailed).then(() => ready.release());
  }

  onSettled(call: Call, outcome: Outcome): void {
    const { inDoubt } = this;
    if (outcome === 'in doubt') {
      if (inDoubt.size >= IN_DOUBT_COUNT_MAX) inDoubt.clear();
      for (const { recordKey } of call.items.slice(0, IN_DOUBT_COUNT_MAX)) inDoubt.add(recordKey);
    } else if (outcome === 'done' && inDoubt.size > 0 && call.items.length <= GROUP_COUNT_MAX)
      // The ordinal of the write is unknown, so it counts as earlier than every transaction.
      for (const item of call.items)
        if (inDoubt.delete(item.recordKey)) this.settled.add(0, [item]);
    call.release();
  }
}

function isGet(call: Call): call is Read {
  return call.kind === 'read' && call.items.length === 1 && call instanceof Read;
}

/** Returns the event for which a call must wait, given an earlier call on one of its items. */
function latchOf(earlier: Call, call: Call): Latch {
  // A get can be queued at an unavailable partition, which must not hold up the other items of a `getMany`.
  if (call instanceof Part && call.kind === 'read' && earlier.kind === 'read') return earlier.ready;
  const mayOverlap = call.kind === 'read' ? earlier.kind === 'read' : earlier.isSequenced;
  return mayOverlap ? earlier.started : earlier.finished;
}
