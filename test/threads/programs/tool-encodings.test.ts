/** The web UI, the REPL and imports do not store values that the readers of a map cannot decode. */
import test, { type ExecutionContext } from 'ava';
import { structured } from '../../../lib/adapters/structured.ts';
import { bytes, Cluster, json, string } from '../../../lib/index.ts';
import { replTargetOf } from '../../../lib/local-cluster/repl/cluster-target.ts';
import { mapEntries } from '../../../lib/local-cluster/repl/map-entries.ts';
import { createRepl } from '../../../lib/local-cluster/repl/repl.ts';
import { commandCheck } from '../../../lib/local-cluster/repl/suspicious-commands.ts';
import { createItemCalls } from '../../../lib/local-cluster/web-ui/items/item-calls.ts';
import { hostTime } from '../../../workers/system/host-time.ts';

const POST = { title: 'Hi', at: new Date(0) };
const BAD_BUFFER = '"\\u0064ata:;base64,!"';
const BAD_DATE = '"2026-13-01T00:00:00.000\\u005a"';

/** Each row has the name of a map, and a value that its codec may not read. */
const mismatches = [
  ['json', 'text', '{"title":"Say "Hi""}'],
  ['json', 'text', BAD_BUFFER],
  ['json', 'text', BAD_DATE],
  ['json', 'base64', '/w=='],
  ['number', 'text', '1O'],
  ['string', 'base64', '/w=='],
  ['structured', 'text', '{}'],
  ['binary', 'text', '{}'],
] as const;

async function open(t: ExecutionContext): Promise<Cluster> {
  const cluster = await Cluster.open({
    nodes: 1,
    threads: 0,
    durability: 'memory',
    requestTimeoutMs: 60_000,
  });
  t.teardown(() => cluster.close());
  await cluster.map('json').set('k', POST);
  await cluster.bucket('json', { codec: json() }).set('k', POST);
  await cluster.map('number').set('k', 1);
  await cluster.map('string', { codec: string }).setMany([
    ['a', 'tea'],
    ['k', '{}'],
  ]);
  await cluster.map('structured', { codec: structured() }).set('k', POST);
  await cluster.map('binary', { codec: bytes }).set('k', Uint8Array.of(0x80));
  return cluster;
}

test('the web UI saves another encoding only after a confirmation', async (t) => {
  const cluster = await open(t);
  const calls = createItemCalls(cluster, hostTime);
  const itemOf = async (name: string, key: string, kind: 'map' | 'bucket' = 'map') => {
    const item = await calls.readItem({ store: { kind, name }, key });
    return { store: { kind, name }, key, version: item?.version ?? null, values: item?.values };
  };
  const value = { format: 'text', text: 'tea' } as const;
  const rejected = { message: /was not saved/ };
  for (const key of ['k', 'new']) {
    for (const [name, format, text] of mismatches)
      await t.throwsAsync(
        calls.saveItem({ ...(await itemOf(name, key)), value: { format, text } }),
        rejected,
        text,
      );
    await t.throwsAsync(
      calls.saveItem({ ...(await itemOf('json', key, 'bucket')), value }),
      rejected,
    );
    await calls.saveItem({ ...(await itemOf('string', key)), value });
  }
  await calls.saveItem({ ...(await itemOf('number', 'k')), value, isConfirmed: true });
  const post = await itemOf('json', 'k');
  t.is(post.values![0]!.format, 'json');
  await calls.saveItem({ ...post, value: post.values![0]! });
  t.deepEqual(await cluster.map('json').get('k'), POST);
});

test('the REPL rejects unreadable values, and an earlier typo does not hide the codec', async (t) => {
  const cluster = await open(t);
  const set = (name: string, text: string) =>
    mapEntries(cluster.map(name, { codec: bytes })).set('new', text);
  await t.throwsAsync(set('structured', '{}'), { message: /`structured` codec/ });
  await t.throwsAsync(set('json', BAD_BUFFER), { message: /invalid base64/ });
  await cluster.map('json', { codec: string }).set('typo', '{"a":');
  await set('json', 'tea');
  t.is(await cluster.map('json').get('new'), 'tea');
});

