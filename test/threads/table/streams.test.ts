/**
 * Tests watches on a stream that behaves as DynamoDB's can: shards split, shard lists are
 * paginated, and iterators expire.
 */
import { RingletError } from '../../../lib/core/errors.ts';
import type { TableRequests } from '../../../lib/dynamodb/maps/table-requests.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { answerOf, InterceptedClient, refusal } from '../../helpers/table/intercepted-client.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
test.after.always(() => server[Symbol.asyncDispose]());

interface Shard {
  readonly parent?: string;
  /** The values that the item `k` of the map `m` gets. */
  readonly values: number[];
  hasEnded: boolean;
}

function imageOf(value: number) {
  const key = { p: { S: 'm/0' }, s: { B: btoa('k') } };
  return { ...key, t: { N: String(value + 1) }, v: { B: btoa(String(value)) } };
}

/** Fakes the stream's responses. Each page has one shard or one record, and later shards come first. */
function streamOf(shards: ReadonlyMap<string, Shard>, operation: string, body: string) {
  const { ExclusiveStartShardId, ShardId, ShardIteratorType, ShardIterator } = JSON.parse(body);
  if (operation === 'DescribeStream') {
    const ids = [...shards.keys()].reverse();
    const id = ids[ids.indexOf(ExclusiveStartShardId) + 1]!;
    const { parent: ParentShardId, hasEnded } = shards.get(id)!;
    const SequenceNumberRange = hasEnded ? { EndingSequenceNumber: '9' } : {};
    const Shards = [{ ShardId: id, ParentShardId, SequenceNumberRange }];
    return {
      StreamDescription: { Shards, LastEvaluatedShardId: id === ids.at(-1) ? undefined : id },
    };
  }
  if (operation === 'GetShardIterator') {
    const at = ShardIteratorType === 'LATEST' ? shards.get(ShardId)!.values.length : 0;
    return { ShardIterator: `${ShardId} ${at}` };
  }
  if (operation !== 'GetRecords') return null;
  const [id, at] = ShardIterator.split(' ');
  const { values, hasEnded } = shards.get(id)!;
  const value = values[Number(at)];
  if (value === undefined)
    return { Records: [], NextShardIterator: hasEnded ? undefined : ShardIterator };
  const [OldImage, NewImage] = [imageOf(value - 1), imageOf(value)];
  const Records = [{ dynamodb: { Keys: NewImage, OldImage, NewImage } }];
  return { Records, NextShardIterator: `${id} ${Number(at) + 1}` };
}

test('the changes of an item stay in order across shards, until the stream position is lost [slow]', async (t) => {
  const own = new InterceptedClient(server.url);
  await using store = await storeOn(server, 'shards', { client: own.client });
  const open: Shard = { parent: 'old', values: [2], hasEnded: false };
  const shards = new Map([
    ['old', { values: [1], hasEnded: true }],
    ['open', open],
  ]);
  let failure: string | null = null;
  own.intercept = async (operation, body, send) => {
    if (failure !== null && operation === 'GetRecords') return refusal(failure, 'not now');
    const content = streamOf(shards, operation, body);
    return content === null ? send() : answerOf(200, content);
  };
  const changes = store.map<number>('m').watch();
  await store.map('m').has('k');
  failure = 'LimitExceededException';
  open.values.push(3, 4, 5);
  open.hasEnded = true;
  shards.set('child', { parent: 'open', values: [6, 7], hasEnded: true });
  shards.set('sibling', { parent: 'open', values: [], hasEnded: false });
  shards.set('grandchild', { parent: 'child', values: [8], hasEnded: false });
  const count = own.operations.length;
  await askUntil(() => own.operations.length > count);
  failure = null;
  for (let value = 3; value <= 8; value++) {
    t.like((await changes.next()).value, { key: 'k', value, before: value - 1 });
  }
  failure = 'ExpiredIteratorException';
  await t.throwsAsync(changes.next(), { code: 'RINGLET_WATCH_BEHIND' });
});

