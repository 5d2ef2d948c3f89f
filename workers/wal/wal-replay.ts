/**
 * Reads the journal of a store: the commits whose records are not in the ordered tables yet.
 *
 * In store files up to format 2 the journal is a table with a row for each commit: a checksum (4
 * bytes), which begins with the number of the row, and then its records, as in
 * `workers/wal/log-file.ts`. When such a file is opened its records go to the ordered tables,
 * and the table is dropped.
 */

import { crc32 } from 'node:zlib';
import type Database from 'better-sqlite3';
import type { RecordKey } from '../../lib/core/base/address.ts';
import type { KeyspaceId } from '../../lib/core/store/keyspace-id.ts';
import {
  type HighWaterMark,
  knownDurableNumber,
  type SessionMeta,
} from '../../lib/core/store/opening.ts';
import { readRecords } from './log-file.ts';
import type { WalRow, WriteAheadLog } from './write-ahead-log.ts';

const CHECKSUM_SIZE = 4;

/** Damaged rows that are listed. Further ones are only counted. */
const LISTED_COUNT_MAX = 20;

/** The content of a journal. */
export interface WalContent {
  readonly rowCount: number;
  readonly bytes: number;
  /** The number of the last commit. */
  readonly lastNumber: number;
  /** Rows that are damaged or missing. */
  readonly damagedCount: number;
  /** The first of these rows. */
  readonly damaged: readonly number[];
}

/**
 * Puts the records of a journal into a buffer. Damaged rows are left out.
 *
 * @param writtenNumber The last commit before the first row.
 * @param onRow Called after each row.
 */
export function replay(
  rows: Iterable<WalRow>,
  writtenNumber: number,
  buffer: { put(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array): void },
  onRow: () => void = () => {},
): WalContent {
  const damaged: number[] = [];
  let [rowCount, bytes, lastNumber, damagedCount] = [0, 0, writtenNumber, 0];
  for (const row of rows) {
    const firstDamaged = lastNumber + 1;
    const endDamaged = row.records === null ? row.commitNumber + 1 : row.commitNumber;
    damagedCount += endDamaged - firstDamaged;
    for (
      let commitNumber = firstDamaged;
      commitNumber < endDamaged && damaged.length < LISTED_COUNT_MAX;
      commitNumber++
    ) {
      damaged.push(commitNumber);
    }
    for (const { keyspaceId, key, record } of row.records ?? [])
      buffer.put(keyspaceId, key, record);
    rowCount++;
    bytes += row.bytes;
    lastNumber = row.commitNumber;
    onRow();
  }
  return { rowCount, bytes, lastNumber, damagedCount, damaged };
}

/** True for a file whose journal is a table: up to format 2, which SQLite's `user_version` tells. */
export function hasLegacyWal(database: Database.Database): boolean {
  return (database.pragma('user_version', { simple: true }) as number) < 3;
}

/** @param bootId The present boot of the machine. */
export function readWal(
  database: Database.Database,
  log: WriteAheadLog,
  meta: SessionMeta & { readonly writtenNumber: number },
  mark: HighWaterMark | null,
  bootId: string,
): Generator<WalRow> {
  if (hasLegacyWal(database)) return readLegacyWal(database, meta.writtenNumber);
  return log.read(meta.writtenNumber, knownDurableNumber(meta, mark, bootId));
}

function* readLegacyWal(database: Database.Database, after: number): Generator<WalRow> {
  // One at a time, because a connection does nothing else while a statement has rows left.
  const next = database
    .prepare<[number], [number, unknown]>(
      'SELECT seq, batch FROM journal WHERE seq > ? ORDER BY seq LIMIT 1',
    )
    .raw();
  for (let row = next.get(after); row !== undefined; row = next.get(row[0])) {
    const [commitNumber, batch] = row;
    const bytes = batch instanceof Uint8Array ? batch : new Uint8Array(0);
    const records = isIntact(commitNumber, bytes)
      ? readRecords(bytes.subarray(CHECKSUM_SIZE))
      : null;
    yield { commitNumber, bytes: bytes.length, records };
  }
}

function isIntact(commitNumber: number, batch: Uint8Array): boolean {
  if (batch.length < CHECKSUM_SIZE) return false;
  const checksum = new DataView(batch.buffer, batch.byteOffset).getUint32(0, true);
  return checksum === crc32(batch.subarray(CHECKSUM_SIZE), commitNumber >>> 0);
}
