/**
 * The key manifest, which lists a 16-bit fingerprint of each stored key, in the order of the rows.
 *
 * SQLite has no page checksums. If a page header or a key is corrupt, a query can omit rows without
 * an error, and a row's own checksum cannot reveal that. The manifest is an independent witness:
 * every scan is compared with it, and so is every lookup that finds nothing. It also proves that
 * most new keys are absent without reading a page.
 *
 * The keys of each run (`key-run.ts`) are divided into segments, each of which is one row of the table
 * `manifest`. Its column `sealed` has these fields for n keys. Only a run with several partitions has
 * the second and the fourth.
 *
 * | bytes   | field                                    |
 * | ------- | ---------------------------------------- |
 * | 4       | checksum                                 |
 * | 1       | size of a partition number, 1 or 2 bytes |
 * | 2n      | fingerprints                             |
 * | n or 2n | partitions                               |
 *
 * Invariants:
 * 1. The manifest changes in the same transaction as the key tables.
 * 2. The first segment of a run starts at the empty key, and each ends where the next starts. The
 *    checksum of a segment covers both bounds, so a missing segment is detected.
 * 3. No stored segment is empty.
 */
import { crc32 } from 'node:zlib';
import type Database from 'better-sqlite3';
import { END_KEY, type PartitionId, type RecordKey } from '../../../../lib/core/base/address.ts';
import type { KeyspaceId } from '../../../../lib/core/store/keyspace-id.ts';
import { RowOrderError } from '../store-errors.ts';
import { hashOfKey } from './key-row.ts';
import type { ListedRow } from './packed-rows.ts';
import { blobOf, NO_KEY, prepareLazily, transientBlobOf } from './statements.ts';

export const createManifestTableSql =
  'CREATE TABLE manifest (keyspace INTEGER NOT NULL, first_key BLOB NOT NULL, ' +
  'sealed BLOB NOT NULL, PRIMARY KEY (keyspace, first_key)) STRICT, WITHOUT ROWID';

/** The number of segments that one query loads, a quarter of which precede the wanted key. */
const LOAD_COUNT = 64;

const CHECKSUM_BYTES = 4;

export interface RunId {
  /** The first keyspace of the run, under which its segments are stored. */
  readonly keyspaceId: KeyspaceId;
  /** The run's only partition, or `null` if it has all partitions of its table. */
  readonly partition: PartitionId | null;
}

/** Consecutive rows, with one character for each in both strings. */
export interface RowList {
  /** The low half of each key's hash. */
  fingerprints: string;
  partitions: string;
}

/** The rows with the keys from `from` up to, but excluding, `to`. The last one ends at `END_KEY`. */
export interface Segment extends RowList {
  readonly from: RecordKey;
  to: RecordKey;
}

export function listsAt(list: RowList, index: number, row: ListedRow): boolean {
  return (
    list.fingerprints.charCodeAt(index) === (row.keyHash & 0xffff) &&
    list.partitions.charCodeAt(index) === row.partition
  );
}

/** Returns the first index from `start` on that may belong to a key, or -1 if there is none. */
export function indexOfKey(list: RowList, partition: number, keyHash: number, start = 0): number {
  const fingerprint = String.fromCharCode(keyHash & 0xffff);
  let index = list.fingerprints.indexOf(fingerprint, start);
  while (index >= 0 && list.partitions.charCodeAt(index) !== partition)
    index = list.fingerprints.indexOf(fingerprint, index + 1);
  return index;
}

/** The table `manifest` of an open store file. */
export class KeyManifest {
  private readonly statements: ReturnType<typeof statementsOf>;
  /** The number of times that segments were read from the file. */
  loadCount = 0;

  constructor(database: Database.Database) {
    this.statements = statementsOf(database);
  }

