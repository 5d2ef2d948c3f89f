/**
 * Generates and checks random pagination cases, which run on any map store. A case has items with
 * many equal index values, a compound index, queries with random bounds and directions, and writes
 * between the pages.
 */
import type { ExecutionContext } from 'ava';
import fc from 'fast-check';
import type { ClusterMap, ItemKey, MapPageOptions, MapStore, Page } from '../../../lib/index.ts';
import { listOf } from '../runner/list-of.ts';
import { type Fields, queryModel } from './query-model.ts';

/**
 * A small set of strings, so that ties are common. Some are prefixes of others or contain the
 * escape byte.
 */
const text = fc.constantFrom('a', 'a\0', 'a\0\0', 'a\0\x01', 'ab', 'b', 'é');
const key = fc.oneof(text, fc.tuple(fc.constantFrom('a', 'g'), text));
const fieldValue = fc.constantFrom(0, 1, 2, '', 'a', 'a\0');
const value = fc.record({
  x: fieldValue,
  y: fieldValue,
  z: fc.oneof(fieldValue, fc.array(fieldValue, { maxLength: 3 })),
});
const some = { requiredKeys: [] };

const scan = fc.oneof(
  fc.record({ gt: key, lte: key, prefix: text, reverse: fc.boolean() }, some),
  fc.record({ reverse: fc.boolean() }),
  fc.record(
    { group: fc.constantFrom('a', 'g'), gte: text, lt: text, reverse: fc.boolean() },
    { requiredKeys: ['group'] },
  ),
);

function queryOn(fieldCount: number) {
  return fc.array(fieldValue, { maxLength: fieldCount - 1 }).chain((equals) => {
    const tuple = fc.array(fieldValue, { minLength: 1, maxLength: fieldCount - equals.length });
    const bound = fc.option(fc.oneof(fieldValue, tuple), { freq: 2, nil: undefined });
    const bounds = fc.record({ gt: bound, gte: bound, lt: bound, lte: bound }, some);
    const index = fc.record({
      index: fc.constant('i'),
      mixedTypes: fc.constant(true),
      reverse: fc.boolean(),
    });
    const leading = equals.length > 0 ? { equals } : {};
    return fc.tuple(index, bounds).map((parts) => Object.assign({}, leading, ...parts));
  });
}

export const pageCase = fc.shuffledSubarray(['x', 'y', 'z'], { minLength: 1 }).chain((fields) =>
  fc.record({
    fields: fc.constant(fields),
    items: fc.array(fc.tuple(key, value), { minLength: 15, maxLength: 40 }),
    listings: fc.array(
      fc.record({
        options: fc.oneof(scan, queryOn(fields.length), queryOn(fields.length)),
        limit: fc.integer({ min: 1, max: 4 }),
        // One write follows each page. A write without a value is a delete.
        writes: fc.array(fc.tuple(key, fc.option(value)), { maxLength: 4 }),
      }),
      { minLength: 3, maxLength: 5 },
    ),
  }),
);

type PageCase = typeof pageCase extends fc.Arbitrary<infer Case> ? Case : never;

/**
 * Reads all pages.
 * @param between Called after each page except the last.
 */
export async function allPages<Item>(
  read: (cursor: string | null) => Promise<Page<Item>>,
  between: (page: Page<Item>) => Promise<unknown> = async () => {},
): Promise<Item[][]> {
  const pages: Item[][] = [];
  for (let cursor: string | null = null; pages.length < 1000; ) {
    const page = await read(cursor);
    pages.push(page.items);
    if (page.cursor === null) return pages;
    cursor = page.cursor;
    await between(page);
  }
  throw new Error('The pagination does not end');
}

/**
 * Checks one case. Successive pages are read from alternating stores, which share the same items.
 */
export async function checkPages(
  t: ExecutionContext,
  stores: readonly Pick<MapStore, 'map'>[],
  name: string,
  { fields, items, listings }: PageCase,
): Promise<void> {
  const maps = stores.map((store) => store.map<unknown>(name, { indexes: { i: fields } }));
  const [map] = maps as [ClusterMap<unknown>];
  await map.setMany(items);
  const textOf = (itemKey: ItemKey) => JSON.stringify(itemKey);
  for (const { options, limit, writes } of listings) {
    const about = JSON.stringify({ fields, options, limit });
    const whole = await listOf(map.items(options));
    if ('index' in options) {
      const stored = (await listOf(map.entries())) as [ItemKey, Fields][];
      t.is(whole.length, queryModel(stored, fields, options).length, about);
    }
    let pageCount = 0;
    const read = (cursor: string | null) =>
      maps[pageCount++ % maps.length]!.page({ ...options, limit, cursor } as MapPageOptions);

    const pages = await allPages(read);
    t.deepEqual(pages.flat(), whole, about);
    t.is(pages.length, Math.max(1, Math.ceil(whole.length / limit)), about);

    const changed = new Set<string>();
    const pending = [...writes];
    const busyPages = await allPages(read, async (page) => {
      // Pagination must continue correctly after the item at the cursor is deleted.
      const last = page.items.at(-1)!.key;
      const [written, next] = pending.shift() ?? [];
      if (written === undefined) return;
      changed.add(textOf(written));
      await (next === null ? map.delete(written) : map.set(written, next));
      if (pending.length > 0) return;
      changed.add(textOf(last));
      await map.delete(last);
    });
    const keysOf = (listed: readonly { key: ItemKey }[]) => listed.map((item) => textOf(item.key));
    const stable = (keys: string[]) => keys.filter((one) => !changed.has(one));
    const found = keysOf(busyPages.flat());
    t.deepEqual(stable(found), stable(keysOf(whole)), about);
    if (!('index' in options)) t.is(new Set(found).size, found.length, about);
  }
}
