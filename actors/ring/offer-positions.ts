/**
 * Tracks how far the handovers to this node have advanced, so that they can pass its keys together.
 *
 * After a join, many nodes ask the new node to verify the values of their former partitions. Its store
 * is in key order, so those values share pages. Handovers at nearby keys find these pages in the cache,
 * whereas handovers that drift apart each read most of the store.
 *
 * Invariant: the positions only affect the timing of offers. A sender that is ahead slows down, but
 * never waits for another one.
 */
import type { ActorAddress, RecordKey } from '../../lib/core/base/address.ts';

/** A sender that has made no offer for this long no longer slows down the others. */
const ACTIVE_MS = 2000;

/** The key range and the time of a sender's latest offer. */
interface Position {
  readonly first: RecordKey;
  readonly last: RecordKey;
  readonly atMs: number;
}

export class OfferPositions {
  private readonly positions = new Map<ActorAddress, Position>();

  /**
   * Records an offer, whose keys are in ascending order.
   * @returns `true` if its sender is at least two offers ahead of another one
   */
  advance(nowMs: number, sender: ActorAddress, keys: readonly RecordKey[]): boolean {
    const { positions } = this;
    for (const [other, { atMs }] of positions) {
      if (nowMs - atMs >= ACTIVE_MS) positions.delete(other);
    }
    const previous = positions.get(sender);
    const first = keys[0]!;
    positions.set(sender, { first, last: keys.at(-1)!, atMs: nowMs });
    if (previous === undefined || first <= previous.first) return false;
    return [...positions.values()].some(({ last }) => last < previous.first);
  }
}
