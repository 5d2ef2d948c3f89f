/**
 * Application code runs in its caller's async context. Several callers run each case concurrently, on
 * a store that was opened in yet another context.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import Keyv from 'keyv';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { RingletStore } from '../../../lib/adapters/keyv.ts';
import { RingletLevel } from '../../../lib/adapters/level.ts';
import { SessionStore } from '../../../lib/adapters/session.ts';
import {
  type BucketSource,
  Cluster,
  type Codec,
  connect,
  json,
  type MapStore,
  string,
} from '../../../lib/index.ts';
import { SimulatedCluster, simulate } from '../../../lib/simulator.ts';
import { publicCallbacks } from '../../helpers/docs/public-callbacks.ts';
import { unpackCluster } from '../../helpers/migration/archived-cluster.ts';
import { SharedProcess } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';
import { clientOf, startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const storage = new AsyncLocalStorage<string>();
const options = { nodes: 3, threads: 1, partitions: 8, requestTimeoutMs: 60_000 };

interface Caller {
  readonly t: ExecutionContext;
  readonly name: string;
  /** Records the current context, which must be `name`, and returns its argument. */
  readonly see: <T>(value: T) => T;
}

interface Case<Store> {
  /** The members of the API records that the case covers. */
  readonly covers: readonly string[];
  /** True if the store allows only one such call at a time. */
  readonly isExclusive?: boolean;
  run(store: Store, caller: Caller): Promise<unknown>;
}

type Cases<Store> = Readonly<Record<string, Case<Store>>>;
type Row = { n: number };

function codecOf({ see }: Caller): Codec<Row> {
  const { encode, decode } = json<Row>();
  return {
    name: 'observed',
    encode: (row) => see(encode(row)),
    decode: (bytes) => see(decode(bytes)),
    fieldAt: ({ n }) => see(n),
  };
}

const indexes = { byN: 'n' };
const session = { cookie: {} };

const mapCases: Cases<Pick<MapStore, 'map' | 'transaction'>> = {
  'updates of a hot key': {
    covers: ['ClusterMap.update'],
    run: (store, { see }) =>
      Promise.all([1, 2, 3].map((n) => store.map('hot').update('k', () => see(n)))),
  },
  'a transaction': {
    covers: [],
    run(store, { name, see }) {
      const map = store.map('hot');
      return store.transaction(
        [
          [map, 'k'],
          [map, name],
        ],
        () => see([1, 2]),
      );
    },
  },
  'a snapshot, and a transaction that runs again': {
    covers: ['MapAccess.snapshot', 'MapAccess.transaction'],
    async run(given, caller) {
      const store = given as Cluster;
      const map = store.map('contended', { codec: codecOf(caller), indexes });
      await store.transaction((tx) =>
        caller
          .see(tx)
          .map(map)
          .update('k', ({ n } = { n: 0 }) => ({ n: n + 1 })),
      );
      await store.snapshot((view) => caller.see(view).map(map).get('k'));
    },
  },
  'the codec of an indexed map': {
    covers: ['MapOptions.codec', 'MapOptions.onBackfillProgress'],
    async run(store, caller) {
      const codec = codecOf(caller);
      const name = `rows of ${caller.name}`;
      await store.map(name, { codec }).set('backfilled', { n: 0 });
      const map = store.map(name, { codec, indexes, onBackfillProgress: caller.see });
      await map.count({ index: 'byN' });
      await map.add('k', { n: 1 });
      await map.set('k', { n: 3 }, { ifVersion: await map.set('k', { n: 2 }) });
      await map.setMany([['k', { n: 4 }]]);
      await map.update('k', () => ({ n: 5 }));
      await store.transaction([[map, 'k']], () => [{ n: 6 }]);
      await store.transaction([[map, 'k']]);
      await Promise.all([map.get('k'), map.getMany(['k']), map.page(), map.page({ index: 'byN' })]);
      for await (const _ of map.watch({ initial: true })) break;
      await map.delete('k');
      await map.clear();
    },
  },
  'the session store': {
    covers: [
      'get',
      'set',
      'compareAndSet',
      'touch',
      'destroy',
      'all',
      'length',
      'clear',
      'regenerate',
      'load',
    ].map((method) => `SessionStore.${method}`),
    async run(store, { see }) {
      const sessions = new SessionStore(store);
      const call = (start: (done: () => void) => void) =>
        new Promise((resolve) => start(() => resolve(see(null))));
      for (const method of ['set', 'touch'] as const)
        await call((done) => sessions[method]('id', session, done));
      await call((done) => sessions.compareAndSet('id', 'other', session, done));
      for (const method of ['get', 'destroy'] as const)
        await call((done) => sessions[method]('id', done));
      for (const method of ['all', 'length', 'clear'] as const)
        await call((done) => sessions[method](done));
      await call((done) => sessions.regenerate({ sessionID: 'id' }, done));
      // `load` imports a module, which virtual time cannot wait for.
      if (!(store instanceof SimulatedCluster)) await call((done) => sessions.load('id', done));
    },
  },
  'a Keyv serializer': {
    covers: [],
    async run(store, { see }) {
      const serialization = {
        stringify: JSON.stringify,
        parse: (text: string) => see(JSON.parse(text)),
      };
      const keyv = new Keyv({ store: new RingletStore(store, 'keyv'), serialization });
      await keyv.set('k', 1);
      await keyv.get('k');
    },
  },
  'a stream, and a bulk update whose callback is retried': {
    covers: ['ClusterMap.updateMany', 'UpdateManyOptions.onProgress', 'SetManyOptions.onProgress'],
    async run(store, { name, see }) {
      const map = store.map<number>('bulk');
      async function* entries(): AsyncGenerator<[[string, string], number]> {
        for (const key of 'ab') yield see([[name, key], 0]);
      }
      await map.setMany(entries(), { onProgress: see });
      let concurrent: Promise<string> | undefined;
      const change = (n: number) => {
        concurrent ??= Promise.resolve().then(() => map.set([name, 'b'], 1));
        return see(n + 1);
      };
      await map.updateMany(change, { group: name, onProgress: see });
      await concurrent;
    },
  },
  'an iterable with more entries than can be in flight': {
    covers: ['ClusterMap.setMany'],
    isExclusive: true,
    run(store, { see }) {
      function* entries(): Generator<[string, number]> {
        const count = 'table' in store ? 100 : 1100;
        for (let n = 0; n < count; n++) yield see([`k${n}`, n]);
      }
      return store.map('many').setMany(entries());
    },
  },
};

