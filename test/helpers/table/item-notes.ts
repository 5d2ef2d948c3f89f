/**
 * What the processes of `npm run verify -- table-kills` tell their judge about items.
 *
 * The judges of a cluster need tickets that grow, and those of a table are random. So each value has the time at which
 * it was decided, by the monotonic clock that all processes of a machine share. A change decides after it has found the
 * value before, so these times grow as tickets do.
 */
import { printLine } from '../crash/print-line.ts';

/** The option of the table. Late requests arrive within half of it, mostly. */
export const INDEX_DELAY_MS = 2000;

export interface Value {
  /** The change that wrote it. */
  readonly id: string;
  readonly sequenceNumber: number;
  /** The field of the index. */
  readonly shade: string;
  /** The change that gave the item this shade. */
  readonly shadedBy: string;
}

/** `null` if there is no such item. */
export type Found = Value | null;

/** One attempt of a change. */
export interface Decision {
  readonly type: 'decided';
  readonly id: string;
  readonly beganUs: number;
  readonly sequenceNumber: number;
  readonly keys: readonly string[];
  /** `null` if the change does not look at its items. */
  readonly found: readonly Found[] | null;
  readonly writes: readonly string[];
  /** They are among the writes. */
  readonly deletes: readonly string[];
}

/** Items as of one moment. */
export interface Reading {
  readonly type: 'read';
  readonly beganUs: number;
  readonly endedUs: number;
  readonly keys: readonly string[];
  readonly found: readonly Found[];
}

/** The index has not listed an item that was the same before and after the query. */
export interface Miss {
  readonly type: 'missed';
  readonly key: string;
  readonly value: Value;
  readonly beganUs: number;
}

/** A change as a watch has told it. */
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
  /** A watch begins, also after one that has failed. */
  | { readonly type: 'watching' };

export function nowUs(): number {
  return Number(process.hrtime.bigint() / 1000n);
}

export function printNote(note: ItemNote): void {
  printLine(JSON.stringify(note));
}
