/** Tests lost responses and delayed requests of a table at the worst possible moments. */
import { json } from 'node:stream/consumers';
import { ScanCommand } from '@aws-sdk/client-dynamodb';
import { askUntil, WAIT_MS_MAX } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import {
  type Answer,
  answerOf,
  InterceptedClient,
  withoutAnswer,
} from '../../helpers/table/intercepted-client.ts';
import {
  clientOf,
  quickTable,
  startDynalite,
  startOwnServer,
  storeOn,
  type TableServer,
} from '../../helpers/table/table-servers.ts';

const servers = { ringlet: await startOwnServer(), dynalite: await startDynalite() };
test.after.always(async () => {
  for (const server of Object.values(servers)) await server[Symbol.asyncDispose]();
});

interface Tea {
  readonly color: string;
}

interface Batch {
  readonly Responses: { readonly together: readonly { readonly s: { readonly B: string } }[] };
}

const indexes = { color: 'color' };
const addOne = (count = 0) => count + 1;

/** Two stores on a table; the requests of the first can be intercepted. */
async function openBoth(server: TableServer, table: string) {
  const own = new InterceptedClient(server.url);
  const first = await storeOn(server, table, { client: own.client });
  return { own, first, second: await storeOn(server, table) };
}

/** Delays the next attempt of an operation until `meanwhile` has finished. */
function holdBack(own: InterceptedClient, operation: string, meanwhile: () => Promise<unknown>) {
  own.once(operation, (send) => meanwhile().then(send));
}

for (const [name, server] of Object.entries(servers)) {
  test(`${name}: a change whose response was lost is applied once, although other writes followed`, async (t) => {
    const { own, first, second } = await openBoth(server, 'counted');
    const [mine, theirs] = [first.map<number>('counts'), second.map<number>('counts')];
    await mine.set('k', 0);
    own.once('PutItem', (send) => withoutAnswer(send, () => theirs.update('k', addOne)));
    t.is(await mine.update('k', addOne), 1);
    t.is(await mine.get('k'), 2);
    await mine.set('k', 3);
    own.once('PutItem', (send) => withoutAnswer(send, () => theirs.set('k', 9)));
    t.true(await mine.delete('k'));
    t.is(await mine.get('k'), 9);
  });

  test(`${name}: a duplicate write that arrives after a delete does not resurrect its item`, async (t) => {
    const { own, first, second } = await openBoth(server, 'repeated');
    await first.map('m').set('earlier', 0);
    let again!: () => Promise<Answer>;
    own.once('PutItem', (send) => {
      again = send;
      return send();
    });
    await first.map('m').set('k', 1);
    await second.map('m').delete('k');
    t.is((await again()).statusCode, 400);
    t.false(await second.map('m').has('k'));
  });

  test(`${name}: a write that is slower than the backfill of a new index adds its own entries`, async (t) => {
    const { own, first, second } = await openBoth(server, 'slow');
    await first.map<Tea>('teas').set('sencha', { color: 'green' });
    const query = () => listOf(second.map<Tea>('teas', { indexes }).keys({ index: 'color' }));
    holdBack(own, 'PutItem', query);
    await first.map<Tea>('teas').set('assam', { color: 'black' });
    t.deepEqual(await query(), ['assam', 'sencha']);
  });
}

test('a write whose response was lost is in doubt once 32 other writers have overwritten the item', async (t) => {
  const { own, first } = await openBoth(servers.dynalite, 'crowded');
  const client = clientOf(servers.dynalite.url);
  const others = Array.from({ length: 32 }, () => storeOn(servers.dynalite, 'crowded', { client }));
  const follow = async (count: number) => {
    for (const other of others.slice(0, count))
      await (await other).map<number>('m').update('k', addOne);
  };
  const map = first.map<number>('m');
  await Promise.all([map.set('k', 0), ...others]);
  // A write is retried after a third of its timeout. An early retry would still find its write ID in the
  // item.
  const patient = { timeoutMs: 3 * WAIT_MS_MAX };
  own.once('PutItem', (send) => withoutAnswer(send, () => follow(31)));
  t.is(await map.update('k', addOne, patient), 1);
  await map.update('k', addOne);
  own.once('PutItem', (send) => withoutAnswer(send, () => follow(32)));
  t.like(await t.throwsAsync(map.update('k', addOne, patient)), { definite: false });
  t.is(await map.get('k'), 66);
});

