/** A job queue and a map cannot take each other's name. If they already share one, neither deletes the other's data. */

import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { shareQueueName } from '../../helpers/store/shared-queue-name.ts';
import { invalid, type Suite, suspicious } from './fixture.ts';

const suffixes = ['', ': dead', ': done', ': held'];
const collision = { message: /(belongs to|records of) the job queue|job queue .* would overwrite/ };

export function testQueueNames(suite: Suite): void {
  const test = suite.needing('transactions');

  suite('a queue and a map cannot share a name, whichever comes first', async (t, stores) => {
    const { one, other } = stores;
    for (const [at, suffix] of suffixes.entries()) {
      for (const isMapFirst of [true, false]) {
        const name = `${stores.name} ${at} ${isMapFirst}`;
        const writes = [
          () => one.map(name + suffix).set('first', 'Hello'),
          () => new JobQueue(other, name).add('task', { id: 'job' }),
        ];
        const [first, second] = isMapFirst ? writes : writes.reverse();
        await first!();
        await t.throwsAsync<ErrorConstructor>(second!, suspicious, `${suffix} ${isMapFirst}`);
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
    await shareQueueName(one, name, async () => {
      await posts.set('first', 'Hello');
      await archive.set('old', 'Bye');
    });
    const queue = new JobQueue(other, name);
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
    for (const map of [queue.jobs, queue.dead]) await t.throwsAsync(map.clear(), suspicious);
    t.deepEqual([await posts.get('first'), await archive.get('old')], ['Hello', 'Bye']);
  });

  suite('a shared map cannot be cleared or dropped', async (t, { one, name }) => {
    const posts = one.map(name, { indexes: { state: 'state' } });
    const queue = await shareQueueName(one, name, () => posts.set('first', { state: 'waiting' }));
    const query = { index: 'state', equals: 'waiting' };
    for (const call of [() => posts.clear(query), () => posts.clear(), () => posts.drop()])
      await t.throwsAsync(call, {
        ...suspicious,
        message: /would also delete the queue's records/,
      });
    t.deepEqual(await listOf(posts.keys(query)), ['first', 'job']);
    t.deepEqual([await posts.clear({ prefix: 'f' }), (await queue.get('job'))?.task], [1, 'task']);
  });
}
