/** An argument that would be ignored or misread is rejected, or causes a warning. */
import { promisify } from 'node:util';
import test from 'ava';
import { handleOf } from '../../lib/api/map/cluster-map.ts';
import { JobQueue, jobMetrics } from '../../lib/embedding/adapters/jobs.ts';
import { RingletStore } from '../../lib/embedding/adapters/keyv.ts';
import { RingletLevel } from '../../lib/embedding/adapters/level.ts';
import { SessionStore } from '../../lib/embedding/adapters/session.ts';
import { Cluster, string } from '../../lib/index.ts';
import { serve } from '../../lib/testing/serve/serve.ts';
import { within } from '../helpers/runner/ask-until.ts';
import { nextWarning } from '../helpers/runner/next-warning.ts';

const invalid = { code: 'RINGLET_OPTION_INVALID' };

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
  ];
  for (const args of events) {
    await call(queue, 'pause', ...args);
    t.true(await queue.isPaused());
    await call(queue, 'resume', ...args);
  }
  t.deepEqual(await Promise.all(['b', 'a'].map(queue.remove, queue)), [0, 1]);
});

test('faults, ring plans and serve() reject arguments that they would ignore or misread', async (t) => {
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
    [cluster, 'replicas', cluster.map('teas'), 'green'],
    [{ serve }, 'serve', cluster, { port: 0, redisPort: 65_536 }],
    [{ serve }, 'serve', cluster, { port: 0, host: null }],
    [{ serve }, 'serve', cluster, { port: 0, seed: 'one' }],
  ];
  for (const args of calls) await t.throwsAsync(call(...args), invalid, args[1]);
  t.deepEqual([node.isUp, await network.faults()], [true, []]);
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
    [queue, 'add', 'task', { dueMs: Math.floor(Date.now() / 1000) + 3600 }],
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

  const sessions = new SessionStore(cluster);
  await cluster.map('sessions').set('keynote', { room: 1 });
  await promisify(sessions.clear).call(sessions);
  t.deepEqual(await cluster.map('sessions').get('keynote'), { room: 1 });
});

test('an option that is probably a mistake is accepted with a warning', async (t) => {
  const patterns = [
    /UNDEFINED.*`dataDir`/,
    /UNDEFINED bucket.put.*`ifContext`/,
    /SUSPICIOUS.*`rateMs`/,
    /SUSPICIOUS.*`dueMs`/,
    /SUSPICIOUS.*"BST".*Dhaka/,
  ];
  const warnings = Promise.all(patterns.map(nextWarning));
  await using cluster = await Cluster.open({ nodes: 1, partitions: 8, dataDir: undefined });
  await cluster.bucket('teas', { codec: string }).put('green', 'hot', { ifContext: undefined });
  const queue = new JobQueue(cluster, 'reports', { rateMs: 1000 });
  t.true(await queue.add('task', { dueMs: 60_000 }));
  await queue.repeat('nightly', 'task', { cron: '0 2 * * *', timeZone: 'BST' });
  await within(warnings, () => 'a warning is missing');
});
