/** Tests fragmented, chunked and pipelined requests to the DynamoDB server, and clients that disconnect early. */
import { once } from 'node:events';
import { connect, type Server, type Socket } from 'node:net';
import test from 'ava';
import { DynamoServer } from '../../../lib/emulators/dynamo/server.ts';
import type { DynamoCluster } from '../../../lib/emulators/dynamo/tables/dynamo-cluster.ts';
import { within } from '../../helpers/runner/ask-until.ts';
import { server } from '../../helpers/serve/dynamo-server.ts';

function headOf(operation: string, ...more: readonly string[]): string {
  const lines = [
    'POST / HTTP/1.1',
    'host: localhost',
    'content-type: application/x-amz-json-1.0',
    `x-amz-target: DynamoDB_20120810.${operation}`,
    'x-amz-date: 20260101T000000Z',
    'authorization: AWS4-HMAC-SHA256 Credential=a/b, SignedHeaders=host, Signature=c',
    ...more,
  ];
  return `${lines.join('\r\n')}\r\n\r\n`;
}

/** The head and the body. */
function requestOf(operation: string, request: object): [string, string] {
  const body = JSON.stringify(request);
  return [headOf(operation, `content-length: ${Buffer.byteLength(body)}`), body];
}

async function open({ url }: DynamoServer): Promise<Socket> {
  const socket = connect(Number(new URL(url).port), '127.0.0.1').setNoDelay(true);
  await once(socket, 'connect');
  return socket;
}

const write = (socket: Socket, text: string) =>
  new Promise((resolve) => socket.write(text, resolve));

/**
 * Sends the fragments in order.
 * @returns the response bodies
 */
async function talk(pieces: readonly string[]): Promise<unknown[]> {
  const socket = await open(server);
  const answers = socket.toArray();
  for (const piece of pieces) {
    await write(socket, piece);
    // The response to another request shows that this fragment has arrived.
    await (await fetch(server.url)).text();
  }
  socket.end();
  const text = Buffer.concat(await answers).toString();
  const parts = text.replaceAll('HTTP/1.1 100 Continue\r\n\r\n', '').split('HTTP/1.1 200 OK\r\n');
  return parts.slice(1).map((part) => JSON.parse(part.split('\r\n\r\n')[1]!));
}

const inPieces = (text: string, size: number) => text.match(new RegExp(`[^]{1,${size}}`, 'g'))!;

test('requests on a connection execute in order, whether they are pipelined, fragmented or chunked', async (t) => {
  await talk(
    requestOf('CreateTable', {
      TableName: 'letters',
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    }),
  );
  type Request = readonly [operation: string, request: object];
  const ways: Record<string, (requests: readonly Request[]) => string[]> = {
    'a packet for each': (all) => all.map((one) => requestOf(...one).join('')),
    'the head, then the body': (all) => all.flatMap((one) => requestOf(...one)),
    'the head, then the body in two': (all) =>
      all.flatMap((one) => {
        const [head, body] = requestOf(...one);
        return [head, body.slice(0, 9), body.slice(9)];
      }),
    'small pieces': (all) => inPieces(all.map((one) => requestOf(...one).join('')).join(''), 150),
    'all in one packet': (all) => [all.map((one) => requestOf(...one).join('')).join('')],
    chunked: (all) =>
      all.flatMap(([operation, request]) => {
        const body = JSON.stringify(request);
        const chunks = inPieces(body, 20).map(
          (part) => `${part.length.toString(16)}\r\n${part}\r\n`,
        );
        return [headOf(operation, 'transfer-encoding: chunked'), `${chunks.join('')}0\r\n\r\n`];
      }),
    'Expect: 100-continue': (all) =>
      all.flatMap(([operation, request]) => {
        const body = JSON.stringify(request);
        const more = ['expect: 100-continue', `content-length: ${body.length}`];
        return [headOf(operation, ...more), body];
      }),
  };
  const TableName = 'letters';
  for (const [way, send] of Object.entries(ways)) {
    const id = { S: way };
    const put = (text: string) =>
      ['PutItem', { TableName, Item: { id, text: { S: text } } }] as const;
    const get = ['GetItem', { TableName, Key: { id }, ConsistentRead: true }] as const;
    const answers = await talk(send([put('first'), put('second'), get]));
    t.deepEqual(answers, [{}, {}, { Item: { id, text: { S: 'second' } } }], way);
  }
});

