/** Collects the figures of a benchmark's trials, and reports their medians and ratios. */
import { formatTable } from '../../lib/terminal/output.ts';
import { formatFigure, median } from '../harness/measurement.ts';
import { labels } from './sides.ts';

const titles = {
  cpuMs: 'CPU time (ms)',
  perSecond: 'Throughput (ops/s)',
  p99Ms: 'p99 latency (ms)',
  attempts: 'Attempts per operation',
  fsyncs: 'Fsyncs per operation',
  failures: 'Failed operations',
  peakMiB: 'Peak memory (MiB)',
  diskMiB: 'Disk (MiB)',
} as const;

export type Metric = keyof typeof titles;
type TrialsBySide = Record<string, number[]>;

export class Report {
  /** The figure of each trial, by metric, row and side. */
  readonly figures: Record<Metric, Record<string, TrialsBySide>> = {
    cpuMs: {},
    perSecond: {},
    p99Ms: {},
    attempts: {},
    fsyncs: {},
    failures: {},
    peakMiB: {},
    diskMiB: {},
  };

  add(metric: Metric, row: string, side: string, figure: number): void {
    const bySide = this.figures[metric][row] ?? {};
    this.figures[metric][row] = { ...bySide, [side]: [...(bySide[side] ?? []), figure] };
  }

  /** Returns this checkout's highest memory usage in any stage and trial. */
  get peakMiB(): number {
    return Math.max(...Object.values(this.figures.peakMiB).flatMap((row) => row[labels.own] ?? []));
  }

  /** Formats the medians, this checkout's range, and its ratio to each other side. */
  format(sides: readonly string[]): string[] {
    const others = sides.filter((side) => side !== labels.own);
    const head = [...others, labels.own, 'range', ...others.map((side) => `÷ ${side}`)];
    return Object.entries(this.figures).flatMap(([metric, byRow]) => {
      const rows = Object.entries(byRow).map(([name, row]) => [
        `  ${name}`,
        ...cellsOf(row, others),
      ]);
      return rows.length > 0
        ? ['', ...formatTable([[titles[metric as Metric], ...head], ...rows])]
        : [];
    });
  }
}

function cellsOf(row: TrialsBySide, others: readonly string[]): string[] {
  const cell = (figure: number): string => (Number.isFinite(figure) ? formatFigure(figure) : '');
  const own = row[labels.own] ?? [];
  const medians = others.map((side) => median(row[side] ?? []));
  return [
    ...[...medians, median(own)].map(cell),
    own.length > 1 ? `${cell(Math.min(...own))} to ${cell(Math.max(...own))}` : '',
    ...medians.map((other) => cell(median(own) / other)),
  ];
}
