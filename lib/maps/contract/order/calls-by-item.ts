/**
 * The unfinished calls of a client on each item.
 *
 * Invariant: the calls of an item are added and removed in the order of their ordinals.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { InFlightMap } from '../../../core/base/in-flight-map.ts';
import type { Call } from './call.ts';

/** Several calls on one item. Those before `start` have been removed, because `shift()` is slow on long arrays. */
interface Chain {
  calls: (Call | undefined)[];
  start: number;
}

export class CallsByItem {
  private readonly last = new InFlightMap<RecordKey, Call>();
  /** Only the items that have had overlapping calls have a chain. */
  private readonly chains = new InFlightMap<RecordKey, Chain>();

  get isEmpty(): boolean {
    return this.last.size === 0;
  }

  /** True if any item may have several calls. */
  get hasOverlaps(): boolean {
    return this.chains.size > 0;
  }

  lastOf(key: RecordKey): Call | undefined {
    return this.last.get(key);
  }

  /** Adds a call, and returns the previous one of the item. */
  add(key: RecordKey, call: Call): Call | undefined {
    const earlier = this.last.get(key);
    if (earlier === call) return undefined;
    this.last.set(key, call);
    if (earlier !== undefined && this.chains.get(key)?.calls.push(call) === undefined)
      this.chains.set(key, { calls: [earlier, call], start: 0 });
    return earlier;
  }

  remove(key: RecordKey, call: Call): void {
    const chain = this.chains.size === 0 ? undefined : this.chains.get(key);
    if (this.last.get(key) === call) {
      this.last.delete(key);
      if (chain !== undefined) this.chains.delete(key);
    } else if (chain !== undefined && chain.calls[chain.start] === call) {
      chain.calls[chain.start++] = undefined;
      if (2 * chain.start < chain.calls.length) return;
      chain.calls = chain.calls.slice(chain.start);
      chain.start = 0;
    }
  }

  /** Returns the last call of an item before an ordinal, or the one that is `distance` calls before that ordinal. */
  before(key: RecordKey, ordinal: number, distance = 1): Call | undefined {
    const chain = this.chains.size === 0 ? undefined : this.chains.get(key);
    if (chain === undefined) {
      const only = distance === 1 ? this.last.get(key) : undefined;
      return only !== undefined && only.ordinal < ordinal ? only : undefined;
    }
    const { calls } = chain;
    let { start } = chain;
    for (let end = calls.length; start < end; ) {
      const middle = (start + end) >>> 1;
      if (calls[middle]!.ordinal < ordinal) start = middle + 1;
      else end = middle;
    }
    return start - distance < chain.start ? undefined : calls[start - distance];
  }
}
