/**
 * Tests RPCs between threads. Every call settles, and the callee is notified if its caller gives
 * up.
 */
import { MessageChannel } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { adviceOf, problemOf, RingletError } from '../../../lib/core/errors.ts';
import { CallPort } from '../../../workers/transport/call-port.ts';

interface Server {
  /** Asks the client to double a number, and adds one. */
  add(request: number): Promise<number>;
  fail(request: string): Promise<never>;
  /** Returns a value that cannot be cloned. */
  makeFunction(request: null): Promise<() => void>;
  /** Completes when its caller gives up. */
  wait(request: null): Promise<void>;
}

interface Client {
  double(request: number): Promise<number>;
}

/** Opens both ends of a port. `ended` resolves when the server learns that a call was abandoned. */
function open(t: ExecutionContext) {
  const { port1, port2 } = new MessageChannel();
  const ended = Promise.withResolvers<void>();
  const errorOf = (end: string) => new Error(end);
  // Other tests in the process can block the thread for a minute.
  const waiting = { timeoutMs: 600_000, signal: null, errorOf };
  const server: CallPort<Server, Client> = new CallPort<Server, Client>(port1, {
    add: async (request) => 1 + (await server.call('double', request, waiting)),
    fail: (problem) =>
      Promise.reject(new RingletError('RINGLET_TIMEOUT', problem, { advice: 'Wait.' })),
    makeFunction: async () => () => {},
    wait: (_, signal) => {
      signal!.addEventListener('abort', () => ended.resolve());
      return ended.promise;
    },
  });
  const client: CallPort<Client, Server> = new CallPort(port2, {
    double: (request) => Promise.resolve(2 * request),
  });
  port1.on('message', (message) => server.receive(message));
  port2.on('message', (message) => client.receive(message));
  t.teardown(() => {
    client.close();
    server.close();
    port1.close();
  });
  return { client, waiting, ended: ended.promise };
}

test('RPC: a running method can call back to its caller', async (t) => {
  const { client, waiting } = open(t);
  const answers = [1, 2, 3].map((number) => client.call('add', number, waiting));
  t.deepEqual(await Promise.all(answers), [3, 5, 7]);
  t.is(client.pendingCount, 0);
});

test('RPC: an error keeps its code and message across threads', async (t) => {
  const { client, waiting } = open(t);
  const error = await t.throwsAsync(client.call('fail', 'too late', waiting));
  t.true(error instanceof RingletError);
  t.like(error, { code: 'RINGLET_TIMEOUT', definite: false });
  t.is(
    error.message,
    'too late. Wait. The operation may have been applied, so check before you retry it.',
  );
  t.deepEqual([problemOf(error), adviceOf(error)], ['too late', 'Wait.']);
});

test('RPC: a call that times out is canceled on the remote side', async (t) => {
  const { client, waiting, ended } = open(t);
  const call = client.call('wait', null, { ...waiting, timeoutMs: 1 });
  await t.throwsAsync(call, { message: 'late' });
  await ended;
  t.is(client.pendingCount, 0);
});

test('RPC: a call fails if its signal is aborted before or during the call', async (t) => {
  const { client, waiting, ended } = open(t);
  const aborter = new AbortController();
  const { signal } = aborter;
  const call = client.call('wait', null, { ...waiting, signal });
  aborter.abort();
  await t.throwsAsync(call, { message: 'aborted' });
  await ended;
  await t.throwsAsync(client.call('add', 1, { ...waiting, signal }), { message: 'aborted' });
});

test('RPC: pending calls fail when their port closes', async (t) => {
  const { client, waiting, ended } = open(t);
  const calls = [client.call('wait', null, waiting), client.call('add', 1, waiting)];
  client.close();
  for (const call of calls) await t.throwsAsync(call, { message: 'closed' });
  await ended;
});

test('RPC: a call fails if its result cannot be cloned', async (t) => {
  const { client, waiting } = open(t);
  await t.throwsAsync(client.call('makeFunction', null, waiting), { message: /cloned/ });
});
