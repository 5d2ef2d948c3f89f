/**
 * WAL replay, which recovers the commits that had not been flushed when a store was last open.
 *
 * Up to store format 2, the WAL was the SQLite table `journal`, with one row per commit. Such a row
 * has a 4-byte checksum that is seeded with the commit number, followed by the records in the
 * format of `log-file.ts`. The migration writes those records to the tables of the new file.
 */

import { crc32 } from 'node:zlib';
import type Database from 'better-sqlite3';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import { isEpochRow } from '../../../lib/core/store/epoch-keys.ts';
import { type KeyspaceId, spaceOf } from '../../../lib/core/store/keyspace-id.ts';
import {
  type HighWaterMark,
  knownDurableNumber,
  type RecordedState,
  type SessionMeta,
} from '../../../lib/core/store/opening.ts';
import type { DiskSteps } from './disk-steps.ts';
import { readRecords } from './log-file.ts';
import type { RowSource, WalRow } from './logged-rows.ts';
import type { WriteAheadLog } from './write-ahead-log.ts';

const CHECKSUM_SIZE = 4;

/** The size of the rows that are replayed in one step. */
const REPLAY_STEP_BYTES = 8 * 1024;

/** The maximum number of corrupt rows that are listed. Further ones are only counted. */
const LISTED_COUNT_MAX = 20;

/** A summary of the rows that a WAL replay has found. */
export interface WalContent {
  readonly rowCount: number;
  readonly bytes: number;
  /** The number of the last commit. */
  readonly lastNumber: number;
  /** The number of rows that are corrupt or missing. */
  readonly damagedCount: number;
  /** The commit numbers of the first few corrupt or missing rows. */
  readonly damaged: readonly number[];
}

/** The receiver of replayed records. It must copy the bytes that it keeps. */
interface ReplayTarget {
  put(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array, source?: RowSource): void;
  endRow?(): void;
}

/**
 * Replays WAL rows into a buffer, skipping and counting the corrupt ones.
 *
 * @param writtenNumber The number of the commit before the first row.
 */
export function* replay(
  rows: Iterable<WalRow>,
  writtenNumber: number,
  buffer: ReplayTarget,
): DiskSteps<WalContent> {
  const damaged: number[] = [];
  let [rowCount, bytes, lastNumber, damagedCount] = [0, 0, writtenNumber, 0];
  let pauseAt = 0;
  for (const row of rows) {
    const firstCorrupt = lastNumber + 1;
    const endCorrupt = row.records === null ? row.commitNumber + 1 : row.commitNumber;
    damagedCount += endCorrupt - firstCorrupt;
    for (
      let commitNumber = firstCorrupt;
      commitNumber < endCorrupt && damaged.length < LISTED_COUNT_MAX;
      commitNumber++
    ) {
      damaged.push(commitNumber);
    }
    for (const { keyspaceId, key, record } of row.records ?? [])
      buffer.put(keyspaceId, key, record, row.source);
    rowCount++;
    bytes += row.bytes;
    lastNumber = row.commitNumber;
    buffer.endRow?.();
    if (bytes < pauseAt) continue;
    pauseAt = bytes + REPLAY_STEP_BYTES;
    yield;
  }
  return { rowCount, bytes, lastNumber, damagedCount, damaged };
}

/**
 * Removes the GC epochs from the commits that follow a lost one (see `lib/core/store/epoch-keys.ts`).
 * The first pass must cover the entire log. Later passes may cover any part of it.
 */
export class EpochFilter {
  /** The last commit from which an epoch was removed, or 0 if there is none. */
  lastFilteredNumber = 0;
  /** The last commit before the first lost one. */
  private intactNumber: number;

  /**
   * @param writtenNumber The number of the commit before the first row.
   * @param evidence The store's mark or `cluster.json` entry. Without one, the user has accepted the
   * loss. The epochs then stay, because the node would discard records that no peer may have.
   */
  constructor(writtenNumber: number, evidence: HighWaterMark | RecordedState | null | undefined) {
    this.intactNumber = evidence ? writtenNumber : Number.POSITIVE_INFINITY;
  }

  *apply(rows: Iterable<WalRow>): Generator<WalRow> {
    for (const row of rows) {
      const { commitNumber, records } = row;
      if (records !== null && commitNumber === this.intactNumber + 1) this.intactNumber++;
      if (records === null || commitNumber <= this.intactNumber) {
        yield row;
        continue;
      }
      const kept = records.filter(({ keyspaceId, key }) => !isEpochRow(spaceOf(keyspaceId), key));
      if (kept.length < records.length)
        this.lastFilteredNumber = Math.max(this.lastFilteredNumber, commitNumber);
      yield { ...row, records: kept };
    }
  }
}

/** Returns true if the file's WAL is a SQLite table, as it was up to store format 2. */
export function hasLegacyWal(database: Database.Database): boolean {
  return (database.pragma('user_version', { simple: true }) as number) < 3;
}

/**
 * Returns the commits that have not been flushed, from the WAL files or the legacy WAL table.
 *
 * @param bootId The machine's current boot ID, which shows whether the power may have failed.
 */
export function* readWal(
  database: Database.Database,
  log: WriteAheadLog,
  meta: SessionMeta & { readonly writtenNumber: number },
  mark: HighWaterMark | null,
  bootId: string,
): DiskSteps<Iterable<WalRow>> {
  if (hasLegacyWal(database)) return readLegacyWal(database, meta.writtenNumber);
  return yield* log.read(meta.writtenNumber, knownDurableNumber(meta, mark, bootId));
}

function* readLegacyWal(database: Database.Database, after: number): Generator<WalRow> {
  // Rows are fetched one at a time, because a connection can run nothing else while an iterator is
  // open.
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
