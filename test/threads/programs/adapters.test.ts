/**
 * Tests the Keyv and abstract-level adapters, including the complete test suites of `@keyvhq/core` and
 * abstract-level. All tests share one cluster.
 */
import { createRequire } from 'node:module';
import KeyvHq from '@keyvhq/core';
import test, { type ExecutionContext } from 'ava';
import Keyv from 'keyv';
import { Keyv as Keyv5 } from 'keyv-redis-4';
import { RingletStore } from '../../../lib/adapters/keyv.ts';
import { RingletLevel } from '../../../lib/adapters/level.ts';
import { bytesOfNumberKey } from '../../../lib/core/base/item-key.ts';
import { Cluster, type RingletError, string } from '../../../lib/index.ts';
import { askUntil, within } from '../../helpers/runner/ask-until.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import { Tape } from '../../helpers/runner/tape.ts';
import { startDynalite, storeOn } from '../../helpers/table/table-servers.ts';

const require = createRequire(import.meta.url);
const tooLong = 'k'.repeat(2000);

let cluster: Cluster;
const server = await startDynalite();
const table = await storeOn(server, 'keyv');

test.before(async () => {
  cluster = await Cluster.open({
    nodes: 3,
    threads: 1,
    partitions: 8,
    durability: 'memory',
  });
});

test.after.always(() => Promise.all([cluster.close(), server[Symbol.asyncDispose]()]));

// --- Keyv ----------------------------------------------------------------------------------------------

type Hook = () => Promise<void>;

/** The part of ava that the suite uses. */
interface SuiteTest {
  beforeEach(hook: Hook): void;
  serial(title: string, body: (t: ExecutionContext) => Promise<void>): void;
  readonly after: { always(hook: Hook): void };
}

type KeyvSuite = (test: SuiteTest, keyv: typeof KeyvHq, openStore: () => RingletStore) => void;

function runSuite(name: string, openStore: () => RingletStore): void {
  const hooks: Hook[] = [];
  const suiteTest: SuiteTest = {
    // These hooks are for the suite's own tests only.
    beforeEach: (hook) => void hooks.push(hook),
    serial: (title, body) =>
      test.serial(`@keyvhq/test-suite, ${name}: ${title}`, async (t) => {
        for (const hook of hooks) await hook();
        await body(t);
      }),
    // The suite cleans up at the end. That is not needed, because the cluster is removed.
    after: { always: () => {} },
  };
  (require('@keyvhq/test-suite') as KeyvSuite)(suiteTest, KeyvHq, openStore);
}

runSuite('map', () => new RingletStore(cluster, 'keyvhq'));
runSuite('bucket', () => new RingletStore(cluster, 'keyvhq', { inMap: false }));
runSuite('table', () => new RingletStore(table, 'keyvhq'));

test('Keyv: with `inMap: true`, the values are in the map of the plain name', async (t) => {
  const store = new RingletStore(cluster, 'mapped', { inMap: true });
  await store.setMany([
    { key: 'a', value: '1', ttl: 60_000 },
    { key: 'b', value: '2' },
  ]);
  t.deepEqual(await store.getMany(['b', 'c']), ['2', undefined]);
  const { value, expiresMs } = await cluster.map('mapped', { codec: string }).entry('a');
  t.deepEqual([value, typeof expiresMs], ['1', 'number']);
  t.throws(() => new RingletStore(table, 'mapped', { inMap: false }), { message: /with buckets/ });
});

/** Keyv 6 reports the errors of its store to its listeners, if it has any. */
function openKeyv(t: ExecutionContext, options: { store: RingletStore; namespace?: string }): Keyv {
  const keyv = new Keyv(options);
  keyv.on('error', (error) => t.fail(String(error)));
  return keyv;
}

async function listOf(keyv: Keyv): Promise<[string, unknown][]> {
  const entries: [string, unknown][] = [];
  for await (const entry of keyv.iterator()) entries.push(entry);
  return entries;
}

