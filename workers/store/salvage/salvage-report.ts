/**
 * The report of a salvage, which is a row in the metadata table of the new file. Every open returns it
 * until the node has recorded the loss in its first commit, so a crash before then cannot hide it.
 */
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { keyspaceIdOf } from '../../../lib/core/store/keyspace-id.ts';
import type { OpenReport } from '../../../lib/core/store/opening.ts';
import type { RecordTables, TableChange } from '../tables/record-tables.ts';

export const REPORT_KEY = 'salvage' as RecordKey;

const keyspaceId = keyspaceIdOf('notes', 0 as PartitionId);

interface StoredReport {
  readonly report: OpenReport;
  /** The commit number with which the new file starts. */
  readonly commitNumber: number;
}

export function reportRow(stored: StoredReport): TableChange {
  return { keyspaceId, key: REPORT_KEY, record: Buffer.from(JSON.stringify(stored)) };
}

/** Combines the result of crash recovery with the report of a salvage that no commit has followed. */
export function withSalvageReport(
  found: OpenReport,
  tables: RecordTables,
  lastNumber: number,
): OpenReport {
  const row = tables.get(keyspaceId, REPORT_KEY);
  if (!(row instanceof Uint8Array)) return found;
  const { report, commitNumber } = JSON.parse(new TextDecoder().decode(row)) as StoredReport;
  if (commitNumber !== lastNumber) return found;
  const isAmnesiaKnown = report.status === 'rolled-back' && report.durability === undefined;
  if (found.status !== 'rolled-back' || isAmnesiaKnown) return report;
  return { ...found, detail: `${found.detail}; ${report.detail}` };
}
