/**
 * Tests that a job queue's tombstones move out of the partitions that scans read, and still reject
 * duplicate writes.
 */
import { PutItemCommand, ScanCommand } from '@aws-sdk/client-dynamodb';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import type { ClusterMap, ItemOf, MapStore } from '../../../lib/index.ts';
import { registerQueueMap } from '../../../lib/maps/api/internal.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import {
  type Answer,
  InterceptedClient,
  refusal,
  withoutAnswer,
} from '../../helpers/table/intercepted-client.ts';
import { MeteredClient } from '../../helpers/table/metered-client.ts';
import { clientOf, startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
const client = clientOf(server.url);
test.after.always(() => server[Symbol.asyncDispose]());

const addOne = (count = 0) => count + 1;

/** Returns a map of numbers whose tombstones are archived like those of a queue's map. */
function queueMapOf(store: MapStore): ClusterMap<number> {
  const map = store.map<number>('numbers');
  registerQueueMap(map);
  return map;
}

/** Opens two stores. The requests of the first can be intercepted, and the server cannot recognize its retries. */
async function openBoth(table: string) {
  const own = new InterceptedClient(server.url);
  own.client.middlewareStack.add(
    (next) => (parts) => {
      const request = parts.request as { body: string | Uint8Array };
      const text =
        typeof request.body === 'string' ? request.body : new TextDecoder().decode(request.body);
      request.body = text.replace(
        /"ClientRequestToken":"[^"]*"/,
        (token) => `"x":"${'x'.repeat(token.length - 6)}"`,
      );
      return next(parts);
    },
    { step: 'deserialize' },
  );
  const first = await storeOn(server, table, { client: own.client });
  const second = await storeOn(server, table);
  const [mine, theirs] = [queueMapOf(first), queueMapOf(second)];
  await mine.set('other', 0);
  return { own, first, mine, theirs };
}

async function itemsUnder(TableName: string, partitionKey: RegExp) {
  const { Items = [] } = await client.send(new ScanCommand({ TableName, ConsistentRead: true }));
  return Items.filter(({ p }) => partitionKey.test(p!.S!));
}

/** The records that a scan of the map of {@link queueMapOf} reads. */
const recordsInPlace = (table: string) => itemsUnder(table, /^numbers\/\d+$/);

/** Moves the time at which each record may be removed into the past. */
async function age(TableName: string, seconds: number): Promise<void> {
  for (const item of await recordsInPlace(TableName)) {
    if (item.e === undefined) continue;
    const Item = { ...item, e: { N: String(Number(item.e.N) - seconds) } };
    await client.send(new PutItemCommand({ TableName, Item }));
  }
}

test('an empty queue does not read the tombstones of finished jobs [slow]', async (t) => {
  const meter = new MeteredClient(server.url);
  await using store = await storeOn(server, 'finished', { client: meter.client });
  const queue = new JobQueue<number>(store, 'mails', { attemptsMax: 1 });
  const options = [{}, { id: 'id' }, { key: 'key' }, { priority: 1 }, { delayMs: 1 }];
  await Promise.all([...options.map((one) => queue.add(0, one)), queue.add(1)]);
  const stop = new AbortController();
  const handle = (task: number) => (task === 1 ? Promise.reject(new Error('failed')) : null);
  const working = queue.work(handle, { concurrency: 4, signal: stop.signal });
  await queue.drain();
  stop.abort();
  await working;
  t.is(await queue.remove({ state: 'dead' }), 1);
  const calls = [
    () => queue.stats(),
    () => queue.counts(),
    () => queue.drain(),
    () => listOf(queue.list()),
  ];
  for (const call of calls) t.like(await meter.measure(call), { listedCount: 0 });
  t.deepEqual(await itemsUnder('finished', /^mails.*\d$/), [], 'a new worker has nothing to read');
});

test('a write whose response was lost is applied once, although its tombstone was archived', async (t) => {
  const { own, mine, theirs } = await openBoth('lost');
  const remove = () => theirs.delete('k');
  own.once('TransactWriteItems', (send) => withoutAnswer(send, remove));
  t.is(await mine.update('k', addOne), 1);
  t.false(await mine.has('k'), 'a create');
  await mine.set('k', 1);
  own.once('PutItem', (send) => withoutAnswer(send, remove));
  t.is(await mine.update('k', addOne), 2);
  t.false(await mine.has('k'), 'an update');
  await mine.set('k', 1);
  own.once('PutItem', (send) => withoutAnswer(send, () => remove().then(() => theirs.set('k', 7))));
  t.is(await mine.update('k', addOne), 2);
  t.is(await mine.get('k'), 7, 'an update of an item that was created again');
});

test('writes are idempotent: replaying a request never resurrects a deleted item, and no version is reused', async (t) => {
  const { own, mine, theirs } = await openBoth('duplicates');
  const requests: (() => Promise<Answer>)[] = [];
  own.intercept = (operation, _body, send) => {
    if (/Put|Delete|Write/.test(operation)) requests.push(send);
    return send();
  };
  const versions = new Set<string>();
  for (const value of [1, 2, 3]) {
    versions.add(await mine.set('k', value));
    await mine.delete('k');
    for (const send of requests) {
      (await send()).body.resume();
      t.false(await theirs.has('k'));
    }
  }
  t.is(versions.size, 3);
  t.is((await recordsInPlace('duplicates')).length, 1);
});

