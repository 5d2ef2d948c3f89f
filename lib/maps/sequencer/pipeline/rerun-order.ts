/**
 * Keeps the changes of each key in the order of their calls, although a withdrawn change has already released its
 * locks. It is listed here until it is staged again, and so is every later change that has had to make way for it.
 *
 * Invariant: a change waits only for earlier calls, and holds no lock meanwhile.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { Heap, type HeapNode } from '../../../core/base/heap.ts';
import type { RankedCall } from './batch.ts';

interface Listing {
  /** The position of the change at each of its keys. */
  readonly nodes: readonly HeapNode<RankedCall>[];
  /** Resumes the change, if it is waiting. */
  readonly resume: (() => void) | null;
}

export class RerunOrder {
  private readonly byKey = new Map<RecordKey, Heap<RankedCall>>();
  private readonly listed = new Map<RankedCall, Listing>();
  /** The changes that have become the first of a key, while {@link remove} resumes them. */
  private readonly firsts: RankedCall[] = [];

  add(call: RankedCall, resume: (() => void) | null = null): void {
    const nodes =
      this.listed.get(call)?.nodes ??
      call.keys.map((key) => {
        if (!this.byKey.has(key)) this.byKey.set(key, new Heap());
        return this.byKey.get(key)!.add(call.rank, call);
      });
    this.listed.set(call, { nodes, resume });
  }

  /** True if an earlier change of one of the keys must be staged first. */
  isBlocked({ rank, keys }: RankedCall): boolean {
    return (
      this.listed.size > 0 &&
      keys.some((key) => (this.byKey.get(key)?.first?.priority ?? rank) < rank)
    );
  }

  remove(call: RankedCall): void {
    const listing = this.listed.size === 0 ? undefined : this.listed.get(call);
    if (listing === undefined) return;
    this.listed.delete(call);
    const { firsts } = this;
    const isNested = firsts.length > 0;
    for (const [at, key] of call.keys.entries()) {
      const calls = this.byKey.get(key)!;
      calls.delete(listing.nodes[at]!);
      if (calls.first === undefined) this.byKey.delete(key);
      else firsts.push(calls.first.item);
    }
    // A resumed change may end at once. The outer loop then resumes the next, which avoids a stack overflow.
    if (isNested) return;
    for (const first of firsts) if (!this.isBlocked(first)) this.listed.get(first)?.resume?.();
    firsts.length = 0;
  }
}
