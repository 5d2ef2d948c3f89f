/**
 * The events about items that the processes of `npm run verify -- table-kills` report to the
 * checker.
 *
 * The cluster's checkers need increasing sequence numbers, but a table's etags are random. Each
 * value therefore carries the time at which it was computed, from the monotonic clock that all
 * processes on a machine share. A change computes its value after reading the previous one, so
 * these times increase like sequence numbers. See `write-order.ts` for the one exception.
 */
import { record } from '../supervisor/workload.ts';

/** The table's `indexDelayMs` option. Most delayed requests arrive within half of this time. */
export const INDEX_DELAY_MS = 2000;

export interface Value {
  /** The ID of the change that wrote the value. */
  readonly id: string;
  readonly sequenceNumber: number;
  /** The indexed field. */
  readonly shade: string;
  /** The ID of the change that gave the item this shade. */
  readonly shadedBy: string;
}

/** The result of reading an item, which is `null` if it does not exist. */
export type Found = Value | null;

/** One attempt of a change. */
export interface Decision {
  readonly type: 'decided';
  readonly id: string;
  readonly beganUs: number;
  readonly sequenceNumber: number;
  readonly keys: readonly string[];
  /** The values that the attempt read, or `null` for a blind write. */
  readonly found: readonly Found[] | null;
  readonly writes: readonly string[];
  /** The deleted keys, which are a subset of `writes`. */
  readonly deletes: readonly string[];
}

/** A consistent snapshot of some items. */
export interface Reading {
  readonly type: 'read';
  readonly beganUs: number;
  readonly endedUs: number;
  readonly keys: readonly string[];
  readonly found: readonly Found[];
}

/**
 * An index query that missed an item, although the item was the same before and after the query.
 */
export interface Miss {
  readonly type: 'missed';
  readonly key: string;
  readonly value: Value;
  readonly beganUs: number;
}

/** A change as a watch reported it. */
export interface Told {
  readonly type: 'told';
  readonly key: string;
  readonly value: Found;
  readonly before: Found;
}

export type ItemNote =
  | Decision
  | Reading
  | Miss
  | Told
  | { readonly type: 'acknowledged'; readonly id: string; readonly endedUs: number }
  | { readonly type: 'declared'; readonly endedUs: number }
  /** A watch has started, possibly to replace one that failed. */
  | { readonly type: 'watching' };

export function nowUs(): number {
  return Number(process.hrtime.bigint() / 1000n);
}

export function printNote(note: ItemNote): void {
  record(JSON.stringify(note));
}
