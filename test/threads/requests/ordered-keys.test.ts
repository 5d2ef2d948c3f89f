/** Tests that the tools keep numbers and tuples as keys, and folded and partial indexes. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { bytes, Cluster } from '../../../lib/index.ts';
import { codeOfChange } from '../../../lib/local-cluster/web-ui/items/change-code.ts';
import { openMapStore } from '../../../lib/local-cluster/web-ui/items/map-store.ts';
import { runCommand } from '../../helpers/command/command.ts';
import { openReplCluster } from '../../helpers/command/repl-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const tuples = { keyType: ['string', 'number', 'number'] } as const;
const indexes = {
  bySku: { fields: { path: 'sku', fold: 'case' }, where: { isVoid: null } },
} as const;

test('the REPL shows and accepts numbers and tuples', async (t) => {
  const { cluster, run } = await openReplCluster(t, { nodes: 1 }, { kind: 'map', name: 'm' });
  await run('set 7 text');
  t.is(await cluster.map('m').get('7'), 'text');
  await cluster.map('m').set('[2024]-report', 1);
  t.deepEqual(await run('count [2024]'), ['1']);
  await cluster.map('m').clear();
  const numbers = cluster.map('m', { keyType: 'number' });
  await numbers.set(10, 'ten');
  await run('set 2.0 two');
  await cluster.map('m', tuples).set(['ann', 7, 2], 'ink');
  await run('set ["ann",7,2] pen');
  t.deepEqual(await run('keys ["ann",7]'), ['["ann",7,2]']);
  t.is(await numbers.get(2), 'two');
  t.is(await cluster.map('m', tuples).get(['ann', 7, 2]), 'pen');
  t.deepEqual(await run('keys'), ['["ann",7,2]', '2', '10']);
  t.regex((await run('replicas 10')).join(), /ten/);
});

test('the web UI lists, filters and edits them', async (t) => {
  const { cluster } = await openReplCluster(t, { nodes: 1 });
  await cluster.map('m', tuples).setMany([
    [['ann', 10, 1], 1],
    [['ann', 7, 2], 2],
    [['bob', 7, 1], 3],
  ]);
  const store = openMapStore((keyType) => cluster.map('m', { codec: bytes, keyType }));
  const labels = async (filter: string[], after: unknown = null) =>
    (await store.list(filter, after)).items.map(({ label }) => label.join('/'));
  t.deepEqual(await labels([], ['ann', 7, 2]), ['ann/10/1', 'bob/7/1']);
  t.deepEqual(await labels(['a']), ['ann/7/2', 'ann/10/1']);
  t.deepEqual(await labels(['ann', '7']), ['ann/7/2']);
  t.deepEqual(await labels(['ann', 'x']), []);
  const key = ['bob', 7, 1];
  await store.remove(key, (await store.read(key))!.version);
  t.is(await cluster.map('m').count(), 2);
  t.is(
    codeOfChange({
      store: { kind: 'map', name: 'm' },
      key,
      value: null,
      isNew: false,
      ttlMs: null,
    }),
    "await cluster.map('m', { keyType: ['string', 'number', 'number'] }).delete(['bob', 7, 1]);",
  );
});

test('they survive a backup and a migration, which raise the formats [slow]', async (t) => {
  const folder = quickFolder(t);
  const [dataDir, backup, restored] = ['data', 'backup', 'restored'].map((name) =>
    path.join(folder, name),
  ) as [string, string, string];
  const formatOf = (directory: string) =>
    JSON.parse(fs.readFileSync(path.join(directory, 'cluster.json'), 'utf8')).format;
  {
    await using cluster = await Cluster.open({ dataDir, nodes: 1, threads: 1 });
    await cluster.map('lines', tuples).setMany([
      [['ann', 7, 2], { sku: 'Ink' }],
      [['ann', 7, 3], { sku: 'ink', isVoid: true }],
    ]);
    t.is(formatOf(dataDir), 5);
    await cluster.map('lines', { indexes }).count({ index: 'bySku' });
    await cluster.map('users', { indexes: { id: { fields: 'id', unique: true } } }).set('a', {});
    await cluster.backup(backup);
  }
  await Cluster.restore(backup, restored);
  t.deepEqual([dataDir, backup, restored].map(formatOf), [7, 7, 7]);

  await using server = await startOwnServer();
  const route = [
    '--from',
    restored,
    '--to',
    `${server.url}/moved`,
    '--progress',
    path.join(folder, 'progress.json'),
  ];
  await runCommand(['move', '--maps', ...route, '--quiet', '0']);
  await using table = await storeOn(server, 'moved', { indexDelayMs: undefined });
  const lines = table.map('lines', tuples);
  t.is(await lines.count({ prefix: ['ann', 7] }), 2);
  t.deepEqual(await listOf(lines.keys({ index: 'bySku', equals: 'INK' })), [['ann', 7, 2]]);
});

test('an import rejects a key of another type than the existing keys', async (t) => {
  const { cluster } = await openReplCluster(t, { nodes: 1 });
  await cluster.map('m').set('1', 'one');
  const lines = ['2', 3, ['a', 4]].map((key) => JSON.stringify({ map: 'm', key, json: 'new' }));
  const rejected: number[] = [];
  await t.throwsAsync(cluster.import(lines), { code: 'RINGLET_LINE_INVALID' });
  await cluster.import(lines, { onBadLine: (_, line) => rejected.push(line) });
  t.deepEqual(rejected.sort(), [2, 3]);
  t.deepEqual(await listOf(cluster.map('m').keys()), ['1', '2']);
  t.like(await cluster.import(lines, { checkEncoding: false }), { writtenCount: 2 });
});
