/**
 * An LRU cache of preference lists and planned rings, which are expensive to compute.
 */

import { hashBytes } from '../base/hash.ts';
import { encodeRing } from './membership-codec.ts';
import { PreferenceLists } from './preference-lists.ts';
import type { Ring } from './ring.ts';
import { applyChanges } from './ring-change.ts';

/** Remembers what was computed for the last rings. All nodes of a thread share it. */
export class RingCache {
  private readonly lists = new Map<string, PreferenceLists>();
  private readonly nextRings = new Map<string, Ring>();

  listsOf(ring: Ring): PreferenceLists {
    return cached(this.lists, keyOf(ring), () => new PreferenceLists(ring));
  }

  /** {@link applyChanges} with a memory, because it can take a tenth of a second. */
  readonly applyChanges: typeof applyChanges = (ring, changes) => {
    const key = `${keyOf(ring)} ${changes.map(({ id }) => id)}`;
    return cached(this.nextRings, key, () => applyChanges(ring, changes));
  };
}

/** Names a ring by its content, because each node has an object of its own. */
function keyOf(ring: Ring): string {
  return `${ring.epoch} ${hashBytes(encodeRing(ring), 0)}`;
}

/** Remembers the values that were asked for last. */
function cached<Value>(known: Map<string, Value>, key: string, create: () => Value): Value {
  const value = known.get(key) ?? create();
  known.delete(key);
  known.set(key, value);
  const [oldest] = known.keys();
  if (known.size > RING_COUNT_MAX) known.delete(oldest!);
  return value;
}

/**
 * Rings that are remembered. The nodes of a thread rarely act by more at the same time; if they do,
 * lists are computed again and again.
 */
const RING_COUNT_MAX = 8;
