/** Tests that a map records its key type, and that the record binds the writers of all stores. */
import type { ExecutionContext } from 'ava';
import type { Cluster, MapKey, MapStore } from '../../../lib/index.ts';
import { recordedKeyTypeOf, recordKeyType } from '../../../lib/maps/api/internal.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { traitsOf } from '../exceptions.ts';
import { openOwn, type Stores, type Suite, suspicious, upTo } from './fixture.ts';

const numbers = { keyType: 'number' } as const;
const pairs = { keyType: ['string', 'number'] } as const;
const anyKeys = { keyType: 'any' } as const;
const mismatch = { ...suspicious, message: /have `keyType: 'number'`/ };

/** Returns another store with the same items, or `own` itself if there cannot be one. */
async function writerBeside(t: ExecutionContext, stores: Stores, own: MapStore): Promise<MapStore> {
  return stores.hasSeparateSpares ? own : openOwn(t, stores);
}

export function testRecordedKeyTypes(test: Suite): void {
  test('each kind of write is checked against the recorded key type', async (t, stores) => {
    const { name } = stores;
    const own = await openOwn(t, stores);
    await (await writerBeside(t, stores, own)).map(name, numbers).set(7, 41);
    const map = own.map<number>(name);
    const writes = [
      () => map.set('7', 1),
      () => map.add('7', 1),
      () => map.update('7', (count = 0) => count + 1),
      () => map.setMany([['7', 1]]),
      () => own.transaction([[map, '7']], () => [1]),
      () => (own as Cluster).transaction((tx) => tx.map(map).set('7', 1)),
      () => own.map(name, pairs).set(['a', 7], 1),
      () => own.map(name, anyKeys).set('7', 1),
    ];
    for (const write of writes)
      t.like(await t.throwsAsync<ErrorConstructor>(write, mismatch, String(write)), {
        definite: true,
      });
    await own.map(name, anyKeys).set(8, 1);
    t.deepEqual(await listOf(own.map(name, numbers).keys()), [7, 8]);
  });

  test('each kind of write records the key type', async (t, stores) => {
    const own = await openOwn(t, stores);
    const open = (at: number) => own.map<number, number>(`${stores.name}${at}`, numbers);
    await Promise.all([
      open(0).add(1, 1),
      open(1).update(1, () => 1),
      open(2).setMany([[1, 1]]),
      own.transaction([[open(3), 1]], () => [1]),
      (own as Cluster).transaction((tx) => tx.map(open(4)).set(1, 1)),
    ]);
    for (const at of upTo(5)) await t.throwsAsync(own.map(open(at).name).set('a', 1), suspicious);
  });

  test('a read or delete that contradicts the recorded key type is rejected', async (t, stores) => {
    const { name, one, other } = stores;
    await other.map(name, numbers).set(7, 41);
    const map = one.map<number>(name);
    const calls = [
      () => map.get('7'),
      () => map.has('7'),
      () => map.entry('7'),
      () => map.getMany(['7']),
      () => map.delete('7'),
      () => map.count({ prefix: '7' }),
      () => map.page({ group: '7' }),
      () => map.first({ gte: '7' }),
      () => listOf(map.keys({ lt: '8' })),
      () => map.clear({ prefix: '7' }),
      () => map.updateMany(() => 1, { prefix: '7' }),
      () => map.watch({ key: '7' }).next(),
      () => one.transaction([[map, '7']]),
      () => one.transaction([[map, '7']], () => [undefined]),
      () => (one as Cluster).transaction((tx) => tx.map(map).delete('7')),
      () => (one as Cluster).snapshot((view) => view.map(map).get('7')),
      () => one.map(name, pairs).get(['a', 7]),
    ];
    for (const call of calls) await t.throwsAsync<ErrorConstructor>(call, mismatch, String(call));
    t.deepEqual([await map.count(), await one.map(name, anyKeys).get('7')], [1, undefined]);
    await other.map(name).drop();
    t.is(await map.get('7'), undefined);
  });

  test('a client notices the key type that it records after a read', async (t, { name, one }) => {
    t.is(await one.map(name).get('7'), undefined);
    await one.map(name, numbers).set(7, 41);
    await t.throwsAsync(one.map(name).get('7'), mismatch);
  });

  test('a client notices that it has replaced the key type', async (t, { name, one }) => {
    const old = one.map(name, numbers);
    await old.set(7, 41);
    t.is(await old.get(8), undefined);
    await old.drop();
    await one.map(name, pairs).set(['ann', 7], 1);
    await t.throwsAsync(old.get(8), suspicious);
  });

  test('a group or prefix passes if it has the type of its part', async (t, { name, one }) => {
    await one.map(name, pairs).set(['ann', 7], 1);
    const map = one.map(name);
    t.deepEqual([await map.count({ group: 'ann' }), await map.count({ prefix: 'a' })], [1, 1]);
    await t.throwsAsync(map.count({ group: 'ann', gte: '7' }), suspicious);
  });

  test('a stored key of another type can be read and deleted', async (t, { name, one }) => {
    await one.map(name, anyKeys).setMany([
      ['7', 1],
      [7, 41],
    ]);
    await recordKeyType(one.map(name), 'number' as never);
    const map = one.map(name, numbers);
    await map.set(8, 1);
    t.deepEqual(await listOf(one.map(name, anyKeys).keys()), ['7', 7, 8]);
    t.deepEqual([await one.map(name).get('7'), await one.map(name).delete('7')], [1, true]);
    t.deepEqual(await listOf(map.keys()), [7, 8]);
  });

  test('a key is accepted if the recorded type can list it', async (t, stores) => {
    const own = await openOwn(t, stores);
    const binary = Uint8Array.of(0xff);
    await own.map(stores.name, { keyType: ['string', 'bytes'] }).set(['a', binary], 1);
    const map = own.map(stores.name);
    await map.set(['b', 'text'], 1);
    await t.throwsAsync(map.set([binary, 'text'], 1), suspicious);
    await t.throwsAsync(map.set('single', 1), suspicious);
  });

  test('a clear keeps the key type, and a drop forgets it', async (t, stores) => {
    const own = await openOwn(t, stores);
    const map = own.map(stores.name, { ...numbers, indexes: { v: 'v' } });
    await map.set(1, { v: 1 });
    await map.clear();
    await map.removeIndex('v');
    await t.throwsAsync(own.map(stores.name).set('a', 1), suspicious);
    await (await writerBeside(t, stores, own)).map(stores.name).drop();
    await own.map(stores.name, pairs).set(['a', 1], 1);
    await t.throwsAsync(map.set(1, { v: 1 }), suspicious);
    await map.drop();
    await map.set(1, { v: 1 });
    await t.throwsAsync(own.map(stores.name).set('a', 1), suspicious);
  });

  test('a number does not take over a map of strings', async (t, stores) => {
    const { name } = stores;
    const own = await openOwn(t, stores);
    const map = own.map(name);
    await map.set('a', 1);
    await t.throwsAsync(own.map(name, numbers).set(1, 1), {
      ...suspicious,
      message: /have the type string, so the number key 1 would/,
    });
    await own.map(name, anyKeys).set(1, 1);
    await map.set('b', 1);
    await own.map(name, numbers).set(2, 1);
    await map.set('c', 1);
    t.deepEqual(await listOf(own.map(name, anyKeys).keys()), ['a', 'b', 'c', 1, 2]);
  });

  test('a map with mixed keys gets its record once the other keys are gone', async (t, stores) => {
    const own = await openOwn(t, stores);
    const keys: MapKey[] = [...upTo(70).map(String), 1];
    await own.map(stores.name, anyKeys).setMany(keys.map((key) => [key, 1] as const));
    await own.map(stores.name, numbers).set(2, 1);
    await own.map(stores.name).set('a', 1);
    await own.map(stores.name, anyKeys).clear();
    await own.map(stores.name, numbers).set(2, 1);
    await t.throwsAsync(own.map(stores.name).set('a', 1), {
      ...suspicious,
      message: /so the string key "a" would/,
    });
  });

  test('a write removes the record of a map that has only keys of another type', async (t, stores) => {
    const { name, one } = stores;
    const recorded = (): Promise<string | null> => recordedKeyTypeOf(one.map(name));
    await one.map(name).set('a', 1);
    await recordKeyType(one.map(name), 'number' as never);
    t.is(await recorded(), 'number');
    await one.map(name).set('b', 1);
    t.is(await recorded(), null);
  });

  test('the first set with a type binds the writes that are called after it', async (t, stores) => {
    const own = await openOwn(t, stores);
    const [typed, plain] = [own.map(stores.name, numbers), own.map(stores.name)];
    const outcomes = await Promise.allSettled([
      typed.set(1, 1),
      plain.set('1', 1),
      plain.setMany([['2', 1]]),
      plain.update('3', () => 1),
    ]);
    const statuses = outcomes.map(({ status }) => status);
    t.deepEqual(statuses, ['fulfilled', 'rejected', 'rejected', 'rejected']);
    t.deepEqual(await listOf(typed.keys()), [1]);
  });

  test('a transaction cannot write two types to a new map in either order', async (t, stores) => {
    const own = await openOwn(t, stores);
    for (const isTypedFirst of [true, false]) {
      const name = `${stores.name}${isTypedFirst}`;
      const writing = (own as Cluster).transaction(async (tx) => {
        if (isTypedFirst) await tx.map(own.map(name, numbers)).set(1, 1);
        await tx.map(own.map(name)).set('1', 1);
        if (!isTypedFirst) await tx.map(own.map(name, numbers)).set(1, 1);
      });
      await t.throwsAsync(writing, mismatch);
      t.is(await own.map(name, anyKeys).count(), 0);
      await own.map(name).set('1', 1);
    }
  });

  test('a write that fails records no key type', async (t, stores) => {
    const own = await openOwn(t, stores);
    const map = own.map<{ v: unknown }, number>(stores.name, numbers);
    const indexed = own.map(stores.name, { indexes: { v: 'v' } });
    await indexed.count({ index: 'v' });
    await t.throwsAsync(map.set(1, { v: 'x'.repeat(10_000) }), { message: /index/ });
    t.is(await recordedKeyTypeOf(map), null);
    await indexed.set('a', { v: 1 });
  });

  test.needing('transactions')(
    'a transaction that replaces the last string key records its type',
    async (t, stores) => {
      const own = await openOwn(t, stores);
      const [typed, plain] = [own.map(stores.name, numbers), own.map(stores.name)];
      await plain.set('1', 1);
      await (own as Cluster).transaction(async (tx) => {
        await tx.map(plain).delete('1');
        await tx.map(typed).set(1, 1);
      });
      await t.throwsAsync(plain.set('1', 1), mismatch);
    },
  );

  test('only one of several concurrent first writers records its type', async (t, stores) => {
    const first = await openOwn(t, stores);
    // Two stores of one table do not know of each other's writes in flight.
    const isTable = stores.traits === traitsOf.table || stores.traits === traitsOf.dynalite;
    const second = isTable ? first : await writerBeside(t, stores, first);
    const outcomes = await Promise.allSettled([
      first.map(stores.name, numbers).set(1, 1),
      second.map(stores.name, pairs).set(['a', 1], 1),
    ]);
    t.deepEqual(outcomes.map(({ status }) => status).sort(), ['fulfilled', 'rejected']);
    t.is(await first.map(stores.name, anyKeys).count(), 1);
  });

  test('an integer beyond 2^53 cannot be written as a key, but can be read', async (t, stores) => {
    const own = await openOwn(t, stores);
    const map = own.map(stores.name, { keyType: ['number', 'number'] });
    const large = 2 ** 53;
    const calls = [
      () => map.set([1, -large], 1),
      () => map.add([large, 1], 1),
      () => map.update([large, 1], () => 1),
      () => map.setMany([[[1, large], 1]]),
      () => own.transaction([[map, [large, 1]]], () => [1]),
    ];
    for (const call of calls)
      await t.throwsAsync<ErrorConstructor>(call, { message: /rounded/ }, String(call));
    await map.set([large - 1, 0.5], 1);
    await own.map(stores.name, anyKeys).set([large, 1], 1);
    t.is((await listOf(map.keys({ lt: [Number.MAX_VALUE] }))).length, 2);
    t.deepEqual([await map.get([large, 1]), await map.count({ group: large })], [1, 1]);
    t.deepEqual([await map.delete([large, 1]), await map.clear()], [true, 1]);
  });
}
