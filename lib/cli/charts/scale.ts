/** The axes of charts: where a value stands, and the lines and numbers that tell it. */
import { roundStep } from '../../core/base/round-steps.ts';
import { type Markup, markup } from './markup.ts';

interface Tick {
  readonly value: number;
  readonly label: string;
}

export interface Scale {
  /** The first and the last tick are the ends of the axis. All values lie between them. */
  readonly ticks: readonly Tick[];
  /** The place of a value, as SVG has it. */
  at(value: number): string;
}

/** The part of a picture that an axis takes. */
export interface Extent {
  readonly start: number;
  readonly end: number;
  /** `%` of the width, or nothing for pixels. */
  readonly unit: '%' | '';
  /** The number of steps that have room. */
  readonly stepCount: number;
}

export function createScale(
  kind: 'linear' | 'logarithmic',
  values: readonly number[],
  { start, end, unit, stepCount }: Extent,
): Scale {
  const isLinear = kind === 'linear';
  const [min, max] = [Math.min(...values), Math.max(...values)];
  const ticks = (isLinear ? linearTicks : logarithmicTicks)(min, max, stepCount);
  const project = isLinear ? (value: number) => value : Math.log10;
  const first = project(ticks[0]!.value);
  const last = project(ticks.at(-1)!.value);
  const at = (value: number) => start + ((project(value) - first) / (last - first)) * (end - start);
  return { ticks, at: (value) => `${Math.round(at(value) * 10) / 10}${unit}` };
}

/** Multiples of 1, 2 or 5 times a power of ten. */
function linearTicks(min: number, max: number, stepCount: number): Tick[] {
  const step = roundStep((max - min || 1) / stepCount);
  // The small terms make up for rounding errors where a value lies exactly on a tick.
  const first = Math.floor(min / step + 1e-9);
  const last = Math.max(first + 1, Math.ceil(max / step - 1e-9));
  const digits = Math.max(0, -Math.floor(Math.log10(step)));
  return Array.from({ length: last - first + 1 }, (_, index) =>
    createTick((first + index) * step, digits, digits),
  );
}

/** Powers of ten. If there are few, also 2 and 5 times each power. */
function logarithmicTicks(min: number, max: number, stepCount: number): Tick[] {
  const low = Math.floor(Math.log10(min));
  const decadeCount = Math.ceil(Math.log10(max)) - low;
  const factors = decadeCount > stepCount / 2 ? [1] : [1, 2, 5];
  const values = Array.from({ length: decadeCount + 2 }, (_, decade) =>
    factors.map((factor) => factor * 10 ** (low + decade)),
  ).flat();
  const first = values.findLastIndex((value) => value <= min);
  const last = Math.max(
    first + 1,
    values.findIndex((value) => value >= max),
  );
  return values.slice(first, last + 1).map((value) => createTick(value, 0, 12));
}

function createTick(value: number, digitsMin: number, digitsMax: number): Tick {
  const digits = { minimumFractionDigits: digitsMin, maximumFractionDigits: digitsMax };
  return { value, label: value.toLocaleString('en-US', digits) };
}

/** The horizontal axis: for each tick a line from `top` to `bottom`, and its number below. */
export function drawTicks({ ticks, at }: Scale, top: number, bottom: number): Markup {
  return markup`${ticks.map(
    ({ value, label }) =>
      markup`<line class="tick" x1="${at(value)}" x2="${at(value)}" y1="${top}" y2="${bottom}"/>
<text class="scale" text-anchor="middle" x="${at(value)}" y="${bottom + 18}">${label}</text>
`,
  )}`;
}
