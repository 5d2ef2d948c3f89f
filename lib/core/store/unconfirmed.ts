/**
 * An unconfirmed record is one that salvage has found for a key of a gap, but that may be outdated or
 * deleted. It is kept in the metadata table, where neither reads nor repairs see it. `ringlet recover`
 * restores it if the user accepts the loss of its key. Otherwise, it is removed with the last gap of
 * its partition.
 */
import type { PartitionId, RecordKey } from '../base/address.ts';
import { ByteReader, ByteWriter, copyBytes } from '../base/bytes.ts';
import { coversKey, entriesWithPrefix, filledMarkOf, readGaps, type StoredGap } from './gaps.ts';
import { CORRUPT, type PartitionStore, type RecordSpace } from './partition-store.ts';

const UNCONFIRMED_PREFIX = 'unconfirmed:';

/** Returns the metadata row that holds all versions that were found of a key. */
export function unconfirmedEntry(
  key: RecordKey,
  versions: readonly Uint8Array[],
): { key: RecordKey; record: Uint8Array } {
  const writer = new ByteWriter(64);
  for (const version of versions) writer.blob(version);
  return { key: (UNCONFIRMED_PREFIX + key) as RecordKey, record: writer.take() };
}

export function* readUnconfirmed(
  notes: Pick<RecordSpace, 'entries'>,
  partition: PartitionId,
): Generator<[key: RecordKey, versions: Uint8Array[]]> {
  for (const { key, record } of entriesWithPrefix(notes, partition, UNCONFIRMED_PREFIX)) {
    if (record === CORRUPT) continue;
    const versions: Uint8Array[] = [];
    for (const reader = new ByteReader(copyBytes(record)); !reader.isAtEnd; )
      versions.push(reader.blob());
    yield [key.slice(UNCONFIRMED_PREFIX.length) as RecordKey, versions];
  }
}

/** Lists a store's unconfirmed records, except those of keys that were overwritten or repaired since. */
export function* unconfirmedOf({
  notes,
}: PartitionStore): Generator<{ partition: PartitionId; key: RecordKey; versions: Uint8Array[] }> {
  for (const [partition, gaps] of Map.groupBy(readGaps(notes), (gap) => gap.partition)) {
    for (const [key, versions] of readUnconfirmed(notes, partition)) {
      const isOpen = (gap: StoredGap) =>
        coversKey(gap, key) && notes.get(partition, filledMarkOf(gap, key)) === null;
      if (gaps.some(isOpen)) yield { partition, key, versions };
    }
  }
}

/** Returns `false` if the disk is full. */
export function removeUnconfirmed(
  notes: Pick<RecordSpace, 'entries' | 'remove'>,
  partition: PartitionId,
): boolean {
  for (const { key } of entriesWithPrefix(notes, partition, UNCONFIRMED_PREFIX))
    if (!notes.remove(partition, key)) return false;
  return true;
}
