/** Tests the suspicious calls of a cluster itself, and which clients `strictMode` applies to. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { Cluster, connect, type MapStore, string } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const suspicious = { code: 'RINGLET_SUSPICIOUS_CALL' };
const usual = { nodes: 3, threads: 0, partitions: 8, requestTimeoutMs: 60_000 };

function isStrict(store: MapStore): Promise<boolean> {
  return store
    .map('m')
    .count({ group: undefined })
    .then(
      () => false,
      ({ code }) => code === suspicious.code,
    );
}

test('each cluster object has its own mode, which its threads inherit', async (t) => {
  const options = { ...usual, dataDir: temporaryFolder(t), shared: true };
  await using strict = await Cluster.open({ ...options, strictMode: true });
  await using lenient = await Cluster.open(options);
  const clients = await Promise.all([await strict.client(), await lenient.client()].map(connect));
  clients.push(await connect(await strict.client(), { strictMode: false }));
  const modes = await Promise.all([strict, lenient, ...clients].map(isStrict));
  t.deepEqual(modes, [true, false, true, false, false]);
});

test('another N is suspicious, unless the change is allowed', async (t) => {
  const dataDir = temporaryFolder(t);
  const open = (n: number, more = {}) =>
    Cluster.open({ ...usual, dataDir, replication: { n }, strictMode: true, ...more });
  {
    await using first = await open(2);
    await first.bucket('b', { codec: string }).set('k', 'v');
  }
  const files = () =>
    ['cluster.json', 'a.db'].map((name) => fs.readFileSync(path.join(dataDir, name)));
  const before = files();
  for (const n of [1, 3]) {
    for (const shared of [false, true])
      await t.throwsAsync(open(n, { shared }), {
        ...suspicious,
        message: /allowReplicationChange/,
      });
  }
  t.deepEqual(files(), before);
  const warned = nextWarning(
    new RegExp(`^RINGLET_REPLICATION_CHANGED .*${path.basename(dataDir)}`),
  );
  await (await open(3, { strictMode: false })).close();
  await warned;
  await (await open(2, { replication: {} })).close();
  await using raised = await open(3, { allowReplicationChange: true });
  t.is((await raised.bucket('b', { codec: string }).get('k', { r: 3 })).value, 'v');
});

test('strict mode rejects suspicious calls of the cluster, which stays unchanged', async (t) => {
  await t.throwsAsync(Cluster.open({ dataDir: undefined, strictMode: true }), suspicious);
  await using cluster = await Cluster.open({ ...usual, strictMode: true });
  await cluster.import(['{"map":"m","key":"k","json":1}']);
  await t.throwsAsync(
    cluster.import(['{"map":"m","key":"k","json":2,"expiresMs":5000}']),
    suspicious,
  );
  await t.throwsAsync(listOf(cluster.export({ maps: ['typo'] })), suspicious);
  t.deepEqual(await listOf(cluster.export({ maps: ['typo'], onWarning: () => {} })), []);
  await t.throwsAsync(cluster.close({ force: true } as never), suspicious);
  t.deepEqual(await listOf(cluster.export()), ['{"map":"m","key":"k","json":1}']);
});
