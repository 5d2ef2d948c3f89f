/**
 * Draws the axes and the data of a line chart, as stacked panels that share the horizontal axis.
 * Series differ in color and in mark shape or dash pattern. All lengths are in pixels.
 */
import { drawMark, type Markup, markup, shapes } from './markup.ts';
import { createScale, drawTicks, type Extent, type Scale } from './scale.ts';

export type Point = readonly [x: number, y: number];

export interface Axis {
  /** The title of the axis, including its unit. */
  readonly label: string;
  readonly scale: 'linear' | 'logarithmic';
  /** Values that the axis covers even if no point has them, such as 0. */
  readonly includes?: readonly number[];
}

export interface Series {
  readonly name: string;
  /** The line has a gap at each `null`, and at each value that its axis cannot show. */
  readonly points: readonly (Point | null)[];
  /** True if each point gets a mark, which suits series with few points. */
  readonly hasMarks?: boolean;
  /** By default, the color depends on the position of the series in its panel. */
  readonly color?: keyof typeof colors;
  /** Values to compare with, such as the paper's results. They are drawn as hollow marks. */
  readonly reference?: readonly Point[];
}

export interface Panel {
  readonly y: Axis;
  readonly series: readonly Series[];
  readonly height?: number;
  /** Labeled horizontal lines, such as a latency limit. */
  readonly thresholds?: readonly { readonly y: number; readonly label: string }[];
}

export interface Chart {
  readonly title: string;
  readonly x: Axis;
  readonly panels: readonly Panel[];
  /** Labeled vertical lines, such as the events of a timeline. */
  readonly markers?: readonly { readonly x: number; readonly label: string }[];
  /** The source of the reference values, for the legend. */
  readonly referenceName?: string;
}

/** Each color has a contrast ratio of at least 3 with both the light and the dark background. */
const colors = {
  blue: '#1a7fc4',
  orange: '#d55e00',
  green: '#00936b',
  purple: '#b8559a',
  brown: '#9a7400',
  gray: '#6b7280',
} as const;
const palette = Object.values(colors);
const outlines = Object.values(shapes);
const dashes = ['none', '7 3', '2 3'] as const;

const PANEL_HEIGHT = 300;
const PANEL_TITLE_HEIGHT = 32;
const AXIS_HEIGHT = 44;

/** Returns the SVG elements of the plot, their total height, and the horizontal scale. */
export function drawPlot(chart: Chart, extent: Extent): { svg: Markup; height: number; x: Scale } {
  const { panels, markers = [] } = chart;
  const xs = [...panels.flatMap(pointsOf).map(([x]) => x), ...markers.map(({ x }) => x)];
  const x = scaleOf(chart.x, xs, extent);
  let bottom = 0;
  const drawn = panels.map((panel) => {
    const top = bottom + PANEL_TITLE_HEIGHT;
    bottom = top + (panel.height ?? PANEL_HEIGHT);
    return drawPanel(panel, { ...chart.x, ...extent, ...x }, top, bottom);
  });
  const svg = markup`<g class="x-axis">${drawTicks(x, PANEL_TITLE_HEIGHT, bottom)}</g>
<text class="scale" x="${(extent.start + extent.end) / 2}${extent.unit}" y="${bottom + 38}" text-anchor="middle">${chart.x.label}</text>
${markers.map((marker) => drawMarker(marker.label, x.at(marker.x), 0, bottom))}${drawn}`;
  return { svg, height: bottom + AXIS_HEIGHT, x };
}