test('a replay of a canceled transaction is still rejected after the conflicting item is deleted', async (t) => {
  const { own, first, mine, theirs } = await openBoth('checked');
  let again!: () => Promise<Answer>;
  own.once('TransactWriteItems', async (send) => {
    again = send;
    await theirs.set('lock', 1);
    return send();
  });
  const items = [
    [mine, 'lock'],
    [mine, 'other'],
  ] as const;
  await first.transaction(items, ([lock, other]) => [lock, lock === undefined ? 1 : other]);
  await theirs.delete('lock');
  t.is((await again()).statusCode, 400);
  t.is(await mine.get('other'), 0);
});

test('a delayed delete does not overwrite a newer archived tombstone', async (t) => {
  const { own, mine, theirs } = await openBoth('overtaken');
  await mine.set('k', 1);
  let later: unknown;
  own.intercept = async (operation, body, send) => {
    if (later !== undefined || operation !== 'PutItem' || !body.includes('~')) return send();
    await theirs.set('k', 2);
    await theirs.delete('k');
    // Removes the list of writers, as many other writes would, so that it does not identify the later
    // tombstone.
    const { w: _, ...Item } = (await itemsUnder('overtaken', /~$/))[0]!;
    await client.send(new PutItemCommand({ TableName: 'overtaken', Item }));
    later = [Item];
    return send();
  };
  await mine.delete('k');
  t.deepEqual(await itemsUnder('overtaken', /~$/), later);
});

test("a transaction on a queue's map can create 100 items, as on any other map [slow]", async (t) => {
  const { first, mine } = await openBoth('large');
  const items = Array.from({ length: 100 }, (_, at): ItemOf => [mine, `k${at}`]);
  await first.transaction(items, (values) => values.map(() => 1));
  t.is(await mine.count({ prefix: 'k' }), 100);
});

test('a scan archives expired items, and tombstones that their writer could not archive', async (t) => {
  const { own, mine, theirs } = await openBoth('swept');
  await mine.set('deleted', 1);
  await mine.set('expired', 1, { ttlMs: 60_000 });
  own.once('DeleteItem', async () => refusal('AccessDeniedException', 'not authorized'));
  t.true(await mine.delete('deleted'));
  const expired = (await recordsInPlace('swept')).find(({ x }) => Number(x?.N) > 0);
  await client.send(
    new PutItemCommand({ TableName: 'swept', Item: { ...expired, x: { N: '1' } } }),
  );
  await age('swept', 60);
  t.is((await recordsInPlace('swept')).length, 3);
  t.is(await theirs.count(), 1);
  await askUntil(async () => (await recordsInPlace('swept')).length === 1);
  t.is((await itemsUnder('swept', /~$/)).length, 2);
});

test('a scan returns an item whose TTL is extended after its page was fetched', async (t) => {
  const { own, mine, theirs } = await openBoth('extended');
  await mine.set(['group', 'a'], 1);
  own.once('Query', async (send) => {
    await theirs.set(['group', 'b'], 2, { ttlMs: 50 });
    return send();
  });
  const values = mine.values({ group: 'group' });
  t.is((await values.next()).value, 1);
  const expiredMs = Date.now() + 50;
  await theirs.set(['group', 'b'], 3);
  await askUntil(() => Date.now() > expiredMs);
  t.deepEqual(await listOf(values), [3]);
});

test('a queue in a table of format 1 keeps its jobs, and locks out earlier releases [slow]', async (t) => {
  const TableName = 'upgraded';
  await using earlier = await storeOn(server, TableName);
  const [settings] = await itemsUnder(TableName, /^ringlet$/);
  await client.send(new PutItemCommand({ TableName, Item: { ...settings, format: { N: '1' } } }));
  // Maps that no queue has opened are stored exactly as in format 1.
  const job = { task: 'ann', state: 'waiting', attempts: 0, dueMs: 0, priority: 0, place: '0' };
  await earlier.map('q', { indexes: { line: ['priority', 'place'] } }).set('job', job);
  await earlier.map('numbers').set('gone', 1);
  await earlier.map('numbers').delete('gone');

  await using store = await storeOn(server, TableName);
  const stop = new AbortController();
  await new JobQueue(store, 'q').work((task) => stop.abort(task), { signal: stop.signal });
  t.is(stop.signal.reason, 'ann');
  const map = queueMapOf(store);
  await map.set('new', 1);
  await map.delete('new');
  t.is((await recordsInPlace(TableName)).length, 2, 'other writers may not use guards yet');
  // A running process of format 1 parses this record before it writes to the map.
  for (const { v } of await itemsUnder(TableName, /^maps$/)) {
    t.throws(() => JSON.parse(Buffer.from(v!.B!).toString()), { message: /Format 6/ });
  }
  await age(TableName, 3 * 3600);
  await askUntil(async () => (await map.count()) + (await recordsInPlace(TableName)).length === 0);
});
