/**
 * Serializes one client's writes to the same key, so that they are applied in the order of their
 * calls. Only one write per key is in flight, and the others are queued.
 *
 * Invariant: a queued write keeps waiting while the writes ahead of it get responses, and fails
 * after its timeout if they do not. If all timeouts started at the call, the last writes of a burst
 * would fail on a healthy cluster.
 */

import type { RecordKey } from '../core/base/address.ts';
import { KeyQueue } from '../core/base/key-queue.ts';
import type { Timing } from '../core/base/time.ts';
import { isTransient } from '../core/base/transient.ts';
import { defaultLimits } from '../core/config/limits.ts';

/** The settings of a write that may be queued behind others. */
export interface QueuedWrite {
  /** The API method to name in error messages. */
  readonly operation: string;
  /** The timeout, which starts when the write leaves the queue unless `countsWaiting` is set. */
  readonly timeoutMs: number;
  /** True if the timeout starts at the call. @default false */
  readonly countsWaiting?: boolean;
  readonly signal: AbortSignal | null;
  /** The size of the value, which stays in memory until the write finishes. */
  readonly bytes: number;
}

const WAITING_COUNT_MAX = 1_000_000;

export class WriteQueue {
  private readonly time: Timing;
  private readonly queue: KeyQueue;

  constructor(time: Timing, bytesMax: number = defaultLimits.clientHeldBytesMax) {
    this.time = time;
    this.queue = new KeyQueue({ time, waitingCountMax: WAITING_COUNT_MAX, bytesMax });
  }

  /**
   * Runs a write after all earlier writes to its key have finished.
   *
   * @param write Receives its remaining timeout in milliseconds.
   * @throws {RingletError} RINGLET_OVERLOADED, RINGLET_ABORTED or RINGLET_TIMEOUT, which are all
   * definite, and any error of `write`
   */
  run<Result>(
    key: RecordKey,
    { operation, timeoutMs, countsWaiting = false, signal, bytes }: QueuedWrite,
    write: (timeoutMs: number) => Promise<Result>,
  ): Promise<Result> {
    const { time } = this;
    const endMs = countsWaiting ? time.nowMs + timeoutMs : Number.POSITIVE_INFINITY;
    const caller = { operation, endMs, stallTimeoutMs: timeoutMs, signal, bytes };
    const begin = () => write(countsWaiting ? Math.max(1, endMs - time.nowMs) : timeoutMs);
    return this.queue.run([key], caller, begin, isTransient);
  }
}
