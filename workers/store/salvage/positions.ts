/** A position combines a keyspace ID and a key into one string, which orders all rows of a store. */
import type { RecordKey } from '../../../lib/core/base/address.ts';
import type { KeyspaceId } from '../../../lib/core/store/keyspace-id.ts';

export function positionOf(keyspaceId: number, key = ''): string {
  return String.fromCharCode(keyspaceId >>> 16, (keyspaceId >>> 8) & 255, keyspaceId & 255) + key;
}

export function keyspaceAt(position: string): KeyspaceId {
  const high = (position.charCodeAt(0) << 16) | (position.charCodeAt(1) << 8);
  return (high | position.charCodeAt(2)) as KeyspaceId;
}

export function keyAt(position: string): RecordKey {
  return position.slice(3) as RecordKey;
}

/** Returns the first position after the given one. */
export function successorOf(position: string): string {
  return `${position}\0`;
}

/** The positions from `from` up to, but excluding, `to`. */
export interface KeyRange {
  readonly from: string;
  readonly to: string;
  /** The fingerprints of the keys in question, in key order, or `null` if they are unknown. */
  readonly fingerprints: string | null;
}

/** Returns true if a column of a possibly corrupt row is an integer from 0 to `end - 1`. */
export function isIndexBelow(column: unknown, end: number): column is number {
  return typeof column === 'number' && Number.isInteger(column) && column >= 0 && column < end;
}
