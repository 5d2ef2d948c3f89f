/** Prints the settings of a benchmark before it starts, and the results of its phases afterward. */
import { summaryHead, summaryRow } from '../../terminal/latencies.ts';
import { formatCount, formatTable, type Output, plural } from '../../terminal/output.ts';
import {
  type BenchPlan,
  describeClients,
  describeLength,
  describeRecords,
  describeWorkload,
} from '../plan.ts';
import type { PhaseReport } from '../run/phase.ts';
import { operationKinds } from '../workload/settings.ts';

/**
 * Prints the settings.
 * @param length The description of the run's length, or `null` if there is no run phase.
 */
export function announce(
  plan: BenchPlan,
  cluster: string,
  output: Output,
  length: string | null = describeLength(plan),
  clients: string = describeClients(plan),
): void {
  const origin = plan.source === null ? '' : ` (${plan.source})`;
  output.say(`workload  ${describeWorkload(plan, origin)}`);
  output.say(`records   ${describeRecords(plan)}`);
  output.say(`cluster   ${cluster}`);
  if (length !== null) output.say(`run       ${length}`);
  output.say(`clients   ${clients}`);
  output.say();
}

/** Prints the table of throughput and latency, and the errors of each phase that has run. */
export function printPhases(
  load: PhaseReport | null,
  run: PhaseReport | null,
  output: Output,
): void {
  const rows = [summaryHead('')];
  if (load !== null) rows.push(summaryRow('load', load));
  if (run !== null) {
    for (const kind of operationKinds) {
      const summary = run.byOperation[kind];
      if (summary !== undefined) rows.push(summaryRow(kind.toLowerCase(), summary));
    }
    rows.push(summaryRow('run total', run));
  }
  if (rows.length > 1) for (const line of formatTable(rows)) output.say(line);
  for (const phase of [load, run]) {
    if (phase === null) continue;
    for (const [code, count] of Object.entries(phase.errorsByCode)) {
      output.say(`${plural(count, 'operation')} failed with ${code}`);
    }
    if (phase.notFound > 0) output.say(`${plural(phase.notFound, 'read')} found no record`);
  }
}

/** Describes a run's CPU time per operation, or returns `null` if no operation completed. */
export function describeCpu(
  { targetPerSecond }: BenchPlan,
  { cpuMicrosPerOperation: micros }: PhaseReport,
): string | null {
  if (micros === null) return null;
  const polling = targetPerSecond === null ? '' : ' and its polling';
  const time = micros < 100 ? micros.toFixed(1) : formatCount(micros);
  return `${time} µs per operation (all threads, including the load generator${polling})`;
}

export function hasFailedEntirely({
  operations,
  errors,
}: Pick<PhaseReport, 'operations' | 'errors'>): boolean {
  return operations > 0 && errors === operations;
}
