/**
 * Draws a timeline as one self-contained SVG image: throughput, latency and errors over a shared
 * time axis, with a vertical line for each event. Its input is the `timeline` member of
 * `ringlet bench --json`.
 */
import { type Markup, markup } from '../../charts/markup.ts';
import { createScale, type Scale } from '../../charts/scale.ts';
import type { SeriesPoint } from './series.ts';

export interface ChartEvent {
  readonly command: string;
  /** The time at which the command started, or `null` if it never ran. */
  readonly startedSeconds: number | null;
}

export interface ChartedTimeline {
  /** The planned end of the load, which is marked if the series continues after it. */
  readonly durationSeconds?: number;
  readonly series: readonly SeriesPoint[];
  readonly events: readonly ChartEvent[];
}

interface Line {
  readonly name: string;
  readonly color: string;
  readonly dashes: string;
  measure(point: SeriesPoint): number | null;
}

interface Panel {
  readonly label: string;
  readonly scale: 'linear' | 'logarithmic';
  readonly height: number;
  readonly lines: readonly Line[];
}

interface Marker {
  readonly x: number;
  readonly text: string;
  /** The label and its position, or `null` if no row has room for it. */
  readonly label: { readonly text: string; readonly left: number; readonly row: number } | null;
}

// The layout of the chart. All lengths are in pixels.
const WIDTH = 960;
const [LEFT, RIGHT] = [84, 930];
const TITLE_HEIGHT = 44;
const PANEL_GAP = 30;
const LABEL_ROW_HEIGHT = 17;
const LABEL_ROW_COUNT_MAX = 6;
const LABEL_LENGTH_MAX = 44;
const CHARACTER_WIDTH = 7.3;
const LEGEND_ENTRY_WIDTH = 84;

/** Events that start within this time share one marker. */
const SAME_TIME_SECONDS = 0.1;

const panels: readonly Panel[] = [
  {
    label: 'Throughput (ops/s)',
    scale: 'linear',
    height: 160,
    lines: [{ name: 'ops/s', color: '#1a7fc4', dashes: 'none', measure: (p) => p.opsPerSecond }],
  },
  {
    label: 'Latency (ms, log scale)',
    scale: 'logarithmic',
    height: 180,
    lines: [
      { name: 'p50', color: '#00936b', dashes: 'none', measure: (p) => p.p50 },
      { name: 'p99', color: '#9a7400', dashes: '7 3', measure: (p) => p.p99 },
      { name: 'p99.9', color: '#b8559a', dashes: '2 2', measure: (p) => p.p999 },
    ],
  },
  {
    label: 'Errors/s',
    scale: 'linear',
    height: 70,
    lines: [
      {
        name: 'errors',
        color: '#d55e00',
        dashes: 'none',
        measure: (p) => p.errors / Math.max(1, p.seconds),
      },
    ],
  },
];

/** Returns the chart of a timeline. Its `text` is a complete SVG document. */
export function drawTimelineChart(timeline: ChartedTimeline, title: string): Markup {
  const { series, events, durationSeconds = Number.POSITIVE_INFINITY } = timeline;
  const last = series.at(-1);
  // Rounding keeps a few milliseconds of overrun from extending the axis by a whole tick.
  const endSeconds = Math.max(
    1,
    Math.round(last === undefined ? 0 : last.atSeconds + last.seconds),
  );
  const starts = events.map(({ startedSeconds }) => startedSeconds ?? 0);
  const x = createScale('linear', [0, endSeconds, ...starts], {
    start: LEFT,
    end: RIGHT,
    unit: '',
    stepCount: 14,
  });
  const loadEnd = { command: 'end of the load', startedSeconds: durationSeconds };
  const isDraining = last !== undefined && last.atSeconds >= durationSeconds;
  const markers = placeMarkers(isDraining ? [...events, loadEnd] : events, x);
  const rowCount = Math.max(0, ...markers.map(({ label }) => (label?.row ?? 0) + 1));
  const plotTop = TITLE_HEIGHT + rowCount * LABEL_ROW_HEIGHT;
  let bottom = plotTop - PANEL_GAP / 2;
  const drawn = panels.map((panel) => {
    const top = bottom + PANEL_GAP;
    bottom = top + panel.height;
    return drawPanel(panel, series, x, top);
  });
  const height = bottom + 54;
  return markup`<svg xmlns="http://www.w3.org/2000/svg" class="timeline" role="img" width="${WIDTH}" height="${height}"
  viewBox="0 0 ${WIDTH} ${height}" color="#24292f" fill="currentColor" font-family="system-ui, sans-serif" font-size="13">
<title>${title}</title>
<style>
.timeline { display: block; margin: auto; max-width: 100%; height: auto }
.timeline .grid { stroke: currentColor; stroke-opacity: 0.15 }
.timeline .event { stroke: currentColor; stroke-opacity: 0.6; stroke-dasharray: 4 3 }
.timeline .label { font: 12px ui-monospace, monospace; paint-order: stroke; stroke: #ffffff; stroke-width: 4px }
@media screen and (prefers-color-scheme: dark) {
  .timeline { color: #d0d7de } .timeline .page { fill: #1e2126 } .timeline .label { stroke: #1e2126 }
}
</style>
<rect class="page" width="${WIDTH}" height="${height}" fill="#ffffff"/>
<text x="${LEFT}" y="26" font-size="16" font-weight="600">${title}</text>
${markers.map((marker) => drawMarkerLine(marker, plotTop, bottom))}${markers.map(drawMarkerLabel)}${drawn}${x.ticks.map(
  ({ value, label }) =>
    markup`<text text-anchor="middle" x="${x.at(value)}" y="${bottom + 20}">${label}</text>\n`,
)}<text x="${(LEFT + RIGHT) / 2}" y="${bottom + 42}" text-anchor="middle">Time after the warm-up (s)</text>
</svg>
`;
}

