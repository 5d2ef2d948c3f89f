/** An argument that would be ignored or misread is rejected. */
import { promisify } from 'node:util';
import test from 'ava';
import { JobQueue, jobMetrics } from '../../lib/adapters/jobs.ts';
import { RingletStore } from '../../lib/adapters/keyv.ts';
import { RingletLevel } from '../../lib/adapters/level.ts';
import { SessionStore } from '../../lib/adapters/session.ts';
import { serve } from '../../lib/emulators/serve.ts';
import { Cluster, string } from '../../lib/index.ts';
import { handleOf } from '../../lib/maps/api/public/cluster-map.ts';

const invalid = { code: 'RINGLET_OPTION_INVALID' };
const suspicious = { code: 'RINGLET_SUSPICIOUS_CALL' };

async function call(target: object, method: string, ...args: unknown[]): Promise<unknown> {
  return Reflect.apply(Reflect.get(target, method), target, args);
}

test('pause(), wipe() and similar methods reject a filter argument, but ignore event listener arguments', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, partitions: 8 });
  const queue = new JobQueue<string>(cluster, 'mails');
  await queue.add('task', { id: 'a' });
  for (const selection of ['a', ['a'], { id: 'a' }, { state: 'waiting' }, 5000]) {
    for (const method of ['pause', 'resume'])
      await t.throwsAsync(call(queue, method, selection), invalid);
    await t.throwsAsync(call(cluster.node('a'), 'wipe', selection), invalid);
  }
  await t.throwsAsync(call(cluster.plan(), 'commit', { dryRun: true }), invalid);
  for (const method of ['remove', 'cancel', 'retry'])
    await t.throwsAsync(call(queue, method, 'a', { state: 'dead' }), invalid);
  t.false(await queue.isPaused());

  const events = [
    ['SIGTERM', 15],
    [new Event('abort')],
    [new Error('no')],
    [0],
    [{ type: 'down', node: 'a' }],
    [{ durationMs: 5 }],
  ];
  for (const args of events) {
    await call(queue, 'pause', ...args);
    t.true(await queue.isPaused());
    await call(queue, 'resume', ...args);
  }
  t.deepEqual(await Promise.all(['b', 'a'].map(queue.remove, queue)), [0, 1]);
});

test('faults and ring plans reject an extra argument', async (t) => {
  await using cluster = await Cluster.open({ nodes: 3, threads: 1, partitions: 8 });
  const [node, { network }] = [cluster.node('a'), cluster];
  const calls: [object, string, ...unknown[]][] = [
    [node, 'pause', 1000],
    [node, 'kill', { afterMs: 1000 }],
    [node, 'restart', { wipe: true }],
    [network, 'heal', ['a']],
    [network, 'partition', [['a']], [['b']]],
    [network, 'link', 'a', 'b', { loss: 1 }],
    [network.link('a', 'b'), 'hold', 100],
    [cluster.plan(), 'leave', 'a', 'b'],
    [cluster.plan(), 'remove', 'a', { dryRun: true }],
  ];
  for (const args of calls) {
    const message = new RegExp(`^${args[1]}.. would ignore an extra argument`);
    await t.throwsAsync(call(...args), { ...suspicious, message });
  }
  t.true(node.isUp);
  await node.kill();
  await Promise.resolve(new Event('timeout')).then(node.restart.bind(node));
  t.true(node.isUp);
});

test('replicas() rejects a map, and serve() rejects an invalid port or seed', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, partitions: 8 });
  await t.throwsAsync(call(cluster, 'replicas', cluster.map('teas'), 'green'), invalid);
  await t.throwsAsync(serve(cluster, { port: 0, redisPort: 65_536 }), invalid);
  await t.throwsAsync(serve(cluster, { port: 0, seed: Number.NaN }), invalid);
});

test('serve() uses the default host instead of a null host', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, partitions: 8 });
  await using served = await serve(cluster, { port: 0, host: null as never });
  t.is(new URL(served.url).hostname, '127.0.0.1');
});

