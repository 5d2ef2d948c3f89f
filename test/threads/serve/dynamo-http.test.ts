/** Tests how the DynamoDB server responds to HTTP requests that no SDK would send. */

import { once } from 'node:events';
import { type IncomingHttpHeaders, request } from 'node:http';
import { connect } from 'node:net';
import { networkInterfaces } from 'node:os';
import { crc32 } from 'node:zlib';
import test from 'ava';
import { DynamoServer } from '../../../lib/emulators/dynamo/server.ts';
import type { DynamoCluster } from '../../../lib/emulators/dynamo/tables/dynamo-cluster.ts';
import { CALLER_HEADER } from '../../../lib/emulators/sender.ts';
import { atOnce, within } from '../../helpers/runner/ask-until.ts';
import { cluster, server } from '../../helpers/serve/dynamo-server.ts';

const signed = {
  'content-type': 'application/x-amz-json-1.0',
  'x-amz-target': 'DynamoDB_20120810.ListTables',
  'x-amz-date': '20260101T000000Z',
  authorization: 'AWS4-HMAC-SHA256 Credential=a/b, SignedHeaders=host, Signature=c',
};

interface Answer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

function send(method: string, headers: object, body: string | Buffer = ''): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const options = { method, headers: { ...headers, 'content-length': Buffer.byteLength(body) } };
    const sent = request(server.url, options, async (response) => {
      const chunks: Buffer[] = [];
      for await (const chunk of response) chunks.push(chunk);
      const { statusCode: status = 0, headers } = response;
      resolve({ status, headers, body: Buffer.concat(chunks) });
    });
    sent.on('error', reject).end(body);
  });
}

/** For requests that no client of Node.js would send. */
const openSocket = () => connect(Number(new URL(server.url).port), '127.0.0.1');
const headOf = (size: number) =>
  [
    'POST / HTTP/1.1',
    'host: localhost',
    ...Object.entries(signed).map(([name, value]) => `${name}: ${value}`),
    `content-length: ${size}\r\n\r\n`,
  ].join('\r\n');

const post = (body: string, headers: object = {}) => send('POST', { ...signed, ...headers }, body);

test('a response has a CRC32 checksum and a request ID', async (t) => {
  const { status, headers, body } = await post('{}');
  t.is(status, 200);
  t.is(headers['content-type'], 'application/x-amz-json-1.0');
  t.is(headers['x-amz-crc32'], String(crc32(body)));
  t.regex(String(headers['x-amzn-requestid']), /^[0-9A-Z]{52}$/);
  t.deepEqual(JSON.parse(body.toString()), { TableNames: [] });
});

test('GET and HEAD requests get the status that health checks and DynamoDB Local tools expect', async (t) => {
  for (const [method, headers, expected] of [
    ['GET', {}, 400],
    ['GET', { connection: 'close' }, 400],
    ['GET', { 'user-agent': 'curl/8.5.0', accept: '*/*' }, 200],
    ['HEAD', { 'user-agent': 'ELB-HealthChecker/2.0' }, 200],
  ] as const) {
    const answer = await send(method, headers);
    t.is(answer.status, expected, JSON.stringify(headers));
    t.is(answer.headers.connection, 'close');
  }
});

test('errors in a malformed request are reported with the same precedence as in DynamoDB', async (t) => {
  const target = (name: string) => ({ 'x-amz-target': `DynamoDB_20120810.${name}` });
  const unsigned = { authorization: 'Basic abc' };
  const mistakes = [
    ['{', { ...target('Nothing'), ...unsigned }, 'SerializationException'],
    ['', {}, 'SerializationException'],
    ['{}', { ...target('Nothing'), ...unsigned }, 'UnknownOperationException'],
    ['{}', { 'x-amz-target': '' }, 'UnknownOperationException'],
    ['{"Limit":"a"}', unsigned, 'MissingAuthenticationTokenException'],
    ['{}', { authorization: 'AWS4-HMAC-SHA256 Credential=a' }, 'IncompleteSignatureException'],
    ['{"Limit":"a"}', {}, 'SerializationException'],
    ['[]', {}, 'SerializationException'],
    ['{"Limit":0}', {}, 'ValidationException'],
    ['{"TableName":"nowhere"}', target('DescribeTable'), 'ResourceNotFoundException'],
  ] as const;
  for (const [body, headers, type] of mistakes) {
    const answer = await post(body, headers);
    t.is(answer.status, 400);
    t.is(JSON.parse(answer.body.toString()).__type.split('#')[1], type, body);
  }
});

