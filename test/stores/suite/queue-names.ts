/** A job queue and the application cannot both write to one name, on every kind of store. */

import { JobQueue } from '../../../lib/embedding/adapters/jobs.ts';
import { string } from '../../../lib/index.ts';
import { declareQueueIndex } from '../../helpers/jobs/mixed-queue.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { invalid, type Suite } from './fixture.ts';

const suffixes = ['', ': dead', ': done', ': held'];
const reserved = { code: 'RINGLET_VALUE_TYPE', message: /belongs to the job queue/ };

export function testQueueNames(suite: Suite): void {
  const test = suite.needing('transactions');

  suite('a queue cannot take the name of a map that has items', async (t, { one, other, name }) => {
    for (const [at, suffix] of suffixes.entries()) {
      const posts = one.map(`${name}${at}${suffix}`);
      await posts.set('first', { title: 'Hello' });
      const queue = new JobQueue(other, `${name}${at}`);
      const job = queue.prepare();
      const calls = [
        () => queue.add('task', { id: 'first' }),
        () => Promise.all([queue.add('one'), queue.add('two')]),
        () => other.transaction([job.item], () => [job.add('task')]),
        () => queue.repeat('first', 'task', { everyMs: 1000 }),
        () => queue.work(() => {}),
        () => queue.pause(),
        () => queue.drain(),
        () => queue.remove({ state: 'dead', id: 'first' }),
      ];
      for (const call of at === 0 ? calls : calls.slice(0, 1))
        await t.throwsAsync(call, { ...invalid, message: /such as the item "first"/ });
      t.is(await queue.get('first'), undefined);
      await posts.set('second', { title: 'World' });
      t.deepEqual(await listOf(posts.keys()), ['first', 'second']);
    }
  });

  test("the application can read and drop a queue's maps, but cannot store items in them", async (t, {
    one,
    other,
    name,
  }) => {
    await new JobQueue(one, name).add('task', { id: 'job', priority: 1 });
    await new JobQueue(one, name).add('task', { id: 'canceled' });
    await new JobQueue(one, name).cancel('canceled');
    const [map, log] = [other.map(name), other.map(`${name}log`)];
    const writes = [
      () => map.set('job', { task: 'of the application' }),
      () => map.add('new', 1),
      () => map.update('new', () => 1),
      () => map.setMany([['new', 1]]),
      () => map.updateMany(() => 1),
      () =>
        other.transaction(
          [
            [log, 'new'],
            [map, 'new'],
          ],
          () => [1, 1],
        ),
      () => other.map(name, { codec: string }).set('new', 'text'),
      ...suffixes.map((suffix) => () => other.map(name + suffix).set('new', 1)),
    ];
    for (const write of writes) await t.throwsAsync(write, reserved);
    t.is(await log.count(), 0);
    t.like(await listOf(map.values()), [{ task: 'task', state: 'waiting' }]);
    await t.throwsAsync(new JobQueue(other, `${name}: done`).add('task'), invalid);
    t.is(await map.drop(), 1);
    for (const suffix of suffixes) await other.map(name + suffix).set('new', 1);
  });

  test('a name that a queue and a map already share stays usable, and can be released', async (t, {
    one,
    other,
    name,
  }) => {
    const [posts, archive] = [one.map(name), one.map(`${name}: done`)];
    for (const map of [posts, archive]) await map.set('first', { title: 'Hello' });
    await declareQueueIndex(one, name);
    const queue = new JobQueue(other, name);
    await queue.add('task', { id: 'job' });
    await queue.cancel('job');
    const job = queue.prepare({ id: 'first' });
    const additions = [
      () => queue.add('task', { id: 'first' }),
      () => queue.add('task', { id: 'first', replace: true }),
      () => queue.repeat('first', 'task', { everyMs: 1000 }),
      () => other.transaction([job.item], ([present]) => [job.add('task', present)]),
    ];
    for (const add of additions) await t.throwsAsync(add, { ...invalid, message: /not a job/ });
    t.deepEqual([await queue.remove('first'), await queue.remove({ state: 'done' })], [0, 0]);
    await t.throwsAsync(queue.result('first'), { code: 'RINGLET_JOB_UNKNOWN' });
    for (const map of [posts, archive]) {
      t.deepEqual(await map.update('first', (post) => [post]), [{ title: 'Hello' }]);
      await t.throwsAsync(map.set('second', {}), { ...reserved, message: /removeIndex\("line"\)/ });
    }
    await posts.removeIndex('line');
    await posts.set('second', {});
  });
}