test('Keyv: single and batch operations store, read and delete values', async (t) => {
  const keyv = openKeyv(t, { store: new RingletStore(cluster, 'values') });
  const value = { list: [1, 'zwölf', null] };
  t.is(await keyv.get('a'), undefined);
  t.true(await keyv.set('a', value, 60_000));
  t.deepEqual(await keyv.get('a'), value);
  const entries = ['first', 'last'].map((value) => ({ key: 'b', value }));
  t.deepEqual(await keyv.setMany(entries), [true, true]);
  t.deepEqual(await keyv.getMany(['b', 'none', 'a']), ['last', undefined, value]);
  t.deepEqual(await keyv.has(['a', 'none']), [true, false]);
  t.deepEqual(await keyv.deleteMany(['a', 'none']), [true, false]);
  t.false(await keyv.delete('a'));
  t.deepEqual(await listOf(keyv), [['b', 'last']]);
  await keyv.clear();
  t.deepEqual(await listOf(keyv), []);
});

test('Keyv: values expire in the underlying map, and values without a TTL do not', async (t) => {
  const store = new RingletStore(cluster, 'expired');
  await store.set('stays', 'v');
  await store.set('late', 'v', -5);
  await store.setMany([
    { key: 'soon', value: 'v', ttl: 1 },
    { key: 'many', value: 'v', ttl: null },
  ]);
  // Keyv 4 and `@keyvhq/core` pass `null` on to the store.
  await store.set('one', 'v', null);
  await askUntil(async () => !((await store.has('late')) || (await store.has('soon'))));
  // The longest TTL that is a safe integer.
  t.true(await store.set('lasting', 'v', Number.MAX_SAFE_INTEGER));
  for (const key of ['stays', 'many', 'one', 'lasting']) t.true(await store.has(key), key);
});

test('Keyv: namespaces that share a store are isolated from each other', async (t) => {
  const store = new RingletStore(cluster, 'namespaces');
  const one = openKeyv(t, { store, namespace: 'one' });
  const two = openKeyv(t, { store, namespace: 'two' });
  await one.set('k', 1);
  await two.set('k', 2);
  t.deepEqual([await listOf(one), await listOf(two)], [[['k', 1]], [['k', 2]]]);
  await one.clear();
  t.deepEqual([await one.get('k'), await two.get('k')], [undefined, 2]);
  // Keyv 4 and 5 put the namespace before the key.
  await store.set('three:k', '3');
  store.namespace = 'three';
  await store.clear();
  t.deepEqual([await store.has('three:k'), await two.get('k')], [false, 2]);
  // `setMany` of Keyv 5 may forget the namespace, so it has to call `set`.
  const fresh = new RingletStore(cluster, 'namespaces');
  fresh.namespace = 'three';
  t.is(typeof fresh.setMany, 'undefined');
  // Two instances of Keyv 5 share the store, and calls do not say from which instance they come.
  store.namespace = 'four';
  const error = await t.throwsAsync<RingletError>(store.clear(), {
    code: 'RINGLET_OPTION_INVALID',
  });
  t.regex(error?.message ?? '', /namespaces share this store \(three, four\)/);
  t.is(await two.get('k'), 2);
  await store.clear('two');
  t.is(await two.get('k'), undefined);
});

for (const version of [5, 6]) {
  test(`Keyv ${version}: batch operations respect namespaces and TTLs`, async (t) => {
    const store = new RingletStore(cluster, `many-${version}`);
    const Version = (version === 5 ? Keyv5 : Keyv) as typeof Keyv;
    const [one, two] = ['one', 'two'].map((namespace) => new Version({ store, namespace }));
    for (const keyv of [one!, two!]) keyv.on('error', (error: unknown) => t.fail(String(error)));
    const entries = [
      { key: 'lasting', value: 1 },
      { key: 'late', value: 2, ttl: 60_000 },
      { key: 'soon', value: 3, ttl: 1 },
    ];
    t.deepEqual(await one!.setMany(entries), [true, true, true]);
    t.deepEqual(await two!.setMany([{ key: 'late', value: 4 }]), [true]);
    const keys = ['lasting', 'late', 'soon', 'none'];
    await askUntil(async () => (await one!.get('soon')) === undefined);
    t.deepEqual(await one!.getMany(keys), [1, 2, undefined, undefined]);
    t.deepEqual(await two!.getMany(keys), [undefined, 4, undefined, undefined]);
    t.deepEqual(await one!.hasMany(keys), [true, true, false, false]);
    await one!.deleteMany(['late', 'none']);
    t.deepEqual([await one!.get('late'), await two!.get('late')], [undefined, 4]);
  });
}

