/** The name of a job queue stays reserved after a restart and after an import. */
import test from 'ava';
import { JobQueue } from '../../../lib/embedding/adapters/jobs.ts';
import { Cluster } from '../../../lib/index.ts';
import { declareQueueIndex } from '../../helpers/jobs/mixed-queue.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const small = { nodes: 1, threads: 1, partitions: 8 };
const reserved = { code: 'RINGLET_VALUE_TYPE', message: /belongs to the job queue "posts"/ };

test("a queue's name stays reserved after a restart and an import, and older items survive both", async (t) => {
  const options = { ...small, dataDir: quickFolder(t) };
  {
    await using first = await Cluster.open(options);
    await first.map('posts').set('old', 'Hello');
    await declareQueueIndex(first, 'posts');
    await new JobQueue(first, 'posts').add('publish', { id: 'job' });
    await new JobQueue(first, 'posts').pause();
  }
  await using reopened = await Cluster.open(options);
  await using copy = await Cluster.open(small);
  await copy.import(reopened.export());
  for (const cluster of [reopened, copy]) {
    for (const name of ['posts', 'posts: held'])
      await t.throwsAsync(cluster.map(name).set('new', 'World'), reserved);
    t.is(await cluster.map('posts').get('old'), 'Hello');
    t.like(await new JobQueue(cluster, 'posts').get('job'), { task: 'publish' });
  }
});

test("an item that resembles a record of another of the queue's maps does not let a queue take the name", async (t) => {
  await using cluster = await Cluster.open(small);
  const done = { doneMs: 5, attempts: 1 };
  const waiting = { state: 'waiting', dueMs: 5, attempts: 1 };
  const cases = [
    ['a', '', done],
    ['b', ': dead', done],
    ['c', ': done', waiting],
    ['d', ': held', waiting],
  ] as const;
  for (const [name, suffix, item] of cases) {
    const map = cluster.map(name + suffix);
    await map.set('first', item);
    await t.throwsAsync(new JobQueue(cluster, name).add('task'), { message: /holds other data/ });
    await map.set('second', 'Hello');
  }
});

test('a queue whose own name ends with a suffix stores its jobs', async (t) => {
  await using cluster = await Cluster.open(small);
  for (const name of ['a: done', 'b: held']) t.true(await new JobQueue(cluster, name).add('task'));
});

test('a queue and a map that start to write concurrently do not both succeed', async (t) => {
  await using cluster = await Cluster.open(small);
  const outcomes = await Promise.allSettled([
    new JobQueue(cluster, 'posts').add('publish'),
    cluster.map('posts').set('first', 'Hello'),
  ]);
  t.deepEqual(outcomes.map(({ status }) => status).sort(), ['fulfilled', 'rejected']);
});
