/** Parses durations such as `90s`, `1m30s` and `2 hours` for all options, the REPL and timelines. */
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

/** The spellings of each unit. A lone `M` is not among them, because it may also mean months. */
const SPELLINGS: readonly (readonly [RegExp, Unit])[] = [
  [/^(?:w|wks?|weeks?)$/i, 'w'],
  [/^(?:d|days?)$/i, 'd'],
  [/^(?:h|hrs?|hours?)$/i, 'h'],
  [/^min(?:ute)?s?$/i, 'm'],
  [/^(?:s|sec(?:ond)?s?)$/i, 's'],
  [/^(?:ms|msecs?|millis(?:econds?)?)$/i, 'ms'],
  [/^(?:usecs?|microseconds?)$/i, 'us'],
];

const NUMBER_WORDS = 'one two three four five six seven eight nine ten eleven twelve'.split(' ');

/** Rewrites English and ISO 8601 durations with digits and unit symbols. */
function abbreviate(text: string): string {
  if (/^P(?:\d+[WD])*(?:T(?:[\d.]+[HMS])+)?$/.test(text) && text !== 'P')
    return text.replace(/[PT]/g, '').toLowerCase();
  return text
    .replace(/^half an? /i, '0.5 ')
    .replace(/^an? /i, '1 ')
    .replace(/(?<=[a-z])(?:,? and |, ?)(?=\w)/gi, ' ')
    .replace(/(?<!\S)[a-z]+(?= )/gi, (word) =>
      String(NUMBER_WORDS.indexOf(word.toLowerCase()) + 1 || word),
    )
    .replace(/[a-z]+/gi, (word) => SPELLINGS.find(([pattern]) => pattern.test(word))?.[1] ?? word);
}

/**
 * Returns a duration in milliseconds, or `NaN` if the text is not one. The units of its parts must
 * decrease, so that a mistake such as `1m30m` is rejected.
 * @param defaultUnit The unit of a plain number. Without it, only 0 needs no unit.
 */
export function parseDurationMs(text: string, defaultUnit?: Unit): number {
  const trimmed = abbreviate(text.trim().replace(/[µμ]/g, 'u'));
  if (trimmed === '') return Number.NaN;
  const plain = Number(trimmed);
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
        ? 'Expected a duration such as 500ms, 30s or 5m, with its unit.'
        : `Expected a duration of at least ${min} and at most ${max}.`,
    );
  };
}

/** Like {@link durationMs}, but plain numbers and the result are seconds, rounded to 1 ms. */
export function durationSeconds(min: string, max: string): (text: string) => number {
  const parse = durationMs(min, max, 's');
  return (text) => Math.round(parse(text)) / 1000;
}