const jobCases: Cases<MapStore> = {
  'job handlers that call enterWith': {
    covers: ['JobQueue.work'],
    async run(store, { name, see }) {
      const queue = new JobQueue<number>(store, `jobs of ${name}`);
      const stop = new AbortController();
      const working = queue.work((n) => storage.enterWith(`job ${see(n)}`), {
        signal: stop.signal,
      });
      await storage.run('producer', async () => {
        for (const id of [undefined, undefined, 'a', 'b']) await queue.add(1, { id });
      });
      await queue.drain();
      stop.abort();
      await working;
    },
  },
  'the abort listener of a job': {
    covers: [],
    async run(store, { name, see }) {
      const queue = new JobQueue<number>(store, `aborted jobs of ${name}`);
      const stop = new AbortController();
      await queue.add(1);
      await storage.run('worker', () =>
        queue.work(
          (_, job) =>
            new Promise((resolve) => {
              storage.enterWith(name);
              job.signal.addEventListener('abort', () => resolve(see(null)));
              stop.abort();
            }),
          { signal: stop.signal, graceMs: 0 },
        ),
      );
    },
  },
};

const bucketCases: Cases<BucketSource> = {
  'the codec and updates of a bucket': {
    covers: ['BucketOptions.codec', 'Bucket.update'],
    async run(store, caller) {
      const bucket = store.bucket('rows', { codec: codecOf(caller) });
      await bucket.update('k', () => caller.see({ n: 1 }));
      await Promise.all([bucket.get('k'), bucket.getMany(['k']), bucket.page()]);
    },
  },
  'a resolver': {
    covers: ['BucketOptions.resolve'],
    async run(store, { name, see }) {
      const bucket = store.bucket('siblings', { codec: string, resolve: () => see('merged') });
      for (const value of ['a', 'b']) await bucket.put(name, value);
      await bucket.update(name, (value) => value!);
    },
  },
  'a Level encoding': {
    covers: [],
    async run(store, { see }) {
      const valueEncoding = {
        name: 'observed',
        format: 'utf8',
        encode: see<string>,
        decode: see<string>,
      } as const;
      const level = new RingletLevel(store, 'level', { valueEncoding });
      await level.put('k', 'v');
      await level.get('k');
    },
  },
};

