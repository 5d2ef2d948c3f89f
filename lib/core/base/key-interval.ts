/** Intervals of record keys within a partition. */
import type { RecordKey } from './address.ts';

/**
 * The keys greater than `after`, up to and including `through`. A `null` bound means that the side
 * is unbounded.
 */
export interface KeyInterval {
  readonly after: RecordKey | null;
  readonly through: RecordKey | null;
}

export const wholePartition: KeyInterval = Object.freeze({ after: null, through: null });

/**
 * The suffix that approximates the greatest key with a given prefix. Only a key that continues with
 * more 0xff bytes is greater.
 */
const PADDING = '\xff'.repeat(16);

/**
 * Returns an interval that contains all keys with a prefix. The interval may also contain a few
 * other keys, such as keys with 16 consecutive 0xff bytes. Anti-entropy then compares those keys
 * too.
 */
export function intervalOf(prefix: string): KeyInterval {
  if (prefix === '') return wholePartition;
  const lastCode = prefix.charCodeAt(prefix.length - 1);
  const start = prefix.slice(0, -1);
  const after = lastCode === 0 ? start : start + String.fromCharCode(lastCode - 1) + PADDING;
  const stem = prefix.replace(/\xff+$/, '');
  const stemEnd = stem.charCodeAt(stem.length - 1) + 1;
  const through = stem === '' ? null : stem.slice(0, -1) + String.fromCharCode(stemEnd);
  return { after, through } as KeyInterval;
}
