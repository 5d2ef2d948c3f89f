/** Tests the memory limits for DynamoDB requests and responses. */
import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import test from 'ava';
import { handleRequest } from '../../../lib/emulators/dynamo/request-handler.ts';
import { RequestBodies, readBytesMaxOf } from '../../../lib/emulators/dynamo/request-memory.ts';
import { MemoryBudget } from '../../../lib/emulators/memory-budget.ts';

const KB = 1024;

const open = (bodies: RequestBodies) => {
  const [request, response] = [new PassThrough(), new PassThrough()];
  return { request, response, body: bodies.read(request, response) };
};

test('backpressure: request bodies of all connections share one memory limit until their responses close', async (t) => {
  const bodies = new RequestBodies(new MemoryBudget(20 * KB));
  const first = open(bodies);
  first.request.end(Buffer.alloc(10 * KB));
  t.is((await first.body).length, 10 * KB);
  const second = open(bodies);
  second.request.write(Buffer.alloc(8 * KB));
  t.is(await second.body, 'too many');
  first.response.destroy();
  await once(first.response, 'close');
  const third = open(bodies);
  third.request.end(Buffer.alloc(16 * KB));
  t.is((await third.body).length, 16 * KB);
});

test('an aborted or oversized request releases its memory', async (t) => {
  const bodies = new RequestBodies(new MemoryBudget(20 * 1024 * 1024));
  const large = open(bodies);
  large.request.end(Buffer.alloc(16 * 1024 * 1024 + 1));
  t.is(await large.body, 'too large');
  const cut = open(bodies);
  cut.request.write(Buffer.alloc(15 * 1024 * 1024));
  cut.request.destroy(new Error('cut off'));
  t.is(await cut.body, 'cut off');
  cut.response.destroy();
  await once(cut.response, 'close');
  const next = open(bodies);
  next.request.end(Buffer.alloc(15 * 1024 * 1024));
  t.is((await next.body).length, 15 * 1024 * 1024);
});

test('requests without a body also count toward the memory limit until their responses close', async (t) => {
  const bodies = new RequestBodies(new MemoryBudget(10 * KB));
  const all = [open(bodies), open(bodies), open(bodies)];
  for (const { request } of all) request.end();
  const [first, second, third] = await Promise.all(all.map(({ body }) => body));
  t.deepEqual([first!.length, second!.length, third], [0, 0, 'too many']);
  for (const { response } of all) response.destroy();
  await once(all[0]!.response, 'close');
  const next = open(bodies);
  next.request.end('a');
  t.is(String(await next.body), 'a');
});

test('backpressure: requests start in FIFO order as the memory budget has room for their reads', async (t) => {
  const memory = new MemoryBudget(100);
  const begun: string[] = [];
  const begin = (name: string, size: number) => {
    const room = memory.reserve(1, size);
    if (typeof room === 'number') begun.push(name);
    else void room.then(() => begun.push(name));
  };
  const end = async (size: number) => {
    memory.release(size);
    await null;
  };
  begin('a', 60);
  begin('b', 40);
  begin('c', 50);
  begin('d', 1);
  t.deepEqual(begun, ['a', 'b']);
  await end(40);
  t.deepEqual(begun, ['a', 'b'], 'requests start in FIFO order');
  t.true(memory.hold(45));
  await end(60);
  t.deepEqual(begun, ['a', 'b', 'c', 'd']);
  await end(50);
  await end(1);
  t.true(memory.hold(55));
  begin('e', 1000);
  begin('f', 1);
  t.is(begun.at(-1), 'e', 'one request always starts, however much memory the responses hold');
  t.false(memory.hold(1));
  memory.change(-100);
  // A reservation above the budget is capped at the budget.
  await end(100);
  t.is(begun.at(-1), 'f');
});

/**
 * Opens a service whose responses exceed the budget. `ask` returns the status and the bytes held.
 */