const listenerCases: Cases<Cluster | SimulatedCluster> = {
  'a network observer': {
    covers: ['ClusterNetwork.observe'],
    async run(cluster, { name, see }) {
      const { promise, resolve } = Promise.withResolvers();
      const stop = await cluster.network.observe({}, (event) => resolve(see(event)));
      await storage.run('writer', () => cluster.bucket('b', { codec: string }).set(name, 'v'));
      await promise;
      await stop();
    },
  },
  'a trace': {
    covers: ['RunningCluster.trace', 'SimulatedCluster.trace', 'TraceOptions.onProgress'],
    isExclusive: true,
    run: (cluster, { see }) =>
      cluster.trace(() => see(cluster.map('hot').update('k', () => see(1))), { onProgress: see }),
  },
  'event listeners that call enterWith': {
    covers: ['ClusterEvents.on', 'ClusterEvents.follow'],
    isExclusive: true,
    async run(cluster, { see }) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const { stop } = cluster.events.follow(see);
      const unsubscribe = cluster.events.on(({ type }) => {
        storage.enterWith(see(type));
        if (type === 'up') resolve();
      });
      await storage.run('operator', async () => {
        await cluster.node('c').kill();
        await cluster.node('c').restart();
      });
      await promise;
      unsubscribe();
      stop();
    },
  },
};

const maintenanceCases: Cases<Cluster> = {
  'backup progress': {
    covers: ['BackupOptions.onProgress'],
    isExclusive: true,
    run: (cluster, { t, see }) =>
      cluster.backup(path.join(temporaryFolder(t), 'backup'), { onProgress: see }),
  },
  'restore progress': {
    covers: ['RestoreOptions.onProgress'],
    isExclusive: true,
    async run(cluster, { t, see }) {
      const backup = await cluster.backup(path.join(temporaryFolder(t), 'backup'));
      await Cluster.restore(backup.path, temporaryFolder(t), { onProgress: see });
    },
  },
  'repair progress': {
    covers: ['RepairOptions.onProgress'],
    run: (cluster, { see }) => cluster.repair({ onProgress: see }),
  },
  'verification progress': {
    covers: ['VerifyOptions.onProgress'],
    run: (cluster, { see }) => cluster.verify({ onProgress: see }),
  },
  'the warning of an export': {
    covers: ['ExportOptions.onWarning'],
    async run(cluster, { see }) {
      for await (const _ of cluster.export({ maps: ['missing'], onWarning: see }));
    },
  },
  'an import': {
    covers: ['RunningCluster.import', 'ImportOptions.onBadLine'],
    run(cluster, { see }) {
      async function* lines(): AsyncGenerator<string> {
        for await (const line of cluster.export({ buckets: ['rows'] })) yield see(line);
        yield 'not a record';
      }
      return cluster.import(lines(), { onBadLine: see });
    },
  },
};

const standaloneCases: Cases<null> = {
  'close progress': {
    covers: ['CloseOptions.onProgress'],
    isExclusive: true,
    async run(_, { t, see }) {
      const cluster = await asOpener(() =>
        Cluster.open({ ...options, dataDir: temporaryFolder(t) }),
      );
      await cluster.map('m').set('k', 1);
      await cluster.close({ onProgress: see });
    },
  },
  'migration progress': {
    covers: ['ClusterOptions.onMigrationProgress'],
    isExclusive: true,
    async run(_, { t, see }) {
      const dataDir = unpackCluster(temporaryFolder(t));
      await (await Cluster.open({ dataDir, threads: 1, onMigrationProgress: see })).close();
    },
  },
  'simulated workloads that call enterWith': {
    covers: ['SimulateOptions.workload', 'SimulateOptions.check', 'SimulateOptions.onSeed'],
    isExclusive: true,
    run(_, { see }) {
      const enter = () => storage.enterWith(see('an earlier callback'));
      return simulate({ seeds: 2, nodes: 3, workload: enter, check: enter, onSeed: enter });
    },
  },
  'the message trace of a simulated cluster': {
    covers: ['SimulatedClusterHooks.trace'],
    isExclusive: true,
    run(_, { see }) {
      const cluster = SimulatedCluster.open({ nodes: 3, trace: see });
      return storage.run('driver', () => cluster.settle(cluster.map('m').set('k', 1)));
    },
  },
};

