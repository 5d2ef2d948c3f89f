/** Tests indexes that are declared on a map with existing items, failed indexes, and removals. */

import { Prng } from '../../../lib/core/base/prng.ts';
import { itemCodec } from '../../../lib/emulators/dynamo/tables/item-codec.ts';
import { json, string } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { shareQueueName } from '../../helpers/store/shared-queue-name.ts';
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

  test('an index fails on an item that it cannot store, and recovers once the item is fixed', async (t, stores) => {
    const { one, other, name } = stores;
    const plain = one.map<object>(name);
    await plain.setMany(Object.entries({ x: { a: 1, b: 1 }, y: { a: 2, b: {} } }));
    const map = other.map<object>(name, { indexes: { a: 'a', b: 'b' } });
    const failure = { code: 'RINGLET_VALUE_TYPE', message: /Item "y" .* field "b"/ };
    for (const each of [map, plain]) await t.throwsAsync(found(each, { index: 'b' }), failure);
    await map.set(['g', 'z'], { a: 3, b: 'x'.repeat(2000) });
    await plain.set('w', { a: 4, b: 4 });
    t.is(await found(map, { index: 'a' }), 'x y g,z w');
    t.deepEqual(await plain.indexNames(), ['a', 'b']);
    await plain.set('y', { a: 2, b: 0 });
    const next = { code: 'RINGLET_KEY_TOO_LARGE', message: /Item \["g","z"\] .* field "b"/ };
    await t.throwsAsync(found(map, { index: 'b' }), next);
    await plain.delete(['g', 'z']);
    t.is(await found(map, { index: 'b' }), 'y x w');
    await t.throwsAsync(plain.set('y', { b: {} }), { message: /call removeIndex\("b"\)/ });
  });

  test('a mistyped index rejects no write, and a corrected declaration replaces it', async (t, stores) => {
    const { one, other, name } = stores;
    await one.map(name).set('x', { owner: { id: 2 } });
    const map = other.map(name, { indexes: { i: 'owner', unused: 'owner' } });
    await map.set('y', { owner: { id: 1 } });
    await t.throwsAsync(map.page({ index: 'i' }), { code: 'RINGLET_VALUE_TYPE' });
    t.is(await found(one.map(name, { indexes: { i: 'owner.id' } }), { index: 'i' }), 'y x');
    t.true(await map.removeIndex('unused'));
    t.deepEqual(await map.indexNames(), ['i']);
  });

  test('an index fails if its codec throws on an existing item', async (t, { other, name }) => {
    const fail = () => {
      throw new Error('Unknown shape');
    };
    for (const method of ['decode', 'fieldAt']) {
      const plain = other.map(name + method);
      await plain.set('x', { a: 1 });
      const map = other.map(name + method, {
        codec: { ...json(), [method]: fail },
        indexes: { a: 'a' },
      });
      await t.throwsAsync(map.count({ index: 'a' }), {
        message: /on "a"\. Item "x" .*Unknown shape/,
      });
      t.is(await found(plain, { index: 'a' }), 'x');
    }
  });

  test('foreign items fail neither the index of a queue nor that of a served table', async (t, {
    one,
    other,
    name,
  }) => {
    const foreign = { priority: {}, place: 'shelf' };
    const queue = await shareQueueName(other, name, async () => {
      await other.map(name).set('foreign', foreign);
      for (const each of [name, `${name}t`])
        await other.map(each, { codec: string }).set('text', '{');
    });
    await queue.add('task', { id: 'next', priority: 1 });
    t.is(await found(one.map(name), { index: 'line' }), 'job next');
    await t.throwsAsync(one.map(name).set('foreign', foreign), { code: 'RINGLET_SUSPICIOUS_CALL' });
    const table = other.map(`${name}t`, { codec: itemCodec, indexes: { global: 'key' } });
    t.is(await table.count({ index: 'global' }), 0);
  });

  test('drop() deletes the items and indexes of a map, whose name can then be reused', async (t, stores) => {
    const { one, other, name } = stores;
    const [map, neighbor] = [name, `${name}2`].map((each) =>
      one.map(each, { indexes: { i: 'a' } }),
    );
    for (const each of [map!, neighbor!]) await each.set('x', { a: 1, b: {} });
    await t.throwsAsync(map!.drop({ prefix: 'x' } as object), { code: 'RINGLET_OPTION_UNKNOWN' });
    await t.throwsAsync(map!.drop({ signal: AbortSignal.abort() }), { code: 'RINGLET_ABORTED' });
    await t.throwsAsync(map!.removeIndex(null as never), { code: 'RINGLET_OPTION_INVALID' });
    await t.throwsAsync(one.map(name, { indexes: { failed: 'b' } }).count({ index: 'failed' }));
    t.is(await other.map(name, { indexes: { pending: 'a' } }).drop(), 1);
    t.deepEqual([await map!.count(), await map!.indexNames(), await map!.drop()], [0, [], 0]);
    await map!.set('y', { a: {}, b: 1 });
    t.is(await found(other.map(name, { indexes: { i: 'b' } }), { index: 'i' }), 'y');
    t.is(await found(neighbor!, { index: 'i' }), 'x');
    t.is(await other.map(name, { indexes: { i: 'conflicting' } }).drop(), 1);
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

  test('a map object rejects queries of an index that no longer has the declared definition', async (t, stores) => {
    const { one, other, name } = stores;
    const map = one.map(name, { indexes: { i: ['a', 'b'] } });
    await map.setMany(Object.entries({ x: { a: 1, b: 2 }, y: { a: 2, b: 1 } }));
    const redefine = async (fields: string[]) => {
      await other.map(name).removeIndex('i');
      await other.map(name, { indexes: { i: fields } }).count({ index: 'i' });
    };
    await redefine(['b', 'a']);
    const message = /"i" .* was redefined from \["a","b"\] to \["b","a"\]/;
    const redefined = { code: 'RINGLET_OPTION_INVALID', message };
    await t.throwsAsync(found(map, { index: 'i' }), redefined);
    await t.throwsAsync(map.page({ index: 'i' }), redefined);
    await map.set('z', { a: 0, b: 3 });
    const plain = one.map(name);
    t.is(await found(plain, { index: 'i' }), 'y x z');

    await redefine(['a', 'b']);
    t.is(await found(map, { index: 'i' }), 'z x y');
    await t.throwsAsync(found(plain, { index: 'i' }), { code: 'RINGLET_SUSPICIOUS_CALL' });
    t.is(await found(one.map(name), { index: 'i' }), 'z x y');
  });

  test('a query with a limit returns no further batch once its index is redefined', async (t, stores) => {
    const [mine, theirs] = stores.both({ indexes: { a: 'a' } });
    // With a lower limit, a cluster reads all items at the first step.
    await theirs.setMany(upTo(1010).map((a) => [keyAt(a), { a, b: a }]));
    const keys = mine.keys({ index: 'a', limit: 1001 });
    await keys.next();
    await theirs.removeIndex('a');
    await stores.other.map(stores.name, { indexes: { a: 'b' } }).count({ index: 'a' });
    await t.throwsAsync(listOf(keys), { message: /"a" was removed while the query was running/ });
  });

  test('a query fails if its index is removed concurrently', async (t, { both }) => {
    const [mine, theirs] = both({ indexes: { a: 'a' } });
    // A cluster reads a shorter listing at its first step.
    await theirs.setMany(upTo(70).map((a) => [keyAt(a), { a }]));
    const list = async () => {
      for await (const key of mine.keys({ index: 'a' })) {
        if (key === keyAt(0)) await theirs.removeIndex('a');
      }
    };
    await t.throwsAsync(list(), { message: /index "a" was removed while the query was running/ });
    await t.notThrowsAsync(mine.set('z', { a: {} }));
  });
}
