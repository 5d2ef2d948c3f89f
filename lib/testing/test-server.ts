/**
 * A server for the tests of a process, in a thread of its own. It is there as soon as this module is
 * loaded, so that a client which is made at the top of another module finds its address.
 *
 * Invariant: nothing here awaits and nothing heavy is imported. In the package this module is a single
 * CommonJS file, because Jest loads no others.
 */
import fs from 'node:fs';
import type { TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import {
  getEnvironmentData,
  MessageChannel,
  receiveMessageOnPort,
  setEnvironmentData,
  threadId,
  Worker,
} from 'node:worker_threads';
import { isRingletError, RingletError } from '../core/errors.ts';
import type { FaultOptions, FaultsMet } from '../serve/fault-options.ts';
import { redirectClients } from '../serve/test-environment.ts';
import { readRunConfig } from '../try/trial/run-config.ts';
import type { TestAddresses, TestCall, TestCallResult, TestThreadData } from './test-calls.ts';

/**
 * Which tests run now, and what happens after them. Tests of a process may run side by side, and in
 * `node:test` a test has parts, which are tests as well.
 *
 * Invariant: nothing is emptied while a test runs.
 */
export class TestRuns {
  /** Tests empty the tables themselves. */
  keepsItems = false;
  /** The runner tells of each test file that follows, also where they share a process. */
  knowsLaterFiles = false;
  /** Something for each test, by which its runner names it. */
  private readonly running = new Set<unknown>();
  private readonly heal: () => Promise<void>;
  private readonly reset: () => Promise<void>;
  /** Settles when the server is ready for another test. */
  private ready: Promise<void> = Promise.resolve();

  constructor({ heal, reset }: { heal: () => Promise<void>; reset: () => Promise<void> }) {
    this.heal = heal;
    this.reset = reset;
  }

  async begin(test: unknown): Promise<void> {
    this.running.add(test);
    await this.ready;
  }

  /** A test that has ended already is ignored. */
  async end(test: unknown): Promise<void> {
    if (!this.running.delete(test) || this.running.size > 0) return;
    await this.restore(this.keepsItems ? this.heal : this.reset);
  }

  /** Where files share a process, the next one finds empty tables, and decides for itself. */
  async endFile(): Promise<void> {
    if (!this.keepsItems) return;
    this.keepsItems = false;
    await this.restore(this.reset);
  }

  /** If this fails, the test that has ended fails, and not the next one. */
  private async restore(restore: () => Promise<void>): Promise<void> {
    const restored = restore();
    this.ready = restored.catch(() => {});
    await restored;
  }
}

export type { FaultName, FaultOptions, FaultsMet, MetFault } from '../serve/fault-options.ts';

/** A busy machine may need some seconds. */
const START_MS_MAX = 60_000;
const REPORT_MS_MAX = 5000;

/** A DynamoDB-compatible and Redis-compatible server that belongs to one test process. */
class TestServer {
  /** The endpoint of the DynamoDB API, such as `http://127.0.0.1:40123`. */
  readonly url: string;
  /** The URL for Redis clients, such as `redis://127.0.0.1:40124`. */
  readonly redisUrl: string;
  private readonly worker: Worker;
  private readonly removeFiles: () => void;
  /** Tells `ringlet try` what requests met, if it has started the tests. */
  private readonly report: () => void;

  constructor() {
    const { port1, port2 } = new MessageChannel();
    const hasResponded = new Int32Array(new SharedArrayBuffer(4));
    const runConfig = readRunConfig(process.env);
    const file = fileURLToPath(new URL('./test-thread.ts', import.meta.url));
    this.worker = new Worker(file, {
      workerData: { responses: port2, hasResponded, runConfig } satisfies TestThreadData,
      transferList: [port2],
      // With the options of this process, the thread could load this module too.
      execArgv: [],
      env: { ...process.env, NODE_OPTIONS: '' },
    });
    this.worker.unref();
    Atomics.wait(hasResponded, 0, 0, START_MS_MAX);
    const response = receiveMessageOnPort(port1)?.message as TestAddresses | string | undefined;
    port1.close();
    if (typeof response !== 'object') {
      const reason =
        response ??
        `It timed out after ${START_MS_MAX / 1000} s. If the machine is overloaded, run fewer test processes in parallel.`;
      throw new Error(`ringlet/testing: the test server did not start. ${reason}`);
    }
    this.url = response.url;
    this.redisUrl = response.redisUrl;
    const { dataDir } = response;
    this.removeFiles = () => {
      try {
        fs.rmSync(dataDir, { recursive: true, force: true, maxRetries: 3, retryDelay: 10 });
      } catch {
        // Where open files cannot be removed, a later start does it.
      }
    };
    this.report = () => {
      if (runConfig === null || this.worker.threadId === -1) return;
      Atomics.store(hasResponded, 0, 0);
      this.worker.postMessage({ name: 'report' } satisfies TestCall);
      Atomics.wait(hasResponded, 0, 0, REPORT_MS_MAX);
    };
    process.once('exit', this.report);
    process.once('exit', this.removeFiles);
  }

  /**
   * Sets the faults to inject into requests, nodes and network links until the current test ends.
   * It replaces all earlier faults.
   *
   * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_INVALID, RINGLET_NODE_UNKNOWN
   * @example await server.setFaults({ staleReads: 0.5 });
   */
  async setFaults(faults: FaultOptions = {}): Promise<void> {
    await this.call('setFaults', faults);
  }

  /**
   * Returns a report of the faults that were injected since faults were last set. Turning faults
   * off does not reset the report.
   *
   * @example t.true((await server.faultsMet()).counts.staleReads! > 0);
   */
  faultsMet(): Promise<FaultsMet> {
    return this.call('faultsMet');
  }

  /**
   * Deletes all items from all DynamoDB tables, and all Redis keys. The tables themselves remain.
   *
   * @throws {RingletError} if nodes are down
   * @example beforeAll(() => server.clear());
   */
  async clear(): Promise<void> {
    await this.call('clear');
  }

  /**
   * Turns off all faults and deletes all data, as {@link clear} does. In Vitest, Jest and
   * `node:test`, this happens automatically after each test.
   *
   * @throws {RingletError} RINGLET_CLOSED if the server is closed
   * @example afterEach(() => server.reset());
   */
  async reset(): Promise<void> {
    await this.call('reset');
  }

  /**
   * Keeps items and keys between tests for the rest of the test file, for example fixtures that
   * `beforeAll` wrote. Faults are still turned off after each test.
   *
   * @param isKept Pass `false` to delete the data after each test again.
   * @example
   * server.keepItems();
   * beforeAll(() => db.send(new PutCommand({ TableName: 'users', Item: { id: 'ann' } })));
   */
  keepItems(isKept = true): void {
    testRuns.keepsItems = isKept;
  }

  /**
   * Stops the server immediately. This is optional, because it also stops when the process exits.
   */
  async close(): Promise<void> {
    this.report();
    await this.worker.terminate();
    process.off('exit', this.removeFiles);
    this.removeFiles();
  }

  private async call(name: TestCall['name'], faults: FaultOptions = {}): Promise<FaultsMet> {
    const closed = new RingletError('RINGLET_CLOSED', `${name}(): the test server is closed`, {
      advice: 'Call server.close() only after the last test that uses the server.',
    });
    // Node.js drops what is sent to a thread that has ended.
    if (this.worker.threadId === -1) throw closed;
    const { port1, port2 } = new MessageChannel();
    this.worker.postMessage({ name, faults, port: port2 } satisfies TestCall, [port2]);
    return new Promise((resolve, reject) => {
      // While something listens, the port keeps the process alive.
      port1.once('message', (result: TestCallResult) => {
        port1.close();
        if ('met' in result) resolve(result.met);
        else reject(new RingletError(result.code, result.problem, { advice: result.advice }));
      });
      // If the thread ends, so does the other side of the port.
      port1.once('close', () => reject(closed));
    });
  }
}

/**
 * The DynamoDB and Redis test server of this process (in Jest, of this test file). It starts when
 * `ringlet/testing` is loaded.
 *
 * @example await server.setFaults({ lostAnswers: 0.1 });
 */
export const server = new TestServer();

/** The tests of this process, for runners that {@link server} is not told of here. */
export const testRuns = new TestRuns({
  heal: () => server.setFaults().catch(ignoreClosed),
  reset: () => server.reset().catch(ignoreClosed),
});

/** A test, or what comes after the last one, may have closed the server: nothing is left to empty. */
function ignoreClosed(error: unknown): void {
  if (!isRingletError(error, 'RINGLET_CLOSED')) throw error;
}

const { env } = process;
const given = redirectClients(env, server, `${process.pid}.${threadId}`);
/** Jest loads this module for each test file, but Node.js's own modules once. */
const SAID = 'ringlet/testing: said where tests go';
if (given.length > 0 && getEnvironmentData(SAID) === undefined) {
  setEnvironmentData(SAID, true);
  const names = given.join(', ');
  process.stderr.write(
    `ringlet/testing: the environment already sets ${names}, so clients connect there instead of to the test server. To use the test server, unset ${given.length > 1 ? 'these variables' : 'this variable'}.\n`,
  );
}

type Hook = (run: () => Promise<void>) => void;

/** Jest loads this module anew for each test file, and has global functions. */
const jest = globalThis as { readonly afterEach?: Hook; readonly afterAll?: Hook };

if (env.JEST_WORKER_ID !== undefined) {
  // Hooks are not called for tests that run side by side there.
  jest.afterEach?.(() => testRuns.begin(jest).then(() => testRuns.end(jest)));
  jest.afterAll?.(() => server.close());
} else if (env.NODE_TEST_CONTEXT !== undefined || process.execArgv.includes('--test')) {
  // `node:test` begins to report as soon as it is used, so other programs must not use it.
  process.getBuiltinModule('node:test').beforeEach((context) => {
    const test = context as TestContext;
    // This comes after the hooks of `afterEach`, which may look at what the test has written.
    test.after(() => testRuns.end(test));
    return testRuns.begin(test);
  });
}
