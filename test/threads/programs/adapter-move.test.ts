/** The Keyv and abstract-level adapters move the values that release 0.11.0 has stored in buckets to maps. */
import type { ExecutionContext } from 'ava';
import { RingletStore } from '../../../lib/adapters/keyv.ts';
import { RingletLevel } from '../../../lib/adapters/level.ts';
import { Cluster, connect, json, string } from '../../../lib/index.ts';
import {
  archivedKeyvValues,
  archivedLevelEntries,
  EXPIRING_KEY,
  NAMES,
  unpackAdapters,
} from '../../helpers/migration/adapter-archive.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess } from '../../helpers/shared/shared-process.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

type Source = Pick<Cluster, 'map' | 'transaction' | 'bucket'>;

const options = { nodes: 5, partitions: 16, threads: 1, requestTimeoutMs: 30_000 };

const withoutRepairs = { ...options, background: { antiEntropyMs: 3_600_000 } };

function openArchive(t: ExecutionContext): Promise<Cluster> {
  return Cluster.open({ ...options, dataDir: unpackAdapters(quickFolder(t)) });
}

async function readKeyv(source: Source): Promise<Record<string, string>> {
  return Object.fromEntries(await listOf(new RingletStore(source, NAMES.keyv).iterator()));
}

function readLevel(source: Source): Promise<[string, string][]> {
  return new RingletLevel(source, NAMES.level, { keyEncoding: 'hex' }).iterator().all();
}

async function assertArchived(t: ExecutionContext, source: Source): Promise<void> {
  const found = await Promise.all([readKeyv(source), readLevel(source)]);
  t.deepEqual(found, [archivedKeyvValues(), archivedLevelEntries()]);
}

/** Returns a source that calls `onStep` around each transaction, which is one step of a move. */
function intercepted(
  cluster: Cluster,
  onStep: (commit: () => Promise<unknown>, number: number) => Promise<unknown>,
): Source {
  let count = 0;
  const transaction = (...args: unknown[]) =>
    onStep(() => Reflect.apply(cluster.transaction, cluster, args), ++count);
  const methods = ['map', 'bucket', 'stats', 'repair'] as const;
  const bound = methods.map((name) => [name, cluster[name].bind(cluster)]);
  return { ...Object.fromEntries(bound), transaction };
}

test("the move keeps all values with their expiry, and the application's data [slow]", async (t) => {
  await using cluster = await openArchive(t);
  const bucket = cluster.bucket(NAMES.keyv, { codec: string, lastWriterWins: true });
  const [expiring] = await listOf(bucket.items({ prefix: EXPIRING_KEY }));
  await assertArchived(t, cluster);
  const moved = cluster.map('products: keyv', { codec: string });
  t.is((await moved.entry(EXPIRING_KEY)).expiresMs, expiring!.siblings[0]!.expiresMs);
  t.is((await moved.entry('k000')).expiresMs, null);
  t.deepEqual(await cluster.map('ringlet adapters').get('users: level'), {
    format: 1,
    map: 'users: level',
    isComplete: true,
  });

  await new RingletStore(cluster, NAMES.keyv).clear();
  await new RingletLevel(cluster, NAMES.level).clear();
  t.deepEqual([await readKeyv(cluster), await readLevel(cluster)], [{}, []]);
  t.deepEqual(await listOf(bucket.keys()), ['cart', 'compressed', 'custom']);
  for (const name of Object.values(NAMES)) {
    t.deepEqual(await listOf(cluster.map(name).entries()), [['k000', { price: 12 }]]);
    t.deepEqual((await cluster.bucket(name, { codec: json() }).get('cart')).value, { value: 1 });
  }
  const users = cluster.bucket(NAMES.level, { codec: string, lastWriterWins: true });
  const values = (await users.getMany(['token', 'k000'])).map(({ value }) => value);
  t.deepEqual(values, ['"secret"', 'old 0']);
});

