/**
 * Draws the line charts of the benchmark report. A chart fills the available width. Horizontal
 * positions are percentages of that width and text has a fixed size, so charts stay readable on a
 * phone. Series differ in color and in marker shape or dash pattern.
 */
import { type Axis, colorOf, outlineOf, type Point } from '../../charts/line-chart.ts';
import { drawMark, type Markup, markup } from '../../charts/markup.ts';
import { createScale, drawTicks, type Extent, type Scale } from '../../charts/scale.ts';

export interface Line {
  readonly name: string;
  /**
   * The points in drawing order. The line has a gap at each `null`, and at each value that a
   * logarithmic axis cannot show.
   */
  readonly points: readonly (Point | null)[];
  /** True if each point gets a marker, which suits lines with few points. */
  readonly hasMarks?: boolean;
}

export interface LineChart {
  readonly title: string;
  /** A linear axis always includes 0. */
  readonly x: Axis;
  readonly y: Axis;
  readonly lines: readonly Line[];
  /** Labeled vertical lines, such as the events of a timeline. */
  readonly markers?: readonly Marker[];
  /** Labeled horizontal lines, such as a latency limit. */
  readonly thresholds?: readonly { readonly y: number; readonly label: string }[];
}

interface Marker {
  readonly x: number;
  readonly label: string;
}

// The layout of a chart. All lengths are in pixels.
const PLOT_HEIGHT = 220;
const PLOT_MARGIN = 10;
const AXIS_HEIGHT = 44;
const LABEL_ROW_HEIGHT = 16;
const MARK_RADIUS = 3.5;

/** The number of rows for marker labels. A label that fits in no row appears only as a tooltip. */
const LABEL_ROWS_MAX = 6;
const LABEL_LENGTH_MAX = 32;

/** The estimated width of a label's character, as a percentage of a narrow chart's width. */
const CHARACTER_PERCENT = 1.3;

const X_EXTENT: Extent = { start: 0, end: 100, unit: '%', stepCount: 6 };
const dashes = ['none', '7 3', '2 3'] as const;

/** Draws a chart with its title and legend, as a full-width section of the report. */
export function drawLineChart(chart: LineChart): Markup {
  const { title, lines, markers = [], thresholds = [] } = chart;
  const runs = lines.map(({ points }) => splitAtGaps(points, chart));
  const points = runs.flat(2);
  const xs = [...points.map(([x]) => x), ...markers.map(({ x }) => x)];
  const ys = [...points.map(([, y]) => y), ...thresholds.map(({ y }) => y)];
  const x = scaleOf(chart.x, xs, X_EXTENT);
  const labels = placeLabels(markers, x);
  const rowCount = labels.reduce((count, { row }) => Math.max(count, row + 1), 0);
  const top = PLOT_MARGIN + rowCount * LABEL_ROW_HEIGHT;
  const bottom = top + PLOT_HEIGHT;
  const y = scaleOf(chart.y, ys, { start: bottom, end: top, unit: '', stepCount: 5 });
  const height = bottom + AXIS_HEIGHT;
  const scaleNote = chart.y.scale === 'logarithmic' ? ', logarithmic scale' : '';
  // A polyline cannot use percentages, so the lines are drawn in a stretched coordinate system.
  return markup`<figure class="wide">
<figcaption><h2>${title}</h2><p><span>${chart.y.label}${scaleNote}</span>${lines.length > 1 ? lines.map(drawLegend) : ''}</p></figcaption>
<div class="plot"><svg class="chart" role="img" aria-label="${title}" width="100%" height="${height}">
${drawTicks(x, top, bottom)}${drawLevels(y)}
<text class="scale" text-anchor="middle" x="50%" y="${height - 4}">${chart.x.label}</text>
${labels.map((label) => drawMarkerLine(label, bottom))}
<svg width="100%" height="${height}" viewBox="0 0 100 ${height}" preserveAspectRatio="none" overflow="visible">
${runs.map((line, index) => line.map((run) => drawRun(run, index, lines[index]!, x, y)))}</svg>
${runs.map((line, index) =>
  line
    .filter((run) => lines[index]!.hasMarks === true || run.length === 1)
    .map((run) => run.map((point) => drawPoint(index, x.at(point[0]), y.at(point[1])))),
)}${thresholds.map(({ y: value, label }) => drawThreshold(y.at(value), label))}${labels.map(drawMarkerLabel)}</svg></div>
</figure>`;
}

