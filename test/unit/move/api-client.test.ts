/** Tests the DynamoDB API client: retries, pagination and redirects. */
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { ApiClient } from '../../../lib/dynamodb/move/api-client.ts';
import { listTables } from '../../../lib/dynamodb/move/move.ts';
import { TableAccess } from '../../../lib/dynamodb/move/table-access.ts';

async function open(t: ExecutionContext, answer: RequestListener): Promise<string> {
  const server = createServer(answer);
  t.teardown(() => {
    server.close();
    server.closeAllConnections();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function clientOf(url: string, signal = new AbortController().signal): ApiClient {
  return new ApiClient(url, {
    credentials: { keyId: 'any', secret: 'any' },
    region: 'any',
    signal,
  });
}

test('migration: server errors and throttling are retried, but validation errors are not', async (t) => {
  const answers: [status: number, type: string][] = [
    [500, 'InternalServerError'],
    [400, 'ProvisionedThroughputExceededException'],
    [400, 'ThrottlingException'],
    [400, 'LimitExceededException'],
    [200, ''],
    [400, 'ValidationException'],
  ];
  const url = await open(t, (_request, response) => {
    const [status, type] = answers.shift()!;
    response.statusCode = status;
    response.end(JSON.stringify(status === 200 ? { is: 'here' } : { __type: `a#${type}` }));
  });
  t.deepEqual(await clientOf(url).request('Scan', {}), { is: 'here' });
  t.is(answers.length, 1);
  await t.throwsAsync(clientOf(url).request('Scan', {}), { name: 'ValidationException' });
});

test('migration: ListTables is paginated until all tables are found', async (t) => {
  const names = ['a', 'b', 'c', 'd', 'e'];
  const url = await open(t, async (request, response) => {
    const { ExclusiveStartTableName: after } = (await json(request)) as Record<string, string>;
    const start = after === undefined ? 0 : names.indexOf(after) + 1;
    const TableNames = names.slice(start, start + 2);
    const next = start + 2 < names.length ? { LastEvaluatedTableName: TableNames.at(-1) } : {};
    response.end(JSON.stringify({ TableNames, ...next }));
  });
  t.deepEqual(await listTables(clientOf(url)), names);
});

test('migration: a signed request does not follow redirects', async (t) => {
  let count = 0;
  const other = await open(t, (_request, response) => {
    count++;
    response.end('{}');
  });
  const url = await open(t, (_request, response) => {
    response.writeHead(307, { location: other }).end();
  });
  await t.throwsAsync(clientOf(url).request('Scan', {}), { name: 'UnreachableError' });
  t.is(count, 0);
});

test('migration: an abort stops further retries', async (t) => {
  const controller = new AbortController();
  const url = await open(t, (_request, response) => {
    controller.abort(new Error('enough'));
    response.writeHead(500).end('{}');
  });
  const request = clientOf(url, controller.signal).request('Scan', {});
  await t.throwsAsync(request, { message: 'enough' });
});

test('migration: the size of a write is counted in UTF-8 bytes', async (t) => {
  const url = await open(t, (_, response) => response.end('{}'));
  const table = new TableAccess(clientOf(url), 'notes', ['id']);
  const sizeOf = (S: string) =>
    table.write([{ PutRequest: { Item: { id: { S } } } }], () => t.fail());
  t.is(await sizeOf('茶'), await sizeOf('tea'));
});
