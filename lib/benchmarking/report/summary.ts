/** Prints the results of the phases of a benchmark. */

import { summaryHead, summaryRow } from '../../terminal/latencies.ts';
import { formatCount, formatTable, type Output, plural } from '../../terminal/output.ts';
import { operationLabel, sharesOf } from '../plan/descriptions.ts';
import type { BenchPlan } from '../plan/plan.ts';
import type { PhaseReport } from '../run/measurement.ts';
import { summariesOf } from '../run/measurement.ts';
import type { Cell, TableSection } from './page.ts';

/** Prints each table, and then the notes, after an empty line. */
export function printSection(
  { tables, notes = [] }: Omit<TableSection, 'title'>,
  output: Output,
): void {
  const textOf = (cell: Cell | string): string => {
    if (typeof cell === 'string') return cell;
    return cell.remark === '' ? cell.text : `${cell.text} (${cell.remark})`;
  };
  const blocks = tables.map((table) => formatTable(table.map((row) => row.map(textOf))));
  for (const lines of [...blocks, notes]) if (lines.length > 0) output.say(`\n${lines.join('\n')}`);
}

/** Returns a row of throughput and latency for each type of operation that occurred. */
function operationRows(plan: BenchPlan, run: PhaseReport): string[][] {
  return [...sharesOf(plan).keys()].flatMap((kind) =>
    summariesOf(run, kind).map((summary) => summaryRow(operationLabel(plan, kind), summary)),
  );
}

export function totalsOf(plan: BenchPlan, run: PhaseReport): string[][] {
  return [summaryHead('operation'), ...operationRows(plan, run), summaryRow('total', run)];
}

/** Prints the table of throughput and latency, and the errors of each phase that has run. */
export function printPhases(
  plan: BenchPlan,
  load: PhaseReport | null,
  run: PhaseReport | null,
  output: Output,
): void {
  const rows = [summaryHead('')];
  if (load !== null) rows.push(summaryRow('load', load));
  if (run !== null) rows.push(...operationRows(plan, run), summaryRow('run total', run));
  if (rows.length > 1) for (const line of formatTable(rows)) output.say(line);
  for (const note of [load, run].flatMap((one) => (one ? failureNotesOf(one) : [])))
    output.say(note);
}

/** Returns one line for each kind of failed operation, and for reads that found no record. */
export function failureNotesOf(run: Pick<PhaseReport, 'errorsByCode' | 'notFound'>): string[] {
  const notes = Object.entries(run.errorsByCode).map(
    ([code, count]) => `${plural(count, 'operation')} failed with ${code}`,
  );
  return run.notFound > 0 ? [...notes, `${plural(run.notFound, 'read')} found no record`] : notes;
}

/** Describes a run's CPU time per operation, or returns `null` if no operation completed. */
export function describeCpu(
  { targetPerSecond }: BenchPlan,
  { cpuMicrosPerOperation: micros }: PhaseReport,
): string | null {
  if (micros === null) return null;
  const polling = targetPerSecond === null ? '' : ' but not its polling';
  const time = micros < 100 ? micros.toFixed(1) : formatCount(micros);
  return `${time} µs per operation (all threads, including the load generator${polling})`;
}
