/**
 * Bounds the memory of one client's unfinished calls, wherever they wait. The check is at the entrance of the public methods (`public-calls.ts`), because a
 * call that is rejected after it has been prepared would stay in memory until the application's burst has ended.
 *
 * Each method declares the heap that a queued call keeps alive (`test/threads/programs/call-memory.test.ts` measures it), and its
 * keys and values add to that. Counting a call until it settles takes another promise. While only a few calls are
 * unfinished, the budget therefore counts only large calls and a sample of the others, which reveals a backlog.
 *
 * Invariant: a call is rejected only before it has started, so it has no effect.
 */
import type { RingletError } from '../errors.ts';
import { type Clock, withYield } from './yielding-calls.ts';

/** The heap of a queued call with all of its options, without the contents of its keys and values. */
export interface CallSize {
  readonly bytes: number;
  /** The size for each key, and the number of keys that take more than {@link KEY_BYTES}. */
  readonly keyBytes?: number;
  readonly keyCountMax?: number;
  /** True if the call waits for the application's other calls, as that of a job's result does. */
  readonly awaitsOthers?: boolean;
}

interface CallBudgetOptions {
  readonly bytesMax: number;
  readonly time: Clock;
  readonly errorOf: (caller: string) => RingletError;
  readonly onRejected: () => void;
}

/** The objects of a value take about this many times as much heap as their JSON. */
export const OBJECT_FACTOR = 4;

const KEY_BYTES = 300;
/**
 * The interval is a prime, so that a loop with several kinds of calls has samples of each. For a loop of exactly that
 * length, the samples shift by one call from time to time.
 */
const SAMPLE_INTERVAL = 61;
const SAMPLES_PER_SHIFT = 16;
/** This many unfinished samples mean a backlog, during which every call counts. */
const BACKLOG_SAMPLE_COUNT = 8;
const LARGE_BYTES = 16 * 1024;
/** One call above this fraction of the limit does not count, or a large import would make all other calls fail. */
const OVERSIZED_FRACTION = 1 / 4;
/** The calls that wait for others leave the rest of the limit to those. */
const AWAITING_FRACTION_MAX = 7 / 8;
/**
 * Only one in this many rejected calls yields to the event loop, which still keeps a retry loop from starving it. If all
 * did, they would stay in memory for a whole iteration, and collecting them would take half of the CPU time.
 */
export const REJECTIONS_PER_YIELD = 64;

/** The totals of this thread. Their growth while a method runs is the part of its call. */
export const callTotals = { keyCount: 0, valueBytes: 0 };
let callbackBytes = 0;

/** Adds a key to the size of the call that is starting. The call keeps it in two encodings. */
export function countKey(length: number): void {
  callTotals.keyCount++;
  callTotals.valueBytes += 2 * length;
}

/** Adds a value to the size of the call that is starting. */
export function countValue(bytes: number): void {
  callTotals.valueBytes += bytes;
}

/** Starts a call whose callback keeps values of this size alive, and adds them to the size of that call. */
export function withCallbackValues<Result>(bytes: number, start: () => Result): Result {
  callbackBytes = bytes;
  try {
    return start();
  } finally {
    callbackBytes = 0;
  }
}

export class CallBudget {
  usedBytes = 0;
  private readonly options: CallBudgetOptions;
  private callCount = 0;
  private sampleCount = 0;
  private hasOversized = false;
  private rejectedCount = 0;
  /** The rejected calls of one burst share an error for each method, because an error takes several KiB. */
  private readonly rejections = new Map<string, Promise<never>>();

  constructor(options: CallBudgetOptions) {
    this.options = options;
  }

  isFullFor({ awaitsOthers = false }: Partial<CallSize> = {}): boolean {
    return this.usedBytes >= (awaitsOthers ? AWAITING_FRACTION_MAX : 1) * this.options.bytesMax;
  }

  /** Records a call that has started, and returns a promise that settles like it. */
  add(call: Promise<unknown>, bytes: number): Promise<unknown> {
    this.callCount = (this.callCount + 1) % (SAMPLES_PER_SHIFT * SAMPLE_INTERVAL + 1);
    const isSample = this.callCount > 0 && this.callCount % SAMPLE_INTERVAL === 0;
    const isCounted = isSample || bytes >= LARGE_BYTES || this.sampleCount >= BACKLOG_SAMPLE_COUNT;
    return isCounted ? this.count(call, bytes, isSample) : call;
  }

  private count(call: Promise<unknown>, size: number, isSample: boolean): Promise<unknown> {
    const isOversized = !this.hasOversized && size > OVERSIZED_FRACTION * this.options.bytesMax;
    const bytes = isOversized ? 0 : size;
    this.hasOversized ||= isOversized;
    this.usedBytes += bytes;
    this.sampleCount += Number(isSample);
    const release = (): void => {
      if (isOversized) this.hasOversized = false;
      this.usedBytes -= bytes;
      this.sampleCount -= Number(isSample);
      if (this.rejections.size > 0) this.rejections.clear();
    };
    return call.then(
      (result) => {
        release();
        return result;
      },
      (error) => {
        release();
        throw error;
      },
    );
  }

  reject(caller: string): Promise<never> {
    const { time, errorOf, onRejected } = this.options;
    const { rejections } = this;
    onRejected();
    if (!rejections.has(caller)) rejections.set(caller, Promise.reject(errorOf(caller)));
    // Each call has its own promise, so that an ignored rejection is reported.
    const rejection = rejections.get(caller)!.then();
    return ++this.rejectedCount % REJECTIONS_PER_YIELD === 0
      ? withYield(time, rejection)
      : rejection;
  }

  async *rejectListing(caller: string): AsyncGenerator<never, void, void> {
    yield await this.reject(caller);
  }

  /** Makes the first step of a listing count as a call. */
  addListing(
    listing: AsyncIterator<unknown>,
    caller: string,
    size: CallSize,
  ): AsyncIterator<unknown> {
    const { next } = listing;
    listing.next = () => {
      listing.next = next;
      const step = this.isFullFor(size)
        ? this.reject(caller)
        : this.add(listing.next(), size.bytes);
      return step as ReturnType<typeof next>;
    };
    return listing;
  }
}

/** Returns the size of the call that has just started, given the {@link callTotals} before it. */
export function sizeOfCall(
  { bytes, keyBytes = KEY_BYTES, keyCountMax }: CallSize,
  earlierKeyCount: number,
  earlierBytes: number,
): number {
  const keyCount = callTotals.keyCount - earlierKeyCount;
  const largeCount = Math.min(keyCount, keyCountMax ?? keyCount);
  const addedBytes = callTotals.valueBytes - earlierBytes + callbackBytes;
  return bytes + keyBytes * largeCount + KEY_BYTES * (keyCount - largeCount) + addedBytes;
}
