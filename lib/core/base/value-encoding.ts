/**
 * Checks a value that a tool is about to store against the encoding of the existing values. A map does
 * not store its codec, so the encoding is inferred from a sample.
 *
 * Invariant: without any existing value, nothing is assumed about the codec.
 */
import { messageOf, problemOf } from '../errors.ts';
import { readDate } from './dates.ts';
import { isJson } from './json-editing.ts';
import { textOf } from './json-form.ts';
import { jsonLimitError, STORED_DEPTH_MAX } from './json-limits.ts';
import { parseMarked } from './json-marks.ts';

/**
 * `json` is an object, an array or a quoted string. A `literal` is any other JSON, such as `5`, which the
 * `string` codec may have written too. `malformed` is text that resembles JSON, and a `mixed` sample
 * has both binary values and text.
 */
export type Encoding =
  | 'json'
  | 'literal'
  | 'malformed'
  | 'text'
  | 'structured'
  | 'binary'
  | 'mixed';

/** The number of values from which the encoding of a map is inferred. */
export const SAMPLE_COUNT = 32;

export interface EncodingMismatch {
  readonly problem: string;
  /** False if the `string` or `bytes` codec would plausibly explain the existing values too. */
  readonly isCertain: boolean;
}

export function encodingOf(value: Uint8Array): Encoding {
  // The format byte of the `structured` codec is followed by V8's version tag and a version of at least 13.
  if (value[0] === 1 && value[1] === 0xff && value[2]! >= 13 && value[2]! < 32) return 'structured';
  const text = textOf(value);
  if (text === null) return 'binary';
  // A bracket alone is no evidence of JSON, because log lines and templates have brackets too.
  if (!isJson(text)) return /^\s*[[{]/.test(text) && /"\s*[:,]/.test(text) ? 'malformed' : 'text';
  return /^\s*[[{"]/.test(text) ? 'json' : 'literal';
}

/** True if a text has the first bracket, the last bracket or a property name of a JSON document. */
export function resemblesJson(text: string): boolean {
  return /^['"`]?[[{]|[\]}]$|":/.test(text.trim());
}

/** Returns the encoding of a sample, or `null` if it is empty. */
export async function inferEncoding(
  values: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<Encoding | null> {
  const found: Encoding[] = [];
  for await (const value of values) found.push(encodingOf(value));
  const countOf = (...wanted: Encoding[]): number =>
    found.filter((one) => wanted.includes(one)).length;
  if (found.length === 0) return null;
  // An earlier mistake must not make a map look as if it had another codec.
  if (2 * countOf('structured') >= found.length) return 'structured';
  if (countOf('binary') === found.length) return 'binary';
  if (countOf('binary', 'structured') > 0) return 'mixed';
  if (countOf('text') > 0 || countOf('malformed') > countOf('json')) return 'text';
  return countOf('json') > 0 ? 'json' : 'literal';
}

/** Returns the reason why the readers of an encoding may not be able to decode a value, or `null`. */
export function findMismatch(
  expected: Encoding | null,
  value: Uint8Array,
): EncodingMismatch | null {
  if (expected === null || expected === 'mixed') return null;
  const isCertain = expected === 'json' || expected === 'structured';
  const mismatch = (stored: string, given: string): EncodingMismatch => ({
    problem: `The existing values ${stored}, but the new value ${given}`,
    isCertain,
  });
  if (expected === 'structured')
    return encodingOf(value) === expected
      ? null
      : mismatch('use the `structured` codec', 'does not');
  const text = textOf(value);
  if (expected === 'binary') return text === null ? null : mismatch('are binary', 'is text');
  if (text === null) return mismatch(isCertain ? 'are JSON' : 'are text', 'is binary');
  const reason = expected === 'json' || expected === 'literal' ? jsonProblemOf(text) : null;
  return reason === null ? null : mismatch('are JSON', `is not valid JSON: ${reason}`);
}

/** Returns the reason why the JSON codec cannot decode a text, or `null` if it can. */
export function jsonProblemOf(text: string): string | null {
  const exceeded = jsonLimitError('it', text, { depthMax: STORED_DEPTH_MAX });
  if (exceeded !== null) return problemOf(exceeded);
  try {
    parseMarked(text);
  } catch (error) {
    if (isJson(text)) return 'a Buffer has invalid base64';
    // V8's error message quotes the input, so that part is removed.
    return messageOf(error).replace(/, (?:\.\.\.)?".*is not valid JSON$/s, '');
  }
  for (const [, date] of text.matchAll(/"([-+\d]+T[\d:.]+)\\u005a"/g))
    if (readDate(`${date}Z`) === null) return `${date}Z is not a valid date`;
  return null;
}
