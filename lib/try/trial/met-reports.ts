/**
 * What the servers of `ringlet/testing` tell `ringlet try` after each test, and when their process ends.
 *
 * Invariant: what a server has told is there, however its process ends. Vitest kills the processes of its tests.
 */
import fs from 'node:fs';
import path from 'node:path';
import { threadId } from 'node:worker_threads';
import { renameFile } from '../../../workers/system/rename-file.ts';
import type { FaultName, FaultsMet } from '../../serve/fault-options.ts';
import type { TrialReport } from './trial.ts';
import type { OpenedTests } from './tried-tests.ts';

export interface MetReport extends TrialReport {
  readonly met: FaultsMet;
}

const NOTHING_MET: FaultsMet = { requestCount: 0, counts: {}, last: [] };
export const NOTHING: MetReport = { met: NOTHING_MET, asked: [], events: [] };

/** A file without it may have been written in part. */
const ENDING = '.json';

/** @param part What the server of this thread has told of the same part before is replaced. */
export function writeReport({ folder }: OpenedTests, part: number, report: MetReport): void {
  const file = path.join(folder, `${process.pid}-${threadId}-${part}`);
  fs.writeFileSync(file, JSON.stringify(report));
  renameFile(file, `${file}${ENDING}`);
}

/** The sum of what all servers have told. */
export function readReports(folder: string): MetReport {
  const names = fs.readdirSync(folder).filter((name) => name.endsWith(ENDING));
  return names
    .map((name) => JSON.parse(fs.readFileSync(path.join(folder, name), 'utf8')) as MetReport)
    .reduce(addReports, NOTHING);
}

export function addReports(a: MetReport, b: MetReport): MetReport {
  return {
    met: addMet(a.met, b.met),
    asked: [...a.asked, ...b.asked],
    events: [...a.events, ...b.events],
  };
}

function addMet(a: FaultsMet, b: FaultsMet): FaultsMet {
  const counts: Partial<Record<FaultName, number>> = { ...a.counts };
  for (const [name, count] of Object.entries(b.counts) as [FaultName, number][]) {
    counts[name] = (counts[name] ?? 0) + count;
  }
  const last = [...a.last, ...b.last].toSorted((one, other) => one.timeMs - other.timeMs);
  return { requestCount: a.requestCount + b.requestCount, counts, last };
}
