/**
 * Makes the calls of a client take effect in their order, by deciding which earlier calls each one waits for.
 *
 * The sequencer orders the writes of an item as it receives them, so a write waits only until the previous one has
 * started, and a hot key still shares its commits. A read behind an unfinished write takes the same path. Any other
 * read can use caches and replicas that know nothing of this order, so a later write waits until it has finished.
 *
 * Invariant: a call waits only for earlier calls, so there are no cycles. A call that fails while it waits keeps its
 * position, so that its successors still wait for its predecessors.
 */

import { type RecordKey, splitRecordKey } from '../../core/base/address.ts';
import { InFlightMap } from '../../core/base/in-flight-map.ts';
import { Barrier, type Latch } from '../../core/base/latch.ts';
import type { Item, ItemLocation } from '../format/item.ts';
import { GROUP_COUNT_MAX } from '../format/transaction-limits.ts';
import { ownCopy } from '../reads/named-items.ts';
import type { Call } from './call.ts';

interface MapCalls {
  readonly unstartedWrites: Barrier;
  readonly unfinished: Barrier;
}

const IN_DOUBT_COUNT_MAX = 100_000;

export class CallOrder {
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

  /** True if no earlier call affects a read of some items. */
  isFree(items: readonly ItemLocation[]): boolean {
    const { last } = this;
    return (
      !(last.size > 0 && items.some(({ recordKey }) => last.has(recordKey))) &&
      !this.isInDoubt(items)
    );
  }

  isLast(call: Call): boolean {
    return call.items.every(({ recordKey }) => this.last.get(recordKey) === call);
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

  /** Makes a new call follow its predecessors. The caller must then release its latches. */
  add(call: Call): void {
    const { kind, ready, items } = call;
    if (kind === 'snapshot' || kind === 'transaction' || call.map === '')
      ready.follow(kind === 'commit' ? null : this.unstartedWrites.cut());
    else if (kind === 'listing') ready.follow(this.maps.get(call.map)?.unstartedWrites.cut());
    else if (kind === 'range' || kind === 'stream')
      ready.follow(this.maps.get(call.map)?.unfinished.cut());
    if (call.isWrite || kind === 'transaction') ready.follow(this.unstartedSnapshots.cut());
    if (kind === 'snapshot') this.unstartedSnapshots.add(call.started);
    else if (kind === 'transaction') call.earlier = this.unfinishedOutside.cut();
    else if (kind === 'read' || kind === 'long write') this.unfinishedOutside.add(call.finished);
    if (kind !== 'commit') this.addItems(call);
    // A commit has no position of its own, because later calls may overtake its transaction.
    else if (call.earlier?.isOpen === false)
      for (const { recordKey } of items) ready.follow(latchOf(this.last.get(recordKey), call));
  }

  private addItems(call: Call): void {
    const { last } = this;
    const { items, ready, finished } = call;
    if (items.length === 0) return;
    let previous: Call | undefined;
    for (const { recordKey } of items) {
      const earlier = last.get(recordKey);
      last.set(recordKey, call);
      if (earlier === undefined || earlier === call || earlier === previous) continue;
      ready.follow(latchOf(earlier, call));
      finished.follow(earlier.finished);
      previous = earlier;
    }
    if (call.kind === 'read' && previous?.kind === 'read' && previous.items.length === 1)
      call.earlierGet = previous;
    if (call.kind !== 'stream')
      for (const name of mapsOf(call)) this.callsOf(name).unfinished.add(finished);
    finished.onOpen = () => {
      for (const { recordKey } of items) if (last.get(recordKey) === call) last.delete(recordKey);
    };
  }

  /** Call this if a call does not start at once. */
  onWaiting(call: Call): void {
    if (!call.isWrite) return;
    this.unstartedWrites.add(call.started);
    for (const name of mapsOf(call)) this.callsOf(name).unstartedWrites.add(call.started);
  }

  onSettled(call: Call, outcome: 'done' | 'failed' | 'in doubt'): void {
    const { inDoubt } = this;
    if (outcome === 'in doubt') {
      if (inDoubt.size >= IN_DOUBT_COUNT_MAX) inDoubt.clear();
      for (const { recordKey } of call.items.slice(0, IN_DOUBT_COUNT_MAX)) inDoubt.add(recordKey);
    } else if (outcome === 'done' && inDoubt.size > 0 && call.items.length <= GROUP_COUNT_MAX)
      for (const { recordKey } of call.items) inDoubt.delete(recordKey);
    call.finished.release();
  }

  /**
   * Returns the result of a get. Overlapping gets run concurrently, so the earlier one may find the newer value. The
   * first to finish therefore also decides for its unfinished predecessors, and never goes back behind a finished one.
   */
  resultOf(get: Call, found: Item): Item {
    if (get.result !== null)
      return get.result.ticket === found.ticket ? found : ownCopy(get.result);
    if (get.earlierGet === null && this.isLast(get)) return found;
    const open: Call[] = [];
    let call: Call | null = get;
    for (; call !== null && call.result === null; call = call.earlierGet) open.push(call);
    const isOlder = call !== null && found.ticket < call.result!.ticket;
    const result = isOlder ? call!.result! : ownCopy(found);
    for (const one of open) [one.result, one.earlierGet] = [result, null];
    return isOlder ? ownCopy(result) : found;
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
