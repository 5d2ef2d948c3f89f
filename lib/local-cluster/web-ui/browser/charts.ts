/** Line charts of the recent rate and latency of successful requests, and of the error rate, with a mark at each fault. */
import { roundStep } from '../../../core/base/round-steps.ts';
import type { ActivityEntry } from '../activity-log.ts';
import type { RequestRates } from '../view.ts';
import { html, setAttribute, setText, svg } from './dom.ts';
import { formatCount, formatMs } from './format.ts';

/** The possible time spans of the charts. The shortest span that fits all samples is used. */
const periodMinutes = [1, 2, 5] as const;
const PERIOD_MS_MAX = 5 * 60_000;
const WIDTH = 300;
const HEIGHT = 70;
/**
 * The range of the latency axis. The axis is logarithmic so that one spike does not flatten the
 * rest.
 */
const [LATENCY_MS_MIN, LATENCY_MS_MAX] = [0.1, 10_000];

interface Moment extends RequestRates {
  readonly atMs: number;
  /** The faults that began or ended since the previous sample. */
  readonly faults: readonly string[];
}

/** One line in a chart. */
interface Series {
  readonly name: string;
  /** Returns the height of a sample from 0 to 1, or `null` if there is nothing to draw. */
  readonly heightOf: (moment: Moment, max: number) => number | null;
  readonly textOf: (moment: Moment) => string;
}

interface ChartKind {
  readonly title: string;
  /** Returns the value at the top of the y axis. */
  readonly maxOf: (moments: readonly Moment[]) => number;
  /** Returns the labels of the y axis, each with its height from 0 to 1. */
  readonly marksOf: (max: number) => readonly (readonly [height: number, text: string])[];
  readonly series: readonly Series[];
  /** Returns true if the chart is highlighted while this sample is the latest. */
  readonly isAlarming?: (moment: Moment) => boolean;
}

const rate = (of: (moment: Moment) => number): Series => ({
  name: '',
  heightOf: (moment, max) => of(moment) / max,
  textOf: (moment) => (of(moment) > 0 && of(moment) < 1 ? '<1' : formatCount(of(moment))),
});

function latencyHeight(ms: number): number {
  const height = Math.log(ms / LATENCY_MS_MIN) / Math.log(LATENCY_MS_MAX / LATENCY_MS_MIN);
  return Math.min(1, Math.max(0, height));
}

const latency = (name: string, of: (moment: Moment) => number | null): Series => ({
  name,
  heightOf(moment) {
    const ms = of(moment);
    return ms === null ? null : latencyHeight(ms);
  },
  textOf: (moment) => formatMs(of(moment)),
});

const rateScale = (of: (moment: Moment) => number): Pick<ChartKind, 'maxOf' | 'marksOf'> => ({
  // The maximum is rounded so that the scale rarely changes.
  maxOf: (moments) => roundStep(Math.max(10, ...moments.map(of))),
  marksOf: (max) => [[1, formatCount(max)]],
});

const perSecond = (moment: Moment) => moment.perSecond;
const failedPerSecond = (moment: Moment) => moment.failedPerSecond;

const kinds: readonly ChartKind[] = [
  { title: 'Successful requests/s', ...rateScale(perSecond), series: [rate(perSecond)] },
  {
    title: 'Latency of successes',
    maxOf: () => LATENCY_MS_MAX,
    marksOf: () => [1, 100, LATENCY_MS_MAX].map((ms) => [latencyHeight(ms), formatMs(ms)]),
    series: [latency('p50', ({ p50Ms }) => p50Ms), latency('p99', ({ p99Ms }) => p99Ms)],
  },
  {
    title: 'Errors/s',
    ...rateScale(failedPerSecond),
    series: [rate(failedPerSecond)],
    isAlarming: (moment) => moment.failedPerSecond > 0,
  },
];

