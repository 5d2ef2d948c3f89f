/**
 * A position is a string that sorts like a row of a store file, in either order of the record table.
 * It consists of the ID of the row's run (`workers/storage/store/tables/key-run.ts`), its key, and its keyspace ID.
 */
import { keyAfter, type PartitionId, type RecordKey } from '../../../../lib/core/base/address.ts';
import type { Gap } from '../../../../lib/core/store/gaps.ts';
import { hashOfKey } from '../../../../lib/core/store/key-hash.ts';
import {
  type KeyspaceId,
  PARTITION_COUNT_MAX,
  partitionOfKeyspace,
} from '../../../../lib/core/store/keyspace-id.ts';

/** The column by which a file's records are sorted first. It is the partition in formats 6 to 9. */
export type RecordOrder = 'key' | 'partition';

const ID_LENGTH = 3;

/** This sorts before any continuation of a key, because the zero bytes of keys are escaped. */
const KEY_END = '\0\0';
const ESCAPED_ZERO = '\0\x01';

const FINGERPRINT_COUNT = 2 ** 16;

/** Returns true if a keyspace is in the run that has the records of all partitions. */
export function isInSharedRun(order: RecordOrder, keyspaceId: number): boolean {
  return order === 'key' && keyspaceId < PARTITION_COUNT_MAX;
}

export function positionOf(order: RecordOrder, keyspaceId: number, key: string): string {
  return encode(isInSharedRun(order, keyspaceId) ? 0 : keyspaceId, key, keyspaceId);
}

/** Returns the lowest position of a key in a run. */
export function boundOf(runId: number, key = ''): string {
  return encode(runId, key, 0);
}

function encode(runId: number, key: string, keyspaceId: number): string {
  return encodeId(runId) + key.replaceAll('\0', ESCAPED_ZERO) + KEY_END + encodeId(keyspaceId);
}

function encodeId(id: number): string {
  return String.fromCharCode(id >>> 16, (id >>> 8) & 255, id & 255);
}

function idAt(position: string, start: number): KeyspaceId {
  const high = (position.charCodeAt(start) << 16) | (position.charCodeAt(start + 1) << 8);
  return (high | position.charCodeAt(start + 2)) as KeyspaceId;
}

export function runAt(position: string): KeyspaceId {
  return idAt(position, 0);
}

export function keyspaceAt(position: string): KeyspaceId {
  return idAt(position, position.length - ID_LENGTH);
}

export function keyAt(position: string): RecordKey {
  const escaped = position.slice(ID_LENGTH, -KEY_END.length - ID_LENGTH);
  return escaped.replaceAll(ESCAPED_ZERO, '\0') as RecordKey;
}

/** Returns the first position after the given one. */
export function successorOf(position: string): string {
  return position.slice(0, -ID_LENGTH) + encodeId(keyspaceAt(position) + 1);
}

/** A tag combines what the manifest lists for a row: its partition and its fingerprint. */
export function tagOf(partition: number, keyHash: number): number {
  return partition * FINGERPRINT_COUNT + (keyHash & (FINGERPRINT_COUNT - 1));
}

export function tagAt(position: string): number {
  const keyspaceId = keyspaceAt(position);
  return tagOf(partitionOfKeyspace(keyspaceId), hashOfKey(keyspaceId, keyAt(position)));
}

/** The positions from `from` up to, but excluding, `to`. */
export interface KeyRange {
  readonly from: string;
  readonly to: string;
  /** The tags of the rows in question, in the order of the rows, or `null` if they are unknown. */
  readonly tags: readonly number[] | null;
}

/** Returns the keys of a range of one table, for each partition that may have rows in it. */
export function splitByPartition(
  order: RecordOrder,
  { from, to, tags }: KeyRange,
  partitionCount: number,
): Gap[] {
  const isShared = isInSharedRun(order, runAt(from));
  const first = partitionOfKeyspace(runAt(from));
  const firstKeyspace = runAt(from) - first;
  const lists = new Map<number, string | null>();
  if (tags === null) {
    const end = Math.min(partitionCount, isShared ? Infinity : runAt(to) - firstKeyspace + 1);
    for (let partition: number = first; partition < end; partition++) lists.set(partition, null);
  }
  for (const tag of tags ?? []) {
    const partition = Math.floor(tag / FINGERPRINT_COUNT);
    const fingerprint = String.fromCharCode(tag % FINGERPRINT_COUNT);
    lists.set(partition, (lists.get(partition) ?? '') + fingerprint);
  }
  return [...lists].flatMap(([partition, fingerprints]) => {
    const keyspaceId = firstKeyspace + partition;
    const firstKeyFrom = (bound: string): RecordKey | null => {
      if (runAt(bound) !== (isShared ? 0 : keyspaceId)) return null;
      return keyspaceId < keyspaceAt(bound) ? keyAfter(keyAt(bound)) : keyAt(bound);
    };
    const keys = { from: firstKeyFrom(from) ?? ('' as RecordKey), to: firstKeyFrom(to) };
    if (keys.to !== null && keys.to <= keys.from) return [];
    return { partition: partition as PartitionId, ...keys, fingerprints, version: null };
  });
}

/** Returns true if a column of a possibly corrupt row is an integer from 0 to `end - 1`. */
export function isIndexBelow(column: unknown, end: number): column is number {
  return typeof column === 'number' && Number.isInteger(column) && column >= 0 && column < end;
}
