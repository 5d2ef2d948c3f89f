/** Control calls over a message channel: every call ends, and errors keep their codes. */
import { setImmediate } from 'node:timers/promises';
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { clientAddress } from '../../../lib/core/base/address.ts';
import { resolveConfig } from '../../../lib/core/config/resolve-config.ts';
import { isRingletError, RingletError } from '../../../lib/core/errors.ts';
import { ThreadFleet } from '../../../workers/host/thread-fleet.ts';
import type { ThreadRunner } from '../../../workers/host/thread-worker.ts';
import { Control, exposeControl } from '../../../workers/transport/control.ts';
import type { ThreadTask } from '../../../workers/transport/thread-messages.ts';

interface Api {
  add(a: number, b: number): number;
  /** Adds, and blocks the thread meanwhile. */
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

test('a call returns what the method returns', async (t) => {
  const { control, order } = openControl(t);
  t.is(await control.call('add', 2, 3), 5);
  const calls = ['a', 'b', 'c'].map((name) => control.call('later', name));
  t.deepEqual(await Promise.all(calls), ['a', 'b', 'c']);
  t.deepEqual(order, ['a', 'b', 'c']);
});

test("a method's error keeps its code, certainty and message", async (t) => {
  const { control } = openControl(t);
  const refusal = await t.throwsAsync(control.call('refuse'));
  t.true(isRingletError(refusal, 'RINGLET_DISK_FULL') && refusal.definite);
  t.regex(refusal.message, /^no room/);
  const bug = await t.throwsAsync(control.call('fail'), { name: 'TypeError', message: 'a bug' });
  t.is((bug as Error & { code?: string }).code, 'ERR_BUG');
  t.true(bug.stack?.includes('control.test.ts'), 'the stack is that of the other side');
});

test('ports in the parameters are handed over', async (t) => {
  const { control } = openControl(t);
  const { port1, port2 } = new MessageChannel();
  const received = new Promise((resolve) => port2.once('message', resolve));
  await control.transferCall('portOf', [port1], port1);
  t.is(await received, 'through');
  port2.close();
});

test('a call that does not return is rejected at its deadline, and the callback is called', async (t) => {
  const { control, timeouts } = openControl(t, 20);
  const error = await t.throwsAsync(control.call('never'));
  t.true(isRingletError(error, 'RINGLET_TIMEOUT'));
  t.deepEqual(timeouts, [error]);
});

test('a thread that loads has the time that the machine gives it, but not for ever', async (t) => {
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
  t.true(waited() >= 200, `${waited()} ms: ten times as long`);
  const workingMs = performance.now();
  let usedMs = 0;
  const working = open(() => (usedMs += 15));
  await t.throwsAsync(working.control.call('never'), { code: 'RINGLET_TIMEOUT' });
  t.is(working.ends.length, 1);
  t.true(usedMs <= 45 && performance.now() - workingMs >= 20, `${usedMs} ms of processor time`);
});

test('an answer that came while this thread was busy counts, though its deadline has passed', async (t) => {
  const { control, timeouts } = openControl(t, 200);
  t.is(await control.call('addSlowly', 1, 1, 500), 2);
  t.deepEqual(timeouts, []);
});

test('calls end when the other side closes, and later ones are refused', async (t) => {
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

test('calls end when this side closes', async (t) => {
  const { control } = openControl(t);
  const call = t.throwsAsync(control.call('never'));
  control.close();
  t.true(isRingletError(await call, 'RINGLET_NODE_STOPPED'));
});

test('a parameter that cannot be sent rejects the call, and its deadline has no effect', async (t) => {
  const { control, timeouts } = openControl(t, 20);
  const unsendable = (() => {}) as unknown as string;
  await t.throwsAsync(control.call('later', unsendable), { name: 'DataCloneError' });
  await t.throwsAsync(control.call('never'));
  t.is(timeouts.length, 1, 'the deadline of the second call alone');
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

test('the deadline of a call that waits for earlier ones counts from the last answer', async (t) => {
  const control = openBusyThread(t, 3000);
  await control.call('work', 0);
  const calls = Array.from({ length: 5 }, () => control.call('work', 800));
  t.is((await Promise.all(calls)).length, 5);
});

test('a deadline counts from the last sign of progress', async (t) => {
  const timeoutMs = 50;
  const { control, timeouts } = openControl(t, timeoutMs);
  const call = control.call('never');
  // No timer can run before the sign, however busy the machine is.
  for (const endMs = performance.now() + timeoutMs; performance.now() < endMs; );
  const signMs = performance.now();
  control.recordProgress();
  await t.throwsAsync(call, { code: 'RINGLET_TIMEOUT' });
  t.true(performance.now() - signMs >= timeoutMs);
  t.is(timeouts.length, 1, 'it ends once there are none');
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

// A busy host hears of a worker's exit before it reads the worker's ports.
test('the last answer of a thread counts even if its exit is known first', async (t) => {
  const { promise: ended, resolve: exit } = Promise.withResolvers<void>();
  const fleet = startFleet(t, ended, () => {
    exit();
    throw new RingletError('RINGLET_STORE_FAILED', 'cannot close');
  });
  await t.throwsAsync(fleet.stopAll(), { code: 'RINGLET_STORE_FAILED' });
});

// A call that waits has a timer, which would keep the process running.
test('no call waits once the threads are stopped, even if their ports are not closed yet', async (t) => {
  const { promise: ended, resolve: exit } = Promise.withResolvers<void>();
  const fleet = startFleet(t, ended, exit);
  const stopped = fleet.stopAll();
  const told = fleet.notifyAll('detachClient', clientAddress(0)).then(() => 'has ended');
  await stopped;
  t.is(await Promise.race([told, setImmediate('waits')]), 'has ended');
});

// Node.js does not close a port that is sent to a worker after its exit.
test('calls to a thread that has exited before it got its task fail at once', async (t) => {
  const fleet = startFleet(t, Promise.resolve(), () => {});
  await t.throwsAsync(fleet.get(0)!.control.call('stop'), { code: 'RINGLET_NODE_STOPPED' });
});