function openService(memory: MemoryBudget) {
  const calls: string[] = [];
  const service = {
    check() {},
    async handle(name: string) {
      calls.push(name);
      if (name === 'Scan') throw new Error('no quorum');
      return { Attributes: 'x'.repeat(200) };
    },
  };
  const spaces = { of: () => service };
  const ask = async (operation: string, request: object) => {
    let heldBytes = 0;
    const client = {
      isDisconnected: false,
      releaseWhenSent(bytes: number) {
        heldBytes += bytes;
      },
    };
    const headers = {
      'content-type': 'application/json',
      'x-amz-target': `DynamoDB_20120810.${operation}`,
      'x-amz-date': '20260101T000000Z',
      authorization: 'AWS4-HMAC-SHA256 Credential=a/b, SignedHeaders=host, Signature=c',
    };
    const body = Buffer.from(JSON.stringify(request));
    const { status } = await handleRequest(spaces as never, memory, { headers, body }, client);
    return { status, heldBytes };
  };
  return { ask, calls };
}

test('backpressure: a write is rejected with 503 while unread responses exceed the memory budget', async (t) => {
  const memory = new MemoryBudget(100);
  const { ask, calls } = openService(memory);
  const first = await ask('DeleteItem', {});
  t.is(first.status, 200);
  t.is((await ask('DeleteItem', {})).status, 503);
  t.is(calls.length, 1);
  memory.change(-first.heldBytes);
  t.is((await ask('DeleteItem', {})).status, 200);
});

test('a request that fails or is rejected releases the memory that it reserved', async (t) => {
  const memory = new MemoryBudget(100);
  const { ask } = openService(memory);
  const checkFree = () => {
    t.is(memory.reserve(1, 100), 100);
    memory.release(100);
  };
  t.is((await ask('Scan', {})).status, 500);
  checkFree();
  memory.change(101);
  t.is((await ask('DeleteItem', {})).status, 503);
  memory.change(-101);
  checkFree();
});

test('a read is rejected if its response exceeds the memory budget, but an applied write still responds', async (t) => {
  const memory = new MemoryBudget(100);
  const { ask } = openService(memory);
  const statusOf = async (operation: string, request: object) => {
    const { status, heldBytes } = await ask(operation, request);
    t.is(memory.hold(1), heldBytes === 0, 'the response to a write counts toward the budget');
    memory.change(heldBytes === 0 ? -1 : -heldBytes);
    return status;
  };
  const select = { Statement: ' select * from "a"' };
  const update = { Statement: 'UPDATE "a" SET b=1' };
  for (const [operation, request, status] of [
    ['GetItem', {}, 503],
    ['Query', {}, 503],
    ['GetRecords', {}, 503],
    ['ExecuteStatement', select, 503],
    ['BatchExecuteStatement', { Statements: [select, select] }, 503],
    ['ExecuteTransaction', { TransactStatements: [select] }, 503],
    ['UpdateItem', {}, 200],
    ['TransactWriteItems', {}, 200],
    ['ExecuteStatement', update, 200],
    ['BatchExecuteStatement', { Statements: [update] }, 200],
    ['ExecuteTransaction', { TransactStatements: [update] }, 200],
  ] as const) {
    t.is(await statusOf(operation, request), status, `${operation} ${JSON.stringify(request)}`);
  }
});

test('DynamoDB: a request reserves memory for the maximum size of the items that it can read', (t) => {
  const item = 400 * KB;
  const MB = 1024 * KB;
  for (const [operation, request, size] of [
    ['GetItem', {}, item],
    ['Query', {}, MB + item],
    ['BatchGetItem', { RequestItems: { a: { Keys: [1, 2] }, b: { Keys: [3] } } }, 3 * item],
    ['BatchGetItem', { RequestItems: { a: { Keys: Array(100) } } }, 16 * MB],
    ['BatchWriteItem', { RequestItems: { a: [1, 2], b: [3] } }, 3 * item],
    ['TransactGetItems', { TransactItems: [1, 2] }, 2 * item],
    ['TransactWriteItems', { TransactItems: Array(1000) }, 100 * item],
    ['BatchExecuteStatement', { Statements: [1] }, item],
    ['ExecuteTransaction', { TransactStatements: [1] }, item],
    ['BatchGetItem', null, 0],
    ['BatchGetItem', { RequestItems: 'x' }, 0],
  ] as const) {
    t.is(readBytesMaxOf(operation, request), size, `${operation} ${JSON.stringify(request)}`);
  }
});
