/** A method that affects everything rejects an argument that is meant to restrict it. */
import test from 'ava';
import { JobQueue } from '../../lib/embedding/adapters/jobs.ts';
import { Cluster } from '../../lib/index.ts';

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
