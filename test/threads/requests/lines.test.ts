/** Tests export and import on real threads. An import reproduces the content and is idempotent. */

import { PassThrough } from 'node:stream';
import test from 'ava';
import {
  Cluster,
  type ExportOptions,
  type ItemKey,
  isRingletError,
  json,
  type Key,
  string,
} from '../../../lib/index.ts';
import { keysOf } from '../../helpers/cluster/cluster-threads.ts';

const KEY_COUNT = 500;

async function linesOf(cluster: Cluster, options: ExportOptions = {}): Promise<string[]> {
  const lines: string[] = [];
  for await (const line of cluster.export(options)) lines.push(line);
  return lines;
}

/** Siblings are sorted by their writers, which differ between clusters. */
function sorted(lines: readonly string[]): unknown[] {
  return lines.map((line) => {
    const { siblings, ...rest } = JSON.parse(line);
    return siblings === undefined
      ? rest
      : { ...rest, siblings: siblings.map(JSON.stringify).sort() };
  });
}

const options = { threads: 1, partitions: 8, durability: 'normal' } as const;
/** These tests are not about timeouts, so a busy machine must not cause one. */
const inMemory = { threads: 0, durability: 'memory', requestTimeoutMs: 120_000 } as const;

test('importing an export reproduces the buckets of the source, and is idempotent', async (t) => {
  await using source = await Cluster.open({ ...options, nodes: 3 });
  const carts = source.bucket('carts', { codec: json() });
  await Promise.all(keysOf('cart', KEY_COUNT).map((key, index) => carts.put(key, { index })));
  await carts.delete('cart0');
  const notes = source.bucket('notes', { codec: string });
  for (const value of ['one', 'two', '{}']) await notes.put('n', value);
  const binary: Key = Uint8Array.of(0xff, 0);
  await source.bucket('bytes').put(binary, Uint8Array.of(0, 0xfe));
  await source.bucket('large').put('l', new Uint8Array(300_000));
  await source.bucket('last', { codec: string, lastWriterWins: true }).put('k', 'newest');
  const brief = source.bucket('brief', { codec: string, ttlMs: 3_600_000 });
  await brief.put('k', 'for an hour');
  await brief.put('gone', 'for a moment', { ttlMs: 1 });
  await source.bucket('single', { codec: string, replication: { n: 1 } }).put('k', 'alone');

  const lines = await linesOf(source);
  t.is(lines.length, KEY_COUNT - 1 + 6);
  t.true(lines.includes('{"bucket":"carts","key":"cart1","json":{"index":1}}'));
  t.true(lines.includes('{"bucket":"last","key":"k","lastWriterWins":true,"text":"newest"}'));
  t.true(lines.includes('{"bucket":"single","key":"k","n":1,"text":"alone"}'));
  const [untilWhen] = await linesOf(source, { buckets: ['brief'] });
  t.regex(untilWhen!, /^{"bucket":"brief","key":"k","text":"for an hour","expiresMs":\d+}$/);
  t.is((await linesOf(source, { buckets: ['notes', 'bytes', 'notes'] })).length, 2);

  // The cluster has fewer nodes than its replication factor, as if it were going to grow.
  const replication = { n: 3, r: 1, w: 1 };
  await using target = await Cluster.open({ ...options, nodes: 1, replication });
  const other = target.bucket('notes', { codec: string });
  for (const value of ['old', 'older']) await other.put('n', value);
  await other.put('m', 'stays');
  const writtenCount = lines.length;
  t.deepEqual(await target.import(lines), { writtenCount, unchangedCount: 0, badCount: 0 });
  t.deepEqual((await other.get('n')).siblings.toSorted(), ['one', 'two', '{}']);
  t.is((await other.get('m')).value, 'stays');
  await other.delete('m');
  t.deepEqual(await target.import(lines), {
    writtenCount: 0,
    unchangedCount: writtenCount,
    badCount: 0,
  });
  t.deepEqual(sorted(await linesOf(target)), sorted(lines));

  // The value in the file replaces the present one. If a key has two lines, the later one counts.
  const twice = ['one', 'two'].map((text) => JSON.stringify({ bucket: 'notes', key: 'n', text }));
  await target.import(twice);
  t.deepEqual((await other.get('n')).siblings, ['two']);
});

