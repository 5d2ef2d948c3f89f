/** The messages between a test process and the worker thread that runs its test server. */
import type { MessagePort } from 'node:worker_threads';
import type { ErrorCode } from '../../core/errors.ts';
import type { FaultOptions, FaultsMet } from '../../emulators/fault-options.ts';
import type { LoadedRunConfig } from '../try/trial/run-config.ts';

export interface TestThreadData {
  /**
   * The port on which the thread posts its {@link TestAddresses}, or an error message if it cannot
   * start.
   */
  readonly responses: MessagePort;
  /**
   * The flag on which the test process blocks with `Atomics.wait`. The thread sets it to 1 after it
   * has started or has written a report.
   */
  readonly hasResponded: Int32Array<SharedArrayBuffer>;
  /** The configuration from `ringlet try`, or `null` if the tests run on their own. */
  readonly runConfig: LoadedRunConfig | null;
}

export interface TestAddresses {
  readonly url: string;
  readonly redisUrl: string;
  /**
   * The cluster's data directory. The cluster is never closed, so the test process deletes the
   * directory.
   */
  readonly dataDir: string;
}

export interface TestCall {
  /**
   * The operation to perform. `reset` turns off all faults and then acts like `clear`. `report`
   * writes the report for `ringlet try`.
   */
  readonly name: 'setFaults' | 'clear' | 'reset' | 'faultsMet' | 'report';
  readonly faults?: FaultOptions;
  /** The port that receives the result: {@link FaultsMet} or a {@link TestCallError}. */
  readonly port?: MessagePort;
}

export interface TestCallError {
  readonly code: ErrorCode;
  readonly problem: string;
  readonly advice: string | undefined;
}

export type TestCallResult = { readonly met: FaultsMet } | TestCallError;
