/**
 * Draws line charts as self-contained SVG files, without external scripts, fonts or styles.
 *
 * A chart has its own background, which follows the reader's light or dark theme, so it can be
 * embedded in any page. Series differ in both color and marker shape.
 */
import { drawMark, type Markup, markup, shapes } from './markup.ts';
import { createScale, drawTicks, type Scale } from './scale.ts';

export type Point = readonly [x: number, y: number];

export interface Axis {
  /** The title of the axis, including its unit. */
  readonly label: string;
  /** All values on a logarithmic axis must be above 0. */
  readonly scale: 'linear' | 'logarithmic';
}

export interface Series {
  readonly name: string;
  /** The data points, in the order in which the line connects them. */
  readonly points: readonly Point[];
  /** True if each point gets a marker, which suits series with few points. */
  readonly hasMarks: boolean;
  /**
   * Reference values to compare with, such as the paper's results. They are drawn as hollow markers
   * without a line.
   */
  readonly reference?: readonly Point[];
}

export interface Chart {
  readonly title: string;
  readonly x: Axis;
  readonly y: Axis;
  /** The series to draw, which together must have at least one point. */
  readonly series: readonly Series[];
  /** The source of the reference values, for the legend. */
  readonly referenceName?: string;
}

// The layout of a chart. All lengths are in pixels.
const WIDTH = 760;
const PLOT = { left: 70, right: 730, top: 56, bottom: 416 } as const;
const MIDDLE = { x: (PLOT.left + PLOT.right) / 2, y: (PLOT.top + PLOT.bottom) / 2 } as const;
const LEGEND_TOP = 486;
const LEGEND_ROW_HEIGHT = 22;
const LEGEND_TEXT_LEFT = 124;
const AXIS = { unit: '', stepCount: 8 } as const;
const MARK_RADIUS = 3;
const REFERENCE_RADIUS = 5;

/**
 * The series colors. Each has a contrast ratio of at least 3.8 with both the light and the dark
 * background.
 */
const colors = ['#1a7fc4', '#d55e00', '#00936b', '#b8559a', '#9a7400', '#6b7280'] as const;
const outlines = Object.values(shapes);

/** A position in SVG coordinates. */
type Position = readonly [x: string | number, y: string | number];

/** Returns the SVG document of a chart. */
export function drawChart(chart: Chart): string {
  const { title, series } = chart;
  const points = series.flatMap(({ points, reference = [] }) => [...points, ...reference]);
  const xs = points.map(([x]) => x);
  const ys = points.map(([, y]) => y);
  const x = createScale(chart.x.scale, xs, { ...AXIS, start: PLOT.left, end: PLOT.right });
  const y = createScale(chart.y.scale, ys, { ...AXIS, start: PLOT.bottom, end: PLOT.top });
  const position = ([valueX, valueY]: Point): Position => [x.at(valueX), y.at(valueY)];
  const legend = drawLegend(chart);
  const height = LEGEND_TOP + legend.length * LEGEND_ROW_HEIGHT;
  return markup`<svg xmlns="http://www.w3.org/2000/svg" class="chart" role="img" width="${WIDTH}" height="${height}"
  viewBox="0 0 ${WIDTH} ${height}" color="#24292f" fill="currentColor" font-family="system-ui, sans-serif" font-size="13">
<title>${title}</title>
<style>
.tick { stroke: currentColor; stroke-opacity: 0.18 }
@media (prefers-color-scheme: dark) { .chart { color: #d0d7de } .chart-page { fill: #0d1117 } }
</style>
<rect class="chart-page" width="${WIDTH}" height="${height}" fill="#ffffff"/>
<text x="${PLOT.left}" y="30" font-size="16" font-weight="600">${title}</text>
${drawTicks(x, PLOT.top, PLOT.bottom)}${drawLevels(y)}
<text x="${MIDDLE.x}" y="${PLOT.bottom + 44}" text-anchor="middle">${chart.x.label}</text>
<text x="20" y="${MIDDLE.y}" text-anchor="middle" transform="rotate(-90 20 ${MIDDLE.y})">${chart.y.label}</text>
${series.map(({ points, hasMarks, reference = [] }, index) => [
  drawLine(index, points.map(position)),
  drawMarks(index, hasMarks ? points.map(position) : []),
  drawHollowMarks(index, reference.map(position)),
])}${legend}</svg>
`.text;
}

/** Draws the grid lines and the tick labels of the vertical axis. */
function drawLevels({ ticks, at }: Scale): Markup[] {
  return ticks.map(
    ({ value, label }) =>
      markup`<line class="tick" x1="${PLOT.left}" x2="${PLOT.right}" y1="${at(value)}" y2="${at(value)}"/>
<text text-anchor="end" x="${PLOT.left - 8}" y="${at(value)}" dy="4">${label}</text>
`,
  );
}

/** Draws the legend, with one row for each series and one for the reference values. */
function drawLegend({ series, referenceName }: Chart): Markup[] {
  const [left, right] = [PLOT.left, LEGEND_TEXT_LEFT - 12];
  const middleOf = (row: number) => LEGEND_TOP + row * LEGEND_ROW_HEIGHT;
  const drawRow = (row: number, name: string, signs: readonly Markup[]) =>
    markup`${signs}<text x="${LEGEND_TEXT_LEFT}" y="${middleOf(row) + 4}">${name}</text>\n`;
  const rows = series.map(({ name, hasMarks }, row) => {
    const y = middleOf(row);
    const line = drawLine(row, [
      [left, y],
      [right, y],
    ]);
    return drawRow(row, name, [line, drawMarks(row, hasMarks ? [[(left + right) / 2, y]] : [])]);
  });
  if (referenceName === undefined) return rows;
  const y = middleOf(rows.length);
  const marks = [...series.keys()]
    .filter((index) => series[index]!.reference?.length)
    .map((index, position) => drawHollowMarks(index, [[left + 6 + 12 * position, y]]));
  return [...rows, drawRow(rows.length, referenceName, marks)];
}

function drawLine(index: number, positions: readonly Position[]): Markup {
  return markup`<polyline points="${positions.join(' ')}" fill="none" stroke="${colorOf(index)}" stroke-width="2"/>\n`;
}

function drawMarks(index: number, positions: readonly Position[]): Markup {
  const outline = outlineOf(index)(MARK_RADIUS);
  const look = markup`fill="${colorOf(index)}"`;
  return markup`${positions.map(([x, y]) => drawMark(outline, x, y, look))}`;
}

function drawHollowMarks(index: number, positions: readonly Position[]): Markup {
  const outline = outlineOf(index)(REFERENCE_RADIUS);
  const look = markup`fill="none" stroke="${colorOf(index)}" stroke-width="1.5"`;
  return markup`${positions.map(([x, y]) => drawMark(outline, x, y, look))}`;
}

/** Returns the color of the series with this index. */
export function colorOf(index: number): string {
  return colors[index % colors.length]!;
}

/** Returns the marker shape of the series with this index. */
export function outlineOf(index: number): (radius: number) => string {
  return outlines[index % outlines.length]!;
}
