/** Tests indexes that are declared on a map with existing items, and the removal of indexes. */
import { Prng } from '../../../lib/core/base/prng.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { HOUR_MS, keyAt, type Suite, upTo } from './fixture.ts';
import { found } from './indexes.ts';

export function testIndexChanges(test: Suite): void {
  test('an index that is declared while another store writes contains all items', async (t, stores) => {
    const { one, other, name } = stores;
    const plain = other.map<{ v: number }>(name);
    await plain.setMany(upTo(70).map((index) => [keyAt(index), { v: index % 4 }] as const));
    const random = new Prng(seed);
    let isAsking = true;
    let count = 70;
    const change = async () => {
      while (isAsking) {
        const [key, v] = [keyAt(random.int(count)), random.int(4)];
        // These keys sort first, so the backfill soon passes them.
        await plain.add(`a${count++}`, { v });
        const changes = [
          () => plain.set(key, { v }, { ttlMs: HOUR_MS }),
          () => plain.update(key, (old) => ({ v: ((old?.v ?? 0) + 1) % 4 })),
          () => plain.delete(key),
        ];
        await random.pick(changes)();
      }
    };
    t.deepEqual(await plain.indexNames(), []);
    const map = one.map<{ v: number }>(name, { indexes: { v: 'v' } });
    const asked = map.count({ index: 'v', limit: 1 }).finally(() => {
      isAsking = false;
    });
    await Promise.all([asked, change()]);
    const all = await listOf(plain.entries());
    const expected = all.toSorted(([, a], [, b]) => a.v - b.v);
    t.deepEqual(await listOf(plain.entries({ index: 'v' })), expected, `seed ${seed}`);
  });

  test('an existing item is added to each new index that can store its value', async (t, stores) => {
    const { one, other, name } = stores;
    const plain = other.map<object>(name);
    await plain.setMany(Object.entries({ x: { a: 1, b: 1 }, y: { a: 2, b: {} } }));
    const map = one.map<object>(name, { indexes: { a: 'a', b: 'b' } });
    t.is(await found(map, { index: 'b' }), 'x');
    t.is(await found(map, { index: 'a' }), 'x y');
    await plain.set('y', { a: 2, b: 0 });
    t.is(await found(map, { index: 'b' }), 'y x');
    t.is(await found(map, { index: 'a' }), 'x y');
  });

  test('two stores can declare indexes concurrently', async (t, { one, other, name }) => {
    await one.map(name).setMany(Object.entries({ x: { a: 1, b: 2 }, y: { a: 2, b: 1 } }));
    const mine = one.map(name, { indexes: { a: 'a' } });
    const theirs = other.map(name, { indexes: { b: 'b', a: 'a' } });
    const lists = [found(mine, { index: 'a' }), found(theirs, { index: 'b' })];
    t.deepEqual(await Promise.all(lists), ['x y', 'y x']);
    t.deepEqual((await mine.indexNames()).sort(), ['a', 'b']);
  });

  test('an index can be removed, and a new one with the same name starts from scratch', async (t, stores) => {
    const { one, other, name } = stores;
    const [map, plain] = [one.map(name, { indexes: { i: 'a', kept: 'a' } }), other.map(name)];
    await map.setMany(Object.entries({ x: { a: 1, b: 2 }, y: { a: 2, b: 1 } }));
    t.is(await found(map, { index: 'i' }), 'x y');
    t.true(await plain.removeIndex('i'));
    t.false(await plain.removeIndex('i'));
    // The handle that declared the index does not recreate it.
    await map.set('z', { a: 0, b: 3 });
    await t.throwsAsync(map.count({ index: 'i' }), { message: /The map has no index "i"/ });
    t.deepEqual(await map.indexNames(), ['kept']);
    t.is(await found(other.map(name, { indexes: { i: 'b' } }), { index: 'i' }), 'y x z');
    t.is(await found(map, { index: 'kept' }), 'z x y');
  });

  test('a query fails if its index is removed concurrently', async (t, { both }) => {
    const [mine, theirs] = both({ indexes: { a: 'a' } });
    await theirs.setMany(Object.entries({ x: { a: 1 }, y: { a: 2 } }));
    const list = async () => {
      for await (const key of mine.keys({ index: 'a' })) {
        if (key === 'x') await theirs.removeIndex('a');
      }
    };
    await t.throwsAsync(list(), { message: /index "a" was removed while the query was running/ });
    await t.notThrowsAsync(mine.set('z', { a: {} }));
  });
}