test('all watches of a store share one stream reader, which stops when they are closed [slow]', async (t) => {
  const own = new InterceptedClient(server.url);
  await using store = await storeOn(server, 'shared', { client: own.client });
  const map = store.map<number>('m');
  const watches = Array.from({ length: 20 }, (_, at) => map.watch({ key: `k${at}` }));
  await map.setMany(watches.map((_, at) => [`k${at}`, at]));
  for (const [at, watch] of watches.entries()) t.is((await watch.next()).value?.value, at);
  t.is(own.operations.filter((operation) => operation === 'DescribeStream').length, 1);
  t.false(own.operations.includes('Query'), 'no item has a TTL, so no query is sent');
  await Promise.all(watches.map((watch) => watch.return()));
  await map.get('k0');
  own.operations.length = 0;
  for (let count = 0; count < 20; count++) await map.get('k0');
  t.false(own.operations.includes('GetRecords'));
});

test('a watch survives a few failed polls of the stream, and then reports an error [slow]', async (t) => {
  await using store = await storeOn(server, 'failing');
  const requests = Reflect.get(store, 'requests') as TableRequests;
  const read = requests.read.bind(requests);
  let leftCount = 0;
  // Each rejection represents a request that was retried until it timed out.
  requests.read = (command, call, client) =>
    client !== undefined && leftCount-- > 0
      ? Promise.reject(new RingletError('RINGLET_UNAVAILABLE', 'no network'))
      : read(command, call, client);
  const map = store.map<number>('m');
  const changes = map.watch();
  await map.has('k');
  for (const value of [1, 2]) {
    leftCount = 11;
    await askUntil(() => leftCount < 0);
    await map.set('k', value);
    t.like((await changes.next()).value, { value });
  }
  leftCount = 12;
  await t.throwsAsync(changes.next(), { code: 'RINGLET_WATCH_BEHIND', message: /no network/ });
});

test('a write that the stream reports as a removal and an insert is one change', async (t) => {
  const own = new InterceptedClient(server.url);
  await using store = await storeOn(server, 'twofold', { client: own.client });
  const pages: object[][] = [];
  own.intercept = async (operation, _body, send) =>
    operation === 'GetRecords'
      ? answerOf(200, { Records: pages.shift() ?? [], NextShardIterator: 'next' })
      : send();
  const changes = store.map<number>('m').watch();
  await store.map('m').has('k');
  const removal = (value: number) => ({
    dynamodb: { Keys: imageOf(value), OldImage: imageOf(value) },
  });
  const addition = (value: number) => ({
    dynamodb: { Keys: imageOf(value), NewImage: imageOf(value) },
  });
  pages.push([removal(1), addition(2), removal(2)], [addition(3), removal(3)]);
  for (const [before, value] of [
    [1, 2],
    [2, 3],
    [3, undefined],
  ]) {
    t.like((await changes.next()).value, { before, value });
  }
});

test('items that expire together are deleted a few at a time, or the watch reports the error [slow]', async (t) => {
  const own = new InterceptedClient(server.url);
  await using store = await storeOn(server, 'ending', { client: own.client });
  await using other = await storeOn(server, 'ending');
  const changes = store.map('m').watch();
  await store.map('m').has('k');
  let [count, countMax] = [0, 0];
  const written = Promise.withResolvers<void>();
  own.intercept = async (operation, body, send) => {
    if (operation !== 'GetItem' || body.includes('"maps"')) return send();
    countMax = Math.max(countMax, ++count);
    await written.promise;
    return send().finally(() => count--);
  };
  const keys = Array.from({ length: 30 }, (_, at) => `k${at}`);
  await other.map('m').setMany(
    keys.map((key) => [key, 1]),
    { ttlMs: 1 },
  );
  for (const _ of keys) await changes.next();
  await askUntil(() => count >= 8);
  written.resolve();
  for (const _ of keys) t.like((await changes.next()).value, { before: 1, value: undefined });
  t.is(countMax, 8);
  own.intercept = async (operation, _body, send) =>
    operation === 'PutItem' ? refusal('AccessDeniedException', 'not authorized') : send();
  await other.map('m').set('last', 1, { ttlMs: 1 });
  await t.throwsAsync(listOf(changes), { code: 'RINGLET_TABLE', message: /denied access/ });
});
