/** A job queue and a map cannot share a name. */
import test, { type ExecutionContext } from 'ava';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { Cluster, connect, type MapStore } from '../../../lib/index.ts';
import { SharedProcess } from '../../helpers/shared/shared-process.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { shareQueueName } from '../../helpers/store/shared-queue-name.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const small = { nodes: 1, threads: 1, partitions: 8, requestTimeoutMs: 30_000 };
const reserved = { code: 'RINGLET_SUSPICIOUS_CALL', message: /records of the job queue "posts"/ };

test("a queue's name stays reserved after a restart and an import, and older items survive both", async (t) => {
  const options = { ...small, dataDir: quickFolder(t) };
  {
    await using first = await Cluster.open(options);
    await (
      await shareQueueName(first, 'posts', () => first.map('posts').set('old', 'Hello'))
    ).pause();
  }
  await using reopened = await Cluster.open(options);
  await using copy = await Cluster.open(small);
  await copy.import(reopened.export());
  for (const cluster of [reopened, copy]) {
    for (const name of ['posts', 'posts: held'])
      await t.throwsAsync(cluster.map(name).set('new', 'World'), reserved);
    t.is(await cluster.map('posts').get('old'), 'Hello');
    t.like(await new JobQueue(cluster, 'posts').get('job'), { task: 'task' });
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

async function checkRejections(t: ExecutionContext, store: MapStore): Promise<void> {
  const suspicious = { code: 'RINGLET_SUSPICIOUS_CALL' };
  await store.map('users').set('ann', 1);
  const late = new JobQueue(store, 'users');
  const calls = [
    () => late.add('task'),
    () => Promise.all([late.add('one'), late.add('two')]),
    () => late.repeat('daily', 'task', { everyMs: 1000 }),
    () => late.work(() => {}),
    () => late.pause(),
    () => late.drain(),
  ];
  for (const call of calls) await t.throwsAsync(call, suspicious);
  t.deepEqual([await store.maps(), await store.map('users').indexNames()], [['users'], []]);

  const queue = new JobQueue(store, 'posts');
  await queue.add('task');
  const posts = store.map('posts');
  const writes = [
    () => posts.set('new', 1),
    () => posts.add('new', 1),
    () => posts.update('new', () => 1),
    () => posts.setMany([['new', 1]]),
    () =>
      store.transaction(
        [
          [store.map('log'), 'new'],
          [posts, 'new'],
        ],
        () => [1, 1],
      ),
    () => store.map('posts: dead').set('new', 1),
    () => posts.clear(),
    () => new JobQueue(store, 'posts: done').add('task'),
  ];
  // Concurrent writes to one key are batched, which must not hide an error.
  await Promise.all(writes.map((write) => t.throwsAsync(write, suspicious)));
  t.deepEqual([await store.maps(), await queue.jobs.clear()], [['posts', 'users'], 1]);
}

test('a cluster rejects a shared name in either order', async (t) => {
  await using cluster = await Cluster.open(small);
  await checkRejections(t, cluster);
});

test("another thread's client rejects a shared name in either order", async (t) => {
  await using cluster = await Cluster.open(small);
  await checkRejections(t, await connect(await cluster.client()));
});

test('a table rejects a shared name in either order [slow]', async (t) => {
  await using server = await startOwnServer();
  await using table = await storeOn(server, 'names');
  await checkRejections(t, table);
});

test('another process rejects a shared name in either order [slow]', async (t) => {
  const options = { ...small, shared: true, dataDir: quickFolder(t) };
  await SharedProcess.start(t, options);
  await using client = await Cluster.open({ ...options, host: false });
  await checkRejections(t, client);
});
