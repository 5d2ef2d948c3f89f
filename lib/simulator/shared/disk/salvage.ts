/**
 * Simulates the result of salvage: a store that has lost some records, and describes them as gaps.
 *
 * Invariant: every record that is removed is covered by a gap.
 */
import { keyAfter, type PartitionId, type RecordKey } from '../../../core/base/address.ts';
import { EPOCH, EPOCHS } from '../../../core/store/epoch-keys.ts';
import { behindEntry, type Gap, gapEntry } from '../../../core/store/gaps.ts';
import { keyFingerprint } from '../../../core/store/key-hash.ts';
import { CORRUPT } from '../../../core/store/partition-store.ts';
import type { DiskFile } from './disk-file.ts';
import { versionOf } from './separate-values.ts';

/** One partition's part of a key interval that salvage cannot read. */
export interface UnreadableRange {
  /** The ring partition of the records. */
  readonly partition: PartitionId;
  /** The first internal key of the interval. */
  readonly from: RecordKey;
  /** The first key beyond the interval, or `null` for the end of the partition. */
  readonly to: RecordKey | null;
  /** The information about the records that remains readable. */
  readonly known: 'versions' | 'fingerprints' | 'nothing';
  /** True if the partition's GC epoch, dot floor and saved ring are lost too. @default false */
  readonly losesMetadata?: boolean;
}

const METADATA_KEYS = [EPOCH, EPOCHS, 'floor', 'ring'] as RecordKey[];

export function salvageFile(file: DiskFile, ranges: readonly UnreadableRange[]): void {
  const { notes } = file.tables;
  file.checkpoint(0);
  file.isSalvaged = true;
  for (const range of ranges) {
    for (const gap of removeRecords(file, range)) {
      const { key, record } = gapEntry(gap, file.meta.incarnation);
      notes.set(gap.partition, key, record);
    }
    if (range.losesMetadata !== true) continue;
    for (const key of METADATA_KEYS) notes.set(range.partition, key, null);
    notes.set(0 as PartitionId, behindEntry.key, behindEntry.record);
  }
}

function removeRecords(
  { tables }: DiskFile,
  { partition, from, to, known }: UnreadableRange,
): Gap[] {
  const lost = tables.records
    .entries(partition, null, tables.records.count)
    .filter(({ key }) => key >= from && (to === null || key < to));
  for (const { key } of lost) tables.records.set(partition, key, null);
  const gap = { partition, from, to, fingerprints: null, version: null };
  if (known === 'nothing') return [gap];
  if (known === 'fingerprints') {
    const fingerprints = lost.map(({ key }) => keyFingerprint(partition, key)).join('');
    return lost.length === 0 ? [] : [{ ...gap, fingerprints }];
  }
  return lost.map(({ key, record }) => {
    const version = record === CORRUPT ? null : versionOf(key, record);
    return { ...gap, from: key, to: keyAfter(key), version };
  });
}
