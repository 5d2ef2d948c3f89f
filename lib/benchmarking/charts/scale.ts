/**
 * Linear and logarithmic chart axes. A scale maps values to positions, and provides ticks and their
 * labels.
 */
import { roundStep } from '../../core/base/round-steps.ts';
import { type Markup, markup } from './markup.ts';

interface Tick {
  readonly value: number;
  readonly label: string;
}

export interface Scale {
  /**
   * The ticks in ascending order. The first and the last are the ends of the axis, and all values
   * lie between them.
   */
  readonly ticks: readonly Tick[];
  /** Returns the position of a value, from 0 at the start of the axis to 1 at its end. */
  fractionOf(value: number): number;
  /** Returns the SVG coordinate of a value. */
  at(value: number): string;
}

/** The range of coordinates that an axis covers in the image. */
export interface Extent {
  readonly start: number;
  readonly end: number;
  /** The unit of the coordinates: `%` of the width, or an empty string for pixels. */
  readonly unit: '%' | '';
  /** The approximate number of intervals between ticks that fit on the axis. */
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
  const fractionOf = (value: number) => (project(value) - first) / (last - first);
  const at = (value: number) => start + fractionOf(value) * (end - start);
  return { ticks, fractionOf, at: (value) => `${Math.round(at(value) * 100) / 100}${unit}` };
}

/** Returns evenly spaced ticks, with a step of 1, 2 or 5 times a power of ten. */
function linearTicks(min: number, max: number, stepCount: number): Tick[] {
  const step = roundStep((max - min || 1) / stepCount);
  // The epsilons compensate for rounding errors when a value lies exactly on a tick.
  const first = Math.floor(min / step + 1e-9);
  const last = Math.max(first + 1, Math.ceil(max / step - 1e-9));
  const digits = Math.max(0, -Math.floor(Math.log10(step)));
  return Array.from({ length: last - first + 1 }, (_, index) =>
    createTick((first + index) * step, digits, digits),
  );
}

/**
 * Returns ticks at powers of ten. If the range has few decades, 2 and 5 times each power get ticks
 * too.
 */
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

/**
 * Draws the horizontal axis. Each tick gets a grid line from `top` to `bottom` and a label below
 * it.
 */
export function drawTicks({ ticks, at }: Scale, top: number, bottom: number): Markup {
  return markup`${ticks.map(
    ({ value, label }) =>
      markup`<line class="tick" x1="${at(value)}" x2="${at(value)}" y1="${top}" y2="${bottom}"/>
<text class="scale" text-anchor="middle" x="${at(value)}" y="${bottom + 18}">${label}</text>
`,
  )}`;
}