test('the move works with a node down [slow]', async (t) => {
  await using cluster = await openArchive(t);
  await cluster.node('c').kill();
  await assertArchived(t, cluster);
});

/** Writes keys to a bucket while only the nodes a and b are up. Their hints stay until the network is healed. */
async function writeHints(cluster: Cluster): Promise<string[]> {
  const others = ['c', 'd', 'e'];
  const keys = Array.from({ length: 200 }, (_, index) => `k${index}`).sort();
  for (const id of others) await cluster.node(id).kill();
  const level = new RingletLevel(cluster, 'hinted', { inMap: false });
  await level.batch(keys.map((key) => ({ type: 'put', key, value: 'v' })));
  await cluster.network.rule(
    'hints',
    { from: ['a', 'b'], kinds: ['ReplicaPut'] },
    { type: 'hold' },
  );
  for (const id of others) await cluster.node(id).restart();
  return keys;
}

for (const kind of ['cluster', 'client']) {
  test(`a ${kind} waits for hinted handoff before the move [slow]`, async (t) => {
    await using cluster = await Cluster.open(withoutRepairs);
    using client = await connect(await cluster.client());
    const keys = await writeHints(cluster);
    const source = kind === 'cluster' ? cluster : client;
    // The move opens the bucket first. The hints are released only after it has had the chance to scan it.
    const { bucket } = source;
    const level = new RingletLevel(source, 'hinted');
    source.bucket = ((name: string, given: object) => {
      const opened = bucket.call(source, name, given);
      void listOf(opened.keys({ r: 3 })).then(() => cluster.network.heal());
      return opened;
    }) as never;
    t.deepEqual(await level.keys().all(), keys);
  });
}

test('the move finds the writes that only one replica node has while another node is down [slow]', async (t) => {
  await using cluster = await Cluster.open(withoutRepairs);
  const keys = await writeHints(cluster);
  await cluster.node('a').kill();
  await cluster.network.heal();
  // Node b has the only reachable copies, and replies last, so a majority of the others can miss them.
  for (const id of ['c', 'd', 'e']) await cluster.network.link('b', id).set({ latencyMs: 20 });
  t.deepEqual(await new RingletLevel(cluster, 'hinted').keys().all(), keys);
});

test('in an outage, calls fail, and a later call resumes the move [slow]', async (t) => {
  await using cluster = await openArchive(t);
  const ids = ['a', 'b', 'c'];
  const source = intercepted(cluster, async (commit, number) => {
    await commit();
    if (number === 1) for (const id of ids) await cluster.node(id).kill();
  });
  const level = new RingletLevel(source, NAMES.level);
  await t.throwsAsync(level.get('k799'), { code: 'RINGLET_UNAVAILABLE' });
  for (const id of ids) await cluster.node(id).restart();
  t.is(await level.get('k799'), 'old 799');
  await assertArchived(t, cluster);
});

