/**
 * Lets users read, edit and search for the dates and Buffers of stored JSON as plain strings. An
 * edited string takes its type from the value that it replaces.
 *
 * Invariant: only such strings are rewritten, so whitespace and the digits of numbers are preserved.
 */
import { show } from './check.ts';
import { readDate } from './dates.ts';
import { findExceededLimit } from './json-limits.ts';
import { endOfString } from './json-loss.ts';
import { MARK, type MarkedType, markedSource, markedTypeOf, parseMarked } from './json-marks.ts';
import { examples, readDataUrl } from './json-types.ts';

/** A string value in a JSON text. */
interface JsonString {
  readonly start: number;
  readonly end: number;
  readonly text: string;
  readonly type: MarkedType | null;
  /** Identifies the property names and array indexes that lead to the string. */
  readonly path: number;
  /** The path without its array indexes, which stays the same if elements move. */
  readonly field: number;
}

/** Matches the opening quote and the start of a string that resembles a date or a Buffer. */
const TYPED_START = /"(?:[-+]?\d{4,6}-\d\d?-\d|data:;base64,)/;

export function isJson(text: string): boolean {
  if (findExceededLimit(text) !== null) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Returns a stored text for display, with its dates and Buffers as plain JSON strings. */
export function withoutTypeTags(json: string): string {
  if (!json.includes(MARK)) return json;
  return replaceStrings(json, stringsOf(json), ({ text, type }) =>
    type === null ? null : JSON.stringify(text),
  );
}

/** Returns false if {@link withTypesOf} would not change a text, whatever it replaces. */
export function mayHaveTypes(json: string): boolean {
  return (
    TYPED_START.test(json) &&
    stringsOf(json).some(({ type, text }) => type === null && TYPED_START.test(`"${text}`))
  );
}

/**
 * Tags the strings of an edited text that are dates or Buffers in the texts that it replaces.
 *
 * @param onInvalid Called for a malformed date or Buffer, which remains a string.
 */
export function withTypesOf(
  originals: readonly string[],
  edited: string,
  onInvalid: (problem: string, advice: string) => void = () => {},
): string {
  if (!originals.some((original) => original.includes(MARK))) return edited;
  const ids = new Map<string, number>();
  const types = new Map<string, MarkedType | null | 'mixed'>();
  for (const found of originals.flatMap((original) => stringsOf(original, ids))) {
    for (const key of matchKeysOf(found))
      types.set(key, types.has(key) && types.get(key) !== found.type ? 'mixed' : found.type);
  }
  return replaceStrings(edited, stringsOf(edited, ids), (found) => {
    if (found.type !== null) return null;
    const type = matchKeysOf(found)
      .map((key) => types.get(key))
      .find((match) => match !== undefined && match !== 'mixed');
    if (type === undefined || type === null) return null;
    const source = sourceOf(found.text, type);
    if (source === null && TYPED_START.test(`"${found.text}`)) {
      onInvalid(
        `The string ${show(found.text)} replaces a ${type}, but is not a valid one`,
        `Use the form "${examples[type]}". To store a string, set the field to null first.`,
      );
    }
    return source;
  });
}

/**
 * Reports a plain string, number or boolean in a field that has held only dates or only Buffers. A
 * string that resembles one of them is left to {@link withTypesOf}.
 */
export function reportLostTypes(
  originals: readonly string[],
  edited: string,
  report: (problem: string, advice: string) => void,
): void {
  if (!originals.some((original) => original.includes(MARK))) return;
  const ids = new Map<string, number>();
  const types = new Map<number, MarkedType | null>();
  for (const { field, type } of originals.flatMap((original) => stringsOf(original, ids, true)))
    types.set(field, types.has(field) && types.get(field) !== type ? null : type);
  for (const { field, type, text } of stringsOf(edited, ids, true)) {
    const lost = types.get(field);
    if (!lost || type !== null || TYPED_START.test(`"${text}`)) continue;
    report(
      `The value ${show(text)} replaces a ${lost}, but is not a valid one`,
      `Use the form "${examples[lost]}". To store another type, set the field to null first.`,
    );
  }
}

/** Returns a text as a Date or a Buffer, or `null` if it has the form of neither. */
export function parseTyped(text: string): Date | Uint8Array | null {
  const source = sourceOf(text, 'Date') ?? sourceOf(text, 'Buffer');
  return source === null ? null : (parseMarked(source) as Date | Uint8Array);
}

/** Returns the keys by which a string is matched with an original one, the most specific first. */
function matchKeysOf({ path, field, text }: JsonString): string[] {
  return [`0${path} ${text}`, `1${field} ${text}`, `2${path}`, `3${field}`, `4${text}`];
}

/** Returns the tagged JSON of a text, or `null` if it is invalid. A day stands for midnight UTC. */
function sourceOf(text: string, type: MarkedType): string | null {
  const valid =
    type === 'Date' ? (readDate(text) ?? readDate(`${text}T00:00:00Z`)) : readDataUrl(text);
  return valid === null ? null : markedSource(valid, type);
}

/** @param replace Returns the new JSON of a string, or `null` to keep it. */
function replaceStrings(
  json: string,
  strings: readonly JsonString[],
  replace: (found: JsonString) => string | null,
): string {
  let result = '';
  let copiedLength = 0;
  for (const found of strings) {
    const source = replace(found);
    if (source === null) continue;
    result += json.slice(copiedLength, found.start) + source;
    copiedLength = found.end;
  }
  return result + json.slice(copiedLength);
}

/**
 * Lists the string values of a text. There are none if it is not JSON.
 * @param ids Numbers the paths, which could otherwise take far more memory than the text.
 * @param withLiterals True to list numbers and booleans too, as untyped strings.
 */
function stringsOf(
  json: string,
  ids = new Map<string, number>(),
  withLiterals = false,
): JsonString[] {
  if (!isJson(json)) return [];
  const strings: JsonString[] = [];
  /** The enclosing arrays and objects. The member of an object is `null` until its name is read. */
  const stack: { path: number; field: number; member: number | string | null }[] = [];
  const idOf = (path: string): number => ids.get(path) ?? ids.set(path, ids.size).size - 1;
  const locate = (): { path: number; field: number } => {
    const { path = '', field = '', member = '' } = stack.at(-1) ?? {};
    return {
      path: idOf(`${path}/${member}`),
      field: idOf(`${field}/${typeof member === 'number' ? '' : member}`),
    };
  };
  for (let start = 0; start < json.length; start++) {
    const character = json[start];
    const parent = stack.at(-1);
    if (character === '[' || character === '{')
      stack.push({ ...locate(), member: character === '[' ? 0 : null });
    else if (character === ']' || character === '}') stack.pop();
    else if (character === ',')
      parent!.member = typeof parent!.member === 'number' ? parent!.member + 1 : null;
    else if (character === '"') {
      const end = endOfString(json, start);
      const source = json.slice(start, end);
      const text = JSON.parse(source) as string;
      if (parent?.member === null) parent.member = JSON.stringify(text);
      else strings.push({ start, end, text, type: markedTypeOf(source), ...locate() });
      start = end - 1;
    } else if (withLiterals && /[-\dtf]/.test(character!)) {
      const [text] = /^[-+.\w]+/.exec(json.slice(start))!;
      strings.push({ start, end: start + text.length, text, type: null, ...locate() });
      start += text.length - 1;
    }
  }
  return strings;
}