test('export and import preserve the groups and expiry times of map items', async (t) => {
  await using source = await Cluster.open({ ...options, nodes: 3 });
  const users = source.map<{ name: string }>('users');
  await users.set('ann', { name: 'Ann' });
  await users.set('bob', { name: 'Bob' });
  await users.delete('bob');
  await users.set('eve', { name: 'Eve' }, { ttlMs: 1 });
  await source.map('gone').set('k', 1);
  await source.map('gone').delete('k');
  const orders = source.map('orders', { codec: string });
  const keys: ItemKey[] = [['ann', '7'], ['a\0b', Uint8Array.of(0, 0xff, 1)], 'a\0\x01b'];
  for (const key of keys) await orders.set(key, 'tea', { ttlMs: 3_600_000 });
  await source.bucket('users').put('ann', Uint8Array.of(0xff));

  t.deepEqual(await source.maps(), ['orders', 'users']);
  t.deepEqual(await source.buckets(), ['users']);
  const lines = await linesOf(source);
  t.is(lines.length, 5);
  t.is(lines[0], '{"bucket":"users","key":"ann","base64":"/w=="}');
  t.is(lines[1], '{"map":"users","key":"ann","json":{"name":"Ann"}}');
  t.regex(lines.join('\n'), /^{"map":"orders","key":\["ann","7"\],"text":"tea","expiresMs":\d+}$/m);
  t.deepEqual(await linesOf(source, { maps: ['users'] }), [lines[1]]);
  t.deepEqual(await linesOf(source, { buckets: ['users'] }), [lines[0]]);
  t.deepEqual(await linesOf(source, { buckets: ['users'], maps: ['users'] }), lines.slice(0, 2));

  await using target = await Cluster.open({ ...options, nodes: 3 });
  const others = target.map<{ name: string }>('users');
  await others.set('ann', { name: 'Eve' });
  await others.set('bob', { name: 'Bob' });
  t.deepEqual(await target.import(lines), { writtenCount: 5, unchangedCount: 0, badCount: 0 });
  const { value, version } = await others.entry('ann');
  t.deepEqual(value, { name: 'Ann' });
  t.deepEqual(await others.get('bob'), { name: 'Bob' });
  t.deepEqual(await target.import(lines), { writtenCount: 0, unchangedCount: 5, badCount: 0 });
  t.is((await others.entry('ann')).version, version, 'the item was not rewritten');
  const copied = target.map('orders', { codec: string });
  for (const key of keys) t.is(await copied.get(key), 'tea');
  await others.delete('bob');
  t.deepEqual(await linesOf(target), lines);
  const wrong = target.map('orders', {}).get(['ann', '7']);
  await t.throwsAsync(wrong, { message: /cannot decode the value of key \["ann", "7"\]/ });
  const later = lines.map((line) => line.replace(/"expiresMs":\d/, '"expiresMs":9'));
  t.deepEqual(await target.import(later), { writtenCount: 3, unchangedCount: 2, badCount: 0 });
  t.deepEqual(await linesOf(target), later);
});

