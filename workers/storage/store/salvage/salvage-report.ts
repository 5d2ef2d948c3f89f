/**
 * The report of a salvage, which is a row in the metadata table of the new file. Every open returns it
 * until the node has recorded the loss in its first commit, so a crash before then cannot hide it.
 */
import type { RecordKey } from '../../../../lib/core/base/address.ts';
import type { OpenReport } from '../../../../lib/core/store/opening.ts';
import { encodeReport, readReport, type StoredReport } from '../loss-report.ts';
import type { RecordTables, TableChange } from '../tables/record-tables.ts';

export const REPORT_KEY = 'salvage' as RecordKey;

export function reportRow(stored: StoredReport): TableChange {
  return encodeReport(REPORT_KEY, stored);
}

/** Combines the result of crash recovery with the report of a salvage that no commit has followed. */
export function withSalvageReport(
  found: OpenReport,
  tables: RecordTables,
  lastNumber: number,
): OpenReport {
  const report = readReport(tables, REPORT_KEY, lastNumber);
  if (report === null) return found;
  const isAmnesiaKnown = report.status === 'rolled-back' && report.durability === undefined;
  if (found.status !== 'rolled-back' || isAmnesiaKnown) return report;
  return { ...found, detail: `${found.detail}; ${report.detail}` };
}
