/** Tests control calls (RPC) over a message channel. Every call settles, and errors keep their codes. */
import { setImmediate } from 'node:timers/promises';
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { clientAddress } from '../../../lib/core/base/address.ts';
import { resolveConfig } from '../../../lib/core/config/resolve-config.ts';
import { isRingletError, RingletError } from '../../../lib/core/errors.ts';
import { ThreadFleet } from '../../../workers/host/thread-fleet.ts';
import type { ThreadRunner } from '../../../workers/host/thread-runner.ts';
import { Control, exposeControl } from '../../../workers/transport/control.ts';
import type { ThreadTask } from '../../../workers/transport/thread-messages.ts';

interface Api {
  add(a: number, b: number): number;
  /** Adds two numbers after blocking the thread. */
  addSlowly(a: number, b: number, durationMs: number): number;
  later(value: string): Promise<string>;
  refuse(): void;
  fail(): void;
  never(): Promise<void>;
  portOf(port: MessagePort): void;
}

function openControl(t: ExecutionContext, timeoutMs = 60_000) {
  const { port1, port2 } = new MessageChannel();
  const order: string[] = [];
  const timeouts: RingletError[] = [];
  const api: Api = {
    add: (a, b) => a + b,
    addSlowly(a, b, durationMs) {
      const endMs = performance.now() + durationMs;
      while (performance.now() < endMs);
      return a + b;
    },
    async later(value) {
      order.push(value);
      return value;
    },
    refuse() {
      throw new RingletError('RINGLET_DISK_FULL', 'no room', { definite: true });
    },
    fail() {
      throw Object.assign(new TypeError('a bug'), { code: 'ERR_BUG' });
    },
    never: () => new Promise(() => {}),
    portOf: (port) => port.postMessage('through'),
  };
  exposeControl<Api>(api, port2);
  const control = new Control<Api>(port1, timeoutMs, (error) => timeouts.push(error));
  t.teardown(() => control.close());
  return { control, order, timeouts, remotePort: port2 };
}

test('control RPC: calls run in order and resolve to the results of the remote methods', async (t) => {
  const { control, order } = openControl(t);
  t.is(await control.call('add', 2, 3), 5);
  const calls = ['a', 'b', 'c'].map((name) => control.call('later', name));
  t.deepEqual(await Promise.all(calls), ['a', 'b', 'c']);
  t.deepEqual(order, ['a', 'b', 'c']);
});

test('control RPC: a remote error keeps its code, message and `definite` flag', async (t) => {
  const { control } = openControl(t);
  const refusal = await t.throwsAsync(control.call('refuse'));
  t.true(isRingletError(refusal, 'RINGLET_DISK_FULL') && refusal.definite);
  t.regex(refusal.message, /^no room/);
  const bug = await t.throwsAsync(control.call('fail'), { name: 'TypeError', message: 'a bug' });
  t.is((bug as Error & { code?: string }).code, 'ERR_BUG');
  t.true(bug.stack?.includes('control.test.ts'), 'the error keeps its remote stack trace');
});

test('control RPC: a MessagePort argument is transferred to the other side', async (t) => {
  const { control } = openControl(t);
  const { port1, port2 } = new MessageChannel();
  const received = new Promise((resolve) => port2.once('message', resolve));
  await control.transferCall('portOf', [port1], port1);
  t.is(await received, 'through');
  port2.close();
});

test('control RPC: a call without a response times out and invokes the timeout callback', async (t) => {
  const { control, timeouts } = openControl(t, 20);
  const error = await t.throwsAsync(control.call('never'));
  t.true(isRingletError(error, 'RINGLET_TIMEOUT'));
  t.deepEqual(timeouts, [error]);
});

test('control RPC: the timeout of a starting thread counts CPU time, up to a wall-clock limit', async (t) => {
  const { port1, port2 } = new MessageChannel();
  t.teardown(() => port2.close());
  const open = (processorMs: () => number) => {
    const ends: string[] = [];
    const control = new Control<Api>(port1, 20, ({ code }) => ends.push(code), processorMs);
    return { control, ends };
  };
  const beganMs = performance.now();
  const waited = (): number => performance.now() - beganMs;
  const starved = open(() => 0);
  await t.throwsAsync(starved.control.call('never'), { code: 'RINGLET_TIMEOUT' });
  t.true(waited() >= 200, `waited ${waited()} ms, expected ten times the timeout`);
  const workingMs = performance.now();
  let usedMs = 0;
  const working = open(() => (usedMs += 15));
  await t.throwsAsync(working.control.call('never'), { code: 'RINGLET_TIMEOUT' });
  t.is(working.ends.length, 1);
  t.true(usedMs <= 45 && performance.now() - workingMs >= 20, `${usedMs} ms of CPU time`);
});

test("control RPC: a response that arrives while the caller's thread is blocked is accepted after the deadline", async (t) => {
  const { control, timeouts } = openControl(t, 200);
  t.is(await control.call('addSlowly', 1, 1, 500), 2);
  t.deepEqual(timeouts, []);
});