test('an invalid line stops an import, or is skipped if onBadLine is set', async (t) => {
  await using cluster = await Cluster.open({ ...options, nodes: 1 });
  const notes = cluster.bucket('notes', { codec: string });
  const lineOf = (key: string) => JSON.stringify({ bucket: 'notes', key, text: key });
  const lines = [lineOf('a'), '', lineOf('b'), lineOf(''), '{', lineOf('c')];

  const error = await t.throwsAsync(cluster.import(lines), {
    message: /^Line 4: The key is empty/,
  });
  t.true(isRingletError(error, 'RINGLET_LINE_INVALID'));
  const keys = await Promise.all(['a', 'b', 'c'].map((key) => notes.has(key)));
  t.deepEqual(keys, [true, true, false], 'only the records before the failure were imported');

  const bad: number[] = [];
  const result = await cluster.import(lines, { onBadLine: (_, line) => bad.push(line) });
  t.deepEqual(result, { writtenCount: 1, unchangedCount: 2, badCount: 2 });
  t.deepEqual(bad, [4, 5]);

  const tooMany = {
    bucket: 'b',
    key: 'k',
    lastWriterWins: true,
    siblings: [{ json: 1 }, { json: 2 }],
  };
  await t.throwsAsync(cluster.import([JSON.stringify(tooMany)]), { message: /the limit is 1\./ });
  await t.throwsAsync(cluster.import(lines[0] as never), { message: /^Invalid lines: got/ });
  const signal = AbortSignal.abort();
  await t.throwsAsync(cluster.import(lines, { signal }), { name: 'AbortError' });
  await t.throwsAsync(linesOf(cluster, { buckets: [''] }), {
    message: /^buckets\[0\]: Invalid bucket name/,
  });
  await t.throwsAsync(linesOf(cluster, { maps: [''] }), {
    message: /^maps\[0\]: Invalid map name/,
  });
});

test('an import rejects an expiry in seconds, and counts expired keys separately', async (t) => {
  await using cluster = await Cluster.open({ ...inMemory, nodes: 1 });
  const [pastMs, futureMs] = [Date.now() - 1000, Date.now() + 3_600_000];
  for (const kind of ['map', 'bucket']) {
    const lineOf = (key: string, expiresMs: number | null) =>
      JSON.stringify({ [kind]: 'logins', key, json: 1, expiresMs });
    await t.throwsAsync(cluster.import([lineOf('a', Math.round(futureMs / 1000))]), {
      code: 'RINGLET_LINE_INVALID',
      message: /^Line 1: .*milliseconds, not seconds/,
    });
    await cluster.import([lineOf('replaced', null)]);
    const lines = [lineOf('replaced', pastMs), lineOf('absent', pastMs), lineOf('live', futureMs)];
    const counts = { badCount: 0, expiredCount: 2 };
    t.deepEqual(await cluster.import(lines), { ...counts, writtenCount: 1, unchangedCount: 0 });
    t.deepEqual(await cluster.import(lines), { ...counts, writtenCount: 0, unchangedCount: 1 });
    t.deepEqual(await linesOf(cluster, { [`${kind}s`]: ['logins'] }), [lines[2]]);
  }
  const siblings = [{ json: 1, expiresMs: pastMs }, { json: 2 }];
  const partlyExpired = [JSON.stringify({ bucket: 'carts', key: 'k', siblings })];
  t.like(await cluster.import(partlyExpired), { writtenCount: 1 });
  t.like(await cluster.import(partlyExpired), { unchangedCount: 1 });
});

test('an import rejects an expiry that looks like a duration', async (t) => {
  await using cluster = await Cluster.open({ ...inMemory, nodes: 1 });
  const line = JSON.stringify({ map: 'durations', key: 'k', json: 1, expiresMs: 3_600_000 });
  await t.throwsAsync(cluster.import([line]), { message: /"durations".*not a duration/ });
});

test('an import rewrites a key whose value is the same but whose settings are not', async (t) => {
  await using cluster = await Cluster.open({ ...inMemory, nodes: 3 });
  for (const settings of [{ n: 1 }, { n: 2 }, { n: 2, lastWriterWins: true }]) {
    const lines = [JSON.stringify({ bucket: 'notes', key: 'k', ...settings, json: 1 })];
    t.like(await cluster.import(lines), { writtenCount: 1 });
    t.like(await cluster.import(lines), { unchangedCount: 1 });
    t.deepEqual(await linesOf(cluster), lines);
  }
});

