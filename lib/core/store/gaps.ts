/**
 * A gap describes the records that salvage could not read from a corrupt store. Outside its gaps, a
 * salvaged store has exactly what it had before. Gaps are stored in the metadata table of their
 * partition, so they appear atomically with the salvaged records. A node also adds gaps for records that
 * have reverted to older versions (`actors/replica/stale-keys.ts`).
 *
 * Invariant: a gap that is itself corrupt covers its entire partition.
 */
import type { PartitionId, RecordKey } from '../base/address.ts';
import {
  ByteReader,
  ByteWriter,
  binaryStringOf,
  copyBytes,
  MalformedError,
} from '../base/bytes.ts';
import { vectorOf } from '../clock/version-set.ts';
import { descends } from '../clock/version-vector.ts';
import { type Digest, digestBytes } from './digest.ts';
import { keyFingerprint } from './key-hash.ts';
import { CORRUPT, type RecordSpace, type StoreEntry } from './partition-store.ts';

export interface Gap {
  readonly partition: PartitionId;
  /** The first key that may be missing. The empty key is the start of the partition. */
  readonly from: RecordKey;
  /** The first key beyond the gap, or `null` for the end of the partition. */
  readonly to: RecordKey | null;
  /**
   * The manifest's fingerprints of the missing keys, one character each. Other keys of the interval
   * are not affected. If this is `null`, any key of the interval may be missing or outdated.
   */
  readonly fingerprints: string | null;
  /** The version of the record if the gap is a single key that has lost only its value. */
  readonly version: { readonly digest: Digest; readonly outline: Uint8Array } | null;
}

export interface StoredGap extends Gap {
  /** The key of the gap's row in the metadata table. */
  readonly id: RecordKey;
}

/**
 * The prefixes of the metadata rows of gaps, and of the rows that mark a key of a gap as filled. A key
 * is filled once a client has overwritten or deleted it.
 */
export const GAP_PREFIX = 'gap:';
const FILLED_PREFIX = 'filled-';
const PAGE_COUNT = 256;

/** The metadata row of partition 0 that makes a node treat all its partitions as behind. */
export const behindEntry = { key: 'behind' as RecordKey, record: new Uint8Array([1]) } as const;
/** The value of that row if the cause is amnesia. */
export const AMNESIA: Uint8Array = new Uint8Array([2]);

/** True if a row of the metadata table records that the node has amnesia, or may have recorded it. */
export function isAmnesiaEntry({ key, record }: StoreEntry): boolean {
  return key === behindEntry.key && (record === CORRUPT || record[0] === AMNESIA[0]);
}

/**
 * The prefix of the metadata keys that mark records as written after a data loss was detected.
 * Marked records are kept when the older records are discarded. All other metadata keys are words,
 * so they sort after this prefix.
 */
export const WRITTEN_PREFIX = '+';

/**
 * The metadata row of a partition that has held a record with a replication factor of 1, although the
 * cluster's default is higher. If a gap takes all such records, nothing else shows that they existed.
 * A key that no peer has proves no loss, because its write may never have been acknowledged.
 */
export const UNREPLICATED_KEY = 'unreplicated' as RecordKey;

export function isSingleKey({ from, to }: Pick<Gap, 'from' | 'to'>): boolean {
  return to === `${from}\0`;
}

export function entirePartitionGap(partition: PartitionId): Gap {
  return { partition, from: '' as RecordKey, to: null, fingerprints: null, version: null };
}

export function encodeGap({ from, to, fingerprints, version }: Gap): Uint8Array {
  const writer = new ByteWriter(64);
  writer.binaryString(from);
  // No gap ends at the empty key, so that key stands for the end of the partition.
  writer.binaryString(to ?? '');
  writer.varint(fingerprints === null ? 0 : fingerprints.length + 1);
  for (const unit of fingerprints?.split('') ?? []) writer.uint16(unit.charCodeAt(0));
  writer.optionalBlob(version?.outline ?? null);
  if (version !== null) {
    writer.uint32(version.digest.high);
    writer.uint32(version.digest.low);
  }
  return writer.take();
}

export function decodeGap(partition: PartitionId, record: StoreEntry['record']): Gap {
  if (record === CORRUPT) return entirePartitionGap(partition);
  try {
    const reader = new ByteReader(record);
    const from = reader.binaryString() as RecordKey;
    const to = (reader.binaryString() as RecordKey) || null;
    const count = reader.varint() - 1;
    let fingerprints = count < 0 ? null : '';
    for (let index = 0; index < count; index++)
      fingerprints += String.fromCharCode(reader.uint16());
    const outline = reader.optionalBlob();
    const version = outline && {
      outline: copyBytes(outline),
      digest: { high: reader.uint32(), low: reader.uint32() },
    };
    return { partition, from, to, fingerprints, version };
  } catch (error) {
    if (error instanceof MalformedError) return entirePartitionGap(partition);
    throw error;
  }
}

/**
 * Returns the row that records a gap in the metadata table of its partition.
 * @param salvageId A number that differs between salvages of a store, such as its new incarnation.
 * It keeps the filled keys of an earlier, equal gap from applying to this one.
 */
export function gapEntry(gap: Gap, salvageId: number): { key: RecordKey; record: Uint8Array } {
  const record = encodeGap(gap);
  const hash = binaryStringOf(digestBytes(String(salvageId) as RecordKey, record));
  return { key: (GAP_PREFIX + hash) as RecordKey, record };
}

