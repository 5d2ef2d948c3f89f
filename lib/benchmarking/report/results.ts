/** The results that every mode of the benchmark returns. `report/publish.ts` reports them. */

import { round } from '../../terminal/output.ts';
import type { Markup } from '../charts/markup.ts';
import {
  type Measurement,
  type PhaseReport,
  type SideRun,
  summariesOf,
} from '../run/measurement.ts';
import {
  errorMetricsOf,
  isSampledWork,
  isWork,
  type Metric,
  percents,
  stallMetricsOf,
} from '../run/metric.ts';
import type { Session } from '../run/session.ts';
import { sideOf } from '../targets/target.ts';
import { lowerPercentOf, upperPercentOf } from '../verdicts/baseline/noise.ts';
import type { Notice } from '../verdicts/notices.ts';
import type { Condition } from './page.ts';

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
 * Returns the throughput, the stalls and the CPU time of a run, and the latencies, work and errors of
 * each type of operation.
 * @param opsPerSecond The throughput to use instead of the mean, such as the median of rounds.
 */
export function metricsOf(side: string, measurement: Measurement, opsPerSecond?: number): Metric[] {
  const { parts } = measurement;
  const run = measurement.report();
  const operations = run.operations - run.errors;
  const totalOf = (
    name: 'opsPerSecond' | 'cpuMicrosPerOperation',
    value: number | null,
  ): Metric[] => {
    const samples = parts.flatMap((part) => part[name] ?? []);
    return value === null ? [] : [{ side, operation: null, name, value, operations, samples }];
  };
  return [
    ...totalOf('opsPerSecond', opsPerSecond ?? run.opsPerSecond),
    ...totalOf('cpuMicrosPerOperation', run.cpuMicrosPerOperation),
    ...operationMetricsOf(side, measurement, run),
    ...stallMetricsOf(
      side,
      operations,
      parts.map(({ max }) => max),
    ),
    ...errorMetricsOf(side, run.byOperation),
  ];
}

function operationMetricsOf(side: string, measurement: Measurement, run: PhaseReport): Metric[] {
  return [...measurement.profiles()].flatMap(([operation, profile]) => {
    const summary = run.byOperation[operation]!;
    const operations = summary.operations - summary.errors;
    // Slow operations are part of the workload only if most periods have some, unlike those of a stall.
    const maxima = measurement.parts
      .flatMap((part) => summariesOf(part, operation))
      .map(({ max }) => max);
    const usualMaxMs = maxima.sort((a, b) => a - b)[maxima.length >> 1] ?? 0;
    return [...profile].map(([name, value]): Metric => {
      const samples = measurement.partProfiles.flatMap(
        (part) => part.get(operation)?.get(name) ?? [],
      );
      const metric = { side, operation, name, value, operations, samples };
      if (isSampledWork(metric))
        return { ...metric, operations: measurement.meanWorkOf(operation)!.samples };
      if (isWork(metric)) return { ...metric, operations: measurement.countedOf(operation) };
      if (!(name in percents)) return metric;
      const percent = percents[name as keyof typeof percents];
      const msAt = (rank: number) => measurement.latencies.percentileMs(operation, rank);
      const upperMs = Math.min(usualMaxMs, msAt(upperPercentOf(percent, operations)));
      const lowerBound = msAt(lowerPercentOf(percent, operations));
      return { ...metric, stepRatio: round(upperMs / value, 3), lowerBound };
    });
  });
}
