/**
 * Describes the chart of a timeline: throughput, latency and errors over a shared time axis, with a
 * marker for each event. Its input is the `timeline` member of `ringlet bench --json`.
 */
import type { EventReport } from '../../../faults/player.ts';
import { type Chart, drawFigure, type Series } from '../../charts/line-chart.ts';
import type { Markup } from '../../charts/markup.ts';
import type { SeriesPoint } from '../../run/timeline/series.ts';

export interface ChartedTimeline {
  /** The planned end of the load, which is marked if the series continues after it. */
  readonly durationSeconds?: number;
  readonly series: readonly SeriesPoint[];
  readonly events: readonly Pick<EventReport, 'command' | 'startedSeconds'>[];
}

/** Events that start within this time share one marker. */
const SAME_TIME_SECONDS = 0.1;

/** Draws the throughput, the p99 latency and the errors of all sides, with the events of the first. */
export function drawComparedTimelines(
  sides: readonly { readonly label: string; readonly results: ChartedTimeline }[],
  title: string,
): Markup {
  const charts = sides.map(({ results }) => timelineChartOf(results, title));
  const shown = [
    [0, 'Throughput (ops/s)'],
    [1, 'p99 latency (ms)'],
    [0, 'Errors/s'],
  ] as const;
  const panels = shown.map(([seriesIndex, label], index) => {
    const panel = charts[0]!.panels[index]!;
    const series: Series[] = charts.map((chart, side) => ({
      name: sides[side]!.label,
      points: chart.panels[index]!.series[seriesIndex]!.points,
    }));
    series.push(
      ...panel.series
        .filter(({ name }) => name === 'offered')
        .map(({ name, points }) => ({ name, points })),
    );
    return { ...panel, y: { ...panel.y, label }, series };
  });
  return drawFigure({ ...charts[0]!, panels });
}

export function timelineChartOf(timeline: ChartedTimeline, title: string): Chart {
  // Each point is a horizontal step, so that no change appears before the event that caused it.
  const stepsOf = (measure: (point: SeriesPoint) => number | null): Series['points'] =>
    timeline.series.flatMap((point) => {
      const value = measure(point);
      // Rounding keeps a few milliseconds of overrun from extending the axis by a whole tick.
      const ends = [point.atSeconds, Math.max(1, Math.round(point.atSeconds + point.seconds))];
      return ends.map((x) => (value === null ? null : ([x, value] as const)));
    });
  const rateOf = (count: 'errors' | 'staleReads') =>
    stepsOf((point) => (point[count] ?? 0) / Math.max(1, point.seconds));
  const hasStaleReads = timeline.series.some(({ staleReads }) => staleReads > 0);
  const errors: Series = { name: 'errors', color: 'orange', points: rateOf('errors') };
  const stale: Series = { name: 'stale reads', color: 'blue', points: rateOf('staleReads') };
  const isOpenLoop = typeof timeline.series[0]?.offeredPerSecond === 'number';
  const completed: Series = {
    name: isOpenLoop ? 'completed' : 'ops/s',
    points: stepsOf(({ opsPerSecond }) => opsPerSecond),
  };
  const offered: Series = {
    name: 'offered',
    color: 'gray',
    points: stepsOf((point) => point.offeredPerSecond),
  };
  const rateAxis = { scale: 'linear', includes: [0, 2] } as const;
  return {
    title,
    x: { label: 'Time after the warm-up (s)', scale: 'linear', includes: [0, 1] },
    markers: markersOf(timeline),
    panels: [
      {
        y: { ...rateAxis, label: 'Throughput (ops/s)' },
        height: 140,
        series: [completed, ...(isOpenLoop ? [offered] : [])],
      },
      {
        y: { label: 'Latency (ms)', scale: 'logarithmic' },
        height: 180,
        series: [
          { name: 'p50', color: 'green', points: stepsOf(({ p50 }) => p50) },
          { name: 'p99', color: 'brown', points: stepsOf(({ p99 }) => p99) },
          { name: 'p99.9', color: 'purple', points: stepsOf(({ p999 }) => p999) },
        ],
      },
      {
        y: { ...rateAxis, label: hasStaleReads ? 'Errors/s and stale reads/s' : 'Errors/s' },
        height: 70,
        series: hasStaleReads ? [errors, stale] : [errors],
      },
    ],
  };
}

function markersOf(timeline: ChartedTimeline): NonNullable<Chart['markers']> {
  const { series, events, durationSeconds = Number.POSITIVE_INFINITY } = timeline;
  const loadEnd = { command: 'end of the load', startedSeconds: durationSeconds };
  const isDraining = series.some(({ atSeconds }) => atSeconds >= durationSeconds);
  const markers: { x: number; label: string }[] = [];
  for (const { command, startedSeconds: x } of isDraining ? [...events, loadEnd] : events) {
    if (x === null) continue;
    const last = markers.at(-1);
    if (last && Math.abs(x - last.x) < SAME_TIME_SECONDS) last.label += `; ${command}`;
    else markers.push({ x, label: command });
  }
  return markers;
}