test('all validation errors of a request are reported in one message', async (t) => {
  const headers = { 'x-amz-target': 'DynamoDB_20120810.GetItem' };
  const { body } = await post('{"TableName":"a b"}', headers);
  t.is(
    JSON.parse(body.toString()).message,
    "2 validation errors detected: Value 'a b' at 'tableName' failed to satisfy constraint: Member must satisfy regular expression pattern: [a-zA-Z0-9_.-]+; Value null at 'key' failed to satisfy constraint: Member must not be null",
  );
});

test('browser requests, other HTTP methods and other content types are rejected', async (t) => {
  for (const [method, headers, reason] of [
    ['POST', { origin: 'http://example.com' }, /web pages .* are rejected/],
    ['POST', { 'content-type': 'text/plain' }, /Content-Type header must be .* it is text\/plain/],
    ['OPTIONS', {}, /require a POST request, but this request is OPTIONS \//],
    ['PUT', {}, /require a POST request/],
  ] as const) {
    const { status, body } = await send(method, { ...signed, ...headers }, '{}');
    t.is(status, 404);
    t.regex(String(body), /^<UnknownOperationException\/>\n/);
    t.regex(String(body), reason);
  }
});

test('the Content-Type header is case-insensitive and may have parameters', async (t) => {
  for (const [given, answered] of [
    ['application/json', 'application/json'],
    ['application/json; charset=utf-8', 'application/json'],
    ['Application/JSON;charset=UTF-8', 'application/json'],
    ['application/x-amz-json-1.0 ; charset=utf-8', 'application/x-amz-json-1.0'],
  ] as const) {
    const { status, headers } = await post('{}', { 'content-type': given });
    t.is(status, 200, given);
    t.is(headers['content-type'], answered);
  }
});

test('the server listens on the same port of 127.0.0.1 and ::1', async (t) => {
  const addresses = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
  const port = Number(new URL(server.url).port);
  for (const host of ['127.0.0.1', '::1']) {
    if (!addresses.some(({ address }) => address === host)) continue;
    const socket = connect(port, host);
    await once(socket, 'connect');
    socket.destroy();
  }
  await t.throwsAsync(DynamoServer.open(cluster, { port }), { code: 'EADDRINUSE' });
});

test('a request larger than 16 MiB is rejected with 413, even before its body arrives', async (t) => {
  t.is((await post(' '.repeat(16 * 1024 * 1024 + 1))).status, 413);
  const socket = openSocket();
  socket.write(headOf(16 * 1024 * 1024 + 1));
  t.regex(String((await once(socket, 'data'))[0]), /^HTTP\/1.1 413 /);
  socket.destroy();
});

test('JSON that is nested too deeply is rejected, even in an unknown field', async (t) => {
  const deep = '['.repeat(1_000_000) + ']'.repeat(1_000_000);
  for (const body of [deep, `{"Limit":"[\\"[","Unknown":${deep}}`]) {
    const answer = await post(body);
    t.is(answer.status, 400);
    t.regex(answer.body.toString(), /Nesting Levels have exceeded supported limits/);
  }
  t.is((await post(`{"Unknown":"${'['.repeat(1000)}"}`)).status, 200);
});

test('a truncated request is not executed, even if only one byte is missing', async (t) => {
  const body = JSON.stringify({
    TableName: 'users',
    BillingMode: 'PAY_PER_REQUEST',
    AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
    KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
  });
  const socket = openSocket();
  socket.resume().end(headOf(body.length + 1).replace('ListTables', 'CreateTable') + body);
  await once(socket, 'close');
  t.deepEqual(JSON.parse((await post('{}')).body.toString()), { TableNames: [] });
});

test('a request may have 60 KB of headers', async (t) => {
  t.is((await post('{}', { [CALLER_HEADER]: 'x'.repeat(60_000) })).status, 200);
});

test('malformed HTTP is rejected with 400', async (t) => {
  for (const header of ['no colon', 'content-length: 3', 'transfer-encoding: chunked']) {
    const socket = openSocket();
    socket.end(`${headOf(2).replace('host', `${header}\r\nhost`)}{}`);
    t.regex(Buffer.concat(await socket.toArray()).toString(), /^HTTP\/1.1 400 /, header);
  }
});

test('a keep-alive connection stays usable after rejected requests', async (t) => {
  const socket = openSocket();
  for (const body of ['{', ' '.repeat(16 * 1024 * 1024 + 1), '{}']) {
    socket.write(headOf(body.length) + body);
  }
  let answers = '';
  for await (const chunk of socket) {
    answers += chunk;
    if (answers.includes('TableNames')) break;
  }
  t.deepEqual(answers.match(/(?<=HTTP\/1.1 )\d+/g), ['400', '413', '200']);
});

test('a client that half-closes the connection after its request still gets the response', async (t) => {
  const socket = openSocket();
  socket.end(`${headOf(2)}{}`);
  t.regex(Buffer.concat(await socket.toArray()).toString(), /^HTTP\/1.1 200 /);
});

test('a pipelined request gets its response even if the client has half-closed the connection', async (t) => {
  const names = Promise.withResolvers<string[]>();
  const list = async function* () {
    yield* await names.promise;
  };
  const map = { entries: list, keys: list, values: list, clear: async () => 0 };
  const slow = { map: () => map } as unknown as DynamoCluster;
  const other = await DynamoServer.open(slow, { port: 0 });
  t.teardown(() => other.close());
  const socket = connect(Number(new URL(other.url).port), '127.0.0.1').setNoDelay(true);
  await once(socket, 'connect');
  const answers = socket.toArray();
  for (const piece of [`${headOf(2)}{}`, 'GET / HTTP/1.1\r\nhost: localhost\r\n\r\n', null]) {
    await new Promise<void>((resolve) => {
      if (piece === null) socket.end(resolve);
      else socket.write(piece, () => resolve());
    });
    // The response to another request shows that this fragment has arrived.
    await (await fetch(other.url)).text();
  }
  names.resolve([]);
  const statuses = Buffer.concat(await answers)
    .toString()
    .match(/(?<=HTTP\/1.1 )\d+/g);
  t.deepEqual(statuses, ['200', '400']);
});

test('1,000 slow clients do not block other requests', async (t) => {
  const sockets = Array.from({ length: 1000 }, openSocket);
  await Promise.all(
    sockets.map(async (socket) => {
      await once(socket, 'connect');
      await new Promise((resolve) => socket.write(`${headOf(3)}{}`, resolve));
    }),
  );
  t.is((await post('{}')).status, 200);
  const [first, ...others] = sockets;
  for (const socket of others) socket.destroy();
  first!.write(' ');
  t.regex(String((await once(first!, 'data'))[0]), /^HTTP\/1.1 200 /);
  first!.destroy();
});

test('close() does not wait for a connection with an incomplete request', async (t) => {
  const closing = await DynamoServer.open(cluster, { port: 0 });
  const socket = connect(Number(new URL(closing.url).port), '127.0.0.1');
  const ended = new Promise((resolve) => socket.on('close', resolve).on('error', () => {}));
  await new Promise((resolve) => socket.write('POST / HTTP/1.1\r\nContent-Le', resolve));
  await atOnce(closing.close());
  await within(ended, () => 'the close of the server');
  t.pass();
});

test('close() does not wait for an unresponsive cluster', async (t) => {
  const silence = new Promise<string>(() => {});
  const list = async function* () {
    yield await silence;
  };
  const map = { entries: list, keys: list, values: list };
  const silent = { map: () => map } as unknown as DynamoCluster;
  const other = await DynamoServer.open(silent, { port: 0 });
  await t.notThrowsAsync(atOnce(other.close()));
});
