/**
 * The key manifest, which lists a 16-bit fingerprint of each stored key, in key order.
 *
 * SQLite has no page checksums. If a page header or a key is corrupt, a query can omit rows without
 * an error, and a row's own checksum cannot reveal that. The manifest is an independent witness:
 * every scan is compared with it, and so is every lookup that finds nothing. It also proves that
 * most new keys are absent without reading a page.
 *
 * The keys of a keyspace are divided into segments, each of which is one row of the table
 * `manifest`. The segments of a keyspace are loaded when they are first needed, and take about three
 * bytes of memory for each key.
 *
 * Invariants:
 * 1. The manifest changes in the same transaction as the key tables.
 * 2. The first segment of a keyspace starts at the empty key, and each ends where the next starts.
 *    The checksum of a segment covers both bounds, so a missing segment is detected.
 * 3. No stored segment is empty.
 */
import { crc32 } from 'node:zlib';
import type Database from 'better-sqlite3';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import { upperBound } from '../../../lib/core/base/search.ts';
import type { KeyspaceId } from '../../../lib/core/store/keyspace-id.ts';
import { RowOrderError } from '../store-errors.ts';
import { hashOfKey, type KeyRow } from './key-row.ts';
import { blobOf, prepareLazily } from './statements.ts';

/** The column `sealed` holds a 4-byte checksum, followed by the fingerprints. */
export const createManifestTableSql =
  'CREATE TABLE manifest (keyspace INTEGER NOT NULL, first_key BLOB NOT NULL, ' +
  'sealed BLOB NOT NULL, PRIMARY KEY (keyspace, first_key)) STRICT, WITHOUT ROWID';

/**
 * The maximum number of keys in a segment. A flush reads all key rows of each segment that it
 * changes, so a segment should not span many pages.
 */
const SEGMENT_COUNT_MAX = 128;

/** Neighboring segments are merged once they have no more than this many keys together. */
const MERGED_COUNT_MAX = SEGMENT_COUNT_MAX / 2;

const CHECKSUM_BYTES = 4;
const NO_KEY = '' as RecordKey;

export type HashedKey = Pick<KeyRow, 'key' | 'keyHash'>;

/** Returns a string with one character for each key, which is the low half of its hash. */
export function fingerprintsOf(keys: readonly HashedKey[]): string {
  if (keys.length <= 8 * SEGMENT_COUNT_MAX) {
    return String.fromCharCode(...keys.map(({ keyHash }) => keyHash & 0xffff));
  }
  // JavaScript engines limit the number of arguments in a call.
  const half = keys.length >>> 1;
  return fingerprintsOf(keys.slice(0, half)) + fingerprintsOf(keys.slice(half));
}

/** The segments of one keyspace. A keyspace without keys has one empty segment. */
export class Segments {
  /** The lower bound of each segment. */
  readonly firstKeys: RecordKey[] = [NO_KEY];
  readonly fingerprints: string[] = [''];

  get isEmpty(): boolean {
    return this.fingerprints[0] === '';
  }

  indexOf(key: RecordKey): number {
    return upperBound(this.firstKeys, key) - 1;
  }

  /** Returns false if the key is certainly absent. About one in 700 absent keys gives true. */
  mayHave(key: RecordKey, keyHash: number): boolean {
    return this.fingerprints[this.indexOf(key)]!.includes(String.fromCharCode(keyHash & 0xffff));
  }

  /** Returns true if at least `count` keys certainly lie between two keys, given in either order. */
  hasKeysBetween(one: RecordKey, other: RecordKey, count: number): boolean {
    const [low, high] = one < other ? [one, other] : [other, one];
    const end = this.indexOf(high);
    let leftCount = count;
    for (let index = this.indexOf(low) + 1; index < end && leftCount > 0; index++) {
      leftCount -= this.fingerprints[index]!.length;
    }
    return leftCount <= 0;
  }

  /**
   * Returns true if the keys, in ascending order, are consecutive in the manifest.
   *
   * @param isFirst True if no key may precede them.
   * @param isLast True if no key may follow them.
   */
  areConsecutive(keys: readonly HashedKey[], isFirst: boolean, isLast: boolean): boolean {
    if (keys.length === 0) return this.isEmpty;
    const first = this.indexOf(keys[0]!.key);
    const last = this.indexOf(keys.at(-1)!.key);
    if ((isFirst && first > 0) || (isLast && last < this.firstKeys.length - 1)) return false;
    let listed = this.fingerprints[first]!;
    for (let index = first + 1; index <= last; index++) listed += this.fingerprints[index]!;
    const spareCount = listed.length - keys.length;
    if (spareCount < 0) return false;
    const startMax = isFirst ? 0 : spareCount;
    for (let start = isLast ? spareCount : 0; start <= startMax; start++) {
      if (matchesAt(listed, start, keys)) return true;
    }
    return false;
  }
}

function matchesAt(fingerprints: string, start: number, keys: readonly HashedKey[]): boolean {
  for (let index = 0; index < keys.length; index++) {
    if (fingerprints.charCodeAt(start + index) !== (keys[index]!.keyHash & 0xffff)) return false;
  }
  return true;
}

/** The table `manifest` of an open store file. */
export class KeyManifest {
  private readonly statements: ReturnType<typeof statementsOf>;

  constructor(database: Database.Database) {
    this.statements = statementsOf(database);
  }

