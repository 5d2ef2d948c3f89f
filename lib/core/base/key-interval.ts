/** Intervals of the record keys in a partition. */
import type { RecordKey } from './address.ts';

/** The keys after `after`, up to and including `through`. `null` means no limit on that side. */
export interface KeyInterval {
  readonly after: RecordKey | null;
  readonly through: RecordKey | null;
}

export const wholePartition: KeyInterval = Object.freeze({ after: null, through: null });

/**
 * Stands for the greatest key of a prefix. A key with more bytes 255 in a row after the prefix
 * would be greater.
 */
const PADDING = '\xff'.repeat(16);

/**
 * An interval with all keys that begin with a prefix. It may hold a few others, such as keys with
 * 16 bytes 255 in a row, which are then compared too.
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
