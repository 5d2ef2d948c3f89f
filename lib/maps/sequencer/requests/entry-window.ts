/**
 * Backpressure for the writes of index entries. One item can have thousands of entries, so the items of
 * a bulk write or a transaction could otherwise overflow the client's queue.
 *
 * Invariant: writers wait only while the window is full, and bulk operations wait behind all others.
 */
import type { RequestSettings } from '../../../client/client.ts';
import { TIMEOUT_ADVICE } from '../../../client/request-errors.ts';
import { callName } from '../../../core/base/check.ts';
import { type Caller, KeyQueue } from '../../../core/base/key-queue.ts';
import { type Steps, wait } from '../../../core/base/steps.ts';
import type { StepTime } from '../../../core/base/time.ts';
import { isRingletError, RingletError } from '../../../core/errors.ts';

/** A quarter of the smallest default queue of a client. */
const COUNT_MAX = 4096;
/** The number of entries of one item that are written concurrently. */
const GROUP_COUNT_MAX = 1024;
/** The wait lists. The window holds their locks permanently. */
const LANES: ReadonlySet<string> = new Set(['foreground', 'bulk']);

interface Waiter extends Caller {
  readonly resume: () => void;
}

interface Writer extends RequestSettings {
  readonly caller: string;
  endMs: number;
}

export class EntryWindow {
  private readonly time: StepTime;
  private readonly queue: KeyQueue;
  /** The number of entries of the admitted items. */
  private count = 0;
  private isAdmitting = false;
  /** The last time at which the entries of an item were stored. */
  private storedMs = 0;

  constructor(time: StepTime) {
    this.time = time;
    this.queue = new KeyQueue({ time, waitingCountMax: Number.POSITIVE_INFINITY });
    this.queue.tryAcquire([...LANES]);
  }

  get isFull(): boolean {
    return this.count >= COUNT_MAX;
  }

  /**
   * Waits until a full window has room. The items of a bulk operation mostly wait for each other, so
   * their timeouts restart whenever writes succeed.
   *
   * @throws {RingletError} Always definite.
   */
  *awaitRoom(writer: Writer): Steps<void> {
    const { caller: operation, signal, isBatched = false } = writer;
    const endMs = isBatched ? Number.POSITIVE_INFINITY : writer.endMs;
    yield* wait<void>((resume, reject) => {
      const waiter: Waiter = { operation, signal, endMs, resume };
      this.queue.acquire([isBatched ? 'bulk' : 'foreground'], waiter, resume, (error) =>
        reject(isRingletError(error, 'RINGLET_TIMEOUT') ? timeoutError(operation) : error),
      );
    });
    this.extendDeadline(writer);
    if (this.time.nowMs >= writer.endMs) throw timeoutError(operation);
  }

  /** Restarts the timeout of a bulk operation's item from the last successful write of entries. */
  extendDeadline(writer: Writer): void {
    if (writer.isBatched === true)
      writer.endMs = Math.max(writer.endMs, this.storedMs + writer.timeoutMs);
  }

  /** Waits for room, and then writes the entries of one item in consecutive groups. */
  *write<Entry>(
    entries: readonly Entry[],
    writer: Writer,
    writeGroup: (group: readonly Entry[]) => Steps<unknown>,
  ): Steps<void> {
    if (this.isFull) yield* this.awaitRoom(writer);
    this.count += entries.length;
    try {
      for (let start = 0; start < entries.length; start += GROUP_COUNT_MAX)
        yield* writeGroup(entries.slice(start, start + GROUP_COUNT_MAX));
      this.storedMs = this.time.nowMs;
    } finally {
      const wasFull = this.isFull;
      this.count -= entries.length;
      // A writer can finish while it is being admitted, which must not cause deep recursion.
      if (wasFull && !this.isAdmitting) this.admitWaiters();
    }
  }

  private admitWaiters(): void {
    this.isAdmitting = true;
    while (!this.isFull) {
      const lane = this.queue.nextOf('foreground', LANES) === null ? 'bulk' : 'foreground';
      const waiter = this.queue.nextOf(lane, LANES) as Waiter | null;
      if (waiter === null) break;
      this.queue.takeOver(lane);
      waiter.resume();
    }
    this.isAdmitting = false;
  }
}

function timeoutError(operation: string): RingletError {
  const problem = `${callName(operation)}: timed out waiting for earlier index entries to be written`;
  return new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice: TIMEOUT_ADVICE });
}
