/** Parses durations such as `90s` and `1m30s` for all options, the REPL and timelines. */
import { InvalidArgumentError } from 'commander';

const msPerUnit = {
  w: 604_800_000,
  d: 86_400_000,
  h: 3_600_000,
  m: 60_000,
  s: 1000,
  ms: 1,
  us: 0.001,
} as const;

type Unit = keyof typeof msPerUnit;

const PART = /(\d+(?:\.\d+)?|\.\d+)\s*(us|ms|s|m|h|d|w)\s*/gy;

/**
 * Returns a duration in milliseconds, or `NaN` if the text is not one. The units of its parts must
 * decrease, so that a mistake such as `1m30m` is rejected.
 * @param defaultUnit The unit of a plain number. Without it, only 0 needs no unit.
 */
export function parseDurationMs(text: string, defaultUnit?: Unit): number {
  const trimmed = text.trim().replace(/[µμ]/g, 'u').toLowerCase();
  // A lone `M` may also mean months.
  if (trimmed === '' || /M(?![sS])/.test(text)) return Number.NaN;
  const plain = Number(text);
  if (plain === 0) return 0;
  if (plain > 0 && defaultUnit !== undefined) return rounded(plain * msPerUnit[defaultUnit]);
  let totalMs = 0;
  let length = 0;
  let previousUnitMs = Number.POSITIVE_INFINITY;
  for (const [part, count, unit] of trimmed.matchAll(PART)) {
    const unitMs = msPerUnit[unit as Unit];
    if (unitMs >= previousUnitMs) return Number.NaN;
    previousUnitMs = unitMs;
    totalMs += Number(count) * unitMs;
    length += part.length;
  }
  return length === trimmed.length ? rounded(totalMs) : Number.NaN;
}

/** Removes floating-point error, so that `1.1s` is exactly 1100 ms. */
function rounded(value: number): number {
  return Number(value.toPrecision(15));
}

/**
 * Returns an option parser for durations from `min` to `max`, whose result is in milliseconds.
 * @param defaultUnit The unit of a plain number. Without it, the option requires a unit.
 */
export function durationMs(min: string, max: string, defaultUnit?: Unit): (text: string) => number {
  return (text) => {
    const ms = parseDurationMs(text, defaultUnit);
    if (ms >= parseDurationMs(min) && ms <= parseDurationMs(max)) return ms;
    throw new InvalidArgumentError(
      Number.isNaN(ms)
        ? 'Expected a duration such as 500ms, 30s or 5m, with its unit: us, ms, s, m, h, d or w.'
        : `Expected a duration of at least ${min} and at most ${max}.`,
    );
  };
}

/** Like {@link durationMs}, but plain numbers and the result are seconds, rounded to 1 ms. */
export function durationSeconds(min: string, max: string): (text: string) => number {
  const parse = durationMs(min, max, 's');
  return (text) => Math.round(parse(text)) / 1000;
}
