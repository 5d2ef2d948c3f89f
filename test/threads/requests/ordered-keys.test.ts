/** Tests that the tools keep numbers and tuples as keys, and folded and partial indexes. */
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
  const { cluster, run, rejects } = await openReplCluster(
    t,
    { nodes: 1 },
    { kind: 'map', name: 'm' },
  );
  await run('set 7 text');
  t.is(await cluster.map('m').get('7'), 'text');
  await cluster.map('m').set('[2024]-report', 1);
  t.deepEqual(await run('count [2024]'), ['1']);
  await cluster.map('m').clear();
  const numbers = cluster.map('m', { keyType: 'number' });
  await numbers.set(10, 'ten');
  await run('set 2.0 two');
  t.is(await numbers.get(2), 'two');
  t.deepEqual(await run('keys'), ['2', '10']);
  t.deepEqual([await run('keys 2'), await run('count 1')], [['2'], ['0']]);
  await rejects('set 9007199254740992 x', /The key 9007199254740992 .* rounded/);
  t.regex((await run('replicas 10')).join(), /ten/);
  await rejects('set 1300000000000000001 x', /without loss.* a map whose keys are strings/);
  await rejects('set ten 10', /have `keyType: 'number'`/);
  await numbers.clear();
  await run('set 3 three');
  t.is(await numbers.get(3), 'three');
  await numbers.drop();
  const lines = cluster.map('m', { keyType: ['number', 'string', 'number'] });
  await lines.set([7, 'ann', 2], 'ink');
  await run('set [7,"ann",2] pen');
  t.is(await lines.get([7, 'ann', 2]), 'pen');
  for (const prefix of ['7', '[7,"ann"]'])
    t.deepEqual(await run(`keys ${prefix}`), ['[7,"ann",2]']);
  t.deepEqual(await run('count-group 7'), ['1']);
});

test('the REPL tells strings from numbers, and reports a dropped key type', async (t) => {
  const selected = { kind: 'map', name: 'm' } as const;
  const { cluster, repl, run } = await openReplCluster(t, { nodes: 1 }, selected);
  const map = cluster.map('m', { keyType: 'any' });
  await map.set('4', 1);
  t.deepEqual(await run('keys'), ['4']);
  await map.set(4, 1);
  t.like(await repl.execute('keys'), { text: ['"4"', '4'], result: ['4', '4'] });
  await map.clear();
  await cluster.import(['{"map":"m","keyType":"number"}']);
  await cluster.import(['{"map":"m","key":"4","json":1}'], { checkEncoding: false });
  t.deepEqual(await run('keys'), ['"4"']);
  await map.clear();
  t.deepEqual(await run('drop m'), ['dropped the key type of the empty map m']);
  const numbers = cluster.map('m', { keyType: 'number' });
  await t.throwsAsync(numbers.get('1' as never), { message: /Convert the key\. .*'any'/ });
});

test('the trace of a command has no lookup of the key type', async (t) => {
  const { run } = await openReplCluster(t, { nodes: 3 }, { kind: 'map', name: 'm' });
  for (const command of ['set 42 1', 'get 42', 'put 42 2', 'delete 42'])
    t.notRegex((await run(`trace ${command}`)).join('\n'), /scan/, command);
});

for (const keyType of ['number', 'any'] as const) {
  const source = keyType === 'any' ? 'a map without a record' : 'a recorded type';
  test(`the REPL never takes a number for a string in an outage, with ${source} [slow]`, async (t) => {
    const selected = { kind: 'map', name: 'm' } as const;
    const { cluster, run, rejects } = await openReplCluster(
      t,
      { nodes: 6, requestTimeoutMs: 2000 },
      selected,
    );
    const map = cluster.map<number, number>('m', { keyType: keyType as 'number' });
    const lost = cluster.preferenceList(map, 0);
    const [stored, absent] = Array.from({ length: 500 }, (_, key) => key).filter((key) =>
      [key, String(key)].every(
        (one) =>
          cluster
            .preferenceList(cluster.map('m', { keyType: 'any' }), one)
            .filter((id) => lost.includes(id)).length < 2,
      ),
    ) as [number, number];
    await map.set(stored, 1);
    await run('use map empty', 'get 7', 'use map m');
    for (const id of lost) await cluster.node(id).kill();
    if (keyType === 'any')
      await rejects(`set ${absent} 1`, /key type of the map "m" cannot be determined/);
    else await run(`set ${absent} 1`);
    await run(`set ${stored} 2`);
    t.deepEqual(
      [await map.get(stored), await cluster.map('m', { keyType: 'any' }).has(String(absent))],
      [2, false],
    );
    await run('use map empty');
    await rejects('set 7 1', /key type of the map "empty" cannot be determined/);
  });
}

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
  t.deepEqual(await store.keyTypes!(), tuples.keyType);
  const write = { version: null, value: { format: 'json', text: '1' }, ttlMs: undefined } as const;
  await t.throwsAsync(store.save('7', write), { message: /does not match the map's `keyType/ });
  await t.throwsAsync(store.save(['ann', 2 ** 60, 1], write), { message: /rounded/ });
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

test('they survive a backup and a migration [slow]', async (t) => {
  const folder = quickFolder(t);
  const [dataDir, backup, restored] = ['data', 'backup', 'restored'].map((name) =>
    path.join(folder, name),
  ) as [string, string, string];
  {
    await using cluster = await Cluster.open({ dataDir, nodes: 1, threads: 1 });
    await cluster.map('lines', tuples).setMany([
      [['ann', 7, 2], { sku: 'Ink' }],
      [['ann', 7, 3], { sku: 'ink', isVoid: true }],
    ]);
    await cluster.map('lines', { indexes }).count({ index: 'bySku' });
    await cluster.map('users', { indexes: { id: { fields: 'id', unique: true } } }).set('a', {});
    await cluster.map('ids', { keyType: 'number' }).set(1, 1);
    await cluster.map('ids').clear();
    await cluster.backup(backup);
  }
  await Cluster.restore(backup, restored);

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
  for (const name of ['lines', 'ids'])
    await t.throwsAsync(table.map(name).set('a', {}), { code: 'RINGLET_SUSPICIOUS_CALL' });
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

test('a plain export carries the key type, which an import into an empty map obeys', async (t) => {
  const [{ cluster: source }, { cluster }] = [
    await openReplCluster(t, { nodes: 1 }),
    await openReplCluster(t, { nodes: 1 }),
  ];
  await source.map('m', { keyType: 'number' }).set(1, 1);
  await cluster.import(source.export());
  await cluster.map('m').clear();
  const lines = [JSON.stringify({ map: 'm', key: '2', json: 1 })];
  await t.throwsAsync(cluster.import(lines), {
    message: /does not match the map's `keyType: 'number'`/,
  });
  t.like(await cluster.import(lines, { checkEncoding: false }), { writtenCount: 1 });
  for (const line of [
    { map: 'n', keyType: 'any' },
    { map: 'n', keyType: ['number'] },
    { bucket: 'n', keyType: 'number' },
  ])
    await t.throwsAsync(cluster.import([JSON.stringify(line)]), { message: /keyType/ });
});
