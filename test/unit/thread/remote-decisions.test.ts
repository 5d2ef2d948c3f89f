/** Tests how the callbacks of a remote client's concurrent changes of one key share round trips. */
import test from 'ava';
import type { Codec } from '../../../lib/core/base/codec.ts';
import { json } from '../../../lib/core/base/json.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { Item } from '../../../lib/maps/contract/format/item.ts';
import { indexerOf } from '../../../lib/maps/contract/format/value-indexer.ts';
import { REMOVAL } from '../../../lib/maps/contract/store/item-change.ts';
import { connectToItems, locationOf, settings } from '../../helpers/shared/item-connection.ts';

/**
 * Sends 100 concurrent updates of a one-byte counter, and returns their results.
 *
 * @param interfere Returns what another writer adds to the counter before the update with this index.
 */
async function updateAll(
  change: (item: Item, index: number) => number,
  interfere: (index: number) => number = () => 0,
) {
  let [count, itemVersion] = [0, 0];
  let last = Promise.resolve([0]);
  const { items, batches, port } = connectToItems({
    change(_operation, _locations, decide) {
      last = last.then(async () => {
        count += interfere(itemVersion);
        const [next] = await decide([
          { itemVersion, value: Uint8Array.of(count), expiresMs: NO_EXPIRY },
        ]);
        count = next?.value?.[0] ?? count;
        return [++itemVersion];
      });
      return last;
    },
  });
  const update = async (index: number) => {
    let result = 0;
    const decide = ([item]: readonly Item[]) => {
      result = change(item!, index);
      return [{ value: Uint8Array.of(result), ttlMs: NO_EXPIRY, expiresMs: NO_EXPIRY }];
    };
    await items.change('update', [locationOf('k')], decide, settings);
    return result;
  };
  const results = await Promise.all(indexes.map((index) => update(index).catch(() => -1)));
  port.close();
  return { results, count, messageCount: batches.length };
}

const indexes = Array.from({ length: 100 }, (_, index) => index);

test('concurrent updates share round trips, and a callback that throws fails alone', async (t) => {
  const { results, messageCount } = await updateAll(({ value }, index) => {
    const count = ++value![0]!;
    if (index === 5) throw new Error('thrown');
    return count;
  });
  t.deepEqual(results, [1, 2, 3, 4, 5, -1, ...indexes.slice(6)]);
  t.true(messageCount < indexes.length);
});

test("a remote update's speculative result is discarded if another writer has changed the item", async (t) => {
  const { results, count } = await updateAll(
    ({ value }) => value![0]! + 1,
    (index) => (index === 5 ? 50 : 0),
  );
  t.deepEqual(
    results,
    indexes.map((index) => index + (index < 5 ? 1 : 51)),
  );
  t.is(count, 150);
});

test("a remote update callback that reads the item's version receives the actual version", async (t) => {
  t.deepEqual((await updateAll(({ itemVersion }) => itemVersion)).results, indexes);
});

const codecs: readonly [name: string, codec: Codec<unknown>, side: 'host' | 'client'][] = [
  ['the JSON codec', json({ depthMax: 8 }), 'host'],
  ['a JSON codec with another name', { ...json(), name: 'own' }, 'client'],
  ['a JSON codec with its own decode', { ...json(), decode: () => ({}) }, 'client'],
  ['a JSON codec with its own fieldAt', { ...json(), fieldAt: () => 1 }, 'client'],
];

for (const [name, codec, side] of codecs) {
  test(`the ${side} computes the index entries for ${name}`, async (t) => {
    const { items, port } = connectToItems({
      async set(_operation, _location, { indexer }) {
        t.is(indexer === undefined ? 'host' : 'client', side);
        return 1;
      },
    });
    const next = { ...REMOVAL, indexer: indexerOf(codec, 1024) };
    await items.set('set', locationOf('k'), next, settings);
    port.close();
  });
}