test('preferenceList() locates the item of a map, and replace() inherits undefined options', async (t) => {
  const nodes = ['a', 'b', 'c'].map((id) => ({ id, weight: 2, rack: `rack-${id}` }));
  await using cluster = await Cluster.open({ nodes, threads: 1, partitions: 8 });
  const map = cluster.map('teas');
  for (const key of ['green', 'black', 'white', 'oolong']) {
    const { partition } = handleOf(map, key).location;
    t.deepEqual(cluster.preferenceList(map, key), cluster.ring().owners[partition]);
  }
  const change = cluster.plan().replace('a', 'd', { weight: undefined, rack: undefined });
  await (await change.commit()).done;
  t.like(cluster.ring().members.at(-1), { id: 'd', weight: 2, rack: 'rack-a' });
});

test('queues and adapters reject arguments that they would misread, and keep other data', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, partitions: 8 });
  const queue = new JobQueue(cluster, 'mails');
  const [keyv, level] = [new RingletStore(cluster, 'keyv'), new RingletLevel(cluster, 'level')];
  await Promise.all([keyv.set('a', 'kept'), level.put('a', 'kept')]);
  const calls: [object, string, ...unknown[]][] = [
    [queue, 'revive', ['a', 'b']],
    [{ jobMetrics }, 'jobMetrics', ['mails']],
    [keyv, 'set', 'a', 'value', new Date()],
    [keyv, 'deleteMany', 'abc'],
    [keyv, 'clear', { namespace: 'users' }],
    [level, 'clear', 'b'],
    [level, 'clear', { prefix: 'b' }],
    [level.sublevel('users'), 'clear', { start: 'b' }],
  ];
  for (const args of calls) await t.throwsAsync(call(...args), invalid, args[1]);
  t.deepEqual([await keyv.get('a'), await level.get('a')], ['kept', 'kept']);
  t.deepEqual(await call(keyv, 'deleteMany', new Set(['a'])), [true]);
});

test('the session store lists and clears a session that has no cookie', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, partitions: 8 });
  const sessions = new SessionStore(cluster);
  await promisify(sessions.set).call(sessions, 'ann', { user: 1 } as never);
  t.is(await promisify(sessions.length).call(sessions), 1);
  await promisify(sessions.clear).call(sessions);
  t.falsy(await promisify(sessions.get).call(sessions, 'ann'));
});

test('a queue rejects the options that would run a job at the wrong time', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, partitions: 8 });
  t.throws(() => new JobQueue(cluster, 'reports', { rateMs: 1000 }), suspicious);
  const queue = new JobQueue(cluster, 'reports');
  for (const dueMs of [1_700_000_000, 60_000])
    await t.throwsAsync(queue.add('task', { dueMs }), suspicious);
  await t.throwsAsync(queue.repeat('nightly', 'task', { cron: '0 2 * * *', timeZone: 'BST' }), {
    ...suspicious,
    message: /Dhaka/,
  });
  t.is(await queue.jobs.count(), 0);
  t.true(await queue.add('task', { dueMs: 0 }));
});

test('updateMany fails only if the callback modifies a value without returning it', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, partitions: 8 });
  await cluster.map('untouched', { codec: string }).setMany([
    ['compact', '{"cups":1}'],
    ['spaced', '{ "cups": 1 }'],
    ['too deep to encode', `${'['.repeat(70)}${']'.repeat(70)}`],
  ]);
  t.like(await cluster.map('untouched').updateMany(() => undefined), { skipped: 3 });

  const modified = cluster.map<{ cups: number }>('modified');
  await modified.set('green', { cups: 1 });
  await t.throwsAsync(
    modified.updateMany((tea) => void tea.cups++),
    { ...suspicious, message: /"modified"/ },
  );
});

test('repeat rejects a Quartz-style cron expression with a numeric day of week', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, partitions: 8 });
  const queue = new JobQueue(cluster, 'reports');
  for (const cron of ['0 12 * * 1', '0 0 12 ? * MON#2', '0 0 12 1 * ?', '0 0 12 ? * 0-5'])
    await queue.repeat('noon', 'task', { cron });
  for (const cron of ['0 0 12 ? * 2-6', '0 0 12 ? * MON,3'])
    await t.throwsAsync(queue.repeat('noon', 'task', { cron }), { message: /Sunday in Quartz/ });
});