  /** @throws {RowOrderError} if a segment is corrupt or missing */
  load(keyspaceId: KeyspaceId): Segments {
    const [bytes, lengths] = this.statements.load().get(keyspaceId) as [Buffer | null, string];
    const segments = new Segments();
    let end = 0;
    const rows = (JSON.parse(lengths) as [number, number][]).map(([keyLength, length], index) => {
      const start = end + keyLength;
      if (bytes === null || length < CHECKSUM_BYTES || start + length > bytes.length)
        throw new RowOrderError();
      segments.firstKeys[index] = bytes.toString('latin1', end, start) as RecordKey;
      end = start + length;
      segments.fingerprints[index] = bytes.toString('utf16le', start + CHECKSUM_BYTES, end);
      return bytes.subarray(start, end);
    });
    const isIntact = rows.every(
      (sealed, index) => sealed.readUInt32LE() === checksumOf(keyspaceId, segments, index, sealed),
    );
    if (!isIntact || segments.firstKeys[0] !== NO_KEY) throw new RowOrderError();
    return segments;
  }

  /** Returns the first keyspace after `after` that has keys, or `null` if there is none. */
  nextKeyspace(after: number): KeyspaceId | null {
    return (this.statements.next().get(after) ?? null) as KeyspaceId | null;
  }

  /** Replaces the keys of a segment, and splits or merges it as needed. Call this in a transaction. */
  replace(
    keyspaceId: KeyspaceId,
    segments: Segments,
    index: number,
    keys: readonly HashedKey[],
  ): void {
    const { firstKeys, fingerprints } = segments;
    const partCount = Math.max(1, Math.ceil(keys.length / SEGMENT_COUNT_MAX));
    const startOf = (part: number) => Math.floor((part * keys.length) / partCount);
    fingerprints[index] = fingerprintsOf(keys.slice(0, startOf(1)));
    for (let part = 1; part < partCount; part++) {
      firstKeys.splice(index + part, 0, keys[startOf(part)]!.key);
      fingerprints.splice(
        index + part,
        0,
        fingerprintsOf(keys.slice(startOf(part), startOf(part + 1))),
      );
    }
    // The first segment is merged with its successor, and any other with its predecessor.
    const left = Math.max(0, index - 1);
    const merged = fingerprints.slice(left, left + 2).join('');
    if (
      firstKeys.length > 1 &&
      (keys.length === 0 || (partCount === 1 && merged.length <= MERGED_COUNT_MAX))
    ) {
      this.statements.remove().run(keyspaceId, blobOf(firstKeys[left + 1]!));
      firstKeys.splice(left + 1, 1);
      fingerprints.splice(left, 2, merged);
      this.write(keyspaceId, segments, left);
    } else if (keys.length === 0) this.statements.remove().run(keyspaceId, blobOf(NO_KEY));
    else
      for (let part = 0; part < partCount; part++) this.write(keyspaceId, segments, index + part);
  }

  private write(keyspaceId: KeyspaceId, segments: Segments, index: number): void {
    const fingerprints = segments.fingerprints[index]!;
    const sealed = Buffer.allocUnsafe(CHECKSUM_BYTES + 2 * fingerprints.length);
    sealed.write(fingerprints, CHECKSUM_BYTES, 'utf16le');
    sealed.writeUInt32LE(checksumOf(keyspaceId, segments, index, sealed));
    this.statements.put().run(keyspaceId, blobOf(segments.firstKeys[index]!), sealed);
  }
}

/**
 * Returns the fingerprints in the column `sealed` of a segment, or `null` if it is corrupt.
 *
 * @param endKey The first key of the next segment, or the empty key if there is none.
 */
export function verifySegment(
  keyspaceId: KeyspaceId,
  firstKey: RecordKey,
  endKey: RecordKey,
  sealed: Buffer,
): string | null {
  const isIntact =
    sealed.length > CHECKSUM_BYTES &&
    sealed.readUInt32LE() === checksumOf(keyspaceId, { firstKeys: [firstKey, endKey] }, 0, sealed);
  return isIntact ? sealed.toString('utf16le', CHECKSUM_BYTES) : null;
}

function checksumOf(
  keyspaceId: KeyspaceId,
  { firstKeys }: Pick<Segments, 'firstKeys'>,
  index: number,
  sealed: Buffer,
): number {
  const bounds = `${firstKeys[index]}\xff${firstKeys[index + 1] ?? ''}` as RecordKey;
  return crc32(sealed.subarray(CHECKSUM_BYTES), hashOfKey(keyspaceId, bounds) >>> 0);
}

function statementsOf(database: Database.Database) {
  const load = `
    SELECT CAST(group_concat(first_key || sealed, '') AS BLOB),
      json_group_array(json_array(octet_length(first_key), octet_length(sealed)))
    FROM (SELECT first_key, sealed FROM manifest WHERE keyspace = +? ORDER BY first_key)`;
  return {
    load: prepareLazily(database, load, 'raw'),
    next: prepareLazily(
      database,
      'SELECT min(keyspace) FROM manifest WHERE keyspace > +?',
      'pluck',
    ),
    put: prepareLazily(
      database,
      'REPLACE INTO manifest (keyspace, first_key, sealed) VALUES (?, ?, ?)',
    ),
    remove: prepareLazily(database, 'DELETE FROM manifest WHERE keyspace = ? AND first_key = ?'),
  };
}
