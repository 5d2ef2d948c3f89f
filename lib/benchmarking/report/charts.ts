/**
 * Draws the SVG charts of the benchmark report. A chart fills the available width. Horizontal
 * positions are percentages of that width and text has a fixed size, so charts stay readable on a
 * phone.
 *
 * Bars start at 0. Latencies differ by orders of magnitude, so they are drawn as markers on a
 * logarithmic scale, on which the length of a bar would be meaningless.
 */

import { formatMs } from '../../terminal/output.ts';
import { drawMark, type Markup, markup, shapes } from '../charts/markup.ts';
import { createScale, drawTicks, type Scale } from '../charts/scale.ts';
import {
  type OperationFigures,
  percentileNames,
  percentiles,
  type Spread,
} from '../verdicts/comparison-figures.ts';

/** A row of a chart. Its label and note appear above the bar or the markers. */
interface Row {
  readonly label: string;
  /** The text next to the label, such as the difference from the first side. */
  readonly note: string;
  readonly isNoteStrong: boolean;
}

interface BarRow extends Row {
  readonly value: number;
  /** The interquartile range of the rounds. */
  readonly range?: Pick<Spread, 'q1' | 'q3'>;
  /** The highest value that passes. */
  readonly limit?: number;
  readonly hasFailed?: boolean;
}

interface LatencyRow extends Row {
  readonly figures: OperationFigures;
}

type Format = (value: number) => string;

/**
 * The horizontal extents of the axes, which leave room for the numbers next to bars and markers.
 */
const BARS = { start: 0, end: 78, unit: '%', stepCount: 5 } as const;
const LATENCIES = { start: 14, end: 86, unit: '%', stepCount: 5 } as const;

// The heights of the axis and of the rows, in pixels.
const AXIS_HEIGHT = 24;
const BAR_ROW_HEIGHT = 60;
const LATENCY_ROW_HEIGHT = 62;

export function drawBars(title: string, rows: readonly BarRow[], format: Format): Markup {
  const values = rows.flatMap(({ value, range, limit }) => [value, range?.q3 ?? 0, limit ?? 0]);
  const scale = createScale('linear', [0, ...values], BARS);
  const { at } = scale;
  const hasRange = ({ range }: BarRow): boolean => range !== undefined && range.q1 < range.q3;
  const bars = rows.map((row, index) => {
    const { value, range, limit } = row;
    const top = index * BAR_ROW_HEIGHT;
    return markup`${drawLabel(row, top)}
<rect class="bar${row.hasFailed ? ' fail' : ''}" width="${at(value)}" y="${top + 23}" height="18"/>
${limit === undefined ? '' : drawLimit(at(limit), top + 20, top + 48)}
<text class="number" x="${at(value)}" dx="6" y="${top + 37}">${format(value)}</text>
${hasRange(row) ? drawRange(at(range!.q1), at(range!.q3), top + 46) : ''}`;
  });
  const legend = [
    ...(rows.some(hasRange)
      ? [drawKey(drawRange('-7', '7', 0), 'interquartile range of the rounds')]
      : []),
    ...(rows.some(({ limit }) => limit !== undefined)
      ? [drawKey(drawLimit('0', -7, 7), 'limit')]
      : []),
  ];
  return drawChart(title, legend, rows.length * BAR_ROW_HEIGHT, scale, bars);
}

function drawLimit(x: string, top: number, bottom: number): Markup {
  return markup`<line class="limit" x1="${x}" x2="${x}" y1="${top}" y2="${bottom}"/>`;
}

/** Draws an entry of a legend. The symbol is centered on the origin. */
function drawKey(symbol: Markup, name: string): Markup {
  return markup`<span><svg class="mark" width="14" height="14" viewBox="-7 -7 14 14" aria-hidden="true">${symbol}</svg>${name}</span>\n`;
}

/**
 * Draws the interquartile range as a whisker. It goes below the bar, where it does not obscure the
 * bar's end.
 */
function drawRange(start: string, end: string, y: number): Markup {
  return markup`<line class="range" x1="${start}" x2="${end}" y1="${y}" y2="${y}"/>
${[start, end].map((x) => markup`<line class="range" x1="${x}" x2="${x}" y1="${y - 3}" y2="${y + 3}"/>\n`)}`;
}

/** The marker shape of each percentile, and the position of its number relative to the marker. */
const percentileMarks = {
  p50: { outline: shapes.circle(5), anchor: 'end', dx: -10, dy: 5 },
  p99: { outline: shapes.square(4.5), anchor: 'middle', dx: 0, dy: -10 },
  p999: { outline: shapes.triangle(5), anchor: 'start', dx: 10, dy: 5 },
} as const;

/**
 * Draws the latency percentiles of each row on a logarithmic scale.
 * @param all The figures of all latency charts in the report, so that the charts share one scale.
 */
export function drawLatencies(
  title: string,
  rows: readonly LatencyRow[],
  all: readonly OperationFigures[] = rows.map(({ figures }) => figures),
): Markup {
  // A logarithmic scale cannot show a latency that was rounded to 0.
  const latencies = all.flatMap((one) =>
    percentileNames.flatMap((name) => one[name]?.median || []),
  );
  const scale = createScale('logarithmic', latencies.length > 0 ? latencies : [1], LATENCIES);
  const { at } = scale;
  const lines = rows.map((row, index) => {
    const top = index * LATENCY_ROW_HEIGHT;
    const middle = top + 44;
    const marks = percentileNames.flatMap((name) => {
      const ms = row.figures[name]?.median;
      return ms ? [{ ...percentileMarks[name], ms }] : [];
    });
    const ends = [marks[0], marks.at(-1)].map((mark) => (mark === undefined ? '0' : at(mark.ms)));
    return markup`${drawLabel(row, top)}
<line class="link" x1="${ends[0]!}" x2="${ends[1]!}" y1="${middle}" y2="${middle}"/>
${marks.map(({ outline, anchor, dx, dy, ms }) => {
  const label = markup`<text class="number" text-anchor="${anchor}" x="${dx}" y="${dy}">${formatMs(ms)}</text>`;
  return drawMark(outline, at(ms), middle, '', label);
})}`;
  });
  const keys = percentileNames
    .filter((name) => rows.some(({ figures }) => figures[name]))
    .map((name) =>
      drawKey(markup`<path d="${percentileMarks[name].outline}"/>`, percentiles[name].label),
    );
  const legend = [...keys, markup`<span>logarithmic scale</span>`];
  return drawChart(title, legend, rows.length * LATENCY_ROW_HEIGHT, scale, lines);
}

function drawChart(
  title: string,
  legend: readonly Markup[],
  height: number,
  scale: Scale,
  rows: readonly Markup[],
): Markup {
  return markup`<figure class="wide">
<figcaption><h2>${title}</h2><p>${legend}</p></figcaption>
<svg class="chart" role="img" aria-label="${title}" width="100%" height="${height + AXIS_HEIGHT}">
${drawTicks(scale, 0, height)}${rows}</svg>
</figure>
`;
}

function drawLabel({ label, note, isNoteStrong }: Row, top: number): Markup {
  return markup`<text y="${top + 16}">${label}<tspan class="${isNoteStrong ? 'strong' : 'weak'}" dx="10">${note}</tspan></text>`;
}