/** A cluster whose tables have these names, as soon as they are known. */
function clusterWith(names: Promise<readonly string[]>): DynamoCluster {
  const none = async function* () {};
  const keys = async function* () {
    for (const name of await names) yield ['all', name];
  };
  const tables = { entries: none, values: none, keys };
  const map = (name: string) => (name === 'dynamodb tables' ? tables : { ...tables, keys: none });
  return { map } as unknown as DynamoCluster;
}

/**
 * Connects a client that never reads.
 * @returns both ends of the connection
 */
async function openBoth(server: DynamoServer): Promise<{ client: Socket; socket: Socket }> {
  const { servers } = server as unknown as { readonly servers: readonly [Server] };
  const connected = once(servers[0], 'connection');
  const client = (await open(server)).pause().on('error', () => {});
  const [socket] = await connected;
  // The server reads from a connection only after it has checked the client's user.
  if (socket.isPaused()) await once(socket, 'resume');
  return { client, socket };
}

const wholeOf = (request: object) => requestOf('ListTables', request).join('');

function chunkedOf(request: object): string {
  const body = JSON.stringify(request);
  const head = headOf('ListTables', 'transfer-encoding: chunked');
  return `${head}${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`;
}

test('a client that does not read its response is disconnected', async (t) => {
  const names = Array.from({ length: 100 }, () => 'x'.repeat(400_000));
  const cluster = clusterWith(Promise.resolve(names));
  const other = await DynamoServer.open(cluster, { port: 0, keepAliveMs: 100 });
  t.teardown(() => other.close());
  const { client, socket } = await openBoth(other);
  client.write(wholeOf({}));
  await once(socket, 'close');
  client.destroy();
  t.pass();
});

for (const [when, text] of [
  ['before its first request', ''],
  ['in the headers', wholeOf({}).slice(0, 30)],
  ['in the body', wholeOf({}).slice(0, -1)],
  ['after a request', wholeOf({})],
] as const) {
  test(`a client that stops sending ${when} is disconnected`, async (t) => {
    const other = await DynamoServer.open(clusterWith(Promise.resolve([])), {
      port: 0,
      keepAliveMs: 100,
    });
    t.teardown(() => other.close());
    const { client, socket } = await openBoth(other);
    t.teardown(() => void client.destroy());
    client.write(text);
    await t.notThrowsAsync(within(once(socket, 'close'), () => 'the idle timeout'));
  });
}

test('close() disconnects a client that has sent nothing', async (t) => {
  const other = await DynamoServer.open(clusterWith(Promise.resolve([])), { port: 0 });
  const { client, socket } = await openBoth(other);
  const closed = other.close();
  t.true(socket.destroyed);
  client.destroy();
  await closed;
});

test('the memory budget of a request is released when its client disconnects', async (t) => {
  const large = { Unknown: 'x'.repeat(20_000) };
  for (const text of [
    wholeOf(large),
    wholeOf(large).slice(0, -1),
    chunkedOf(large),
    wholeOf({}).repeat(10),
  ]) {
    const names = Promise.withResolvers<string[]>();
    const cluster = clusterWith(names.promise);
    const other = await DynamoServer.open(cluster, { port: 0, memoryBytesMax: 50_000 });
    t.teardown(() => other.close());
    for (let round = 0; round < 3; round++) {
      const { client, socket } = await openBoth(other);
      const arrived = once(socket, 'data');
      client.write(text);
      await arrived;
      const closed = new Promise((resolve) => socket.on('close', resolve));
      client.resetAndDestroy();
      await closed;
    }
    names.resolve([]);
    const client = await open(other);
    client.write(wholeOf(large));
    t.regex(String((await once(client, 'data'))[0]), /^HTTP\/1.1 200 /);
    client.destroy();
  }
});

test('the memory budget of a response is released when its client has read it', async (t) => {
  const cluster = clusterWith(Promise.resolve(['x'.repeat(20_000)]));
  for (const textOf of [wholeOf, chunkedOf]) {
    const other = await DynamoServer.open(cluster, { port: 0, memoryBytesMax: 100_000 });
    t.teardown(() => other.close());
    for (let round = 0; round < 8; round++) {
      const client = await open(other);
      client.write(textOf({}));
      t.regex(String((await once(client, 'data'))[0]), /^HTTP\/1.1 200 /, `${round}`);
      client.destroy();
    }
  }
});
