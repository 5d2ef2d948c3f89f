/**
 * The limits on the size of a transaction in a cluster. A **large transaction** has more items than one
 * group. It is read and written one group at a time, so it needs no more room in the client's queue
 * than a small one.
 */
import { type Limits, TRANSACTION_BYTES_MAX } from '../../../core/config/limits.ts';
import { RingletError } from '../../../core/errors.ts';
import type { ItemLocation } from './item.ts';

/** Each item needs a write, and all stay locked until the last one is done. */
export const ITEM_COUNT_MAX = 5000;

/** The number of items that a transaction reads or writes concurrently. */
export const GROUP_COUNT_MAX = 256;

/** The intent, the messages and the buffers of the replica nodes hold many copies of each value. */
const BUDGET_DIVISOR = 32;

/** A transaction that holds less than this is never rejected or delayed for the memory of others. */
export const SMALL_TRANSACTION_BYTES: number = 64 * 1024;

export type MemoryLimit = Pick<Limits, 'memoryBytesMax'>;

/** Adds up the size of the items that a transaction reads, or of those that it writes. */
export class TransactionSize {
  private readonly isLarge: boolean;
  private readonly bytesMax: number;
  private bytes = 0;

  constructor(itemCount: number, { memoryBytesMax }: MemoryLimit) {
    this.isLarge = itemCount > GROUP_COUNT_MAX;
    this.bytesMax = this.isLarge
      ? Math.min(TRANSACTION_BYTES_MAX, Math.floor(memoryBytesMax / BUDGET_DIVISOR))
      : TRANSACTION_BYTES_MAX;
  }

  /** @throws {RingletError} RINGLET_VALUE_TOO_LARGE */
  add({ recordKey }: ItemLocation, value: Uint8Array | null, kind: 'current' | 'new'): void {
    this.addBytes(recordKey.length, value?.length ?? 0, kind);
  }

  addBytes(keyBytes: number, valueBytes: number, kind: 'current' | 'new'): void {
    this.bytes += valueBytes + (this.isLarge ? keyBytes : 0);
    if (this.bytes <= this.bytesMax) return;
    const counted = this.isLarge ? `keys and ${kind} values` : `${kind} values`;
    const problem = `transaction(): the ${counted} exceed the limit of ${this.bytesMax} bytes in total`;
    const advice = this.isLarge
      ? `A transaction with more than ${GROUP_COUNT_MAX} items can use 1/${BUDGET_DIVISOR} of \`limits.memoryBytesMax\`, up to 1 GiB. Split the transaction, or raise that limit.`
      : 'Write the values under new keys first, and update references to them in the transaction.';
    throw new RingletError('RINGLET_VALUE_TOO_LARGE', problem, { advice });
  }
}