function drawPanel(panel: Panel, x: Axis & Extent & Scale, top: number, bottom: number): Markup {
  const { thresholds = [] } = panel;
  const ys = [...pointsOf(panel).map(([, y]) => y), ...thresholds.map(({ y }) => y)];
  const stepCount = (bottom - top) / 35;
  const y = scaleOf(panel.y, ys, { start: bottom, end: top, unit: '', stepCount });
  const left = x.start + x.unit;
  const drawLevel = (kind: string, value: number, text: string, look: Markup) =>
    markup`<line class="${kind}" x1="${left}" x2="${x.end}${x.unit}" y1="${y.at(value)}" y2="${y.at(value)}"/>
<text ${look} x="${left}" y="${y.at(value)}">${text}</text>\n`;
  // A polyline cannot use percentages, so it is drawn in a stretched coordinate system.
  const stretch = markup` height="${bottom}" viewBox="0 0 100 ${bottom}" preserveAspectRatio="none"`;
  const lines = panel.series.map((series, index) => {
    const pen = penOf(series, index);
    const runs = splitAtGaps(series.points, x, panel.y);
    const marked = runs.filter((run) => series.hasMarks || run.length === 1).flat();
    const positions = runs.map((run) =>
      run.map(([a, b]) => `${Number.parseFloat(x.at(a))},${y.at(b)}`).join(' '),
    );
    return [
      markup`<svg overflow="visible"${x.unit === '%' ? stretch : ''}>${positions.map(pen.line)}</svg>`,
      marked.map(([a, b]) => pen.mark(x.at(a), y.at(b))),
      (series.reference ?? []).map(([a, b]) => pen.hollowMark(x.at(a), y.at(b))),
    ];
  });
  const scaleNote = panel.y.scale === 'logarithmic' ? ', log scale' : '';
  return markup`<text class="note" x="${left}" y="${top - 9}">${panel.y.label}${scaleNote}</text>
${y.ticks.map(({ value, label }) => drawLevel('tick', value, label, markup`class="scale" text-anchor="end" dx="-8" dy="4"`))}${lines}
${thresholds.map(({ y: value, label }) => drawLevel('threshold', value, label, markup`class="note" dx="4" dy="${y.fractionOf(value) > 0.9 ? 14 : -5}"`))}`;
}

export function drawMarker(label: string, x: string, top: number, bottom: number): Markup {
  return markup`<line class="marker" x1="${x}" x2="${x}" y1="${top}" y2="${bottom}"><title>${label}</title></line>\n`;
}

/** Returns the entries of the legend. Each symbol is 28 pixels wide and 10 high. */
export function legendOf({ panels, referenceName }: Chart): { name: string; symbol: Markup }[] {
  const all = panels.flatMap((panel) =>
    panel.series.map((series, index) => {
      const pen = penOf(series, index);
      const symbol = markup`${pen.line('0,5 28,5')}${series.hasMarks ? pen.mark('14', '5') : ''}`;
      return { name: series.name, symbol };
    }),
  );
  // A series that appears in several panels needs only one entry.
  const entries = [...new Map(all.map((one) => [one.name + one.symbol.text, one])).values()];
  if (referenceName === undefined) return entries;
  const symbol = penOf({ color: 'gray' }, 0).hollowMark('14', '5');
  return [...entries, { name: `Hollow marks: ${referenceName}`, symbol }];
}

/** Series that share a color get different dash patterns, so 18 series are distinguishable. */
function penOf(series: Pick<Series, 'color' | 'hasMarks'>, index: number) {
  const color = series.color ? colors[series.color] : palette[index % palette.length]!;
  const cycle = Math.floor(index / palette.length);
  const dash = dashes[(cycle + (series.hasMarks ? 0 : index)) % dashes.length]!;
  const outline = outlines[index % outlines.length]!;
  return {
    line: (positions: string) =>
      markup`<polyline points="${positions}" stroke="${color}" stroke-dasharray="${dash}"/>\n`,
    mark: (x: string, y: string) => drawMark(outline(3.5), x, y, markup`style="fill: ${color}"`),
    hollowMark: (x: string, y: string) =>
      drawMark(outline(5), x, y, markup`style="fill: none" stroke="${color}" stroke-width="1.5"`),
  };
}

function pointsOf({ series }: Panel): Point[] {
  return series
    .flatMap(({ points, reference = [] }) => [...points, ...reference])
    .filter((point) => point !== null);
}

function canShow({ scale }: Axis, value: number): boolean {
  return Number.isFinite(value) && (scale === 'linear' || value > 0);
}

function splitAtGaps(points: Series['points'], x: Axis, y: Axis): Point[][] {
  const runs: Point[][] = [[]];
  for (const point of points) {
    if (point !== null && canShow(x, point[0]) && canShow(y, point[1])) runs.at(-1)!.push(point);
    else runs.push([]);
  }
  return runs.filter((run) => run.length > 0);
}

function scaleOf(axis: Axis, values: readonly number[], extent: Extent): Scale {
  const sorted = [...values, ...(axis.includes ?? [])]
    .filter((value) => canShow(axis, value))
    .sort((a, b) => a - b);
  return createScale(axis.scale, [sorted[0] ?? 1, sorted.at(-1) ?? 1], extent);
}