test('onBadLine skips an item that an existing index rejects', async (t) => {
  await using cluster = await Cluster.open({ ...inMemory, nodes: 1 });
  await cluster.map('users', { indexes: { city: 'city' } }).set('ann', { city: 'Oslo' });
  const lines = [{}, 'Rome'].map((city, key) =>
    JSON.stringify({ map: 'users', key: `${key}`, json: { city } }),
  );
  const bad: unknown[] = [];
  const result = await cluster.import(lines, {
    onBadLine: ({ code }, line) => bad.push(code, line),
  });
  t.deepEqual(result, { writtenCount: 1, unchangedCount: 0, badCount: 1 });
  t.deepEqual(bad, ['RINGLET_LINE_INVALID', 1]);
  await t.throwsAsync(cluster.import(lines), { code: 'RINGLET_VALUE_TYPE', message: /^Line 1/ });
});

test('an export warns about each name that has nothing to export', async (t) => {
  await using cluster = await Cluster.open({ ...inMemory, nodes: 1 });
  await cluster.map('orders').set('k', 1);
  await cluster.bucket('carts', { codec: string }).put('k', 'tea');
  const warnings: string[] = [];
  const onWarning = (message: string) => void warnings.push(message);
  const names = { maps: ['orders', 'order', 'carts'], buckets: ['carts', 'zzz'] };
  t.is((await linesOf(cluster, { ...names, onWarning })).length, 2);
  t.is(warnings.length, 3);
  t.regex(warnings[0]!, /^The bucket "zzz" is not in the export.* Check the name\.$/);
  t.regex(warnings[1]!, /^The map "order" .* Did you mean "orders"\?$/);
  t.regex(warnings[2]!, /^The map "carts" .* Did you mean the bucket with that name\?$/);
});

test('an import that waits for an idle stream fails when the cluster closes', async (t) => {
  const cluster = await Cluster.open({ ...inMemory, nodes: 1 });
  const idle = new PassThrough({ objectMode: true });
  const failed = t.throwsAsync(cluster.import(idle), { code: 'RINGLET_CLOSED' });
  await cluster.close();
  await failed;
});

test('after a node joins, an import requires a quorum of the larger cluster', async (t) => {
  await using cluster = await Cluster.open({ ...options, nodes: 1 });
  const change = await cluster.plan().join('b').commit();
  await change.done;
  await cluster.node('b').kill();
  const line = JSON.stringify({ bucket: 'notes', key: 'n', n: 2, text: 'milk' });
  await t.throwsAsync(cluster.import([line], { timeoutMs: 50 }), { code: 'RINGLET_UNAVAILABLE' });
});

test('an import accepts a first line that contains only a byte order mark', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, durability: 'memory' });
  const lines = ['\ufeff\r\n', '{"map":"teas","key":"green","text":"x"}'].map((line) =>
    Buffer.from(line),
  );
  t.like(await cluster.import(lines), { writtenCount: 1 });
});

test('an export includes keys that exist only as hints when it starts [slow]', async (t) => {
  await using cluster = await Cluster.open({ ...options, nodes: 5 });
  const notes = cluster.bucket('notes', { codec: string });
  const replicas = cluster.preferenceList(notes, 'n');
  for (const id of replicas) await cluster.node(id).kill();
  await notes.put('n', 'hinted');
  // The delay keeps the hints in flight until the export has started.
  await cluster.network.rule(
    'slow-handoff',
    { kinds: ['ReplicaPut'] },
    { type: 'delay', delayMs: 1000 },
  );
  await Promise.all(replicas.map((id) => cluster.node(id).restart()));
  t.deepEqual(await linesOf(cluster, { timeoutMs: 30_000 }), [
    '{"bucket":"notes","key":"n","text":"hinted"}',
  ]);
});

test('an import restores a key to which concurrent writes gave more siblings than the limit', async (t) => {
  await using cluster = await Cluster.open({
    ...options,
    nodes: 3,
    limits: { siblingCountMax: 2 },
  });
  const lineOf = (count: number) =>
    JSON.stringify({
      bucket: 'b',
      key: 'k',
      siblings: keysOf('v', count).map((text) => ({ text })),
    });
  t.like(await cluster.import([lineOf(7)]), { writtenCount: 1 });
  t.deepEqual(sorted(await linesOf(cluster)), sorted([lineOf(7)]));
  await t.throwsAsync(cluster.import([lineOf(21)]), { code: 'RINGLET_LINE_INVALID' });
});