test('mistyped JSON fails in the REPL', async (t) => {
  const map = { kind: 'map', name: 'json' } as const;
  const check = commandCheck(await open(t), map, false);
  for (const text of ['tea', '"{quoted"', '{"title":"Ho"}']) await check(map, 'set', ['k', text]);
  for (const text of ['{"title":"Ho"', '{title: 1}', '"title":"Ho"}', '[1,]', `'{"a":1}'`])
    await t.throwsAsync(check(map, 'set', ['k', text]), { message: /not valid JSON/ });
});

test('`force` writes each key and value that the REPL would otherwise reject', async (t) => {
  const cluster = await open(t);
  await cluster.map('untyped', { keyType: 'any' }).set(1, 1);
  const writes = [
    ['bucket json', 'k', 'tea'],
    ['map json', 'k', '{"at":"2026-13-01"}'],
    ['map json', 'k', '{title: 1}'],
    ['map binary', 'k', 'tea'],
    ['map structured', 'k', 'tea'],
    ['map untyped', 'word', '2'],
    ['map untyped', '9007199254740992', '2'],
  ];
  const target = replTargetOf(cluster, { kind: 'map', name: 'json' });
  target.checkCommand = commandCheck(cluster, target.collection, false);
  const repl = createRepl(target);
  for (const [collection, key, value] of writes) {
    await repl.execute(`use ${collection}`);
    await t.throwsAsync(repl.execute(`set ${key} ${value}`), undefined, `${collection} ${key}`);
    await repl.execute(`force set ${key} ${value}`);
    t.deepEqual((await repl.execute(`get ${key}`)).text, [value]);
  }
  await t.throwsAsync(repl.execute('force drop json'), { message: /Usage: force set/ });
});

test('an import checks values against the existing items of their maps', async (t) => {
  const lines = mismatches.map(([map, format, text], at) =>
    JSON.stringify({ map, key: `${at}`, [format]: text }),
  );
  const onBadLine = () => {};
  const cluster = await open(t);
  t.like(await cluster.import(lines, { onBadLine }), {
    writtenCount: 0,
    badCount: lines.length,
  });
  t.like(await cluster.import(lines, { checkEncoding: false }), { writtenCount: lines.length });
  const fresh = lines.map((line) => line.replace(/"map":"\w+"/, '"map":"empty"'));
  t.like(await cluster.import(fresh), { writtenCount: lines.length });
});

test('an import accepts unusual values that the readers of their maps can decode', async (t) => {
  const cluster = await open(t);
  await cluster
    .map('string', { codec: string })
    .setMany(Array.from({ length: 40 }, (_, at) => [`${at}`, '{}'] as const));
  await cluster.map('log', { codec: string }).setMany([
    ['a', '{}'],
    ['b', '[INFO] started'],
  ]);
  const texts = {
    string: 'tea',
    log: 'tea',
    binary: '',
    json: '['.repeat(1200) + ']'.repeat(1200),
  };
  const lines = Object.entries(texts).map(([map, text]) =>
    JSON.stringify({ map, key: 'new', text }),
  );
  t.like(await cluster.import(lines, { checkEncoding: true, onBadLine: () => {} }), {
    badCount: 0,
  });
  t.true(Array.isArray(await cluster.map('json').get('new')));
});

test('the REPL adds no quotes in a map of strings that have brackets', async (t) => {
  const cluster = await open(t);
  const log = cluster.map('log', { codec: string });
  await log.setMany([
    ['a', '{}'],
    ['b', '[INFO] started'],
  ]);
  await mapEntries(cluster.map('log', { codec: bytes })).set('new', 'tea');
  t.is(await log.get('new'), 'tea');
});

test('the web UI lists and edits a bucket whose keys have fewer replicas than the default', async (t) => {
  await using cluster = await Cluster.open({
    nodes: 5,
    threads: 0,
    durability: 'memory',
    requestTimeoutMs: 60_000,
  });
  const calls = createItemCalls(cluster, hostTime);
  for (const name of ['single', 'mixed']) {
    const store = { kind: 'bucket', name } as const;
    if (name === 'mixed') await cluster.bucket(name, { codec: string }).set('a', 'tea');
    const own = cluster.bucket(name, { codec: string, replication: { n: 1, r: 1, w: 1 } });
    await own.set('k', 'tea');
    t.is((await calls.listItems({ store, filter: [''], after: null })).items.at(-1)?.key, 'k');
    const { version } = (await calls.readItem({ store, key: 'k' }))!;
    await calls.saveItem({ store, key: 'k', version, value: { format: 'text', text: 'milk' } });
    t.is((await own.get('k')).value, 'milk');
  }
});