function splitAtGaps(points: Line['points'], { x, y }: LineChart): Point[][] {
  const fits = (value: number, { scale }: Axis): boolean =>
    Number.isFinite(value) && (scale === 'linear' || value > 0);
  const runs: Point[][] = [[]];
  for (const point of points) {
    if (point !== null && fits(point[0], x) && fits(point[1], y)) runs.at(-1)!.push(point);
    else runs.push([]);
  }
  return runs.filter((run) => run.length > 0);
}

function scaleOf({ scale }: Axis, values: readonly number[], extent: Extent): Scale {
  const first = scale === 'linear' ? 0 : (values[0] ?? 1);
  const min = values.reduce((a, b) => Math.min(a, b), first);
  const max = values.reduce((a, b) => Math.max(a, b), first);
  return createScale(scale, [min, max], extent);
}

interface PlacedLabel {
  readonly label: string;
  readonly text: string;
  readonly percent: number;
  readonly isLeftOfLine: boolean;
  /** The row above the plot, or -1 if the label fits in none. */
  readonly row: number;
}

/** Assigns each marker's label to the first row in which it overlaps no other label. */
function placeLabels(markers: readonly Marker[], scale: Scale): PlacedLabel[] {
  const rowEnds = new Array<number>(LABEL_ROWS_MAX).fill(Number.NEGATIVE_INFINITY);
  return markers
    .toSorted((a, b) => a.x - b.x)
    .map(({ x, label }) => {
      const text =
        label.length > LABEL_LENGTH_MAX ? `${label.slice(0, LABEL_LENGTH_MAX - 1)}…` : label;
      const percent = Number.parseFloat(scale.at(x));
      const width = (text.length + 1) * CHARACTER_PERCENT;
      const isLeftOfLine = percent + width > 100;
      const start = isLeftOfLine ? percent - width : percent;
      const row = rowEnds.findIndex((end) => end <= start);
      if (row >= 0) rowEnds[row] = start + width;
      return { label, text, percent, isLeftOfLine, row };
    });
}

function drawMarkerLine({ label, percent, row }: PlacedLabel, bottom: number): Markup {
  const top = Math.max(row, 0) * LABEL_ROW_HEIGHT;
  return markup`<line class="marker" x1="${percent}%" x2="${percent}%" y1="${top}" y2="${bottom}"><title>${label}</title></line>\n`;
}

function drawMarkerLabel({ text, percent, isLeftOfLine, row }: PlacedLabel): Markup | '' {
  if (row < 0) return '';
  const [anchor, dx] = isLeftOfLine ? ['end', -4] : ['start', 4];
  return markup`<text class="note" text-anchor="${anchor}" x="${percent}%" dx="${dx}" y="${row * LABEL_ROW_HEIGHT + 11}">${text}</text>\n`;
}

function drawThreshold(y: string, label: string): Markup {
  return markup`<line class="threshold" x1="0" x2="100%" y1="${y}" y2="${y}"/>
<text class="note" x="4" y="${y}" dy="-5">${label}</text>
`;
}

/** Draws the grid lines and the tick labels of the vertical axis. */
function drawLevels({ ticks, at }: Scale): Markup[] {
  return ticks.map(
    ({ value, label }) =>
      markup`<line class="tick" x1="0" x2="100%" y1="${at(value)}" y2="${at(value)}"/>
<text class="scale" text-anchor="end" x="-8" y="${at(value)}" dy="4">${label}</text>
`,
  );
}

function drawRun(run: readonly Point[], index: number, line: Line, x: Scale, y: Scale): Markup {
  const positions = run.map((point) => `${Number.parseFloat(x.at(point[0]))},${y.at(point[1])}`);
  return markup`<polyline class="series" points="${positions.join(' ')}" ${strokeOf(line, index)}/>\n`;
}

function drawPoint(index: number, x: string | number, y: string | number): Markup {
  return drawMark(outlineOf(index)(MARK_RADIUS), x, y, markup`style="fill: ${colorOf(index)}"`);
}

function drawLegend(line: Line, index: number): Markup {
  const mark = line.hasMarks === true ? drawPoint(index, 12, 5) : '';
  return markup`<span><svg width="24" height="10" aria-hidden="true"><line class="series" x2="24" y1="5" y2="5" ${strokeOf(line, index)}/>${mark}</svg>${line.name}</span>\n`;
}

function strokeOf({ hasMarks }: Line, index: number): Markup {
  const dash = hasMarks === true ? 'none' : dashes[index % dashes.length]!;
  return markup`stroke="${colorOf(index)}" stroke-dasharray="${dash}"`;
}
