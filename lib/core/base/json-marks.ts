/**
 * Preserves dates and Buffers in JSON. A date is stored as an ISO string and a Buffer as a data URL,
 * each with one letter escaped as `\u005a` or `\u0064`. This mark does not change the string for
 * other parsers. Neither direction uses a replacer or a reviver, because V8 calls those for every
 * member, which makes it several times slower.
 *
 * Invariant: an application's string is never read back as a date or a Buffer, because
 * `JSON.stringify` never escapes letters.
 */

import { binaryStringOf, bytesOfBinaryString, isBytes } from './bytes.ts';
import { isDate, RealDate, readDate, timeOf } from './dates.ts';
import { endOfString } from './json-loss.ts';

type Members = Record<string, unknown>;

/**
 * TypeScript has no type for `JSON.rawJSON` yet. In browsers that lack it, dates are read back as
 * strings.
 */
const { rawJSON } = JSON as { rawJSON?: (text: string) => unknown };

/**
 * The start of the escape sequence that marks dates and Buffers. Escaped control
 * characters start the same way.
 */
export const MARK = '\\u00';
const MARKED_DATE = /^"[-+\d]+-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}\\u005a"$/;
const DATE_END = '\\u005a"';
const BUFFER_START = '"\\u0064ata:;base64,';

export type MarkedType = 'Date' | 'Buffer';

/** Returns the type with which the source text of a JSON string is tagged, if any. */
export function markedTypeOf(source: string): MarkedType | null {
  if (MARKED_DATE.test(source)) return 'Date';
  return source.startsWith(BUFFER_START) ? 'Buffer' : null;
}

/** Returns a value that `JSON.stringify` writes as the tagged form of an ISO date or a data URL. */
export function markedString(text: string, type: MarkedType): unknown {
  return rawJSON!(markedSource(text, type));
}

/** Returns the tagged JSON of an ISO date or a data URL. */
export function markedSource(text: string, type: MarkedType): string {
  const source = JSON.stringify(text);
  return type === 'Date' ? `${source.slice(0, -2)}\\u005a"` : `"\\u0064${source.slice(2)}`;
}

interface BufferClass {
  from(buffer: ArrayBufferLike): Uint8Array;
  isBuffer(value: unknown): boolean;
}

/** The `Buffer` class of Node.js, or `undefined` in browsers. */
const nodeBuffer = (globalThis as { Buffer?: BufferClass }).Buffer;

/**
 * Returns true for a Node.js Buffer, even under a test runner that has its own `Uint8Array` class.
 */
export function isBuffer(value: unknown): value is Uint8Array {
  return isBytes(value) && 'toJSON' in value && nodeBuffer?.isBuffer(value) === true;
}

// ---------------------------------------------------------------------------------- Encoding

/** Formats a value like `JSON.stringify`, but marks its dates and Buffers. It must have no cycles. */
export function stringifyMarked(value: unknown): string {
  return JSON.stringify(rawJSON === undefined ? value : withMarks(value, ''));
}

/** Returns what `JSON.stringify` must receive in place of a value, which is never modified. */
function withMarks(value: unknown, key: string | number): unknown {
  if (!mayHaveMarks(value)) return value;
  const { toJSON } = value as Members;
  if (typeof toJSON !== 'function') return withMarkedMembers(value);
  // A Buffer's `toJSON` would create an array of numbers that is many times larger.
  if (isBuffer(value)) return rawJSON!(`${BUFFER_START}${btoa(binaryStringOf(value))}"`);
  const result: unknown = toJSON.call(value, String(key));
  if (typeof result === 'string') {
    const source = isDate(value) ? markedDateOf(value, result) : null;
    return source === null ? result : rawJSON!(source);
  }
  // `JSON.stringify` would write such a result as a plain object, without its contents.
  if ((isDate(result) || isBuffer(result)) && !isDate(value) && !Array.isArray(value))
    return withMarks(result, key);
  // The wrapper keeps `JSON.stringify` from calling a `toJSON` method of the result.
  return { toJSON: () => withMarkedMembers(result) };
}

/**
 * Returns the marked JSON of a date, in UTC whatever format its class uses. Returns `null` if a custom
 * `toJSON` method has converted it to something other than a timestamp, such as a calendar day.
 *
 * @param result The result of the date's `toJSON` method.
 */
export function markedDateOf(date: Date, result: unknown): string | null {
  if (typeof result !== 'string') return null;
  const isStandard = date.toISOString === RealDate.prototype.toISOString;
  const source = `"${result.slice(0, -1)}${DATE_END}`;
  if (isStandard && result.endsWith('Z') && MARKED_DATE.test(source)) return source;
  const timestamp =
    result === date.toISOString() ? new RealDate(timeOf(date)).toISOString() : readDate(result);
  return timestamp === null ? null : markedSource(timestamp, 'Date');
}

/** Returns true for the types that can have members or a `toJSON` method. */
function mayHaveMarks(value: unknown): boolean {
  return typeof value === 'object' ? value !== null : typeof value === 'bigint';
}

/** Returns a shallow copy with marked members, or the original if no member changes. */
function withMarkedMembers(value: unknown): unknown {
  if (typeof value !== 'object') return value;
  if (Array.isArray(value)) return withMarkedElements(value);
  let copy: Members | null = null;
  for (const name in value) {
    const member = (value as Members)[name];
    if (!mayHaveMarks(member) || !hasOwnKey(value, name)) continue;
    const marked = withMarks(member, name);
    if (marked === member) continue;
    copy ??= { ...value };
    copy[name] = marked;
  }
  return copy ?? value;
}

