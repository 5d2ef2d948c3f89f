/** Stores keep working when their table is emptied, as `ringlet/testing` does after each test. */
import { PutItemCommand } from '@aws-sdk/client-dynamodb';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { askUntil, within } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { clientOf, startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
test.after.always(() => server[Symbol.asyncDispose]());

const indexes = { color: 'color' };
const green = { index: 'color', equals: 'green' };
const keys = Array.from({ length: 20 }, (_, at) => `k${at + 10}`);
/** With this delay a store keeps using what it has cached, and a backfill would never start. */
const cached = { indexDelayMs: 600_000 };

test('after its table is emptied, an open store keeps its indexes without a backfill', async (t) => {
  await using store = await storeOn(server, 'open', cached);
  const teas = store.map('teas', { indexes });
  await teas.set('first', { color: 'green' });
  for (const key of ['first', 'second']) {
    await server.served.clear();
    t.deepEqual(await store.maps(), []);
    await teas.set(key, { color: 'green' });
    t.deepEqual(await store.maps(), ['teas']);
    t.deepEqual(await teas.indexNames(), ['color']);
    t.deepEqual(await listOf(teas.keys(green)), [key]);
  }
});

test('a second store can open an emptied table before the first store has noticed that it was emptied', async (t) => {
  await using first = await storeOn(server, 'later', cached);
  const teas = first.map('teas', { indexes });
  await teas.set('old', { color: 'green' });
  await server.served.clear();
  await teas.setMany([
    ['a', { color: 'green' }],
    [['group', 'b'], { color: 'green' }],
  ]);
  await using later = await storeOn(server, 'later', cached);
  const expected = ['a', ['group', 'b']];
  t.deepEqual(await listOf(later.map('teas', { indexes }).keys(green)), expected);
  t.deepEqual(await teas.indexNames(), ['color']);
  t.deepEqual(await listOf(teas.keys(green)), expected);
});

test('after a table is emptied, indexes that only one of two stores has declared are backfilled', async (t) => {
  await using first = await storeOn(server, 'merged', { indexDelayMs: 400 });
  const mine = first.map('teas', { indexes });
  await mine.set('old', { color: 'green' });
  await server.served.clear();
  await mine.set('a', { color: 'green', cups: 1 });
  await using later = await storeOn(server, 'merged', { indexDelayMs: 400 });
  const theirs = later.map('teas', { indexes: { cups: 'cups' } });
  await theirs.set('b', { color: 'green', cups: 2 });
  t.deepEqual((await mine.indexNames()).sort(), ['color', 'cups']);
  t.deepEqual(await listOf(mine.keys(green)), ['a', 'b']);
  t.deepEqual(await listOf(mine.keys({ index: 'cups' })), ['a', 'b']);
});

test('a table that has lost its settings item opens only with its original partition count', async (t) => {
  const options = { ...cached, partitions: 16 };
  await using first = await storeOn(server, 'spread', options);
  const write = () => first.map('m').setMany(keys.map((key) => [key, 1]));
  await write();
  await server.served.clear();
  await write();
  await t.throwsAsync(storeOn(server, 'spread', cached), {
    code: 'RINGLET_TABLE',
    message: /not written with `partitions: 4`/,
  });
  await first.map('m').indexNames();
  await using later = await storeOn(server, 'spread', cached);
  t.deepEqual(
    await listOf(later.map('m').keys()),
    keys,
    'the first store has restored the settings',
  );

  await server.served.clear();
  await (await storeOn(server, 'spread', cached)).close();
  await t.throwsAsync(first.map('m').indexNames(), {
    code: 'RINGLET_TABLE',
    message: /emptied and then opened with `partitions: 4`, but this store uses 16/,
  });
});

test('an emptied table that another application has written to is rejected', async (t) => {
  const TableName = 'foreign';
  await (await storeOn(server, TableName)).close();
  const s = { B: Uint8Array.of(1) };
  const time = { N: '1' };
  for (const Item of [
    { p: { S: 'users/1' }, s },
    { p: { S: 'users' }, s, t: time },
    { p: { S: 'users/1' }, s, t: time, name: { S: 'ann' } },
  ]) {
    await server.served.clear();
    await clientOf(server.url).send(new PutItemCommand({ TableName, Item }));
    await t.throwsAsync(storeOn(server, TableName), { message: /items of another application/ });
  }
});

test('after its table is emptied, a job queue keeps working with running and new workers', async (t) => {
  await using store = await storeOn(server, 'jobs');
  const queue = new JobQueue<number>(store, 'mails', { runningMax: 1 });
  const startWorker = () => {
    const stop = new AbortController();
    const working = queue.work((task) => 2 * task, { signal: stop.signal });
    return () => {
      stop.abort();
      return working;
    };
  };
  const run = async (task: number) => {
    await queue.add(task, { id: 'job', key: 'ann', priority: task, keepMs: 60_000 });
    t.is(await within(queue.result('job'), () => task), 2 * task);
    await queue.drain();
    t.like(await queue.stats(), { waiting: 0, running: 0, done: 1 });
    await server.served.clear();
  };
  let stopWorker = startWorker();
  await askUntil(async () => (await queue.stats()).workers === 1);
  await run(1);
  await run(2);
  await stopWorker();
  stopWorker = startWorker();
  await run(3);
  await stopWorker();
});
