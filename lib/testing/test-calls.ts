/** Messages between a program that is tested and the thread of its server. */
import type { MessagePort } from 'node:worker_threads';
import type { ErrorCode } from '../core/errors.ts';
import type { FaultOptions, FaultsMet } from '../serve/fault-options.ts';
import type { LoadedRunConfig } from '../try/trial/run-config.ts';

export interface TestThreadData {
  /** Gets {@link TestAddresses}, or a text that says why there are none. */
  readonly responses: MessagePort;
  /** The program sleeps on this number (`Atomics.wait`) until it is 1: then there is an answer, or a report. */
  readonly hasResponded: Int32Array<SharedArrayBuffer>;
  /** `null` for tests that run by themselves. */
  readonly runConfig: LoadedRunConfig | null;
}

export interface TestAddresses {
  readonly url: string;
  readonly redisUrl: string;
  /** Nobody closes the cluster, so the program removes this folder. */
  readonly dataDir: string;
}

export interface TestCall {
  /** `reset` heals all faults, and then does what `clear` does. `report` tells `ringlet try` what requests met. */
  readonly name: 'setFaults' | 'clear' | 'reset' | 'faultsMet' | 'report';
  readonly faults?: FaultOptions;
  /** Gets {@link FaultsMet}, or a {@link TestCallError}. */
  readonly port?: MessagePort;
}

export interface TestCallError {
  readonly code: ErrorCode;
  readonly problem: string;
  readonly advice: string | undefined;
}

export type TestCallResult = { readonly met: FaultsMet } | TestCallError;
