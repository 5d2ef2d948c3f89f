/**
 * Decides which records a simulated store keeps apart from their keys. The real store does this
 * with large records. The simulator picks about half of all records, whatever their size, because
 * a node must handle both outlines and complete records.
 */

import type { RecordKey } from '../../../core/base/address.ts';
import { recordDigest } from '../../../core/store/digest.ts';
import type { Gap } from '../../../core/store/gaps.ts';
import { outlineOf } from '../../../core/store/outline.ts';
import type { OutlineEntry } from '../../../core/store/partition-store.ts';

/** Returns what the key row of an intact record holds: its outline, or the complete record. */
export function keyRowOf(key: RecordKey, record: Uint8Array): OutlineEntry {
  const { high, low } = recordDigest(key, record);
  if (low % 2 === 0) return { key, record };
  return { key, record: outlineOf(record).slice(), complete: { high, low, size: record.length } };
}

export function hasSeparateValue(key: RecordKey, record: Uint8Array): boolean {
  return keyRowOf(key, record).complete !== undefined;
}

/** Returns what is known about a record after its separate value is lost. */
export function versionOf(key: RecordKey, record: Uint8Array): Gap['version'] {
  return { digest: recordDigest(key, record), outline: outlineOf(record).slice() };
}
