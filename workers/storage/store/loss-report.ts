/**
 * The saved report of a data loss, which is a row in the metadata table. Opening a store erases the
 * traces of some losses, such as a power loss or a missing high-water mark. The row takes their place
 * until the node has recorded the loss in its first commit.
 *
 * Invariants:
 * 1. The row is durable before the session changes the store's metadata or its high-water mark.
 * 2. The row never prevents a store from opening, because its loss was already accepted.
 */
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { keyspaceIdOf } from '../../../lib/core/store/keyspace-id.ts';
import { lossOf, type OpenReport } from '../../../lib/core/store/opening.ts';
import type { DiskSteps } from '../wal/disk-steps.ts';
import type { StoreDatabase } from './store-database.ts';
import type { RecordTables, TableChange } from './tables/record-tables.ts';

export const LOSS_REPORT_KEY = 'loss' as RecordKey;

const keyspaceId = keyspaceIdOf('notes', 0 as PartitionId);

export interface StoredReport {
  readonly report: OpenReport;
  /** The store's last commit at the time of the report. Any later commit makes the report obsolete. */
  readonly commitNumber: number;
}

export function encodeReport(key: RecordKey, stored: StoredReport): TableChange {
  return { keyspaceId, key, record: Buffer.from(JSON.stringify(stored)) };
}

/** Returns a saved report, or `null` if there is none or a commit has followed it. */
export function readReport(
  tables: RecordTables,
  key: RecordKey,
  lastNumber: number,
): OpenReport | null {
  const row = tables.get(keyspaceId, key);
  if (!(row instanceof Uint8Array)) return null;
  const { report, commitNumber } = JSON.parse(new TextDecoder().decode(row)) as StoredReport;
  return commitNumber === lastNumber ? report : null;
}

/** Returns the result of crash recovery or the saved report, whichever describes the greater loss. */
export function withSavedLoss(
  found: OpenReport,
  tables: RecordTables,
  lastNumber: number,
): OpenReport {
  const loss = lossOf(found, false);
  if (loss === 'promises') return found;
  const saved = readReport(tables, LOSS_REPORT_KEY, lastNumber) ?? found;
  return loss === 'latest' && lossOf(saved, false) !== 'promises' ? found : saved;
}

/** Saves a report durably. It can be retried after a failure. */
export function* saveLossReport(
  database: StoreDatabase,
  tables: RecordTables,
  stored: StoredReport,
): DiskSteps {
  // The row can change several pages, which a connection's first transaction must not do.
  yield* database.firstTransaction(() => {});
  try {
    database.transaction(() => tables.write([encodeReport(LOSS_REPORT_KEY, stored)]));
  } catch (error) {
    tables.onRollback();
    throw error;
  }
  yield* database.checkpointer.syncWal();
}
