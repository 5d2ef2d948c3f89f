/**
 * Makes the calls of a client take effect in their order, by deciding which earlier calls each one waits for.
 *
 * The sequencer orders the writes of an item as it receives them, so a write waits only until the previous one has
 * started, and a hot key still shares its commits. A read behind an unfinished write takes the same path. Any other
 * read can use caches and replicas that know nothing of this order, so a later write waits until it has finished.
 *
 * Invariants:
 *
 * 1. A call waits only for earlier calls, so there are no cycles.
 * 2. A call that fails while it waits keeps its position, so that its successors still wait for its predecessors.
 * 3. No write or transaction reaches the store before the client's earlier snapshots have opened.
 */

import { rejected } from '../../../client/bucket/requests.ts';
import type { RequestSettings } from '../../../client/request.ts';
import { type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import { createStorage, type Storage } from '../../../core/base/async-context.ts';
import { InFlightMap } from '../../../core/base/in-flight-map.ts';
import { Barrier, Latch } from '../../../core/base/latch.ts';
import type { ItemLocation } from '../format/item.ts';
import { GROUP_COUNT_MAX } from '../format/transaction-limits.ts';
import type { Call } from './call.ts';
import { LockWaiters } from './lock-waiters.ts';

export type Outcome = 'done' | 'failed' | 'in doubt';

interface MapCalls {
  readonly unstartedWrites: Barrier;
  readonly unfinished: Barrier;
}

const IN_DOUBT_COUNT_MAX = 100_000;

export class CallOrder {
  readonly lockWaiters: LockWaiters = new LockWaiters();
  /** The number of calls so far that may write. */
  writeCount = 0;
  /** The last call on each item, until it has finished. */
  private readonly last = new InFlightMap<RecordKey, Call>();
  /** The items whose last write has an unknown outcome. It may still be waiting in the sequencer. */
  private readonly inDoubt = new Set<RecordKey>();
  private readonly maps = new Map<string, MapCalls>();
  private mapCountMax = 1024;
  private readonly unstartedWrites = new Barrier();
  private readonly unstartedSnapshots = new Barrier();
  /** The reads and long writes, whose order with a commit the sequencer does not keep. */
  private readonly unfinishedOutside = new Barrier();
  /** The snapshots that are opening, and the calls that they hold up. */
  private readonly opening = new Barrier();
  /** Has the long write whose callback is running. */
  private inner: Storage<Call> | null = null;
  private innerCount = 0;

  /** True if no earlier call affects a read of some items. */
  isFree(items: readonly ItemLocation[]): boolean {
    const { last } = this;
    return (
      !(last.size > 0 && items.some(({ recordKey }) => last.has(recordKey))) &&
      !this.isInDoubt(items)
    );
  }

  /** True if a call that has had no effect can run again without losing its position. */
  mayRepeat(call: Call): boolean {
    const { kind } = call;
    if (kind === 'snapshot' || kind === 'stream' || kind === 'commit') return false;
    return kind === 'read' || kind === 'long write' || this.isLast(call);
  }

  isLast(call: Call): boolean {
    return call.items.every(({ recordKey }) => this.last.get(recordKey) === call);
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
    return !this.unstartedWrites.isClear && this.maps.get(map)?.unstartedWrites.isClear === false;
  }

  /** Returns an unfinished write that a read must follow in the sequencer, or `null`. */
  writeBefore(items: readonly ItemLocation[]): Latch | null {
    for (const { recordKey } of items) {
      const last = this.last.get(recordKey);
      const write = last && isSequenced(last) ? (last.earlier ?? last.finished) : null;
      if (write?.isOpen === false) return write;
    }
    return null;
  }

  isInDoubt(items: readonly ItemLocation[]): boolean {
    return this.inDoubt.size > 0 && items.some(({ recordKey }) => this.inDoubt.has(recordKey));
  }

  /** Makes a new call follow its predecessors, and returns true if it need not wait for any. */
  add(call: Call): boolean {
    const { kind, ready, items } = call;
    if (call.isWrite || kind === 'transaction') this.writeCount++;
    if (kind === 'snapshot' || kind === 'transaction' || call.map === '')
      ready.follow(kind === 'commit' ? null : this.unstartedWrites.cut());
    else if (kind === 'listing') ready.follow(this.maps.get(call.map)?.unstartedWrites.cut());
    else if (kind === 'range' || kind === 'stream')
      ready.follow(this.maps.get(call.map)?.unfinished.cut());
    if (call.isWrite || kind === 'transaction') ready.follow(this.unstartedSnapshots.cut());
    if (kind === 'snapshot') this.unstartedSnapshots.add(call.started);
    else if (kind === 'transaction') call.earlier = this.unfinishedOutside.cut();
    else if (kind === 'read' || kind === 'long write') this.unfinishedOutside.add(call.finished);
    if (call.parts !== null) for (const part of call.parts.toReversed()) this.addItems(part);
    else if (kind !== 'commit') this.addItems(call);
    // A commit has no position of its own, because later calls may overtake its transaction.
    else if (call.earlier?.isOpen === false)
      for (const { recordKey } of items) ready.follow(latchOf(this.last.get(recordKey), call));
    return !ready.isBlocked && call.settings.after === undefined && !this.isHeld(call);
  }

  private addItems(call: Call): void {
    const { last } = this;
    const { items, whole, finished } = call;
    if (items.length === 0) return;
    let previous: Call | undefined;
    for (const { recordKey } of items) {
      const earlier = last.get(recordKey);
      last.set(recordKey, call);
      if (earlier === undefined || earlier === call || earlier === previous) continue;
      if (whole === null || earlier.whole !== whole)
        (whole ?? call).ready.follow(latchOf(earlier, call));
      finished.follow(earlier.finished);
      previous = earlier;
    }
    if (call.kind === 'read' && previous?.kind === 'read' && previous.items.length === 1)
      call.earlierGet = previous;
    if (call.kind !== 'stream')
      for (const name of mapsOf(call)) this.callsOf(name).unfinished.add(finished);
    finished.onOpen = () => {
      for (const { recordKey } of items) if (last.get(recordKey) === call) last.delete(recordKey);
      // Gets that keep failing would otherwise form an endless chain.
      call.result ??= call.earlierGet?.result ?? null;
      call.earlierGet = null;
    };
  }

  /** Calls `onReady` once a call that could not start at once has no predecessor left. */
  whenReady(call: Call, onReady: () => void): void {
    const { ready, started, settings } = call;
    if (call.isWrite) {
      this.unstartedWrites.add(started);
      for (const name of mapsOf(call)) this.callsOf(name).unstartedWrites.add(started);
    }
    started.follow(ready);
    ready.onOpen = onReady;
    if (settings.after === undefined) ready.release();
    else
      void settings.after
        .catch((error) => call.endWait?.(rejected(error)))
        .then(() => ready.release());
  }

  /** Keeps later writes and transactions from the store until the caller has opened its snapshot and releases the result. */
  holdWrites(): Latch {
    const opened = new Latch();
    this.opening.add(opened);
    return opened;
  }

  private isHeld({ kind, isWrite }: Call): boolean {
    return (isWrite || kind === 'ordered read' || kind === 'transaction') && !this.opening.isClear;
  }

  /**
   * Starts a call that has waited, and now has a place. If a snapshot holds it up, it already counts as started, so
   * that alternating writes and snapshots do not take a round trip each.
   */
  start(call: Call): void {
    if (this.isHeld(call)) {
      const held = new Latch();
      held.follow(this.opening.cut());
      this.opening.add(held);
      held.onOpen = () => call.endWait?.(null);
      held.release();
    } else call.endWait!(null);
    call.started.release();
  }

  onSettled(call: Call, outcome: Outcome): void {
    const { inDoubt } = this;
    if (outcome === 'in doubt') {
      if (inDoubt.size >= IN_DOUBT_COUNT_MAX) inDoubt.clear();
      for (const { recordKey } of call.items.slice(0, IN_DOUBT_COUNT_MAX)) inDoubt.add(recordKey);
    } else if (outcome === 'done' && inDoubt.size > 0 && call.items.length <= GROUP_COUNT_MAX)
      for (const { recordKey } of call.items) inDoubt.delete(recordKey);
    if (!call.isRunning) call.started.release();
    call.onDecided();
    call.releaseParts();
    call.finished.release();
  }

  private callsOf(name: string): MapCalls {
    const { maps } = this;
    const known = maps.get(name);
    if (known !== undefined) return known;
    if (maps.size >= this.mapCountMax) {
      for (const [other, { unstartedWrites, unfinished }] of maps)
        if (unstartedWrites.isClear && unfinished.isClear) maps.delete(other);
      this.mapCountMax = 1024 + 2 * maps.size;
    }
    return maps.set(name, { unstartedWrites: new Barrier(), unfinished: new Barrier() }).get(name)!;
  }
}

/** True if the sequencer keeps the position of a call once that has started. */
function isSequenced({ kind }: Call): boolean {
  return kind === 'write' || kind === 'stream' || kind === 'ordered read';
}

/** Returns the event for which a call must wait, given an earlier call on one of its items. */
function latchOf(earlier: Call | undefined, call: Call): Latch | undefined {
  if (earlier === undefined) return undefined;
  const mayOverlap = call.kind === 'read' ? earlier.kind === 'read' : isSequenced(earlier);
  return mayOverlap ? earlier.started : earlier.finished;
}

/** Only a transaction has items of several maps. */
function mapsOf({ map, items, caller }: Call): Iterable<string> {
  if (caller !== 'transaction' || items.length === 1) return [map];
  return new Set(items.map(({ recordKey }) => splitRecordKey(recordKey).name));
}
