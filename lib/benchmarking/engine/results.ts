/** The results that every mode of the benchmark returns. `report/publish.ts` reports them. */

import type { OperationSummary } from '../../terminal/latencies.ts';
import type { Markup } from '../charts/markup.ts';
import { errorMetricsOf, type Metric, stallMetricsOf } from './baseline/metric.ts';
import type { Notice } from './report/notices.ts';
import type { Condition } from './report/page.ts';
import type { Measurement, Observations, PhaseReport } from './run/measurement.ts';
import type { Session } from './run/session.ts';
import { sideOf } from './targets/target.ts';

/** The measured run that stands for one side. */
export interface SideRun
  extends Observations,
    Pick<PhaseReport, 'operations' | 'errors' | 'opsPerSecond'> {
  readonly label: string;
}

/** A row of the answer's table. Its reasons are short phrases, such as `stale reads`. */
export interface SideResult {
  readonly label: string;
  /** The formatted figures by column header. */
  readonly figures: Readonly<Record<string, string>>;
  /** The reasons why the side missed the SLO or the baseline. The headline already covers them. */
  readonly misses?: readonly string[];
  /** The other checks that the side failed. */
  readonly failures: readonly string[];
  /** Findings that fail no check, but rule out a plain pass. */
  readonly warnings: readonly string[];
}

export interface ModeReport {
  /** The main result, as a sentence without its period. */
  readonly headline: string;
  /** Short phrases that limit what the headline claims, in addition to those of the notices. */
  readonly caveats?: readonly string[];
  /** The chart that shows the data behind the headline, or `null` if there is too little. */
  readonly chart: Markup | null;
  readonly sides: readonly SideResult[];
  readonly details: readonly Markup[];
  readonly conditions: readonly Condition[];
}

export interface Results {
  /** The members of the JSON output that are specific to the mode. */
  readonly json: object;
  /** The mode's part of the report, or `null` if there is nothing to report. */
  readonly page: ModeReport | null;
  readonly runs: readonly SideRun[];
  /** The figures that a baseline check compares. */
  readonly metrics: readonly Metric[];
  readonly notices: readonly Notice[];
  /** Other sentences that qualify the results, such as the failure of an event. */
  readonly problems: readonly string[];
  /** False if a check of the mode failed. */
  readonly hasPassed: boolean;
}

/** Returns the JSON of a mode that has a separate result for each side. A single side is not nested. */
export function jsonOfSides(sessions: readonly Session[], results: readonly object[]): object {
  const all = results.map((own, index) => {
    const { load, warmup } = sessions[index]!;
    return { ...own, load, warmup };
  });
  if (sessions.length === 1) return all[0]!;
  return { sides: all.map((own, index) => ({ ...sideOf(sessions[index]!.target), ...own })) };
}

/**
 * Returns the throughput and the stalls of a run, and the latencies and errors of each type of operation.
 * @param opsPerSecond The throughput to use instead of the mean, such as the median of rounds.
 */
export function metricsOf(side: string, measurement: Measurement, opsPerSecond?: number): Metric[] {
  const run = measurement.report();
  const metricOf = (operation: string | null, name: 'opsPerSecond' | 'p50' | 'p99'): Metric => {
    const [total, ...parts] = [run, ...measurement.parts].flatMap((report): OperationSummary[] =>
      operation === null ? [report] : summariesOf(report, operation),
    );
    const samples = parts.map((part) => part[name]);
    const operations = total!.operations - total!.errors;
    return { side, operation, name, value: total![name], operations, samples };
  };
  return [
    { ...metricOf(null, 'opsPerSecond'), value: opsPerSecond ?? run.opsPerSecond },
    ...Object.keys(run.byOperation).flatMap((kind) => [
      metricOf(kind, 'p50'),
      metricOf(kind, 'p99'),
    ]),
    ...stallMetricsOf(
      side,
      run.operations - run.errors,
      measurement.parts.map(({ max }) => max),
    ),
    ...errorMetricsOf(side, run.byOperation),
  ];
}

/**
 * Returns the figures of an operation in a list, which is empty if the operation did not occur. A
 * user's operation can have the name of an inherited property, such as `constructor`.
 */
export function summariesOf<T>(
  { byOperation }: { readonly byOperation: Readonly<Record<string, T>> },
  kind: string,
): T[] {
  return Object.hasOwn(byOperation, kind) ? [byOperation[kind]!] : [];
}
