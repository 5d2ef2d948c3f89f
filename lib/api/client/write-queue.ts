/**
 * Makes the writes of one client to the same key take effect in the order in which they were made. One
 * is under way at a time; the others wait.
 *
 * Invariant: a write waits as long as nodes answer those before it. If they get no answers, it fails
 * after its timeout. One timeout for all that are made at once would end the last ones, although
 * nothing is wrong.
 */

import type { RecordKey } from '../../core/base/address.ts';
import { KeyQueue } from '../../core/base/key-queue.ts';
import type { Timing } from '../../core/base/time.ts';
import { isTransient } from '../../core/base/transient.ts';
import { defaultLimits } from '../../core/config/limits.ts';

/** The settings of a write that may have to wait. */
export interface QueuedWrite {
  /** Names the write in errors. */
  readonly operation: string;
  /** Counts from the beginning of the write, or from the call if `countsWaiting`. */
  readonly timeoutMs: number;
  /** @default false */
  readonly countsWaiting?: boolean;
  readonly signal: AbortSignal | null;
  /** Size of the value, which stays in memory until the write ends. */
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
   * Makes a write when all earlier ones of its key have ended.
   *
   * @param write Gets the milliseconds that it has left.
   * @throws {RingletError} RINGLET_OVERLOADED, RINGLET_ABORTED, RINGLET_TIMEOUT, all definite; and
   * what `write` throws
   */
  run<Result>(
    key: RecordKey,
    { operation, timeoutMs, countsWaiting = false, signal, bytes }: QueuedWrite,
    write: (timeoutMs: number) => Promise<Result>,
  ): Promise<Result> {
    const { time } = this;
    const endMs = countsWaiting ? time.nowMs + timeoutMs : Number.POSITIVE_INFINITY;
    const caller = { operation, endMs, patienceMs: timeoutMs, signal, bytes };
    const begin = () => write(countsWaiting ? Math.max(1, endMs - time.nowMs) : timeoutMs);
    return this.queue.run([key], caller, begin, isTransient);
  }
}
