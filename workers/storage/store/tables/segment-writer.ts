/**
 * Applies the changes of a flush to the rows of a run and to its manifest, one segment at a time.
 *
 * Invariants:
 * 1. The fingerprints of unchanged keys are copied from the manifest, so a hidden row stays listed.
 * 2. A key is added or removed only between neighbors that are verified against the manifest. Its
 *    fingerprint therefore never lands on the wrong side of a hidden row, which would mislead salvage.
 *    The exception is the removal of a row whose fingerprint is unique, and so gives its position.
 */
import type { RecordKey } from '../../../../lib/core/base/address.ts';
import { NO_BYTES } from '../../../../lib/core/base/bytes.ts';
import { type KeyspaceId, partitionOfKeyspace } from '../../../../lib/core/store/keyspace-id.ts';
import { CORRUPT, type StoreEntry } from '../../../../lib/core/store/partition-store.ts';
import { isRemoval } from '../../../../lib/core/store/removal-marker.ts';
import { indexOfKey, listsAt, type Segment } from './key-manifest.ts';
import { hashOfKey, INLINE_BYTES_MAX, type KeyRow, type NewRow, remainsOfRow } from './key-row.ts';
import { type KeyRun, SEGMENT_COUNT_MAX } from './key-run.ts';
import type { KeyTable } from './key-table.ts';
import type { ListedRow } from './packed-rows.ts';
import type { ValueTable } from './value-table.ts';

/** A record to write. It is `REMOVAL` to remove the key, or `CORRUPT` to keep it as corrupt. */
export interface TableChange extends StoreEntry {
  readonly keyspaceId: KeyspaceId;
  /** The remaining bytes of the column `sealed` of a `CORRUPT` record. */
  readonly remains?: Uint8Array;
}

/** Searching for one key costs as much as reading this many keys of a segment. */
const SEARCH_COST_COUNT = 10;

/** The position of a change in its segment, and the row that it replaces. */
interface Place {
  readonly index: number;
  readonly old: KeyRow | null;
}

/** The rows of new keys whose records are already in the value table. */
type AppendedRows = ReadonlyMap<TableChange, NewRow>;

/** @param changes Changes of distinct keys of the run, in the order of their rows. */
export function writeSorted(
  run: KeyRun,
  changes: readonly TableChange[],
  values: ValueTable,
): void {
  const appended = appendValues(run, changes, values);
  for (let start = 0, end = 0; start < changes.length; start = end) {
    const segment = run.at(changes[start]!.key);
    while (end < changes.length && changes[end]!.key < segment.to) end++;
    writeSegment(run, segment, changes.slice(start, end), values, appended);
  }
}

/**
 * Appends the large records of the keys that are certainly new. The value table groups them by
 * partition, and a single segment often receives too few of them to fill a page for each.
 */
function appendValues(
  run: KeyRun,
  changes: readonly TableChange[],
  values: ValueTable,
): AppendedRows {
  const rows = new Map<TableChange, NewRow>();
  let segment: Segment | null = null;
  for (const change of changes) {
    const { keyspaceId, key, record } = change;
    if (record === CORRUPT || record.length <= INLINE_BYTES_MAX) continue;
    if (segment === null || key >= segment.to) segment = run.at(key);
    const keyHash = hashOfKey(keyspaceId, key);
    if (indexOfKey(segment, partitionOfKeyspace(keyspaceId), keyHash) < 0)
      rows.set(change, { keyspaceId, key, keyHash, record, valueId: 0 });
  }
  values.insert([...rows.values()]);
  return rows;
}

function writeSegment(
  run: KeyRun,
  segment: Segment,
  changes: readonly TableChange[],
  values: ValueTable,
  appended: AppendedRows,
): void {
  const rest = changes.some(removes) ? removeUnique(run, segment, changes) : changes;
  // The removals may have merged the segment with its neighbor.
  if (rest.length > 0)
    writeVerified(run, rest === changes ? segment : run.at(rest[0]!.key), rest, values, appended);
}

/**
 * Removes small records without reading their segment, which a handover would otherwise do for the
 * entire table. It stops at the first large record, because the neighboring ones are probably large too.
 * @returns the remaining changes
 */
function removeUnique(
  run: KeyRun,
  segment: Segment,
  changes: readonly TableChange[],
): readonly TableChange[] {
  const list = { fingerprints: '', partitions: '' };
  let keptEnd = 0;
  let isInline = true;
  const rest = changes.filter((change) => {
    if (!isInline || !removes(change)) return true;
    const { keyspaceId, key } = change;
    const partition = partitionOfKeyspace(keyspaceId);
    const keyHash = hashOfKey(keyspaceId, key);
    const index = indexOfKey(segment, partition, keyHash);
    if (index < keptEnd || indexOfKey(segment, partition, keyHash, index + 1) >= 0) return true;
    isInline = run.table.removeInline(keyspaceId, key);
    if (!isInline) return true;
    list.fingerprints += segment.fingerprints.slice(keptEnd, index);
    list.partitions += segment.partitions.slice(keptEnd, index);
    keptEnd = index + 1;
    return false;
  });
  if (keptEnd === 0) return changes;
  list.fingerprints += segment.fingerprints.slice(keptEnd);
  list.partitions += segment.partitions.slice(keptEnd);
  run.replace(segment, list, null);
  return rest;
}