function drawPanel(panel: Panel, series: readonly SeriesPoint[], x: Scale, top: number): Markup {
  const { label, scale, height, lines } = panel;
  const [middle, bottom] = [top + height / 2, top + height];
  const values = lines.flatMap((line) => series.flatMap((point) => line.measure(point) ?? []));
  const range = scale === 'linear' ? [0, 2, ...values] : values.length === 0 ? [1] : values;
  const y = createScale(scale, range, {
    start: bottom,
    end: top,
    unit: '',
    stepCount: height / 35,
  });
  return markup`${x.ticks.map(
    ({ value }) =>
      markup`<line class="grid" x1="${x.at(value)}" x2="${x.at(value)}" y1="${top}" y2="${bottom}"/>\n`,
  )}${y.ticks.map(
    (tick) =>
      markup`<line class="grid" x1="${LEFT}" x2="${RIGHT}" y1="${y.at(tick.value)}" y2="${y.at(tick.value)}"/>
<text text-anchor="end" x="${LEFT - 8}" y="${y.at(tick.value)}" dy="4">${tick.label}</text>\n`,
  )}<text x="18" y="${middle}" text-anchor="middle" transform="rotate(-90 18 ${middle})">${label}</text>
${lines.map((line) => drawPath(line, stepsOf(line, series, x, y)))}${lines.length > 1 ? drawLegend(lines, top - 10) : ''}`;
}

/**
 * Returns a path with one horizontal step for each point, so that no change appears before the event
 * that caused it. The path has a gap where a point has no value.
 */
function stepsOf(line: Line, series: readonly SeriesPoint[], x: Scale, y: Scale): string {
  const axisEnd = x.ticks.at(-1)!.value;
  return series
    .map((point, index) => {
      const value = line.measure(point);
      if (value === null) return '';
      const isConnected = index > 0 && line.measure(series[index - 1]!) !== null;
      const start = isConnected ? `V${y.at(value)}` : `M${x.at(point.atSeconds)},${y.at(value)}`;
      return `${start}H${x.at(Math.min(axisEnd, point.atSeconds + point.seconds))}`;
    })
    .join('');
}

function drawPath({ color, dashes }: Line, path: string): Markup {
  return markup`<path d="${path}" fill="none" stroke="${color}" stroke-width="2" stroke-dasharray="${dashes}"/>\n`;
}

function drawLegend(lines: readonly Line[], y: number): Markup[] {
  return lines.map((line, index) => {
    const left = RIGHT - (lines.length - index) * LEGEND_ENTRY_WIDTH;
    return markup`${drawPath(line, `M${left},${y}h27`)}<text x="${left + 33}" y="${y + 4}">${line.name}</text>\n`;
  });
}

/** Groups simultaneous events, and puts each label into the first row in which it overlaps no other. */
function placeMarkers(events: readonly ChartEvent[], scale: Scale): Marker[] {
  const groups: { readonly seconds: number; readonly commands: string[] }[] = [];
  for (const { command, startedSeconds: seconds } of events) {
    if (seconds === null) continue;
    const group = groups.at(-1);
    if (group && Math.abs(seconds - group.seconds) < SAME_TIME_SECONDS)
      group.commands.push(command);
    else groups.push({ seconds, commands: [command] });
  }
  const rowEnds = Array.from({ length: LABEL_ROW_COUNT_MAX }, () => 0);
  return groups.map(({ seconds, commands }) => {
    const x = Number(scale.at(seconds));
    const text = commands.join('; ');
    const short = text.length > LABEL_LENGTH_MAX ? `${text.slice(0, LABEL_LENGTH_MAX - 1)}…` : text;
    const width = Math.ceil(short.length * CHARACTER_WIDTH);
    const left = x + 4 + width > WIDTH ? x - 4 - width : x + 4;
    const row = rowEnds.findIndex((end) => end < left);
    if (row === -1) return { x, text, label: null };
    rowEnds[row] = left + width + 8;
    return { x, text, label: { text: short, left, row } };
  });
}

function drawMarkerLine({ x, text, label }: Marker, plotTop: number, bottom: number): Markup {
  const top = label === null ? plotTop : TITLE_HEIGHT + label.row * LABEL_ROW_HEIGHT;
  return markup`<line class="event" x1="${x}" x2="${x}" y1="${top}" y2="${bottom}"><title>${text}</title></line>\n`;
}

function drawMarkerLabel({ label }: Marker): Markup | '' {
  if (label === null) return '';
  const y = TITLE_HEIGHT + label.row * LABEL_ROW_HEIGHT + 10;
  return markup`<text class="label" x="${label.left}" y="${y}">${label.text}</text>\n`;
}
