/**
 * Adds the title, the marker labels and the legend to a plot, either for an SVG file or for an HTML
 * page. Neither needs external scripts, fonts or styles. All lengths are in pixels.
 */
import { type Markup, markup } from './markup.ts';
import { type Chart, drawMarker, drawPlot, legendOf } from './plot.ts';
import type { Scale } from './scale.ts';

export type { Axis, Chart, Panel, Point, Series } from './plot.ts';

const FILE = { width: 760, left: 70, right: 730, top: 42 } as const;

/** The smallest plot widths for which the two layouts of an HTML figure are designed. */
const FIGURE_WIDTHS = { phone: 250, desktop: 580 } as const;

/** An estimate, because text cannot be measured without a browser. */
const CHARACTER_WIDTH = 7.5;
const ROW_HEIGHT = 18;

/** The number of rows for marker labels. A label that fits in no row appears only as a tooltip. */
const LABEL_ROWS_MAX = 6;

/** The rules that a page needs for {@link drawFigure}. It sets the colors of text and grid itself. */
export const lineChartStyle = `
.chart polyline { fill: none; stroke-width: 2; stroke-linejoin: round }
.chart .marker { stroke: currentColor; stroke-opacity: 0.6; stroke-dasharray: 4 3 }
.chart .threshold { stroke: #d55e00; stroke-width: 1.5; stroke-dasharray: 6 4 }
.chart .note { font-size: 12px; font-weight: 600 }
.plot { padding: 8px 20px 0 52px }
.plot polyline { vector-effect: non-scaling-stroke }
.plot .chart, figcaption .chart { margin: 0; flex: none }
@media (width >= 700px) { .plot .phone { display: none } }
@media (width < 700px) { .plot .desktop, .crowded .x-axis text:nth-of-type(even) { display: none } }
`;

/** Returns an SVG document with its own background, which follows the reader's theme. */
export function drawChart(chart: Chart): string {
  const { width, left, right, top } = FILE;
  const plot = drawPlot(chart, { start: left, end: right, unit: '', stepCount: 8 });
  const labels = drawLabels(chart, plot.x, right - left);
  const entries = legendOf(chart);
  const entryWidth = 48 + CHARACTER_WIDTH * Math.max(0, ...entries.map(({ name }) => name.length));
  const columns = Math.max(1, Math.floor((width - left) / entryWidth));
  const legendTop = top + labels.height + plot.height + 10;
  const height = legendTop + Math.ceil(entries.length / columns) * ROW_HEIGHT + 8;
  const legend = entries.map(
    ({ name, symbol }, index) =>
      markup`<g transform="translate(${left + (index % columns) * entryWidth} ${legendTop + Math.floor(index / columns) * ROW_HEIGHT})">${symbol}<text x="34" y="9">${name}</text></g>\n`,
  );
  return markup`<svg xmlns="http://www.w3.org/2000/svg" class="chart" role="img" width="${width}" height="${height}"
  viewBox="0 0 ${width} ${height}" color="#24292f" fill="currentColor" font-family="system-ui, sans-serif" font-size="13">
<title>${chart.title}</title>
<style>${lineChartStyle}.chart .tick { stroke: currentColor; stroke-opacity: 0.18 }
.chart .note { paint-order: stroke; stroke: #ffffff; stroke-width: 4px; stroke-linejoin: round }
@media screen and (prefers-color-scheme: dark) { .chart { color: #d0d7de } .chart-page { fill: #0d1117 } .chart .note { stroke: #0d1117 } }
</style>
<rect class="chart-page" width="${width}" height="${height}" fill="#ffffff"/>
<text x="${left}" y="30" font-size="16" font-weight="600">${chart.title}</text>
<g transform="translate(0 ${top})">${labels.svg}</g>
<g transform="translate(0 ${top + labels.height})">${plot.svg}</g>
${legend}</svg>
`.text;
}

/**
 * Returns the content of an HTML `figure` element. Horizontal positions are percentages and text has
 * a fixed size, so the chart fills the available width and stays readable on a phone.
 */
export function drawFigure(chart: Chart): Markup {
  const plot = drawPlot(chart, { start: 0, end: 100, unit: '%', stepCount: 8 });
  const legend = legendOf(chart).map(
    ({ name, symbol }) =>
      markup`<span><svg class="chart" width="28" height="10" aria-hidden="true">${symbol}</svg>${name}</span>\n`,
  );
  const labels = Object.entries(FIGURE_WIDTHS).map(([layout, width]) => {
    const { svg, height } = drawLabels(chart, plot.x, width);
    return markup`<svg class="chart ${layout}" width="100%" height="${height}">${svg}</svg>`;
  });
  const { ticks } = plot.x;
  const isCrowded = ticks.length * widthOf(ticks.at(-1)!.label) > FIGURE_WIDTHS.phone;
  return markup`<figcaption><h2>${chart.title}</h2><p>${legend}</p></figcaption>
<div class="plot${isCrowded ? ' crowded' : ''}">${labels}
<svg class="chart" role="img" aria-label="${chart.title}" width="100%" height="${plot.height}">${plot.svg}</svg></div>`;
}

/** Puts the label of each marker into the first row in which it overlaps no other label. */
function drawLabels(chart: Chart, scale: Scale, width: number): { svg: Markup; height: number } {
  const rowEnds: number[] = [];
  const placed = (chart.markers ?? [])
    .toSorted((a, b) => a.x - b.x)
    .flatMap(({ x, label }) => {
      const at = scale.fractionOf(x) * width;
      // A label may extend into the margins of the plot.
      const [roomLeft, roomRight] = [at + 52, width - at + 20];
      const text = shorten(label, Math.floor(Math.max(roomLeft, roomRight) / CHARACTER_WIDTH) - 1);
      const isLeft = widthOf(text) > roomRight;
      const start = isLeft ? at - widthOf(text) : at;
      const row = [...rowEnds, start].findIndex((end) => end <= start);
      if (row === LABEL_ROWS_MAX) return [];
      rowEnds[row] = start + widthOf(text);
      return { x: scale.at(x), y: row * ROW_HEIGHT, label, text, isLeft };
    });
  const height = rowEnds.length * ROW_HEIGHT;
  const lines = placed.map(({ x, y, label }) => drawMarker(label, x, y, height));
  const texts = placed.map(
    ({ x, y, text, isLeft }) =>
      markup`<text class="note" text-anchor="${isLeft ? 'end' : 'start'}" x="${x}" dx="${isLeft ? -4 : 4}" y="${y + 11}">${text}</text>\n`,
  );
  return { svg: markup`${lines}${texts}`, height };
}

function widthOf(text: string): number {
  return (text.length + 1) * CHARACTER_WIDTH;
}

function shorten(text: string, lengthMax: number): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax - 1)}…` : text;
}
