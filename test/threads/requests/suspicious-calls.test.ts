/** Tests the suspicious calls of a cluster itself. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { Cluster, connect, string } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const suspicious = { code: 'RINGLET_SUSPICIOUS_CALL' };
const usual = { nodes: 3, threads: 0, partitions: 8, requestTimeoutMs: 60_000 };

test('`strictMode` can only be true', async (t) => {
  await using cluster = await Cluster.open({ ...usual, strictMode: true });
  using _ = await connect(await cluster.client(), { strictMode: true });
  const invalid = { code: 'RINGLET_OPTION_INVALID', message: /docs\/upgrading\.md/ };
  await t.throwsAsync(Cluster.open({ ...usual, strictMode: false }), invalid);
  const port = await cluster.client();
  await t.throwsAsync(connect(port, { strictMode: false }), invalid);
  port.close();
});

test('an undefined or inherited `dataDir` is rejected', async (t) => {
  await t.throwsAsync(Cluster.open({ dataDir: undefined }), suspicious);
  await t.throwsAsync(Cluster.open(Object.create({ dataDir: temporaryFolder(t) })), suspicious);
});

test('another N is suspicious, unless the change is allowed', async (t) => {
  const dataDir = temporaryFolder(t);
  const open = (n: number, more = {}) =>
    Cluster.open({ ...usual, dataDir, replication: { n }, ...more });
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
  await (await open(2, { replication: {} })).close();
  await using raised = await open(3, { allowReplicationChange: true });
  t.is((await raised.bucket('b', { codec: string }).get('k', { r: 3 })).value, 'v');
});

test('an export rejects a misspelled name, but accepts an empty map or bucket', async (t) => {
  const options = { ...usual, dataDir: temporaryFolder(t) };
  {
    await using first = await Cluster.open(options);
    await first.map('prices').set('pen', 1);
    await first.map('priced', { indexes: { a: 'a' } }).count({ index: 'a' });
  }
  await using cluster = await Cluster.open(options);
  const linesOf = (wanted: object) => listOf(cluster.export(wanted));
  await t.throwsAsync(linesOf({ maps: ['price'] }), { ...suspicious, message: /mean "prices"/ });
  await t.throwsAsync(linesOf({ buckets: ['prices'] }), { ...suspicious, message: /the map with/ });
  t.deepEqual(await linesOf({ maps: ['other', 'priced'], buckets: ['carts'] }), []);
  t.deepEqual(await linesOf({ maps: ['price'], onWarning: () => {} }), []);
  cluster.map('price');
  cluster.bucket('prices');
  t.deepEqual(await linesOf({ maps: ['price'], buckets: ['prices'] }), []);
});

test('a bucket rejects the reads that could miss its keys with a lower N', async (t) => {
  const options = { ...usual, dataDir: temporaryFolder(t) };
  {
    await using first = await Cluster.open(options);
    // The nodes must skip the rest of this bucket to find the next one.
    const wide = first.bucket('a', { codec: string });
    await Promise.all(Array.from({ length: 100 }, (_, id) => wide.set(`key ${id}`, 'v')));
    const narrow = first.bucket('b', { codec: string, replication: { n: 1 } });
    for (const key of ['k', 'other']) await narrow.set(key, 'v');
    await t.throwsAsync(first.bucket('b').get('absent'), { ...suspicious, message: /with N=1/ });
  }
  await using cluster = await Cluster.open(options);
  const bucket = cluster.bucket('b', { codec: string });
  // Only the two replicas that lack the key can form the quorum.
  const only = cluster.node(cluster.preferenceList(bucket, 'k')[0]!);
  await only.kill();
  await t.throwsAsync(bucket.get('k'), suspicious);
  await only.restart();
  await t.throwsAsync(bucket.get('absent'), suspicious);
  await t.throwsAsync(listOf(bucket.keys({ r: 2 })), suspicious);

  const scanCount = async () =>
    (await cluster.stats())[0]!.nodes.reduce((sum, { counters }) => sum + counters.scanCount, 0);
  const countBefore = await scanCount();
  t.is((await cluster.bucket('a').get('absent')).value, undefined);
  t.is(await scanCount(), countBefore, 'other buckets are not sampled');

  for (const key of ['k', 'other']) t.is((await bucket.get(key, { r: 3 })).value, 'v');
});

test('a bucket rejects the reads of keys that another client has written with a lower N', async (t) => {
  await using cluster = await Cluster.open(usual);
  using earlier = await connect(await cluster.client());
  t.is((await earlier.bucket('b').get('absent')).value, undefined);
  await cluster.bucket('b', { codec: string, replication: { n: 1 } }).set('k', 'v');
  using later = await connect(await cluster.client());
  await t.throwsAsync(later.bucket('b').get('absent'), suspicious);
  // This response follows the host's notice on the same port.
  await earlier.map('m').set('k', 'v');
  await t.throwsAsync(earlier.bucket('b').get('absent'), suspicious);
});