/**
 * Stores the row of {@link gapEntry}.
 * @returns `null` if the disk is full
 */
export function writeGap(
  notes: Pick<RecordSpace, 'put'>,
  gap: Gap,
  salvageId: number,
): StoredGap | null {
  const { key, record } = gapEntry(gap, salvageId);
  return notes.put(gap.partition, key, record) ? { ...gap, id: key } : null;
}

/** Returns the gap that a row of the metadata table describes, or `null` for any other row. */
export function gapOfEntry(partition: PartitionId, { key, record }: StoreEntry): StoredGap | null {
  return key.startsWith(GAP_PREFIX) ? { ...decodeGap(partition, record), id: key } : null;
}

export function readGaps(notes: Pick<RecordSpace, 'entries' | 'nextPartition'>): StoredGap[] {
  const gaps: StoredGap[] = [];
  let partition = notes.nextPartition(null);
  for (; partition !== null; partition = notes.nextPartition(partition)) {
    for (const entry of entriesWithPrefix(notes, partition, GAP_PREFIX)) {
      gaps.push(gapOfEntry(partition, entry)!);
    }
  }
  return gaps;
}

/**
 * Removes a gap and the marks of its filled keys.
 * @returns `false` if the disk is full
 */
export function removeGap(
  notes: Pick<RecordSpace, 'entries' | 'remove'>,
  { partition, id }: StoredGap,
): boolean {
  for (const { key } of entriesWithPrefix(notes, partition, FILLED_PREFIX + id)) {
    if (!notes.remove(partition, key)) return false;
  }
  return notes.remove(partition, id);
}

/** Returns the key of the metadata row whose presence exempts a filled key from a gap. */
export function filledMarkOf({ id }: StoredGap, key: RecordKey): RecordKey {
  return (FILLED_PREFIX + id + key) as RecordKey;
}

export function* filledKeysOf(
  notes: Pick<RecordSpace, 'entries'>,
  { partition, id }: StoredGap,
): Generator<RecordKey> {
  const prefix = FILLED_PREFIX + id;
  for (const { key } of entriesWithPrefix(notes, partition, prefix))
    yield key.slice(prefix.length) as RecordKey;
}

export function* entriesWithPrefix(
  notes: Pick<RecordSpace, 'entries'>,
  partition: PartitionId,
  prefix: string,
): Generator<StoreEntry> {
  let after = prefix as RecordKey;
  // The first page has one row, because there is usually no match, and other rows can be large.
  for (let count = 1; ; count = PAGE_COUNT) {
    const page = notes.entries(partition, after, count);
    for (const entry of page) {
      if (!entry.key.startsWith(prefix)) return;
      yield entry;
    }
    if (page.length < count) return;
    after = page.at(-1)!.key;
  }
}

/** True if a gap may have contained a key of its partition. Filled keys are not considered. */
export function coversKey({ partition, from, to, fingerprints }: Gap, key: RecordKey): boolean {
  if (key < from || (to !== null && key >= to)) return false;
  return fingerprints === null || fingerprints.includes(keyFingerprint(partition, key));
}

/** True if a surviving record, or its outline, includes the version that a gap has lost. */
export function isVersionCovered(
  { version }: Pick<Gap, 'version'>,
  record: Uint8Array | null,
): boolean {
  return (
    version !== null && record !== null && descends(vectorOf(record), vectorOf(version.outline))
  );
}

/** Returns the keys that two gaps of a partition have in common, or `null` if there are none. */
export function intersectGaps(a: Gap, b: Gap): Gap | null {
  const from = a.from > b.from ? a.from : b.from;
  const to = a.to === null || (b.to !== null && b.to < a.to) ? b.to : a.to;
  if (to !== null && from >= to) return null;
  let fingerprints = a.fingerprints ?? b.fingerprints;
  if (a.fingerprints !== null && b.fingerprints !== null) {
    const others = new Set(b.fingerprints.split(''));
    fingerprints = a.fingerprints
      .split('')
      .filter((unit) => others.has(unit))
      .join('');
  }
  const common = {
    partition: a.partition,
    from,
    to,
    fingerprints,
    version: a.version ?? b.version,
  };
  const isEmpty = fingerprints === '' || (isSingleKey(common) && !coversKey(common, from));
  return isEmpty ? null : common;
}

/**
 * Returns the keys of a partition whose latest write may be lost, because a write quorum of its
 * replica nodes have them in a gap. The results can overlap.
 *
 * @param gapsByReplica The gaps of each replica node in the partition, without those for which
 * {@link isVersionCovered} holds. A node that has lost its store has an {@link entirePartitionGap}.
 * @param writeQuorum @default a majority of the replica nodes
 */
export function lostGaps(
  gapsByReplica: readonly (readonly Gap[])[],
  writeQuorum: number = (gapsByReplica.length >>> 1) + 1,
): Gap[] {
  // The entry at index i has the keys that at least i + 1 of the replicas so far have lost.
  const levels = Array.from({ length: writeQuorum }, () => new Map<string, Gap>());
  for (const gaps of gapsByReplica) {
    for (let level = writeQuorum - 1; level >= 0; level--) {
      const found =
        level === 0
          ? gaps
          : [...levels[level - 1]!.values()].flatMap((a) =>
              gaps.flatMap((b) => intersectGaps(a, b) ?? []),
            );
      for (const gap of found) levels[level]!.set(binaryStringOf(encodeGap(gap)), gap);
    }
  }
  return [...levels.at(-1)!.values()];
}