for (const step of [1, 2]) {
  test(`a delayed step ${step} does not undo the writes that follow another move [slow]`, async (t) => {
    await using cluster = await openArchive(t);
    const [reached, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const source = intercepted(cluster, async (commit, number) => {
      if (number === step) reached.resolve();
      if (number === step) await released.promise;
      return commit();
    });
    const delayed = new RingletLevel(source, NAMES.level).iterator().all();
    await reached.promise;
    const level = new RingletLevel(cluster, NAMES.level);
    await level.clear();
    await level.put('k300', 'newer');
    released.resolve();
    t.deepEqual(await delayed, [['k300', 'newer']]);
  });
}

test('calls that wait for the move keep their order [slow]', async (t) => {
  await using cluster = await openArchive(t);
  const store = new RingletStore(cluster, NAMES.keyv);
  const first = store.get('k000');
  const calls = [first.then(() => store.get('k000')), store.delete('k000'), store.set('k000', 'x')];
  t.deepEqual(await Promise.all(calls), ['x', true, true]);
});

/** Starts both moves in a process, which kills itself after the given step of one of them. */
async function moveAndDie(cluster: Cluster, directory: string, step: number): Promise<void> {
  const require = process.getBuiltinModule('module').createRequire(directory);
  const { RingletStore: Store } = require('./keyv.ts');
  const { RingletLevel: Level } = require('./level.ts');
  const { transaction } = cluster;
  let count = 0;
  cluster.transaction = (async (...args: unknown[]) => {
    await Reflect.apply(transaction, cluster, args);
    if (++count === step) process.kill(process.pid, 'SIGKILL');
  }) as never;
  await Promise.all([
    new Store(cluster, 'products').has('k'),
    new Level(cluster, 'users').has('k'),
  ]);
}

const adapters = new URL('../../../lib/adapters/', import.meta.url).href;

test('the move resumes after each SIGKILL [slow]', async (t) => {
  const dataDir = unpackAdapters(quickFolder(t));
  for (const step of [1, 2]) {
    const child = await SharedProcess.start(t, { ...options, dataDir });
    await t.throwsAsync(child.call(moveAndDie, adapters, step), { message: /has ended/ });
  }
  await using cluster = await Cluster.open({ ...options, dataDir });
  await assertArchived(t, cluster);
});

test('a process finishes the move when the host is killed during its own [slow]', async (t) => {
  const dataDir = unpackAdapters(quickFolder(t));
  const host = await SharedProcess.start(t, { ...options, dataDir });
  await using cluster = await Cluster.open({ ...options, dataDir, shared: true });
  let killed: Promise<unknown> | undefined;
  // The host starts after this process has made a step, and dies after its own first one.
  const source = intercepted(cluster, async (commit, number) => {
    if (number !== 2) return commit();
    killed = t.throwsAsync(host.call(moveAndDie, adapters, 1), { message: /has ended/ });
    return (await Promise.all([commit(), killed]))[0];
  });
  t.deepEqual(await readLevel(source), archivedLevelEntries());
  await killed;
  await assertArchived(t, cluster);
});

test('an adapter rejects the record of a later release', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, threads: 0, requestTimeoutMs: 30_000 });
  await cluster.map('ringlet adapters').set('cache: keyv', { format: 2, isComplete: true });
  await t.throwsAsync(new RingletStore(cluster, 'cache').get('k'), {
    code: 'RINGLET_FORMAT_NEWER',
  });
});

test('the move finds the values behind a wrapper that adds a prefix to each name', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, threads: 0, requestTimeoutMs: 30_000 });
  const tenant = {
    map: (name: string, given?: object) => cluster.map(`acme-${name}`, given),
    bucket: (name: string, given?: object) => cluster.bucket(`acme-${name}`, given),
    transaction: cluster.transaction.bind(cluster),
  } as Source;
  await new RingletStore(tenant, 'cache', { inMap: false }).set('k', '{"value":1}');
  await new RingletLevel(tenant, 'users', { inMap: false }).put('k', 'v');
  t.is(await new RingletStore(tenant, 'cache').get('k'), '{"value":1}');
  t.is(await new RingletLevel(tenant, 'users').get('k'), 'v');
  t.deepEqual(await cluster.maps(), [
    'acme-cache: keyv',
    'acme-ringlet adapters',
    'acme-users: level',
  ]);
});

test('an adapter rejects a wrapper that lacks a method which the move needs', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, threads: 0, requestTimeoutMs: 30_000 });
  const bucket = cluster.bucket.bind(cluster);
  const rejection = { code: 'RINGLET_OPTION_INVALID', message: /transaction\(\).*inMap: false/ };
  for (const wrapper of [{ bucket }, { bucket, map: cluster.map.bind(cluster) }]) {
    t.throws(() => new RingletStore(wrapper, 'cache'), rejection);
    t.throws(() => new RingletLevel(wrapper, 'users'), rejection);
    t.true(await new RingletStore(wrapper, 'cache', { inMap: false }).set('k', 'v'));
  }
});
