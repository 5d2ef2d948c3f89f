/**
 * The reads that the range workload draws. Reads often repeat, so that the
 * sequencer's caches serve them. To add a kind of read, return another {@link RangeQuery}.
 */

import type { MapKey } from '../../../lib/core/base/key.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { SnapshotMap } from '../../../lib/maps/api/transactions/views.ts';
import { GROUPS, itemKeyOf, KEYS, nameOfKey, optionsFor, UNGROUPED_KEYS } from './range-keys.ts';

export interface RangeValue {
  readonly id: number;
  /** The indexed field. */
  readonly color: number;
  /** Varies the size of the value. */
  readonly padding: string;
}

export interface RangeQuery {
  readonly kind: 'get' | 'getMany' | 'scan' | 'index query' | 'count' | 'index count';
  readonly description: string;
  /** The keys that the read covers, in the order of its results. */
  readonly keys: readonly string[];
  readonly limit: number;
  /** The number of items that the read skips. @default 0 */
  readonly offset?: number;
  readonly selects: (id: number) => boolean;
  /** True if the read skips the items that expire before its consumer reaches them. @default false */
  readonly skipsExpired?: boolean;
  /** Returns a count, or the items that exist. The ID of a value is `null` if only keys are read. */
  readonly run: (map: SnapshotMap<RangeValue>) => Promise<number | [string, number | null][]>;
}

export const COLOR_COUNT = 2;

const anything = (): boolean => true;
const unlimited = Number.POSITIVE_INFINITY;

/** A range of the map or of its index, with the options that select it. */
export interface Selection extends Pick<RangeQuery, 'keys' | 'selects'> {
  readonly options: object;
}

const entireMap: Selection = { options: {}, keys: KEYS, selects: anything };

export function drawSelection(random: Prng): Selection {
  const kind = random.pick(['map', 'bounds', 'group', 'index']);
  if (kind === 'map') return entireMap;
  if (kind === 'index') {
    const color = random.int(COLOR_COUNT);
    const selects = (id: number) => id % COLOR_COUNT === color;
    return { options: { index: 'byColor', equals: color }, keys: KEYS, selects };
  }
  if (kind === 'group') {
    const group = random.pick(GROUPS);
    const keys = KEYS.filter((key) => key.startsWith(group));
    return { options: { group }, keys, selects: anything };
  }
  const [gte, lt] = random.shuffle(UNGROUPED_KEYS).slice(0, 2).sort() as [string, string];
  const keys = KEYS.filter((key) => gte <= key && key < lt);
  return { options: { gte, lt }, keys, selects: anything };
}

export function getOf(key: string): RangeQuery {
  const run: RangeQuery['run'] = async (map) => {
    const value = await map.get(itemKeyOf(map, key));
    return value === undefined ? [] : [[key, value.id]];
  };
  return { kind: 'get', description: `get ${key}`, keys: [key], limit: 1, selects: anything, run };
}

export function getManyOf(keys: readonly string[]): RangeQuery {
  const run: RangeQuery['run'] = async (map) => {
    const values = await map.getMany(keys.map((key) => itemKeyOf(map, key)));
    return values.flatMap((value, at) => (value ? [[keys[at]!, value.id]] : []));
  };
  const description = `getMany ${keys.join(', ')}`;
  return { kind: 'getMany', description, keys, limit: unlimited, selects: anything, run };
}

export function countOf({ options, keys, selects }: Selection = entireMap): RangeQuery {
  const kind = 'index' in options ? 'index count' : 'count';
  const description = `count ${JSON.stringify(options)}`;
  return {
    kind,
    description,
    keys,
    limit: unlimited,
    selects,
    run: (map) => map.count(optionsFor(map, options)),
  };
}

export function pageOf(
  selection: Selection,
  limit: number,
  reverse: boolean,
  offset: number,
): RangeQuery {
  const options = { ...selection.options, reverse, limit, ...(offset > 0 && { offset }) };
  const run: RangeQuery['run'] = async (map) =>
    (await map.page(optionsFor(map, options))).items.map(({ key, value }) => [
      nameOfKey(key),
      value.id,
    ]);
  const description = `page ${JSON.stringify(options)}`;
  return { ...listOf(selection, limit, reverse, false, offset), description, run };
}

export function firstOf(selection: Selection, reverse: boolean, offset: number): RangeQuery {
  const options = { ...selection.options, reverse, offset };
  const run: RangeQuery['run'] = async (map) => {
    const item = await map.first(optionsFor(map, options));
    return item === undefined ? [] : [[nameOfKey(item.key), item.value.id]];
  };
  const description = `first ${JSON.stringify(options)}`;
  return { ...listOf(selection, 1, reverse, false, offset), description, run };
}

export function listOf(
  { options: range, keys, selects }: Selection = entireMap,
  limit: number = unlimited,
  reverse = false,
  keysOnly = false,
  offset = 0,
  pause?: () => Promise<void>,
): RangeQuery {
  const options = {
    ...range,
    reverse,
    ...(limit < unlimited && { limit }),
    ...(offset > 0 && { offset }),
  };
  const run: RangeQuery['run'] = async (map) => {
    const found: [string, number | null][] = [];
    const given = optionsFor(map, options);
    for await (const listed of keysOnly ? map.keys(given) : map.entries(given)) {
      const [key, value] = keysOnly ? [listed as MapKey, null] : (listed as [MapKey, RangeValue]);
      found.push([nameOfKey(key), value?.id ?? null]);
      if (pause !== undefined) await pause();
    }
    return found;
  };
  return {
    kind: 'index' in range ? 'index query' : 'scan',
    description: `${keysOnly ? 'keys' : 'entries'} ${JSON.stringify(options)}`,
    keys: reverse ? keys.toReversed() : keys,
    limit,
    offset,
    selects,
    run,
  };
}