test('control RPC: pending and later calls are rejected when the remote port closes', async (t) => {
  const { control, remotePort, timeouts } = openControl(t);
  const calls = [control.call('never'), control.call('never')];
  remotePort.close();
  for (const call of calls) {
    t.true(isRingletError(await t.throwsAsync(call), 'RINGLET_NODE_STOPPED'));
  }
  const late = await t.throwsAsync(control.call('add', 1, 1));
  t.true(isRingletError(late, 'RINGLET_NODE_STOPPED'));
  t.deepEqual(timeouts, []);
});

test('control RPC: pending calls are rejected when the local side closes', async (t) => {
  const { control } = openControl(t);
  const call = t.throwsAsync(control.call('never'));
  control.close();
  t.true(isRingletError(await call, 'RINGLET_NODE_STOPPED'));
});

test('control RPC: an argument that cannot be cloned rejects the call and cancels its timeout', async (t) => {
  const { control, timeouts } = openControl(t, 20);
  const unsendable = (() => {}) as unknown as string;
  await t.throwsAsync(control.call('later', unsendable), { name: 'DataCloneError' });
  await t.throwsAsync(control.call('never'));
  t.is(timeouts.length, 1, 'only the second call times out');
});

/** Starts a thread whose methods block it. */
function openBusyThread(t: ExecutionContext, timeoutMs: number) {
  interface BusyApi {
    work(durationMs: number): number;
  }
  const { port1, port2 } = new MessageChannel();
  const module = JSON.stringify(
    new URL('../../../workers/transport/control.ts', import.meta.url).href,
  );
  const code = `const { workerData: port } = require('node:worker_threads');
    const work = (durationMs) => {
      for (const endMs = performance.now() + durationMs; performance.now() < endMs; );
      return durationMs;
    };
    import(${module}).then(({ exposeControl }) => exposeControl({ work }, port));`;
  const thread = new Worker(code, { eval: true, workerData: port2, transferList: [port2] });
  const control = new Control<BusyApi>(port1, timeoutMs, () => {});
  t.teardown(() => {
    control.close();
    return thread.terminate();
  });
  return control;
}

test('control RPC: the timeout of a queued call restarts with each earlier response', async (t) => {
  const control = openBusyThread(t, 3000);
  await control.call('work', 0);
  const calls = Array.from({ length: 5 }, () => control.call('work', 800));
  t.is((await Promise.all(calls)).length, 5);
});

test('control RPC: reported progress restarts the timeout of a call', async (t) => {
  const timeoutMs = 50;
  const { control, timeouts } = openControl(t, timeoutMs);
  const call = control.call('never');
  // No timer can run before the sign, however busy the machine is.
  for (const endMs = performance.now() + timeoutMs; performance.now() < endMs; );
  const signMs = performance.now();
  control.recordProgress();
  await t.throwsAsync(call, { code: 'RINGLET_TIMEOUT' });
  t.true(performance.now() - signMs >= timeoutMs);
  t.is(timeouts.length, 1, 'the call times out once progress stops');
});

/** Starts a fleet of one thread, which exits when the test says so. Its port stays open. */
function startFleet(t: ExecutionContext, ended: Promise<void>, stop: () => unknown): ThreadFleet {
  const body: ThreadRunner = {
    ended,
    begin({ controlPort }) {
      t.teardown(() => controlPort.close());
      exposeControl({ stop, detachClient: () => new Promise(() => {}) }, controlPort);
    },
    end: () => ended,
  };
  const fleet = new ThreadFleet({
    config: resolveConfig({ threads: 1 }, { coreCount: 2, randomSeed: 0 }),
    createTask: () => ({}) as ThreadTask,
    workers: [body],
    onStarted: () => {},
    onEnded: () => {},
    onNotice: () => {},
    restartsThreads: () => false,
  });
  fleet.start(0);
  return fleet;
}

// A busy host receives a worker's exit event before it reads the worker's ports.
test("control RPC: a thread's last response is delivered even if its exit event arrives first", async (t) => {
  const { promise: ended, resolve: exit } = Promise.withResolvers<void>();
  const fleet = startFleet(t, ended, () => {
    exit();
    throw new RingletError('RINGLET_STORE_FAILED', 'cannot close');
  });
  t.like(await fleet.stopAll(true), { errors: [{ code: 'RINGLET_STORE_FAILED' }] });
});

// A call that waits has a timer, which would keep the process running.
test('control RPC: no call stays pending after the threads have stopped, even if their ports are still open', async (t) => {
  const { promise: ended, resolve: exit } = Promise.withResolvers<void>();
  const fleet = startFleet(t, ended, () => {
    exit();
    return { closed: [], errors: [] };
  });
  const stopped = fleet.stopAll(true);
  const told = fleet.notifyAll('detachClient', clientAddress(0)).then(() => 'has ended');
  await stopped;
  t.is(await Promise.race([told, setImmediate('waits')]), 'has ended');
});

// Node.js does not close a port that is sent to a worker after its exit.
test('control RPC: calls fail immediately if the thread exited before it was initialized', async (t) => {
  const fleet = startFleet(t, Promise.resolve(), () => {});
  await t.throwsAsync(fleet.get(0)!.control.call('stop'), { code: 'RINGLET_NODE_STOPPED' });
});
