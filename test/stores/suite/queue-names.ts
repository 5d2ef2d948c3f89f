/** A job queue and a map can share a name on every kind of store, but cannot overwrite each other. */

import { JobQueue } from '../../../lib/embedding/adapters/jobs.ts';
import { within } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import { invalid, type Suite } from './fixture.ts';

const suffixes = ['', ': dead', ': done', ': held'];
const collision = { code: 'RINGLET_VALUE_TYPE', message: /the job queue/ };

export function testQueueNames(suite: Suite): void {
  const test = suite.needing('transactions');

  test('a queue and a map share a name with a warning, whichever comes first', async (t, {
    one,
    other,
  }) => {
    for (const suffix of suffixes) {
      for (const isMapFirst of [true, false]) {
        // A warning is emitted only once, and all kinds of stores run this test in one process.
        const name = crypto.randomUUID();
        const warned = nextWarning(new RegExp(`^RINGLET_NAME_SHARED .*${name}`));
        const map = one.map(name + suffix);
        if (isMapFirst) await map.set('first', 'Hello');
        const queue = new JobQueue(other, name);
        await queue.add('task', { id: 'job' });
        if (!isMapFirst) await map.set('first', 'Hello');
        await within(warned, () => 'the warning is missing');
        t.deepEqual([await queue.cancel('job'), await map.get('first')], [1, 'Hello']);
      }
    }
  });

  test('the application cannot overwrite a job, but can drop its queue', async (t, {
    one,
    other,
    name,
  }) => {
    const queue = new JobQueue(one, name);
    for (const id of ['job', 'canceled']) await queue.add('task', { id });
    await queue.cancel('canceled');
    const [map, log] = [other.map(name), other.map(`${name}log`)];
    const writes = [
      () => map.set('job', { task: 'of the application' }),
      () => map.update('job', () => 1),
      () => map.setMany([['job', 1]]),
      () => map.updateMany(() => 1),
      () =>
        other.transaction(
          [
            [log, 'new'],
            [map, 'job'],
          ],
          () => [1, 1],
        ),
      () => other.map(`${name}: dead`).set('canceled', 1),
    ];
    for (const write of writes) await t.throwsAsync(write, collision);
    t.is(await log.count(), 0);
    t.like(await listOf(map.values()), [{ task: 'task', state: 'waiting' }]);
    t.deepEqual([await map.drop(), await map.indexNames()], [1, []]);
  });

  test("a queue cannot overwrite or remove the application's items", async (t, {
    one,
    other,
    name,
  }) => {
    const [posts, archive] = [one.map(name), one.map(`${name}: dead`)];
    await posts.set('first', 'Hello');
    await archive.set('old', 'Bye');
    const queue = new JobQueue(other, name);
    await queue.add('task', { id: 'job' });
    await queue.cancel('job');
    t.deepEqual([await queue.remove('first'), await queue.remove('job')], [0, 1]);
    const job = queue.prepare({ id: 'first' });
    const additions = [
      () => queue.add('task', { id: 'first' }),
      () => queue.add('task', { id: 'first', replace: true }),
      () => queue.repeat('first', 'task', { everyMs: 1000 }),
      () => other.transaction([job.item], ([present]) => [job.add('task', present)]),
    ];
    for (const add of additions) await t.throwsAsync(add, { ...invalid, message: /not a job/ });
    await t.throwsAsync(queue.result('first'), { code: 'RINGLET_JOB_UNKNOWN' });
    await queue.add('task', { id: 'old' });
    await t.throwsAsync(queue.cancel('old'), collision);
    t.is(await queue.remove({ state: 'dead', id: 'old' }), 0);
    t.deepEqual([await queue.jobs.clear(), await queue.dead.clear()], [1, 0]);
    t.deepEqual([await posts.get('first'), await archive.get('old')], ['Hello', 'Bye']);
  });

  test('clearing a shared map by an index query keeps the jobs', async (t, {
    one,
    other,
    name,
  }) => {
    const queue = new JobQueue(other, name);
    await queue.add('task', { id: 'job' });
    const posts = one.map(name, { indexes: { state: 'state' } });
    await posts.set('first', { state: 'waiting' });
    const query = { index: 'state', equals: 'waiting' };
    t.deepEqual(await listOf(posts.keys(query)), ['first', 'job']);
    t.deepEqual([await posts.clear(query), await listOf(posts.keys())], [1, ['job']]);
    t.is(await queue.cancel('job'), 1);
  });

  test('clearing or dropping a shared map keeps the jobs', async (t, { one, other, name }) => {
    const queue = new JobQueue(other, name);
    await queue.add('task', { id: 'job' });
    const posts = one.map(name, { indexes: { title: 'title' } });
    for (const method of ['clear', 'drop'] as const) {
      await posts.set('first', { title: 'Hello' });
      t.deepEqual([await posts[method](), await listOf(posts.keys())], [1, ['job']]);
    }
    t.deepEqual(await posts.indexNames(), ['line']);
    t.is(await queue.cancel('job'), 1);
  });
}
