/**
 * Backpressure for the writes of index entries. One item can have thousands of entries, so the items of
 * a bulk write or a transaction could otherwise overflow the client's queue.
 *
 * Invariant: the window holds its lock exactly while it is full, so writers enter in FIFO order.
 */
import { callName } from '../../core/base/check.ts';
import { KeyQueue } from '../../core/base/key-queue.ts';
import type { StepTime } from '../../core/base/time.ts';
import { isRingletError, RingletError } from '../../core/errors.ts';
import type { RequestSettings } from '../client/client.ts';
import { TIMEOUT_ADVICE } from '../client/request-errors.ts';
import { type Steps, wait } from './steps.ts';

/** A quarter of the smallest default queue of a client. */
const COUNT_MAX = 4096;
const LOCK = ['window'];

interface Writer extends RequestSettings {
  readonly caller: string;
  endMs: number;
}

export class EntryWindow {
  private readonly time: StepTime;
  private readonly queue: KeyQueue;
  private count = 0;
  /** The last time at which a group of writes succeeded. */
  private storedMs = 0;

  constructor(time: StepTime) {
    this.time = time;
    this.queue = new KeyQueue({ time, waitingCountMax: Number.POSITIVE_INFINITY });
  }

  /** Admits `count` writes unless the window is full. The caller must then {@link leave}. */
  tryEnter(count: number): boolean {
    if (!this.queue.isIdle) return false;
    this.count += count;
    if (this.count >= COUNT_MAX) this.queue.tryAcquire(LOCK);
    return true;
  }

  /**
   * Waits for room. The items of a bulk operation mostly wait for each other, so their timeouts
   * restart whenever writes succeed.
   */
  *enter(count: number, writer: Writer): Steps<void> {
    const { caller: operation, signal, endMs, timeoutMs, isBatched } = writer;
    const limit = isBatched === true ? {} : { endMs };
    try {
      yield* wait<void>((begin, reject) =>
        this.queue.acquire(LOCK, { operation, signal, ...limit }, begin, reject),
      );
    } catch (error) {
      throw isRingletError(error, 'RINGLET_TIMEOUT') ? timeoutError(operation) : error;
    }
    if (isBatched === true) writer.endMs = Math.max(endMs, this.storedMs + timeoutMs);
    const isLate = this.time.nowMs >= writer.endMs;
    if (!isLate) this.count += count;
    if (this.count < COUNT_MAX) this.queue.release(LOCK);
    if (isLate) throw timeoutError(operation);
  }

  leave(count: number, isStored: boolean): void {
    if (isStored) this.storedMs = this.time.nowMs;
    const wasFull = this.count >= COUNT_MAX;
    this.count -= count;
    if (wasFull && this.count < COUNT_MAX) this.queue.release(LOCK);
  }
}

function timeoutError(operation: string): RingletError {
  const problem = `${callName(operation)}: timed out waiting for earlier index entries to be written`;
  return new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice: TIMEOUT_ADVICE });
}
