/** The unfinished calls and the queued writes of each map, for which the calls on a range wait. */
import { splitRecordKey } from '../../../core/base/address.ts';
import { Barrier, firstOf, Latch } from '../../../core/base/latch.ts';
import type { ItemLocation } from '../format/item.ts';
import { isInRange, type KeyRange } from '../format/key-ranges.ts';
import type { Call } from './call.ts';

/** The writes of a map that have had to wait, until they start. */
interface QueuedWrites {
  /** It may still have calls that have started, because a set would slow down every write of a burst. */
  calls: Call[];
  count: number;
  readonly started: Barrier;
  itemCount: number;
}

/** A listing compares its range with this many queued items at most. Beyond that, it waits for all of them. */
const COMPARED_COUNT_MAX = 4096;

export class CallsByMap {
  private readonly unfinished = new Map<string, Barrier>();
  private unfinishedCountMax = 1024;
  private readonly queued = new Map<string, QueuedWrites>();
  /** The result of {@link cutQueued}, until another write is queued. */
  private cuts: ReadonlyMap<string, Latch> | null = null;

  addUnfinished(call: Call): void {
    if (hasOneMap(call)) this.unfinishedOf(call.map).add(call.finished);
    else for (const name of mapsOf(call)) this.unfinishedOf(name).add(call.finished);
  }

  /** Returns a latch that opens when the calls so far on the items of a map have finished. */
  cutUnfinished(map: string): Latch | null {
    return this.unfinished.get(map)?.cut() ?? null;
  }

  private unfinishedOf(name: string): Barrier {
    const { unfinished } = this;
    const known = unfinished.get(name);
    if (known !== undefined) return known;
    if (unfinished.size >= this.unfinishedCountMax) {
      for (const [other, { isClear }] of unfinished) if (isClear) unfinished.delete(other);
      this.unfinishedCountMax = 1024 + 2 * unfinished.size;
    }
    return unfinished.set(name, new Barrier()).get(name)!;
  }

  addQueued(write: Call): void {
    if (hasOneMap(write)) this.addQueuedTo(write.map, write);
    else for (const name of mapsOf(write)) this.addQueuedTo(name, write);
    this.cuts = null;
    write.started.onOpen = () => {
      if (hasOneMap(write)) this.removeQueuedFrom(write.map, write);
      else for (const name of mapsOf(write)) this.removeQueuedFrom(name, write);
    };
  }

  private addQueuedTo(name: string, write: Call): void {
    let writes = this.queued.get(name);
    if (writes === undefined) {
      writes = { calls: [], count: 0, started: new Barrier(), itemCount: 0 };
      this.queued.set(name, writes);
    }
    writes.calls.push(write);
    writes.count++;
    writes.started.add(write.started);
    writes.itemCount += write.items.length;
  }

  private removeQueuedFrom(name: string, write: Call): void {
    const writes = this.queued.get(name)!;
    writes.itemCount -= write.items.length;
    if (--writes.count === 0) {
      this.queued.delete(name);
      this.cuts = null;
    } else if (writes.calls.length > 2 * writes.count)
      writes.calls = writes.calls.filter(({ started }) => !started.isOpen);
  }

  hasQueued(map: string): boolean {
    return this.queued.size > 0 && this.queued.has(map);
  }

  /**
   * Returns the event for which a listing waits. That is the start of all queued writes of its map, or else the end of
   * those in its range, whichever comes first.
   */
  latchOfListing(map: string, range: KeyRange | undefined): Latch | null {
    const writes = this.queued.get(map);
    if (writes === undefined) return null;
    if (range === undefined || writes.itemCount > COMPARED_COUNT_MAX) return writes.started.cut();
    const own = new Latch();
    const isListed = ({ recordKey }: ItemLocation) => isInRange(range, recordKey);
    for (const { kind, items, started, finished } of writes.calls)
      if (!started.isOpen && (kind === 'stream' || items.some(isListed))) own.follow(finished);
    if (!own.isBlocked) return null;
    own.release();
    return firstOf([own, writes.started.cut()]);
  }

  /** Returns a latch for each map that has queued writes, which opens when those have started. */
  cutQueued(): ReadonlyMap<string, Latch> | null {
    if (this.queued.size === 0 || this.cuts !== null) return this.cuts;
    const cuts = new Map<string, Latch>();
    for (const [name, { started }] of this.queued) {
      const cut = started.cut();
      if (cut !== null) cuts.set(name, cut);
    }
    this.cuts = cuts;
    return cuts;
  }
}

/** Only a transaction on known keys has items of several maps. */
function hasOneMap({ items, caller }: Call): boolean {
  return caller !== 'transaction' || items.length === 1;
}

function mapsOf(call: Call): Iterable<string> {
  return new Set(call.items.map(({ recordKey }) => splitRecordKey(recordKey).name));
}