/** The members that have no caller in the application, by reason. */
const withoutCaller = {
  'Ringlet provides the function': ['RunningJob.progress'],
  'it is for internal use': [
    'ClusterEvents.constructor',
    'Entry.constructor',
    'World.at',
    'World.observeNetwork',
    'World.runUntil',
  ],
  'only `ringlet bench` calls it': [
    'StartContext.load',
    'Workload.setup',
    'Workload.start',
    'Workload.teardown',
    'Workload.verify',
    'WorkloadOperation.run',
  ],
};

async function runCases<Store>(
  t: ExecutionContext,
  store: Store,
  ...tables: Cases<NoInfer<Store>>[]
): Promise<void> {
  const problems: string[] = [];
  for (const [title, { run, isExclusive }] of tables.flatMap((table) => Object.entries(table))) {
    const names = isExclusive ? ['ann'] : ['ann', 'bob', 'cy'];
    const calls = names.map(async (name) => {
      const seen = new Set<string | undefined>();
      const see: Caller['see'] = (value) => {
        seen.add(storage.getStore());
        return value;
      };
      await storage.run(name, () => run(store, { t, name, see }));
      if (seen.size !== 1 || !seen.has(name))
        problems.push(`${title}: ${name} saw [${[...seen].map(String)}]`);
    });
    const all = Promise.all(calls);
    await (store instanceof SimulatedCluster ? store.settle(all) : all);
  }
  t.deepEqual(problems, []);
}

const asOpener = <Store>(open: () => Store): Store => storage.run('opener', open);
const clusterCases = [mapCases, jobCases, bucketCases, maintenanceCases, listenerCases];

test.after.always(() => storage.disable());

test('async context: every callback in the API records has a case', (t) => {
  const covered = [...clusterCases, standaloneCases].flatMap((table: Cases<never>) =>
    Object.values(table).flatMap(({ covers }) => covers),
  );
  t.deepEqual(publicCallbacks(), [...covered, ...Object.values(withoutCaller).flat()].sort());
});

test.serial('async context: a cluster [slow]', async (t) => {
  await using cluster = await asOpener(() => Cluster.open(options));
  await runCases(t, cluster, ...clusterCases);
});

test.serial('async context: a client for another thread [slow]', async (t) => {
  await using cluster = await Cluster.open(options);
  const client = await asOpener(async () => connect(await cluster.client()));
  t.teardown(() => client.close());
  await runCases(t, client, mapCases, jobCases, bucketCases);
});

test.serial('async context: a client process [slow]', async (t) => {
  const shared = { ...options, shared: true, dataDir: temporaryFolder(t) };
  await SharedProcess.start(t, shared);
  await using cluster = await asOpener(() => Cluster.open({ ...shared, host: false }));
  await runCases(t, cluster, ...clusterCases);
});

test.serial('async context: a table [slow]', async (t) => {
  await using server = await startOwnServer();
  await using store = await asOpener(() => storeOn(server, 'contexts'));
  await runCases(t, store, mapCases, jobCases);
});

test.serial('async context: a simulated cluster', async (t) => {
  const cluster = asOpener(() => SimulatedCluster.open(options));
  await runCases(t, cluster, mapCases, bucketCases, listenerCases);
});

test.serial('async context: functions that open their own cluster [slow]', (t) =>
  runCases(t, null, standaloneCases),
);

test.serial(
  'async context: a table expires items outside the context of any request [slow]',
  async (t) => {
    await using server = await startOwnServer();
    const client = clientOf(server.url);
    const expirer = Promise.withResolvers<string | undefined>();
    client.middlewareStack.add((next, { commandName }) => (request) => {
      const isWrite = /^(Put|Update|Delete)Item/.test(commandName!);
      if (isWrite && storage.getStore() !== 'writer') expirer.resolve(storage.getStore());
      return next(request);
    });
    await using store = await storage.run('writer', () => storeOn(server, 'contexts', { client }));
    const map = store.map<number>('expiring');
    await storage.run('writer', () => map.set('first', 0));
    storage.run('watcher', () => map.watch({ key: 'k' }));
    await storage.run('writer', () => map.set('k', 1, { ttlMs: 200 }));
    t.is(await expirer.promise, undefined);
  },
);
