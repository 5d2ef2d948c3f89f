/** Tests that a map records its key type, and that the record binds the writers of all stores. */
import type { ExecutionContext } from 'ava';
import type { Cluster, MapKey, MapStore } from '../../../lib/index.ts';
import { recordedKeyTypeOf } from '../../../lib/maps/api/internal.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { traitsOf } from '../exceptions.ts';
import { openStrict, type Stores, type Suite, suspicious, upTo } from './fixture.ts';

const numbers = { keyType: 'number' } as const;
const pairs = { keyType: ['string', 'number'] } as const;
const anyKeys = { keyType: 'any' } as const;
const mismatch = { ...suspicious, message: /have `keyType: 'number'`/ };

/** Returns another strict store with the same items, or `strict` itself if there cannot be one. */
async function writerBeside(
  t: ExecutionContext,
  stores: Stores,
  strict: MapStore,
): Promise<MapStore> {
  return stores.hasSeparateSpares ? strict : openStrict(t, stores);
}

export function testRecordedKeyTypes(test: Suite): void {
  test('each kind of write is checked against the recorded key type', async (t, stores) => {
    const { name } = stores;
    const strict = await openStrict(t, stores);
    await (await writerBeside(t, stores, strict)).map(name, numbers).set(7, 41);
    const map = strict.map<number>(name);
    const writes = [
      () => map.set('7', 1),
      () => map.add('7', 1),
      () => map.update('7', (count = 0) => count + 1),
      () => map.setMany([['7', 1]]),
      () => strict.transaction([[map, '7']], () => [1]),
      () => (strict as Cluster).transaction((tx) => tx.map(map).set('7', 1)),
      () => strict.map(name, pairs).set(['a', 7], 1),
      () => strict.map(name, anyKeys).set('7', 1),
    ];
    for (const write of writes)
      t.like(await t.throwsAsync<ErrorConstructor>(write, mismatch, String(write)), {
        definite: true,
      });
    await strict.map(name, anyKeys).set(8, 1);
    t.deepEqual(await listOf(strict.map(name, numbers).keys()), [7, 8]);
  });

  test('each kind of write records the key type', async (t, stores) => {
    const strict = await openStrict(t, stores);
    const open = (at: number) => strict.map<number, number>(`${stores.name}${at}`, numbers);
    await Promise.all([
      open(0).add(1, 1),
      open(1).update(1, () => 1),
      open(2).setMany([[1, 1]]),
      strict.transaction([[open(3), 1]], () => [1]),
      (strict as Cluster).transaction((tx) => tx.map(open(4)).set(1, 1)),
    ]);
    for (const at of upTo(5))
      await t.throwsAsync(strict.map(open(at).name).set('a', 1), suspicious);
  });

  test('a write of another type only warns outside strict mode, and can be repaired', async (t, stores) => {
    const { name, one } = stores;
    await one.map(name, numbers).set(7, 41);
    await one.map(name).set('7', 1);
    const strict = stores.hasSeparateSpares ? one : await openStrict(t, stores);
    const map = strict.map(name, numbers);
    await map.set(8, 1);
    t.deepEqual(await listOf(strict.map(name, anyKeys).keys()), ['7', 7, 8]);
    await strict.map(name).delete('7');
    t.deepEqual(await listOf(map.keys()), [7, 8]);
  });

  test('a key is accepted if the recorded type can list it', async (t, stores) => {
    const strict = await openStrict(t, stores);
    const binary = Uint8Array.of(0xff);
    await strict.map(stores.name, { keyType: ['string', 'bytes'] }).set(['a', binary], 1);
    const map = strict.map(stores.name);
    await map.set(['b', 'text'], 1);
    await t.throwsAsync(map.set([binary, 'text'], 1), suspicious);
    await t.throwsAsync(map.set('single', 1), suspicious);
  });

  test('a clear keeps the key type, and a drop forgets it', async (t, stores) => {
    const strict = await openStrict(t, stores);
    const map = strict.map(stores.name, { ...numbers, indexes: { v: 'v' } });
    await map.set(1, { v: 1 });
    await map.clear();
    await map.removeIndex('v');
    await t.throwsAsync(strict.map(stores.name).set('a', 1), suspicious);
    await (await writerBeside(t, stores, strict)).map(stores.name).drop();
    await strict.map(stores.name, pairs).set(['a', 1], 1);
    await t.throwsAsync(map.set(1, { v: 1 }), suspicious);
    await map.drop();
    await map.set(1, { v: 1 });
    await t.throwsAsync(strict.map(stores.name).set('a', 1), suspicious);
  });

  test('a number does not take over a map of strings', async (t, stores) => {
    const { name, one } = stores;
    const strict = await openStrict(t, stores);
    const map = strict.map(name);
    await map.set('a', 1);
    await t.throwsAsync(strict.map(name, numbers).set(1, 1), {
      ...suspicious,
      message: /have the type string, so the number key 1 would/,
    });
    await (stores.hasSeparateSpares ? strict.map(name, anyKeys) : one.map(name, numbers)).set(1, 1);
    await map.set('b', 1);
    await strict.map(name, numbers).set(2, 1);
    await map.set('c', 1);
    t.deepEqual(await listOf(strict.map(name, anyKeys).keys()), ['a', 'b', 'c', 1, 2]);
  });

  test('a map with mixed keys gets its record once the other keys are gone', async (t, stores) => {
    const strict = await openStrict(t, stores);
    const keys: MapKey[] = [...upTo(70).map(String), 1];
    await strict.map(stores.name, anyKeys).setMany(keys.map((key) => [key, 1] as const));
    await strict.map(stores.name, numbers).set(2, 1);
    await strict.map(stores.name).set('a', 1);
    await strict.map(stores.name, anyKeys).clear();
    await strict.map(stores.name, numbers).set(2, 1);
    await t.throwsAsync(strict.map(stores.name).set('a', 1), {
      ...suspicious,
      message: /so the string key "a" would/,
    });
  });

  test('a write removes the record of a map that has only keys of another type', async (t, stores) => {
    const { name, one } = stores;
    const recorded = (): Promise<string | null> => recordedKeyTypeOf(one.map(name));
    for (const isEmptiedFirst of [true, false]) {
      await one.map(name, numbers).set(1, 1);
      if (isEmptiedFirst) await one.map(name, numbers).delete(1);
      await one.map(name).set('a', 1);
      await one.map(name, numbers).delete(1);
      t.is(await recorded(), 'number');
      await one.map(name).set('b', 1);
      t.is(await recorded(), null);
      await one.map(name).clear();
    }
  });

  test('the first set with a type binds the writes that are called after it', async (t, stores) => {
    const strict = await openStrict(t, stores);
    const [typed, plain] = [strict.map(stores.name, numbers), strict.map(stores.name)];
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
    const strict = await openStrict(t, stores);
    for (const isTypedFirst of [true, false]) {
      const name = `${stores.name}${isTypedFirst}`;
      const writing = (strict as Cluster).transaction(async (tx) => {
        if (isTypedFirst) await tx.map(strict.map(name, numbers)).set(1, 1);
        await tx.map(strict.map(name)).set('1', 1);
        if (!isTypedFirst) await tx.map(strict.map(name, numbers)).set(1, 1);
      });
      await t.throwsAsync(writing, mismatch);
      t.is(await strict.map(name, anyKeys).count(), 0);
      await strict.map(name).set('1', 1);
    }
  });

  test('a write that fails records no key type', async (t, stores) => {
    const strict = await openStrict(t, stores);
    const map = strict.map<{ v: unknown }, number>(stores.name, numbers);
    const indexed = strict.map(stores.name, { indexes: { v: 'v' } });
    await indexed.count({ index: 'v' });
    await t.throwsAsync(map.set(1, { v: 'x'.repeat(10_000) }), { message: /index/ });
    t.is(await recordedKeyTypeOf(map), null);
    await indexed.set('a', { v: 1 });
  });

  test.needing('transactions')(
    'a transaction that replaces the last string key records its type',
    async (t, stores) => {
      const strict = await openStrict(t, stores);
      const [typed, plain] = [strict.map(stores.name, numbers), strict.map(stores.name)];
      await plain.set('1', 1);
      await (strict as Cluster).transaction(async (tx) => {
        await tx.map(plain).delete('1');
        await tx.map(typed).set(1, 1);
      });
      await t.throwsAsync(plain.set('1', 1), mismatch);
    },
  );

  test('only one of several concurrent first writers records its type', async (t, stores) => {
    const first = await openStrict(t, stores);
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

  test('an integer beyond 2^53 is suspicious as a key, but not as a bound', async (t, stores) => {
    const strict = await openStrict(t, stores);
    const map = strict.map(stores.name, { keyType: ['number', 'number'] });
    const large = 2 ** 53;
    const calls = [
      () => map.set([1, -large], 1),
      () => map.get([large, 1]),
      () => map.getMany([[1, large]]),
      () => map.delete([large, 1]),
      () => map.page({ group: large }),
      () => map.clear({ prefix: [large] }),
    ];
    for (const call of calls)
      await t.throwsAsync<ErrorConstructor>(call, { message: /rounded/ }, String(call));
    await map.set([large - 1, 0.5], 1);
    await strict.map(stores.name, anyKeys).set([large, 1], 1);
    t.is((await listOf(map.keys({ lt: [Number.MAX_VALUE] }))).length, 2);
    t.is(await map.clear(), 2);
  });
}
