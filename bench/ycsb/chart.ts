/**
 * Draws a timeline of `ringlet bench` as a self-contained SVG file for the documentation. The upper
 * panel shows latency and the lower panel shows throughput. Events are marked in both.
 */
import type { SeriesPoint } from '../../lib/bench/timeline/series.ts';
import { colorOf } from '../../lib/charts/line-chart.ts';
import { type Markup, markup } from '../../lib/charts/markup.ts';
import { createScale, drawTicks, type Scale } from '../../lib/charts/scale.ts';

export interface ChartEvent {
  readonly atSeconds: number;
  readonly command: string;
}

interface Panel {
  readonly label: string;
  readonly scale: 'linear' | 'logarithmic';
  readonly top: number;
  readonly bottom: number;
  /** The lines by name. A line skips the points for which its function returns `null`. */
  readonly lines: Readonly<Record<string, (point: SeriesPoint) => number | null>>;
}

// The layout of the chart. All lengths are in pixels.
const WIDTH = 760;
const HEIGHT = 530;
const LEFT = 70;
const RIGHT = 730;
const LEGEND_ENTRY_WIDTH = 110;
const LABEL_CHARACTER_WIDTH = 8;
const LABEL_ROW_HEIGHT = 16;

const panels: readonly Panel[] = [
  {
    label: 'Latency (ms, logarithmic scale)',
    scale: 'logarithmic',
    top: 76,
    bottom: 286,
    lines: { p50: ({ p50 }) => p50, p99: ({ p99 }) => p99 },
  },
  {
    label: 'Operations per second',
    scale: 'linear',
    top: 356,
    bottom: 476,
    lines: {
      successful: ({ opsPerSecond }) => opsPerSecond,
      failed: ({ errors, seconds }) => errors / seconds,
    },
  },
];

export function drawTimeline(
  title: string,
  points: readonly SeriesPoint[],
  events: readonly ChartEvent[],
): string {
  const ends = points.map(({ atSeconds, seconds }) => Math.round(atSeconds + seconds));
  const x = createScale('linear', [0, ...ends], {
    start: LEFT,
    end: RIGHT,
    unit: '',
    stepCount: 8,
  });
  const rows = labelRowsOf(events, x);
  return markup`<svg xmlns="http://www.w3.org/2000/svg" class="chart" role="img" width="${WIDTH}" height="${HEIGHT}"
  viewBox="0 0 ${WIDTH} ${HEIGHT}" color="#24292f" fill="currentColor" font-family="system-ui, sans-serif" font-size="13">
<title>${title}</title>
<style>
.tick { stroke: currentColor; stroke-opacity: 0.18 }
.event { stroke: currentColor; stroke-dasharray: 4 3 }
polyline { fill: none; stroke-width: 2 }
@media (prefers-color-scheme: dark) { .chart { color: #d0d7de } .chart-page { fill: #0d1117 } }
</style>
<rect class="chart-page" width="${WIDTH}" height="${HEIGHT}" fill="#ffffff"/>
<text x="${LEFT}" y="30" font-size="16" font-weight="600">${title}</text>
${panels.map((panel) => [drawPanel(panel, points, x), events.map((event, index) => drawEvent(event, rows[index]!, panel, x))])}
<text x="${(LEFT + RIGHT) / 2}" y="${HEIGHT - 12}" text-anchor="middle">Seconds after the warm-up</text>
</svg>
`.text;
}

function drawPanel(panel: Panel, points: readonly SeriesPoint[], x: Scale): Markup {
  const { label, scale, top, bottom } = panel;
  const lines = Object.entries(panel.lines).map(([name, read]) => ({
    name,
    values: points.flatMap((point) => {
      const value = read(point);
      return value === null ? [] : [{ time: point.atSeconds + point.seconds / 2, value }];
    }),
  }));
  const all = lines.flatMap(({ values }) => values.map(({ value }) => value));
  const y = createScale(scale, all, { start: bottom, end: top, unit: '', stepCount: 4 });
  const levels = y.ticks.map(
    ({ value, label }) =>
      markup`<line class="tick" x1="${LEFT}" x2="${RIGHT}" y1="${y.at(value)}" y2="${y.at(value)}"/>
<text text-anchor="end" x="${LEFT - 8}" y="${y.at(value)}" dy="4">${label}</text>\n`,
  );
  const curves = lines.map(({ name, values }, index) => {
    const left = RIGHT - (lines.length - index) * LEGEND_ENTRY_WIDTH;
    const positions = values.map(({ time, value }) => `${x.at(time)},${y.at(value)}`);
    return markup`<g stroke="${colorOf(index)}" stroke-dasharray="${index === 0 ? 'none' : '7 3'}">
<polyline points="${positions.join(' ')}"/>
<polyline points="${left},${top - 18} ${left + 24},${top - 18}"/></g>
<text x="${left + 30}" y="${top - 14}">${name}</text>\n`;
  });
  return markup`<text x="${LEFT}" y="${top - 14}">${label}</text>
${drawTicks(x, top, bottom)}${levels}${curves}`;
}

/** Assigns the label of each event to the first row in which it overlaps no earlier label. */
function labelRowsOf(events: readonly ChartEvent[], x: Scale): number[] {
  const rowEnds: number[] = [];
  return events.map(({ atSeconds, command }) => {
    const left = Number(x.at(atSeconds));
    const row = [...rowEnds, left].findIndex((end) => end <= left);
    rowEnds[row] = left + (command.length + 1) * LABEL_CHARACTER_WIDTH;
    return row;
  });
}

function drawEvent(
  { atSeconds, command }: ChartEvent,
  row: number,
  { top, bottom }: Panel,
  x: Scale,
): Markup {
  const at = x.at(atSeconds);
  const label = markup`<text x="${at}" dx="5" y="${top + 14 + row * LABEL_ROW_HEIGHT}" font-weight="600">${command}</text>\n`;
  return markup`<line class="event" x1="${at}" x2="${at}" y1="${top}" y2="${bottom}"/>
${top === panels[0]!.top ? label : ''}`;
}
