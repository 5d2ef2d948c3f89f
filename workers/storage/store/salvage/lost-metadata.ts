/**
 * Infers from their fingerprints what the lost rows of the metadata table were. A node relearns most of
 * its metadata, but it must not forget an earlier gap, or that its records may be outdated.
 */
import type { RecordKey } from '../../../../lib/core/base/address.ts';
import { EPOCH, EPOCHS } from '../../../../lib/core/store/epoch-keys.ts';
import { GAP_PREFIX, type Gap, UNREPLICATED_KEY } from '../../../../lib/core/store/gaps.ts';
import { keyFingerprint } from '../../../../lib/core/store/key-hash.ts';
import { keyspaceIdOf } from '../../../../lib/core/store/keyspace-id.ts';
import { LOSS_REPORT_KEY } from '../loss-report.ts';
import { REPORT_KEY } from './salvage-report.ts';

/** The key of the saved record count, which salvage invalidates. */
export const RECORD_COUNT_KEY = 'size' as RecordKey;

export const SUSPECT_KEY = 'doubted' as RecordKey;

/** The keys of flags, which can be restored without their values. */
const partitionFlags = [SUSPECT_KEY, 'missed', UNREPLICATED_KEY];
const nodeFlags = ['behind', 'unsure'];

/** The keys of rows that a node can do without. A row that is not listed counts as a possible gap. */
const partitionKeys = [EPOCH, EPOCHS, 'floor'];
const nodeKeys = [
  'ring',
  'scrub',
  'snapshot',
  'spent',
  RECORD_COUNT_KEY,
  REPORT_KEY,
  LOSS_REPORT_KEY,
];

/** The shutdown snapshot has one row for this many partitions. */
const SNAPSHOT_CHUNK_COUNT = 64;

/** @param lost A range of the metadata table. */
export function lostFlags(lost: Gap): RecordKey[] {
  return keysIn(lost, [...partitionFlags, ...(lost.partition === 0 ? nodeFlags : [])]);
}

/** Returns true if a lost range of the metadata table may have contained a gap. */
export function mayHaveHeldGap(lost: Gap, partitionCount: number): boolean {
  const { partition, from, to, fingerprints } = lost;
  if (from.slice(0, GAP_PREFIX.length) > GAP_PREFIX || (to !== null && to <= GAP_PREFIX))
    return false;
  if (fingerprints === null) return true;
  const known = [...partitionKeys];
  if (partition === 0) {
    known.push(...nodeKeys);
    for (let first = 0; first < partitionCount; first += SNAPSHOT_CHUNK_COUNT)
      known.push(`snapshot ${first}`);
  }
  return keysIn(lost, known).length + lostFlags(lost).length < fingerprints.length;
}

export function keysIn(
  { partition, from, to, fingerprints }: Gap,
  keys: readonly string[],
): RecordKey[] {
  const keyspaceId = keyspaceIdOf('notes', partition);
  return (keys as RecordKey[]).filter(
    (key) =>
      from <= key &&
      (to === null || key < to) &&
      fingerprints?.includes(keyFingerprint(keyspaceId, key)),
  );
}