function writeVerified(
  run: KeyRun,
  segment: Segment,
  changes: readonly TableChange[],
  values: ValueTable,
  appended: AppendedRows,
): void {
  const searched = searchPlaces(run, segment, changes);
  const rows = searched === null ? run.readSegment(segment) : null;
  const keys: RecordKey[] | null = rows && [];
  const added: NewRow[] = [];
  const list = { fingerprints: '', partitions: '' };
  let keptEnd = 0;
  const keepUpTo = (end: number): void => {
    list.fingerprints += segment.fingerprints.slice(keptEnd, end);
    list.partitions += segment.partitions.slice(keptEnd, end);
    if (rows !== null) for (let at = keptEnd; at < end; at++) keys!.push(rows[at]!.key);
    keptEnd = end;
  };
  let haveKeysChanged = false;
  for (let next = 0, start = 0; next < changes.length; next++) {
    const change = changes[next]!;
    const { keyspaceId, key, record } = change;
    const { index, old } = searched?.[next] ?? placeAmong(rows!, change, start);
    start = index;
    const row = appended.get(change);
    const keyHash = (old ?? row)?.keyHash ?? hashOfKey(keyspaceId, key);
    const isKept = !removes(change);
    if (old === null && !isKept) continue;
    if (old !== null || record === CORRUPT) replaceRow(run.table, values, change, old);
    else added.push(row ?? { keyspaceId, key, keyHash, record, valueId: 0 });
    if (old !== null && isKept) continue;
    haveKeysChanged = true;
    if (index > keptEnd) keepUpTo(index);
    if (isKept) {
      list.fingerprints += String.fromCharCode(keyHash & 0xffff);
      list.partitions += String.fromCharCode(partitionOfKeyspace(keyspaceId));
      keys?.push(key);
    } else keptEnd++;
  }
  if (!haveKeysChanged) return;
  values.insert(
    added.filter(({ record, valueId }) => valueId === 0 && record.length > INLINE_BYTES_MAX),
  );
  run.table.insert(added);
  keepUpTo(segment.fingerprints.length);
  run.replace(segment, list, keys);
}

function removes({ record }: TableChange): boolean {
  return record !== CORRUPT && isRemoval(record);
}

function placeAmong(rows: readonly ListedRow[], change: TableChange, start: number): Place {
  const { key } = change;
  const partition = partitionOfKeyspace(change.keyspaceId);
  let index = start;
  while (index < rows.length && rows[index]!.key < key) index++;
  for (; index < rows.length && rows[index]!.key === key; index++) {
    if (rows[index]!.partition === partition) return { index, old: rows[index]! };
    if (rows[index]!.partition > partition) break;
  }
  return { index, old: null };
}

/** Finds the places of a few changes without reading their segment. Returns `null` if it must be read. */
function searchPlaces(
  run: KeyRun,
  segment: Segment,
  changes: readonly TableChange[],
): Place[] | null {
  let count = segment.fingerprints.length;
  if (changes.length * SEARCH_COST_COUNT > count) return null;
  const places: Place[] = [];
  for (const change of changes) {
    const place = searchPlace(run, segment, change);
    // A split needs the keys of the segment.
    if (place === null || (place.old === null && ++count > SEGMENT_COUNT_MAX)) return null;
    places.push(place);
  }
  return places;
}

/** Returns `null` unless a key and its neighbors match the segment at exactly one position. */
function searchPlace(run: KeyRun, segment: Segment, change: TableChange): Place | null {
  const { keyspaceId, key } = change;
  const keyHash = hashOfKey(keyspaceId, key);
  const listedIndex = indexOfKey(segment, partitionOfKeyspace(keyspaceId), keyHash);
  if (listedIndex >= 0 && !removes(change)) {
    // An update leaves the manifest unchanged, so its exact position does not matter.
    const old = run.table.getRow(keyspaceId, key);
    return old && { index: listedIndex, old };
  }
  const rows = run.table
    .readKeysAround(run.partition, key, listedIndex < 0 ? 2 : 3)
    .filter((row) => row.key >= segment.from && row.key < segment.to);
  if (rows.length === 0) return null;
  const first = rows[0]!;
  const start = indexOfKey(segment, first.partition, first.keyHash);
  const isVerified =
    rows.every((row, index) => listsAt(segment, start + index, row)) &&
    indexOfKey(segment, first.partition, first.keyHash, start + 1) < 0 &&
    (first.key < key || start === 0) &&
    (rows.at(-1)!.key > key || start + rows.length === segment.fingerprints.length);
  if (!isVerified) return null;
  const { index, old } = placeAmong(rows, change, 0);
  return { index: start + index, old };
}

/** Overwrites or removes a row, or stores a corrupt one. */
function replaceRow(
  table: KeyTable,
  values: ValueTable,
  { keyspaceId, key, record, remains = NO_BYTES }: TableChange,
  old: KeyRow | null,
): void {
  const hasOldValue = old !== null && old.valueId !== 0;
  const hasValue = record !== CORRUPT && record.length > INLINE_BYTES_MAX;
  if (hasOldValue && !hasValue) values.remove(old);
  if (record === CORRUPT) {
    const keyHash = hashOfKey(keyspaceId, key);
    const stub = { keyspaceId, key, keyHash, record: NO_BYTES, valueId: 0 };
    // If only the value was corrupt, the row must again refer to a value that fails its checksum.
    if (remainsOfRow(keyspaceId, key, remains).version !== null) values.insert([stub]);
    return table.putSealed(keyspaceId, key, stub.valueId, remains);
  }
  if (isRemoval(record)) return table.remove(keyspaceId, key);
  const row = { keyspaceId, key, keyHash: old!.keyHash, record, valueId: 0 };
  if (hasValue && hasOldValue) {
    values.update(old, record);
    row.valueId = old.valueId;
  } else if (hasValue) values.insert([row]);
  table.update(row);
}
