/** The curves of latency against throughput, for sides that differ in their rate or their clients. */

import { formatCount, formatMs } from '../../terminal/output.ts';
import type { Panel, Point, Series } from '../charts/line-chart.ts';
import type { Markup } from '../charts/markup.ts';
import { formatList } from '../plan/descriptions.ts';
import { drawLineChart } from './line-chart.ts';

export interface CurvePoint {
  readonly label: string;
  /** The target rate, or the number of clients in a closed loop. */
  readonly load: number;
  readonly opsPerSecond: number;
  /** The latencies by name, such as `p99`. One that was not measured is `undefined` or 0. */
  readonly latenciesMs: Readonly<Record<string, number | undefined>>;
  /** True if the side missed its target rate, so that its latency depends on the run's length. */
  readonly isBehind: boolean;
}

interface Curve {
  /** The settings that the points share, or `''` if there is only one curve. */
  readonly name: string;
  readonly points: readonly CurvePoint[];
}

const LOAD_SETTING = /(?:^| )(?:target|rate|clients)=\S+/g;

/** Groups the sides that differ only in their load. The result is empty if no two sides do. */
export function curvesOf(sides: readonly CurvePoint[]): Curve[] {
  const nameOf = ({ label }: CurvePoint): string => label.replace(LOAD_SETTING, '').trim();
  const names = [...new Set(sides.map(nameOf))];
  const curves = names.map((name) => ({
    name: names.length === 1 ? '' : name || 'Ringlet',
    points: sides.filter((side) => nameOf(side) === name).sort((a, b) => a.load - b.load),
  }));
  return curves.some(({ points }) => points[0]!.load < points.at(-1)!.load) ? curves : [];
}

/** Describes the ends of each curve's sustained part, or returns `null` if no curve has one. */
export function describeCurves(curves: readonly Curve[]): string | null {
  const isUsable = ({ isBehind, latenciesMs }: CurvePoint) => !isBehind && latenciesMs.p50;
  const usable = curves.flatMap(({ points }) => points.filter(isUsable));
  if (usable.length === 0) return null;
  const percentile = usable.every(({ latenciesMs }) => latenciesMs.p99) ? 'p99' : 'p50';
  const texts = curves.flatMap(({ name, points }) => {
    const ends = points
      .filter(isUsable)
      .filter((_, index, all) => index === 0 || index === all.length - 1)
      .map(
        ({ latenciesMs, opsPerSecond }) =>
          `${formatMs(latenciesMs[percentile]!)} ms at ${formatCount(opsPerSecond)} ops/s`,
      );
    return ends.length === 0 ? [] : `${formatList(ends)}${name && ` with ${name}`}`;
  });
  return `The ${percentile} latency is ${texts.join(', and ')}`;
}

/** @param names The latencies to draw. */
export function drawCurves(
  curves: readonly Curve[],
  names: readonly string[],
  thresholds: NonNullable<Panel['thresholds']> = [],
): Markup {
  const lines = curves.flatMap(({ name, points }) =>
    names.map((latency): Series => {
      const positionsOf = (isBehind: boolean): Point[] =>
        points
          .filter((point) => point.isBehind === isBehind && point.latenciesMs[latency])
          .map(({ opsPerSecond, latenciesMs }) => [opsPerSecond, latenciesMs[latency]!]);
      return {
        name: `${name} ${latency}`.trim(),
        points: positionsOf(false),
        reference: positionsOf(true),
        hasMarks: true,
      };
    }),
  );
  return drawLineChart({
    title: 'Latency against throughput',
    x: { label: 'Achieved throughput (ops/s)', scale: 'linear' },
    y: { label: 'Latency (ms)', scale: 'logarithmic' },
    lines: lines.filter(({ points, reference }) => points.length + reference!.length > 0),
    thresholds,
    ...(lines.some(({ reference }) => reference!.length > 0) && {
      referenceName: 'fell behind the target rate',
    }),
  });
}