test('Keyv: sharing a store between Keyv 5 and 6 reports an error instead of silently losing writes', async (t) => {
  const store = new RingletStore(cluster, 'versions');
  const six = new Keyv({ store, namespace: 'six' });
  const errors: string[] = [];
  six.on('error', (error) => errors.push(String(error)));
  t.deepEqual(await six.setMany([{ key: 'k', value: 1 }]), [true]);
  const five = new Keyv5({ store, namespace: 'five' });
  t.deepEqual(await five.setMany([{ key: 'k', value: 5 }]), [true]);
  t.deepEqual([await six.get('k'), await five.get('k')], [1, 5]);
  t.deepEqual(await six.setMany([{ key: 'k', value: 2 }]), [false]);
  t.regex(
    errors.join(),
    /the key "six::k" .* namespaces \(five\)\. Create a separate RingletStore/,
  );
});

test('Keyv: disconnect() leaves the cluster open, and a failed batch write has an indefinite error', async (t) => {
  const store = new RingletStore(cluster, 'errors');
  const keyv = openKeyv(t, { store });
  await keyv.disconnect();
  await keyv.set('a', 1);
  const keys = ['a', tooLong];
  const requests: [request: () => Promise<unknown>, isDefinite: boolean][] = [
    [() => store.set(tooLong, 'v'), true],
    [() => store.setMany(keys.map((key) => ({ key, value: 'v' }))), false],
    [() => store.deleteMany(keys), false],
  ];
  for (const [request, isDefinite] of requests) {
    const error = await t.throwsAsync<RingletError>(request, { code: 'RINGLET_KEY_TOO_LARGE' });
    t.is(error?.definite, isDefinite);
  }
});

test('Keyv 5: a write whose error it discards emits a warning', async (t) => {
  const keyv = new Keyv5({ store: new RingletStore(cluster, 'discarded') });
  const warned = nextWarning(/^RINGLET_WRITE_FAILED .*"discarded".*RINGLET_KEY_TOO_LARGE/);
  t.deepEqual([await keyv.set(tooLong, 1), await keyv.get(tooLong)], [false, undefined]);
  await within(warned, () => 'the warning is missing');
});

test('in an outage, neither Keyv nor abstract-level reports a stored key as missing [slow]', async (t) => {
  await using own = await Cluster.open({ nodes: 5, threads: 0, requestTimeoutMs: 30_000 });
  const level = new RingletLevel(own, 'level');
  const caches = [
    new Keyv({ store: new RingletStore(own, 'six') }),
    new Keyv5({ store: new RingletStore(own, 'five') }),
    new KeyvHq({ store: new RingletStore(own, 'fork') as never }),
  ] as Keyv[];
  const keys = putsOf(40, 'v').map(({ key }) => key);
  await level.batch(putsOf(40, 'v'));
  for (const cache of caches) await Promise.all(keys.map((key) => cache.set(key, 'v')));
  for (const id of ['a', 'b', 'c']) await own.node(id).kill();
  for (const reader of [level, ...caches] as Pick<RingletLevel, 'get' | 'has'>[]) {
    const reads = keys.flatMap((key) => [reader.get(key), reader.has(key)]);
    const outcomes = reads.map((read) => read.catch((error: RingletError) => error.code));
    const seen = [...new Set(await Promise.all(outcomes))].sort();
    t.deepEqual(seen, ['RINGLET_UNAVAILABLE', true, 'v']);
  }
});

// --- abstract-level ------------------------------------------------------------------------------------