  /**
   * Reads the segments on both sides of a key.
   *
   * @throws {RowOrderError} if one of them is corrupt or missing
   */
  loadAround(run: RunId, key: RecordKey): Segment[] {
    this.loadCount++;
    const id = run.keyspaceId;
    const [bytes, lengths] = (
      key === END_KEY
        ? this.statements.loadLast().get(id, id)
        : this.statements.load().get(id, id, blobOf(key))
    ) as [Buffer | null, string];
    let end = 0;
    const rows = (JSON.parse(lengths) as [number, number][]).map(([keyLength, length]) => {
      const start = end + keyLength;
      if (bytes === null || start + length > bytes.length) throw new RowOrderError();
      const from = bytes.toString('latin1', end, start) as RecordKey;
      end = start + length;
      return { from, sealed: bytes.subarray(start, end) };
    });
    return rows.slice(0, LOAD_COUNT).map(({ from, sealed }, index) => {
      const segment = decodeSegment(run, from, rows[index + 1]?.from ?? END_KEY, sealed);
      if (segment === null || segment.to <= from) throw new RowOrderError();
      return segment;
    });
  }

  /** Returns the keyspace ID of the first run after `after` that has keys, or `null`. */
  nextKeyspace(after: number): KeyspaceId | null {
    return (this.statements.next().get(after) ?? null) as KeyspaceId | null;
  }

  put(run: RunId, { from, to, fingerprints, partitions }: Segment): void {
    const count = fingerprints.length;
    const width = run.partition !== null ? 0 : /[\u0100-\uffff]/.test(partitions) ? 2 : 1;
    const start = CHECKSUM_BYTES + Math.sign(width);
    const sealed = Buffer.allocUnsafe(start + (2 + width) * count);
    sealed.write(fingerprints, start, 'utf16le');
    if (width > 0) {
      sealed[CHECKSUM_BYTES] = width;
      sealed.write(partitions, start + 2 * count, encodingOf(width));
    }
    sealed.writeUInt32LE(checksumOf(run, from, to, sealed));
    this.statements.put().run(run.keyspaceId, transientBlobOf(from), sealed);
  }

  remove(run: RunId, { from }: Segment): void {
    this.statements.remove().run(run.keyspaceId, blobOf(from));
  }
}

/**
 * Verifies and decodes the column `sealed` of a segment. Returns `null` if it is corrupt.
 *
 * @param to The first key of the run's next segment, or `END_KEY` if there is none.
 */
export function decodeSegment(
  run: RunId,
  from: RecordKey,
  to: RecordKey,
  sealed: Buffer,
): Segment | null {
  if (
    sealed.length <= CHECKSUM_BYTES ||
    sealed.readUInt32LE() !== checksumOf(run, from, to, sealed)
  )
    return null;
  const width = run.partition === null ? sealed[CHECKSUM_BYTES]! : 0;
  const start = CHECKSUM_BYTES + Math.sign(width);
  const count = (sealed.length - start) / (2 + width);
  const fingerprints = sealed.toString('utf16le', start, start + 2 * count);
  const partitions =
    run.partition === null
      ? sealed.toString(encodingOf(width), start + 2 * count)
      : String.fromCharCode(run.partition).repeat(count);
  return { from, to, fingerprints, partitions };
}

function encodingOf(width: number): BufferEncoding {
  return width === 1 ? 'latin1' : 'utf16le';
}

/** The two encodings have different seeds, so that a segment never verifies as the other kind. */
function checksumOf(run: RunId, from: RecordKey, to: RecordKey, sealed: Buffer): number {
  const bounds = `${from}\xff${to === END_KEY ? NO_KEY : to}` as RecordKey;
  const hash = hashOfKey(run.keyspaceId, bounds);
  return crc32(sealed.subarray(CHECKSUM_BYTES), (run.partition === null ? ~hash : hash) >>> 0);
}

function statementsOf(database: Database.Database) {
  // The query reads one more row, whose key is the end of the last segment.
  const load = (condition: string) => `
    SELECT CAST(group_concat(first_key || sealed, '') AS BLOB),
      json_group_array(json_array(octet_length(first_key), octet_length(sealed)))
    FROM (SELECT first_key, sealed FROM manifest WHERE keyspace = +? AND first_key >= coalesce(
        (SELECT first_key FROM manifest WHERE keyspace = +? ${condition}
          ORDER BY first_key DESC LIMIT 1 OFFSET ${LOAD_COUNT / 4}), x'')
      ORDER BY first_key LIMIT ${LOAD_COUNT + 1})`;
  return {
    load: prepareLazily(database, load('AND first_key <= +?'), 'raw'),
    loadLast: prepareLazily(database, load(''), 'raw'),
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
