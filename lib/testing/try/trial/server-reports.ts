/**
 * The report files through which the servers of `ringlet/testing` pass their requests and injected
 * faults to `ringlet try`. A server writes them after each test and when its process exits.
 *
 * Invariant: a report that has been written survives however its process ends. This matters because
 * Vitest kills its test processes.
 */
import fs from 'node:fs';
import path from 'node:path';
import { threadId } from 'node:worker_threads';
import { renameFile } from '../../../../workers/system/rename-file.ts';
import type { FaultName, FaultsMet } from '../../../emulators/fault-options.ts';
import type { LoadedRunConfig } from './run-config.ts';
import type { TrialReport } from './trial.ts';

export interface ServerReport extends TrialReport {
  readonly met: FaultsMet;
}

const NO_FAULTS: FaultsMet = { requestCount: 0, counts: {}, last: [] };
export const EMPTY_REPORT: ServerReport = {
  met: NO_FAULTS,
  asked: [],
  events: [],
  observations: [],
};

/** The extension of a complete report. A file without it may be only partly written. */
const ENDING = '.json';

/**
 * Writes a report atomically.
 * @param part Identifies the report within this thread. An earlier report with the same number is
 * replaced.
 */
export function writeReport(
  { directory }: LoadedRunConfig,
  part: number,
  report: ServerReport,
): void {
  const file = path.join(directory, `${process.pid}-${threadId}-${part}`);
  fs.writeFileSync(file, JSON.stringify(report));
  renameFile(file, `${file}${ENDING}`);
}

/** Reads and merges the reports of all servers. */
export function readReports(directory: string): ServerReport {
  const names = fs.readdirSync(directory).filter((name) => name.endsWith(ENDING));
  return names
    .map((name) => JSON.parse(fs.readFileSync(path.join(directory, name), 'utf8')) as ServerReport)
    .reduce(addReports, EMPTY_REPORT);
}

export function addReports(a: ServerReport, b: ServerReport): ServerReport {
  return {
    met: addFaults(a.met, b.met),
    asked: [...a.asked, ...b.asked],
    events: [...a.events, ...b.events],
    observations: [...a.observations, ...b.observations],
  };
}

function addFaults(a: FaultsMet, b: FaultsMet): FaultsMet {
  const counts: Partial<Record<FaultName, number>> = { ...a.counts };
  for (const [name, count] of Object.entries(b.counts) as [FaultName, number][]) {
    counts[name] = (counts[name] ?? 0) + count;
  }
  const last = [...a.last, ...b.last].toSorted((one, other) => one.timeMs - other.timeMs);
  return { requestCount: a.requestCount + b.requestCount, counts, last };
}