type LevelSuite = (options: {
  readonly test: Tape['test'];
  readonly factory: (options?: object) => RingletLevel;
}) => void;

for (const [kind, inMap] of [['map', true] as const, ['bucket', false] as const]) {
  // The suite keeps its database in a module variable.
  test.serial(
    `abstract-level: a ${kind} passes the abstract-level test suite [slow]`,
    async (t) => {
      const tape = new Tape();
      let databaseCount = 0;
      (require('abstract-level/test') as LevelSuite)({
        test: tape.test,
        factory: (options) =>
          new RingletLevel(cluster, `${kind}-${databaseCount++}`, { ...options, inMap }),
      });
      const { count, failures } = await tape.run();
      t.deepEqual(failures, []);
      t.true(count > 1000);
    },
  );
}

test('abstract-level: entries are stored in a map or a bucket, and close() leaves the cluster open', async (t) => {
  for (const inMap of [true, false]) {
    const level = new RingletLevel(cluster, 'level', { inMap });
    await level.put('ada', `${inMap}`);
    await level.close();
  }
  t.is(await cluster.map('level: level', { codec: string }).get('ada'), 'true');
  t.is((await cluster.bucket('level', { codec: string }).get('ada')).value, 'false');
});

test('abstract-level: keys keep their order, even those that maps reserve or escape', async (t) => {
  const parts = ['', '00', '01', '61', 'ff', 'f4', 'fff5c0fbc1', hexOf(bytesOfNumberKey(7))];
  const pairs = parts.flatMap((one) => parts.map((other) => one + other));
  const keys = [...new Set(pairs), 'ff'.repeat(1024)].sort();
  const level = new RingletLevel(cluster, 'order', { keyEncoding: 'hex' });
  await level.batch(keys.map((key) => ({ type: 'put', key, value: key })));
  t.deepEqual(
    await level.iterator().all(),
    keys.map((key) => [key, key]),
  );
  for (const [at, key] of keys.entries()) {
    t.deepEqual(await level.keys({ gt: key, limit: 2 }).all(), keys.slice(at + 1, at + 3));
    t.deepEqual(await level.keys({ lte: key }).all(), keys.slice(0, at + 1));
  }
});

function hexOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}

function putsOf(count: number, value: string) {
  return Array.from({ length: count }, (_, at) => ({ type: 'put', key: `k${at}`, value }) as const);
}

test('abstract-level: no read sees a part of a batch', async (t) => {
  const level = new RingletLevel(cluster, 'atomic');
  const keys = putsOf(600, '').map(({ key }) => key);
  let isDone = false;
  const batches = Promise.all(['a', 'b'].map((value) => level.batch(putsOf(600, value))));
  const ended = batches.finally(() => (isDone = true));
  do t.is(new Set(await level.getMany(keys)).size, 1);
  while (!isDone);
  await ended;
});

test('abstract-level: a batch that exceeds a transaction writes nothing', async (t) => {
  for (const [store, count] of [[cluster, 5001] as const, [table, 101] as const]) {
    const level = new RingletLevel(store, 'large');
    const error = await t.throwsAsync<RingletError>(level.batch(putsOf(count, 'v')), {
      message: new RegExp(`${count} .*${count - 1}.* Split it`),
    });
    t.true(error?.definite);
    t.deepEqual(await level.keys().all(), []);
  }
});

test('abstract-level: a batch with an invalid key writes nothing', async (t) => {
  const level = new RingletLevel(cluster, 'batches');
  const operations = ['a', tooLong].map((key) => ({ type: 'put', key, value: 'v' }) as const);
  const error = await t.throwsAsync<RingletError>(level.batch(operations));
  t.true(error?.definite);
  t.deepEqual(await level.keys().all(), []);
});

test('abstract-level: a subclass can have the method `entries`', async (t) => {
  class Users extends RingletLevel {
    entries(): Promise<[string, string][]> {
      return this.iterator().all();
    }
  }
  const users = new Users(cluster, 'subclassed');
  await users.put('ann', 'Ann');
  t.deepEqual(await users.entries(), [['ann', 'Ann']]);
});