function withMarkedElements(array: readonly unknown[]): readonly unknown[] {
  let copy: unknown[] | null = null;
  for (let index = 0; index < array.length; index++) {
    const element = array[index];
    const marked = withMarks(element, index);
    if (marked === element) continue;
    // Unlike `slice` and spreading, `with` ignores the constructor and iterator of a subclass.
    if (copy === null) copy = Array.prototype.with.call(array, index, marked);
    else copy[index] = marked;
  }
  return copy ?? array;
}

// ---------------------------------------------------------------------------------- Decoding

/** The only way to write the character NUL in JSON. */
const NUL = '\\u0000';
const COLON = /\s*:/y;
/** The start of a labeled property name. No well-formed string starts with this low surrogate. */
const NAME_LABEL = '\udc00';

/**
 * Parses JSON that was decoded from UTF-8, and restores its dates and Buffers. Parsing removes their
 * marks, so they first get labels that survive it.
 */
export function parseMarked(text: string): unknown {
  return parseLabeled(text, markedTypeOf);
}

/** Use this instead of `JSON.parse` if users choose the property names (see {@link labelName}). */
export function parsePlainJson(text: string): unknown {
  return parseLabeled(text, () => null);
}

function parseLabeled(text: string, typeOf: typeof markedTypeOf): unknown {
  if (!text.includes('\\')) return JSON.parse(text);
  const counter = { labelCount: 0 };
  let value: unknown;
  try {
    value = JSON.parse(withLabels(text, typeOf, counter));
  } catch (error) {
    // A syntax error must quote the original text and its positions.
    JSON.parse(text);
    throw error;
  }
  return counter.labelCount === 0 ? value : restore(value, counter);
}

/** Labels the strings that need it, all of which contain a backslash. Invalid JSON stays invalid. */
function withLabels(
  text: string,
  typeOf: typeof markedTypeOf,
  counter: { labelCount: number },
): string {
  let result = '';
  let copiedLength = 0;
  let isValidated = false;
  for (let end = 0, at = text.indexOf('\\'); at !== -1; at = text.indexOf('\\', end)) {
    const start = text.lastIndexOf('"', at);
    if (start < end) throw new SyntaxError('The JSON has a backslash outside a string');
    end = endOfString(text, start);
    if (end === 0) throw new SyntaxError('The JSON has an unterminated string');
    const source = text.slice(start, end);
    COLON.lastIndex = end;
    const isName = COLON.test(text);
    // Rewriting a name could remove a syntax error, so the original text is validated once.
    if (isName && !isValidated) JSON.parse(text);
    isValidated ||= isName;
    const labeled = isName ? labelName(source) : labelValue(source, typeOf);
    if (labeled === null) continue;
    result += text.slice(copiedLength, start) + labeled;
    copiedLength = end;
    counter.labelCount += 1;
  }
  return result + text.slice(copiedLength);
}

/**
 * Prefixes a marked string with NUL and a letter for its type. An application's string that starts
 * with NUL gets a label too, so that it cannot imitate one.
 */
function labelValue(source: string, typeOf: typeof markedTypeOf): string | null {
  const type = source.startsWith(NUL, 1) ? 'String' : typeOf(source);
  return type === null ? null : `"${NUL}${type[0]}${source.slice(1)}`;
}

/**
 * Rewrites a property name without escape sequences. In Node.js 24, `JSON.parse` can confuse an
 * escaped name such as `"\n"` with the name `"\\"` of an earlier object
 * (https://github.com/nodejs/node/issues/63785).
 */
function labelName(source: string): string {
  const canonical = JSON.stringify(JSON.parse(source));
  return canonical.includes('\\') ? `"${NAME_LABEL}${encodeURIComponent(canonical)}"` : canonical;
}

function restoreName(name: string): string {
  return name[0] === NAME_LABEL ? JSON.parse(decodeURIComponent(name.slice(1))) : name;
}

/**
 * Replaces the labeled strings of a parsed value. It stops after the last one, unless property names
 * were rewritten, which it does not count down.
 */
function restore(value: unknown, remaining: { labelCount: number }): unknown {
  if (typeof value === 'string') {
    if (value === '' || value.charCodeAt(0) !== 0) return value;
    remaining.labelCount -= 1;
    return valueOfLabeled(value);
  }
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length && remaining.labelCount > 0; index++)
      value[index] = restore(value[index], remaining);
  } else if (typeof value === 'object') {
    let hasLabeledName = false;
    for (const name in value) {
      if (!hasOwnKey(value, name)) continue;
      const member = (value as Members)[name];
      const restored = restore(member, remaining);
      if (restored !== member) (value as Members)[name] = restored;
      hasLabeledName ||= name[0] === NAME_LABEL;
      if (remaining.labelCount === 0) break;
    }
    if (hasLabeledName) {
      const entries = Object.entries(value as Members);
      return Object.fromEntries(entries.map(([name, member]) => [restoreName(name), member]));
    }
  }
  return value;
}

function valueOfLabeled(labeled: string): unknown {
  const text = labeled.slice(2);
  if (labeled[1] === 'S') return text;
  if (labeled[1] === 'D') return new RealDate(text);
  const bytes = bytesOfBinaryString(atob(text.slice(text.indexOf(',') + 1)));
  return nodeBuffer?.from(bytes.buffer) ?? bytes;
}

/** Equivalent to `Object.hasOwn`, but V8 optimizes this form away in a `for...in` loop. */
export function hasOwnKey(object: object, name: string): boolean {
  // biome-ignore lint/suspicious/noPrototypeBuiltins: `Object.hasOwn` is slower.
  return Object.prototype.hasOwnProperty.call(object, name);
}
