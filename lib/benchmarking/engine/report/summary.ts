/** Prints the settings of a benchmark before it starts, and the results of its phases afterward. */

import type { ClusterConfig } from '../../../index.ts';
import { isSimulatedFault } from '../../../scenarios/fault.ts';
import { summaryHead, summaryRow } from '../../../terminal/latencies.ts';
import { clusterLine } from '../../../terminal/options.ts';
import { formatCount, formatTable, type Output, plural } from '../../../terminal/output.ts';
import { varies } from '../options/compared-settings.ts';
import { usesAllZones } from '../options/locations.ts';
import {
  describeCapacity,
  describeClients,
  describeLength,
  describeModel,
  describeNodes,
  describeQuorums,
  describeRecords,
  describesSides,
  describeTimeline,
  describeWorkload,
  operationLabel,
  sharesOf,
  variesCluster,
} from '../plan/descriptions.ts';
import { type BenchPlan, hasCapacity, quorumsOf } from '../plan/plan.ts';
import type { PhaseReport } from '../run/measurement.ts';
import { summariesOf } from '../run/measurement.ts';
import type { Side } from '../targets/target.ts';
import type { Cell, TableSection } from './page.ts';

/**
 * Prints the settings.
 * @param config The configuration of the first side's cluster.
 */
export function announce(
  plan: BenchPlan,
  config: ClusterConfig,
  sides: readonly Side[],
  output: Output,
): void {
  const origin = plan.source === null ? '' : ` (${plan.source})`;
  const cluster = variesCluster(plan)
    ? `one per setting, seed ${config.seed}`
    : clusterLine(
        config,
        varies(plan, 'replication') ? null : quorumsOf(plan, config.replication),
        describeNodes(plan, config),
      );
  output.say(`workload  ${describeWorkload(plan, origin)}`);
  output.say(`records   ${describeRecords(plan)}`);
  output.say(`cluster   ${cluster}`);
  const quorums = describeQuorums(plan, config);
  if (quorums !== null) output.say(`quorums   ${quorums}`);
  if (plan.isSimulated) output.say(`model     ${describeModel(plan)}`);
  else if (hasCapacity(plan)) output.say(`capacity  ${describeCapacity(plan)}`);
  if (!plan.isLoadOnly) output.say(`run       ${describeLength(plan)}`);
  if (plan.events?.length) output.say(`timeline  ${describeTimeline(plan)}`);
  // The faults of connections are omitted, because only the run shows whether the module has any.
  const drawn =
    plan.events?.filter(({ isDrawn, fault }) => isDrawn && !isSimulatedFault(fault!)) ?? [];
  for (const [index, { atSeconds, command }] of drawn.entries())
    output.say(`${index === 0 ? 'chaos' : '     '}     ${atSeconds}s ${command}`);
  const place = usesAllZones(plan, config) && !variesCluster(plan) ? ', in every zone' : '';
  output.say(`clients   ${describeClients(plan)}${place}`);
  output.say();
  if (!describesSides(plan)) return;
  for (const { label, durability, replicas, method } of sides) {
    output.say(label);
    output.say(`  durability  ${durability}`);
    output.say(`  replicas    ${replicas}`);
    if (method !== undefined) output.say(`  method      ${method}`);
  }
  output.say();
}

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
  const polling = targetPerSecond === null ? '' : ' but not its polling';
  const time = micros < 100 ? micros.toFixed(1) : formatCount(micros);
  return `${time} µs per operation (all threads, including the load generator${polling})`;
}
