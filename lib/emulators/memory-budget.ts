/**
 * A server's memory budget, which provides backpressure. It counts the bytes of its clients'
 * requests, of the replies, and of the reads in flight.
 *
 * Invariants:
 * 1. A read reserves its maximum size before it starts. If that size is unknown, it is estimated
 *    from the largest recent values. A read waits until its reservation fits.
 * 2. One read may always proceed, so the server cannot deadlock.
 */

import type { Limits } from '../core/config/limits.ts';

interface Waiting {
  readonly count: number;
  readonly valueBytes: number | undefined;
  readonly begin: (bytes: number) => void;
}

/**
 * The decay constant of the estimated value size. After a large value and then this many small
 * ones, the estimate has fallen to about a third.
 */
const REMEMBERED_COUNT = 32;

const BYTES_MAX = 256 * 1024 * 1024;

/** This is enough for the largest DynamoDB batch and the items that it reads. */
const BYTES_MIN = 64 * 1024 * 1024;

/** Returns the default budget of a server, which shrinks with the request queue of its cluster. */
export function serverBudgetOf(limits?: Pick<Limits, 'clientHeldBytesMax'>): number {
  return Math.min(BYTES_MAX, Math.max(BYTES_MIN, limits?.clientHeldBytesMax ?? BYTES_MAX));
}

export class MemoryBudget {
  readonly bytesMax: number;
  private held = 0;
  private reading = 0;
  /** The estimated size of the next value: a decaying maximum of recent sizes. */
  private expected: number;
  private readonly waiting: Waiting[] = [];

  /** @param valueBytesMax The maximum size of a value, which is the initial size estimate. */
  constructor(bytesMax = BYTES_MAX, valueBytesMax = 0) {
    this.bytesMax = bytesMax;
    this.expected = valueBytesMax;
  }

  /** True if connections hold more bytes than the budget allows, which {@link change} can cause. */
  get isExceeded(): boolean {
    return this.held > this.bytesMax;
  }

  /**
   * Adds bytes to the budget's count and returns true, unless they do not fit. Release them with
   * {@link change}.
   */
  hold(bytes: number): boolean {
    if (this.held + bytes > this.bytesMax) return false;
    this.held += bytes;
    return true;
  }

  /**
   * Adjusts the bytes that connections hold by a positive or negative amount.
   * @returns false if an increase has exceeded the budget
   */
  change(bytes: number): boolean {
    this.held += bytes;
    if (bytes <= 0) this.resumeWaiting();
    return bytes <= 0 || this.held <= this.bytesMax;
  }

  /**
   * Reserves memory for reading `count` values, and waits if it does not fit. The caller must then
   * call {@link observeSize} for each value, and finally {@link release}.
   * @param valueBytes The size of each value, if it is known.
   * @returns the number of bytes reserved
   */
  reserve(count: number, valueBytes?: number): number | Promise<number> {
    const bytes = this.waiting.length === 0 ? this.take(count, valueBytes) : null;
    if (bytes !== null) return bytes;
    return new Promise((begin) => this.waiting.push({ count, valueBytes, begin }));
  }

  /** Releases a reservation, given the number of bytes that {@link reserve} returned. */
  release(bytes: number): void {
    this.reading -= bytes;
    this.resumeWaiting();
  }

  /** True if this many values of the estimated size would exceed the whole budget. */
  mayExceed(count: number): boolean {
    return count * this.expected > this.bytesMax;
  }

  /** Updates the size estimate with the size of a value that was read. */
  observeSize(bytes: number): void {
    this.expected = Math.max(bytes, this.expected * (1 - 1 / REMEMBERED_COUNT));
  }

  /**
   * Reserves memory for a read and returns the number of bytes, or returns `null` if they do not
   * fit.
   */
  private take(count: number, valueBytes = this.expected): number | null {
    const bytes = Math.min(Math.ceil(count * valueBytes), this.bytesMax);
    const hasRoom = this.reading === 0 || this.held + this.reading + bytes <= this.bytesMax;
    if (!hasRoom) return null;
    this.reading += bytes;
    return bytes;
  }

  private resumeWaiting(): void {
    while (this.waiting.length > 0) {
      const { count, valueBytes, begin } = this.waiting[0]!;
      const bytes = this.take(count, valueBytes);
      if (bytes === null) return;
      this.waiting.shift();
      begin(bytes);
    }
  }
}
