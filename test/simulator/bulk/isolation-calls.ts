/**
 * Draws the reads and writes of the isolation workload, runs them on a map or on its view in a snapshot or
 * a transaction, and returns them as steps for the checker.
 */

import type { Prng } from '../../../lib/core/base/prng.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { SnapshotMap, TransactionMap } from '../../../lib/maps/api/transactions/views.ts';
import type { ReadStep, SetStep, Step } from '../checkers/serial-model.ts';
import type { BulkProcess } from './bulk-process.ts';
import { drawLongListing } from './long-listings.ts';
import { drawOffset, variedListOf, withAlternatives, withFilter } from './query-variants.ts';
import { itemKeyOf, KEYS, optionsFor } from './range-keys.ts';
import {
  COLOR_COUNT,
  countOf,
  drawSelection,
  getManyOf,
  getOf,
  pageOf,
  type RangeQuery,
  type RangeValue,
  type Selection,
} from './range-queries.ts';

/** A listing with this limit returns all keys, and still sees one state. */
const LIMIT_MAX = 100;
const HOT_KEY_COUNT = 3;
const SHORT_TTL_MS = 60;

export class IsolationCalls {
  readonly hasIndex: boolean;
  readonly ttlRate: number;
  private readonly random: Prng;
  private readonly variants: Prng | null;
  private readonly time: { readonly wallMs: number };
  private readonly hotKeys: readonly string[];
  private readonly hotRate: number;
  private lastId = 0;

  constructor(random: Prng, variants: Prng | null, time: IsolationCalls['time']) {
    this.variants = variants;
    this.random = random;
    this.time = time;
    // Only a map without indexes has writes that do not read the value that they replace.
    this.hasIndex = random.chance(0.6);
    this.hotKeys = random.shuffle(KEYS).slice(0, HOT_KEY_COUNT);
    this.hotRate = random.pick([0, 0.5, 0.8]);
    this.ttlRate = random.pick([0, 0.3, 0.3, 0.5]);
  }

  drawKey(): string {
    return this.random.pick(this.random.chance(this.hotRate) ? this.hotKeys : KEYS);
  }

  drawKeys(countMax: number): string[] {
    const length = 1 + this.random.int(countMax);
    return [...new Set(Array.from({ length }, () => this.drawKey()))];
  }

  /** @param isInView True for a read in a snapshot or a transaction, where no item expires during a listing. */
  drawQuery(isInView: boolean): RangeQuery {
    const { random, variants } = this;
    const kind = random.pick(['get', 'get', 'getMany', 'list', 'page', 'count', 'count']);
    if (kind === 'get') return getOf(this.drawKey());
    if (kind === 'getMany') return getManyOf(this.drawKeys(8));
    const drawn = withAlternatives(this.drawSelection(this.hasIndex), variants);
    const selection = withFilter(drawn, variants);
    if (kind === 'count') return countOf(selection);
    const limit = random.pick([1, 2, 5, LIMIT_MAX, LIMIT_MAX]);
    if (kind === 'page') return pageOf(selection, limit, random.chance(0.5), drawOffset(variants));
    const isUnlimited = (isInView || this.ttlRate === 0) && limit === LIMIT_MAX;
    return variedListOf(
      variants,
      selection,
      isUnlimited ? undefined : limit,
      random.chance(0.5),
      random.chance(0.4),
    );
  }

  /** Draws a read whose consumer pauses, from a stream of its own. */
  drawLongListing(random: Prng, own: BulkProcess): RangeQuery {
    const drawn = withAlternatives(this.drawSelection(this.hasIndex, random), random);
    return drawLongListing(random, withFilter(drawn, random), own);
  }

  /** Draws a count or a listing that covers all keys or a large part of them. */
  drawRangeQuery(): RangeQuery {
    for (;;) {
      const query = this.drawQuery(false);
      const isLarge = query.keys.length > KEYS.length / 2 && query.limit > KEYS.length / 2;
      if (isLarge && query.kind !== 'getMany') return query;
    }
  }

  /** Draws a count, which uses the index if the map has one. */
  drawCount(): RangeQuery {
    for (;;) {
      const selection = this.drawSelection(this.hasIndex);
      if ('index' in selection.options === this.hasIndex) return countOf(selection);
    }
  }

  private drawSelection(mayUseIndex: boolean, random = this.random): Selection {
    for (;;) {
      const selection = drawSelection(random);
      if (mayUseIndex || !('index' in selection.options)) return selection;
    }
  }

  /** @param ttlMs By default, the item has a short TTL or none. */
  drawSet(key: string, ttlMs?: number): SetStep {
    const { random, time } = this;
    const drawnMs = random.chance(this.ttlRate) ? 1 + random.int(SHORT_TTL_MS) : NO_EXPIRY;
    const expiresMs = Math.ceil(time.wallMs) + (ttlMs ?? drawnMs);
    this.lastId += 1 + random.int(COLOR_COUNT);
    return { kind: 'set', key, value: { id: this.lastId, expiresMs } };
  }

  /** Makes a write in a transaction. The more items its last read has found, the more likely it deletes. */
  async write(map: TransactionMap<RangeValue>, foundCount: number): Promise<Step[]> {
    const { random, variants } = this;
    if (random.chance(0.1)) {
      const selection = this.drawSelection(this.hasIndex && variants !== null);
      const { options, keys, selects } = withAlternatives(selection, variants);
      return deletionOf(keys, await map.clear(optionsFor(map, options)), selects);
    }
    const key = this.drawKey();
    if (foundCount > random.int(KEYS.length))
      return deletionOf([key], Number(await map.delete(itemKeyOf(map, key))));
    const step = this.drawSet(key);
    const { expiresMs } = step.value;
    const startMs = this.time.wallMs;
    await map.set(itemKeyOf(map, key), ...storedValueOf(step));
    // A write whose expiry time has already passed is a delete. If it passes during the call, both outcomes are valid.
    const isStored =
      expiresMs > this.time.wallMs || (expiresMs > startMs && (await map.has(itemKeyOf(map, key))));
    return [isStored ? step : { kind: 'delete', keys: [key] }];
  }
}

export async function runQuery(query: RangeQuery, map: SnapshotMap<RangeValue>): Promise<ReadStep> {
  return readStepOf(query, await query.run(map));
}

export function readStepOf(
  { description, keys, limit, offset = 0, selects, skipsExpired = false }: RangeQuery,
  result: ReadStep['result'],
): ReadStep {
  return { kind: 'read', description, keys, limit, offset, selects, skipsExpired, result };
}

/** A delete also reads, because it returns how many items existed. */
export function deletionOf(
  keys: readonly string[],
  count: number,
  selects: ReadStep['selects'] = () => true,
): Step[] {
  const read = readStepOf(
    { ...getManyOf(keys), description: `count ${keys.join(' ')}`, selects },
    count,
  );
  return count === 0 ? [read] : [read, { kind: 'delete', keys, selects }];
}

export function storedValueOf({ value }: SetStep): [RangeValue, { expiresMs: number | null }] {
  const { id, expiresMs } = value;
  const expiry = { expiresMs: expiresMs === NO_EXPIRY ? null : expiresMs };
  return [{ id, color: id % COLOR_COUNT, padding: '' }, expiry];
}
