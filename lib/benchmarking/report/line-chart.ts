/** Draws a line chart with one panel as a full-width section of the benchmark report. */
import { type Chart, drawFigure, type Panel, type Series } from '../charts/line-chart.ts';
import { type Markup, markup } from '../charts/markup.ts';

type LineChart = Omit<Chart, 'panels'> & Omit<Panel, 'series'> & { lines: readonly Series[] };

/** Linear axes include 0. */
export function drawLineChart(chart: LineChart): Markup {
  const x = { includes: [0], ...chart.x };
  const panels = [{ ...chart, y: { includes: [0], ...chart.y }, series: chart.lines }];
  return markup`<figure class="wide">${drawFigure({ ...chart, x, panels })}</figure>`;
}
