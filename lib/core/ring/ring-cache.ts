/**
 * An LRU cache of preference lists, planned rings and routing tables, which are expensive to compute.
 */

import { hashBytes } from '../base/hash.ts';
import { memoize } from '../base/memoize.ts';
import type { MembershipView } from './membership.ts';
import { encodeRing } from './membership-codec.ts';
import { PreferenceLists } from './preference-lists.ts';
import type { Ring } from './ring.ts';
import { applyChanges } from './ring-change.ts';
import { ViewTables } from './view-tables.ts';

/**
 * Caches the results that were computed for recently used rings. All nodes of a thread share one
 * instance.
 */
export class RingCache {
  private readonly lists = new Map<string, PreferenceLists>();
  private readonly nextRings = new Map<string, Ring>();
  private readonly tables = new Map<string, ViewTables>();

  listsOf(ring: Ring): PreferenceLists {
    return cached(this.lists, keyOf(ring), () => new PreferenceLists(ring));
  }

  tablesOf(view: MembershipView): ViewTables {
    const { settled, planned, isReading, removed } = view;
    const key = `${keyOf(settled)} ${planned && keyOf(planned)} ${isReading} ${[...removed]}`;
    return cached(this.tables, key, () => new ViewTables(view));
  }

  /** A memoized {@link applyChanges}, which can otherwise take 100 ms. */
  readonly applyChanges: typeof applyChanges = (ring, changes) => {
    const key = `${keyOf(ring)} ${changes.map(({ id }) => id)}`;
    return cached(this.nextRings, key, () => applyChanges(ring, changes));
  };
}

/** Returns a cache key based on a ring's contents, because equal rings can be different objects. */
const keyOf = memoize((ring: Ring) => `${ring.epoch} ${hashBytes(encodeRing(ring), 0)}`);

/**
 * Returns the cached value for a key or creates it, and evicts the least recently used entry if the
 * cache is full.
 */
function cached<Value>(known: Map<string, Value>, key: string, create: () => Value): Value {
  const value = known.get(key) ?? create();
  known.delete(key);
  known.set(key, value);
  const [oldest] = known.keys();
  if (known.size > RING_COUNT_MAX) known.delete(oldest!);
  return value;
}

/**
 * The maximum number of cached rings. The nodes of a thread rarely use more rings at the same time.
 * If they do, evicted results are recomputed repeatedly.
 */
const RING_COUNT_MAX = 8;