export function createCharts(container: HTMLElement) {
  let moments: Moment[] = [];
  const charts = kinds.map(createChart);
  container.append(...charts.map(({ figure }) => figure));
  /** The entries that are marked already, by their time, or `null` before the first log has arrived. */
  let marked: Map<number, readonly ActivityEntry[]> | null = null;
  const faults: string[] = [];
  return {
    /** Marks the faults that are new in the event log at the next sample. */
    mark(entries: readonly ActivityEntry[]): void {
      const byTime = Map.groupBy(
        entries.filter(({ isFault }) => isFault),
        ({ atMs }) => atMs,
      );
      for (const [atMs, group] of marked === null ? [] : byTime)
        faults.push(
          ...group
            .slice(marked!.get(atMs)?.length ?? 0)
            .flatMap(({ effects, text }) => effects ?? text),
        );
      marked = byTime;
    },
    add(rates: RequestRates | null): void {
      if (rates === null) return;
      const atMs = performance.now();
      moments = moments.filter((moment) => moment.atMs > atMs - PERIOD_MS_MAX);
      moments.push({ ...rates, atMs, faults: faults.splice(0) });
      for (const { update } of charts) update(moments);
    },
  };
}

function createChart({ title, maxOf, marksOf, series, isAlarming }: ChartKind) {
  const lines = series.map((_, index) => svg('path', { class: `line line-${index}` }));
  const values = series.map(() => html('b'));
  const marks = html('div', { class: 'marks' });
  const faultMarks = svg('g');
  const shownMarks = new WeakMap<Moment, SVGElement>();
  const size = { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none' };
  const figure = html(
    'figure',
    {},
    html(
      'figcaption',
      {},
      html('h2', {}, title),
      ...series.map(({ name }, index) =>
        html('span', { class: `value value-${index}` }, values[index]!, ` ${name}`),
      ),
    ),
    html(
      'div',
      { class: 'plot', 'aria-hidden': 'true' },
      marks,
      svg('svg', { ...size, class: 'curves' }, faultMarks, ...lines),
    ),
  );
  const start = html('span');
  figure.append(html('div', { class: 'times' }, start, html('span', {}, 'now')));
  let markedMax = 0;
  return {
    figure,
    update(moments: readonly Moment[]): void {
      const last = moments.at(-1)!;
      const max = maxOf(moments);
      const agesMs = moments.map(({ atMs }) => last.atMs - atMs);
      const minutes = periodMinutes.find((some) => some * 60_000 >= agesMs[0]!) ?? 5;
      setText(start, `${minutes} min ago`);
      figure.classList.toggle('alarm', isAlarming?.(last) ?? false);
      if (max !== markedMax) marks.replaceChildren(...marksOf(max).map(createScaleMark));
      markedMax = max;
      const xOf = (index: number): number => WIDTH * (1 - agesMs[index]! / (minutes * 60_000));
      const current = moments.flatMap((moment, index) => {
        if (moment.faults.length === 0) return [];
        const mark =
          shownMarks.get(moment) ??
          faultMarks.appendChild(
            svg('path', { class: 'fault-mark' }, svg('title', {}, moment.faults.join('\n'))),
          );
        shownMarks.set(moment, mark);
        setAttribute(mark, 'd', `M${xOf(index).toFixed(1)} 0V${HEIGHT}`);
        return mark;
      });
      while (faultMarks.childElementCount > current.length) faultMarks.firstChild!.remove();
      for (const [index, { heightOf, textOf }] of series.entries()) {
        setText(values[index]!, textOf(last));
        const points = moments.map((moment, momentIndex) => ({
          x: xOf(momentIndex),
          height: heightOf(moment, max),
        }));
        setAttribute(lines[index]!, 'd', linePath(points));
      }
    },
  };
}

function createScaleMark([height, text]: readonly [number, string]): HTMLElement {
  const mark = html('span', {}, text);
  mark.style.bottom = `${100 * height}%`;
  return mark;
}

/** Returns the SVG path through the points, with a gap wherever the height is `null`. */
function linePath(
  points: readonly { readonly x: number; readonly height: number | null }[],
): string {
  let isDrawing = false;
  return points
    .map(({ x, height }) => {
      const command = isDrawing ? 'L' : 'M';
      isDrawing = height !== null;
      return height === null
        ? ''
        : `${command}${x.toFixed(1)} ${((1 - height) * HEIGHT).toFixed(1)}`;
    })
    .join('');
}
