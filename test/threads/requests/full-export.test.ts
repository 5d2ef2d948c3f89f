/** Tests that an export carries index definitions, and that an import detects a truncated one. */
import test, { type ExecutionContext } from 'ava';
import { structured } from '../../../lib/adapters/structured.ts';
import { copyIndexes } from '../../../lib/dynamodb/move/copy-indexes.ts';
import { bytes, Cluster, json } from '../../../lib/index.ts';
import { mapEntries } from '../../../lib/local-cluster/repl/map-entries.ts';
import { summarize } from '../../../lib/local-cluster/web-ui/items/value-text.ts';
import { indexesOf } from '../../../lib/maps/api/internal.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

async function open(t: ExecutionContext): Promise<Cluster> {
  const cluster = await Cluster.open({
    nodes: 1,
    threads: 0,
    durability: 'memory',
    requestTimeoutMs: 120_000,
  });
  t.teardown(() => cluster.close());
  return cluster;
}

const indexes = { age: 'age' };
const code = 'RINGLET_LINE_INVALID';

test('a plain export has only keys and restores their indexes, and a full one adds empty maps', async (t) => {
  const [source, target] = [await open(t), await open(t)];
  const users = Object.entries({ ann: { age: 40 }, bob: { age: 30 } });
  await source.map('üsers', { indexes }).setMany(users);
  await source.map('rich', { indexes, codec: structured() }).setMany(users);
  await source.map('empty', { indexes }).indexNames();

  const lines = await listOf(source.export());
  t.deepEqual(
    lines.map((line) => JSON.parse(line).key),
    ['ann', 'bob', 'ann', 'bob'],
  );
  await target.import(lines);
  t.like(await indexesOf(target.map('üsers')), [{ name: 'age', isWhole: true }]);
  for (const map of [target.map('üsers'), target.map('rich', { codec: structured() })])
    t.deepEqual(await listOf(map.keys({ index: 'age' })), ['bob', 'ann']);

  t.deepEqual(await listOf(source.export({ maps: ['empty'], full: true })), [
    '{"export":"begin","format":4}',
    '{"map":"empty","indexes":{"age":["age"]}}',
    '{"export":"end","lineCount":1}',
  ]);
  t.like(await target.import(source.export({ full: true })), {
    writtenCount: 0,
    unchangedCount: 4,
  });
  t.deepEqual(await target.map('empty').indexNames(), ['age']);
});

test('a full export with missing lines fails, even if invalid lines are skipped', async (t) => {
  const cluster = await open(t);
  await cluster.map('m').setMany(Object.entries({ a: 1, b: 2 }));
  const lines = await listOf(cluster.export({ full: true }));
  const damaged = [
    ...lines.map((_, at) => lines.toSpliced(at, 1)),
    [lines[0]!, lines[1]!.slice(0, 9)],
    [lines[0]!, ...lines],
  ];
  for (const input of damaged) {
    await t.throwsAsync(cluster.import(input, { onBadLine() {} }), {
      code,
      message: /^Line \d: The export is incomplete/,
    });
  }
  t.like(await cluster.import([...lines, '', ...lines]), { unchangedCount: 4 });
});

test('an import reports a conflicting index, and restores everything else', async (t) => {
  const cluster = await open(t);
  const map = cluster.map('m', { indexes });
  await map.page({ index: 'age' });
  const lines = ['{"map":"m","key":"k","json":{"years":1},"indexes":{"age":"years","b":"years"}}'];
  await t.throwsAsync(cluster.import(lines), {
    code,
    message: /^Line 1: .*index .age. could not be restored/,
  });
  t.deepEqual(await listOf(map.keys({ index: 'b' })), ['k']);
  t.like(await cluster.import(lines, { onBadLine() {} }), { badCount: 1 });
});

test('an index that has failed in the source fails the import, but no item is lost', async (t) => {
  const [source, target] = [await open(t), await open(t)];
  await source.map('m').setMany(Object.entries({ ann: { age: {} }, bob: { age: 30 } }));
  await t.throwsAsync(source.map('m', { indexes }).page({ index: 'age' }));
  await t.throwsAsync(target.import(source.export()), {
    code,
    message: /could not be restored.*\bann\b/,
  });
  t.is(await target.map('m').count(), 2);
  await source.map('m').set('ann', { age: 40 });
  await target.import(source.export());
  t.deepEqual(await listOf(target.map('m').keys({ index: 'age' })), ['bob', 'ann']);
});

test('a signal ends an import whose input is idle', async (t) => {
  const cluster = await open(t);
  const controller = new AbortController();
  async function* idle(): AsyncGenerator<string> {
    yield await new Promise<string>(() => controller.abort());
  }
  await t.throwsAsync(cluster.import(idle(), { signal: controller.signal }), {
    code: 'RINGLET_ABORTED',
  });
});

test('the REPL and the web UI list dates and Buffers as an export does', async (t) => {
  const cluster = await open(t);
  await cluster.map('m').set('k', [new Date(0), Buffer.of(1)]);
  const shown = '["1970-01-01T00:00:00.000Z","data:;base64,AQ=="]';
  const raw = cluster.map('m', { codec: bytes });
  t.deepEqual(await listOf(cluster.export()), [
    `{"map":"m","key":"k","json":${shown},"types":{"0":"Date","1":"Buffer"}}`,
  ]);
  t.like(await mapEntries(raw).get('k'), { siblings: [shown] });
  t.is(summarize('k', (await raw.get('k'))!, null).preview, shown);
});

test('an import rethrows the error of its source with the number of finished lines', async (t) => {
  const cluster = await open(t);
  const error = new Error('connection lost');
  async function* lines() {
    yield* ['{"map":"m","key":"a","json":1}', '', '{"map":"m","key":"b","json":2}'];
    throw error;
  }
  await t.throwsAsync(cluster.import(lines()), { is: error });
  t.like(error, { completedCount: 3 });
  t.is(await cluster.map('m').count(), 2);
});

const copies = {
  import: (from: Cluster, to: Cluster) => to.import(from.export()),
  async move(from: Cluster, to: Cluster) {
    await copyIndexes({ from, to }, 'm');
    await to.map('m').setMany(from.map('m').entries());
  },
};

for (const [name, copy] of Object.entries(copies)) {
  test(`${name}: an index is rebuilt once for a JSON codec that adds fields`, async (t) => {
    const [source, target] = [await open(t), await open(t)];
    const plain = json<{ age?: number }>();
    const codec = {
      ...plain,
      decode: (value: Uint8Array): { age?: number } => ({ age: 18, ...plain.decode(value) }),
    };
    await source
      .map('m', { indexes, codec })
      .setMany(Object.entries({ ann: { age: 40 }, bob: {} }));
    await copy(source, target);
    await target.map('m').page({ index: 'age' });
    t.like(await indexesOf(target.map('m')), [{ isImported: true }]);

    const ids = new Set<number>();
    for (const map of [target.map('m', { codec }), target.map('m', { indexes, codec })]) {
      t.deepEqual(await listOf(map.keys({ index: 'age' })), ['bob', 'ann']);
      ids.add((await indexesOf(map))[0]!.id);
    }
    t.is(ids.size, 1);
  });
}