test('a transaction whose response was lost is applied once, even after its token has expired', async (t) => {
  const { own, first, second } = await openBoth(servers.ringlet, 'tokens');
  const map = first.map<number>('m');
  const addBoth = () =>
    first.transaction(
      [
        [map, 'a'],
        [map, 'b'],
      ],
      ([a, b]) => [addOne(a), addOne(b)],
    );
  const follow = () => second.map<number>('m').update('a', addOne);
  own.once('TransactWriteItems', (send) => withoutAnswer(send, follow));
  t.deepEqual(await addBoth(), [1, 1]);
  let count = 0;
  // A new token for each attempt.
  const { middlewareStack } = own.client;
  middlewareStack.add(
    (next) => (parts) => {
      const request = parts.request as { body: string | Uint8Array };
      const text =
        typeof request.body === 'string' ? request.body : new TextDecoder().decode(request.body);
      request.body = text.replace(/(?<="ClientRequestToken":")./, () => 'wxyz'[count++ % 4]!);
      return next(parts);
    },
    { step: 'deserialize' },
  );
  own.once('TransactWriteItems', (send) => withoutAnswer(send, follow));
  t.deepEqual(await addBoth(), [3, 2]);
  t.deepEqual([await map.getMany(['a', 'b']), count], [[4, 2], 2]);
});

test('without transactions, a delayed delete keeps an index entry that another store has added', async (t) => {
  const { own, first, second } = await openBoth(servers.dynalite, 'entries');
  const [mine, theirs] = [first.map<Tea>('teas', { indexes }), second.map<Tea>('teas')];
  await mine.set('tea', { color: 'green' });
  holdBack(own, 'DeleteItem', () => theirs.set('tea', { color: 'green' }));
  await mine.set('tea', { color: 'black' });
  t.deepEqual(await listOf(mine.keys({ index: 'color', equals: 'green' })), ['tea']);
  // This attempt is based on a stale item, and the retry removes its index entry.
  await theirs.set('tea', { color: 'red' });
  await mine.update('tea', (tea) => ({ color: `not ${tea!.color}` }));
  const { Items = [] } = await own.client.send(new ScanCommand({ TableName: 'entries' }));
  t.is(Items.filter(({ p }) => p!.S!.includes('#')).length, 1);
});

test('without transactions, a query keeps an index entry whose item write is still in flight', async (t) => {
  const { own, first, second } = await openBoth(servers.dynalite, 'coming');
  const map = first.map<Tea>('teas', { indexes });
  const query = () => listOf(second.map<Tea>('teas').keys({ index: 'color' }));
  await map.set('earlier', { color: 'black' });
  own.intercept = async (operation, body, send) => {
    const isItem = operation === 'PutItem' && !body.includes('#');
    // A query checks stray entries in the background. Several queries give that time to end.
    for (let count = 0; isItem && count < 5; count++) t.deepEqual(await query(), ['earlier']);
    return send();
  };
  await map.set('tea', { color: 'green' });
  t.deepEqual(await query(), ['earlier', 'tea']);
});

test("concurrent writes share one read of the map's metadata, even if it outlasts the cache lease", async (t) => {
  const { own, first } = await openBoth(servers.dynalite, 'sluggish');
  let readCount = 0;
  own.intercept = async (operation, body, send) => {
    if (operation !== 'GetItem' || !body.includes('"maps"')) return send();
    readCount++;
    const lateMs = performance.now() + 2 * quickTable.indexDelayMs;
    await askUntil(() => performance.now() > lateMs);
    return send();
  };
  await first.map('m').setMany(Array.from({ length: 40 }, (_, at) => [`k${at}`, at]));
  t.true(readCount < 20, `${readCount} reads`);
});

test('without transactions, several items are still read as a consistent snapshot', async (t) => {
  const { own, first, second } = await openBoth(servers.dynalite, 'together');
  const [mine, theirs] = [first.map<number>('m'), second.map<number>('m')];
  await theirs.setMany([
    ['a', 0],
    ['b', 0],
  ]);
  // A batch reads each item separately: `a` before the two writes, and `b` after them.
  own.once('BatchGetItem', async (send) => {
    const itemsOf = async () => ((await json((await send()).body)) as Batch).Responses.together;
    const before = await itemsOf();
    for (const key of ['a', 'b']) await theirs.set(key, 1);
    const isA = ({ s }: (typeof before)[number]) => s.B === btoa('a');
    const together = [...before.filter(isA), ...(await itemsOf()).filter((item) => !isA(item))];
    return answerOf(200, { Responses: { together } });
  });
  t.deepEqual(
    await first.transaction([
      [mine, 'a'],
      [mine, 'b'],
    ]),
    [1, 1],
  );
});
