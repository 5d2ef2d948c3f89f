/**
 * The JSON Lines format of `cluster.export` and `cluster.import`:
 * `{"bucket":"carts","key":"cart:42","json":{"items":["book"]}}`. A map item has `map` instead of
 * `bucket`, and a key with several parts is an array.
 *
 * Invariants:
 * 1. Keys and values round-trip byte for byte, whichever codec wrote them.
 * 2. A line contains no line terminator of any kind.
 * 3. Unknown fields are rejected, not ignored. So is any input that `JSON.parse` would alter, such
 *    as a number that JavaScript cannot represent exactly, or a duplicate field.
 */

import { isBytes } from '../core/base/bytes.ts';
import { checkInteger, readOptions } from '../core/base/check.ts';
import { foreignFormatOf } from '../core/base/foreign-format.ts';
import { hasRoundedPart } from '../core/base/item-key.ts';
import {
  type ContentMembers,
  formatBytes,
  formatItemKey,
  parseBytes,
  parseItemKey,
  parseKey,
} from '../core/base/json-form.ts';
import { checkJsonLimits, findExceededLimit, STORED_DEPTH_MAX } from '../core/base/json-limits.ts';
import { findJsonLoss } from '../core/base/json-loss.ts';
import { parsePlainJson } from '../core/base/json-marks.ts';
import type { MapKey } from '../core/base/key.ts';
import { NO_EXPIRY, siblingsOf, type VersionSet } from '../core/clock/version-set.ts';
import { adviceOf, messageOf, problemOf, RingletError, typeName } from '../core/errors.ts';
import { EXPIRES_MS_MIN } from '../maps/api/options/expiry.ts';
import {
  type BoundaryLine,
  type DefinitionMembers,
  type DefinitionsLine,
  formatDefinitions,
  type MapDefinitions,
  parseBoundary,
  parseDefinitions,
} from './metadata-line.ts';

/** The parsed form of a line with a key. */
export interface LineRecord {
  readonly kind: 'bucket' | 'map';
  /** The name of the bucket or the map. */
  readonly name: string;
  /** The key. Only map items can have a number or several parts. */
  readonly key: MapKey;
  /** The replication factor of the key, or `null` if it is the cluster's. */
  readonly n: number | null;
  readonly lastWriterWins: boolean;
  /** The key's value, or its siblings. A map item always has exactly one value. */
  readonly values: readonly LineValue[];
  /** The indexes and the key type of the map. Only its first line has them. */
  readonly definitions?: MapDefinitions | undefined;
}

export interface LineValue {
  readonly bytes: Uint8Array;
  /** The expiry as Unix time in milliseconds, or `NO_EXPIRY`. */
  readonly expiresMs: number;
}

interface ValueMembers extends ContentMembers {
  readonly expiresMs?: number | null;
}

interface LineMembers extends ValueMembers, DefinitionMembers {
  readonly bucket?: string;
  readonly map?: string;
  readonly key?: unknown;
  readonly n?: number;
  readonly lastWriterWins?: boolean;
  readonly siblings?: readonly ValueMembers[];
}

const valueNames = { json: true, types: true, text: true, base64: true, expiresMs: true } as const;
const lineNames = {
  ...valueNames,
  bucket: true,
  map: true,
  key: true,
  n: true,
  lastWriterWins: true,
  siblings: true,
  indexes: true,
  codec: true,
  keyType: true,
} as const;

/** A strict UTF-8 decoder, which also strips a leading byte order mark. */
const lineDecoder = new TextDecoder('utf-8', { fatal: true });

/** Returns the values of a version set, without its tombstones. */
export function valuesOf(set: VersionSet): LineValue[] {
  return siblingsOf(set).flatMap(({ value, expiresMs }) =>
    value === null ? [] : [{ bytes: value, expiresMs }],
  );
}

/** Formats a record as a line, without a line terminator. */
export function formatRecord(record: LineRecord): string {
  const { kind, name, key, n, lastWriterWins, values, definitions } = record;
  return formatLine([
    `"${kind}":${JSON.stringify(name)}`,
    `"key":${formatItemKey(key)}`,
    ...(n === null ? [] : [`"n":${n}`]),
    ...(lastWriterWins ? ['"lastWriterWins":true'] : []),
    values.length === 1
      ? formatValue(values[0]!)
      : `"siblings":[${values.map((value) => `{${formatValue(value)}}`).join()}]`,
    ...(definitions === undefined ? [] : [formatDefinitions(definitions)]),
  ]);
}

/** Formats the line of a map that has definitions but no items. */
export function formatDefinitionsLine(map: string, definitions: MapDefinitions): string {
  return formatLine([`"map":${JSON.stringify(map)}`, formatDefinitions(definitions)]);
}

function formatLine(members: readonly string[]): string {
  // JSON allows U+2028 and U+2029 in strings, but some tools treat them as line breaks.
  const escaped = (character: string) => `\\u${character.charCodeAt(0).toString(16)}`;
  return `{${members.join()}}`.replace(/[\u2028\u2029]/g, escaped);
}

function formatValue({ bytes, expiresMs }: LineValue): string {
  const content = formatBytes(bytes);
  return expiresMs === NO_EXPIRY ? content : `${content},"expiresMs":${expiresMs}`;
}

/**
 * Parses a line of an export. It rejects a line that is far too large without
 * parsing it, and leaves the exact limits of names, keys and values to the caller.
 *
 * @param line The line as a string or as UTF-8 bytes.
 * @throws {RingletError} RINGLET_LINE_INVALID
 */
export function parseRecord(
  line: string | Uint8Array,
  valueBytesMax: number = Number.POSITIVE_INFINITY,
): LineRecord | DefinitionsLine | BoundaryLine {
  try {
    const parsed = parseJson(line, valueBytesMax);
    if ('export' in parsed) return parseBoundary({ ...parsed });
    const members = readOptions<LineMembers>('field', parsed, lineNames);
    const { bucket, map, indexes, codec, keyType, ...item } = members;
    const { key, n = null, lastWriterWins = false, siblings, ...value } = item;
    if (map === undefined && bucket === undefined)
      throw new Error('The line has neither a `map` nor a `bucket` field');
    const kind = map === undefined ? 'bucket' : 'map';
    const name = kind === 'map' ? map : bucket;
    if (typeof name !== 'string') {
      throw new Error(`Invalid ${kind}: got ${typeName(name)}, expected a string`);
    }
    if (kind === 'map') checkMapLine(members);
    const definitions = parseDefinitions({ indexes, codec, keyType });
    if (definitions !== null) {
      if (kind === 'bucket')
        throw new Error(`A bucket cannot have the field \`${indexes ? 'indexes' : 'keyType'}\``);
      if (Object.keys(item).length === 0) return { kind: 'definitions', name, definitions };
    }
    const values = siblings === undefined ? [parseValue(value)] : parseSiblings(siblings, value);
    const itemKey = kind === 'map' ? parseItemKey(key) : parseKey(key);
    return {
      kind,
      name,
      key: itemKey,
      n,
      lastWriterWins,
      values,
      ...(definitions && { definitions }),
    };
  } catch (error) {
    throw lineError(error);
  }
}

/** Wraps a parsing or validation error as RINGLET_LINE_INVALID, with advice on how to continue. */
export function lineError(cause: unknown): RingletError {
  const advice = `${adviceOf(cause) ?? 'Fix the line.'} Then run the import again, which skips keys that are already imported.`;
  return new RingletError('RINGLET_LINE_INVALID', problemOf(cause), { cause, advice });
}

/** Returns an error with specific advice, to which {@link lineError} adds how to continue. */
function invalidLine(problem: string, advice?: string): RingletError {
  return new RingletError('RINGLET_LINE_INVALID', problem, { advice });
}

/** An upper bound for the size of a line without its value, with the longest key fully escaped. */
const OTHER_FIELDS_BYTES_MAX = 2 ** 20;

/** Rejects a line that should not be parsed because of its size or depth. */
function checkLineLimits(line: string | Uint8Array, valueBytesMax: number): void {
  if (line.length <= STORED_DEPTH_MAX) return;
  const decode = (part: string | Uint8Array) =>
    typeof part === 'string' ? part : new TextDecoder().decode(part);
  const head = decode(line.slice(0, STORED_DEPTH_MAX));
  if (/^\s*\[/.test(head)) throw arrayLine();
  // Base64 is a third larger than its bytes, and may have line breaks. The size of a line with
  // siblings or `types` is limited only by the heap.
  const singleBytesMax = 1.4 * valueBytesMax + OTHER_FIELDS_BYTES_MAX;
  const isSingle =
    /"(?:json|text)"\s*:|,\s*"base64"\s*:/.test(head) && !head.includes('"siblings"');
  const hasTypes = /"(?:Date|Buffer)"\s*\}/.test(decode(line.slice(-STORED_DEPTH_MAX)));
  const bytesMax = isSingle && !hasTypes ? singleBytesMax : Number.POSITIVE_INFINITY;
  const limits = { depthMax: STORED_DEPTH_MAX, bytesMax };
  if (line.length > bytesMax && findExceededLimit(line, limits) === 'size')
    throw oversizedValue(`The line has a length of ${line.length}`, valueBytesMax);
  checkJsonLimits('The line', line, limits);
}

/** Returns the error for a value that exceeds the cluster's limit. */
export function oversizedValue(size: string, valueBytesMax: number): RingletError {
  const problem = `${size}, but the limit for a value (valueBytesMax) is ${valueBytesMax}`;
  const advice =
    'Raise `limits.valueBytesMax`, or pass a larger --max-value-size to `ringlet import`.';
  return new RingletError('RINGLET_VALUE_TOO_LARGE', problem, { advice });
}

function arrayLine(): RingletError {
  return invalidLine('The line is a JSON array instead of an object', CONVERT_ARRAY);
}

function parseJson(line: string | Uint8Array, valueBytesMax: number): LineMembers {
  if (typeof line !== 'string' && !isBytes(line)) {
    throw new Error(`Invalid line: got ${typeName(line)}, expected a string or a Uint8Array`);
  }
  checkLineLimits(line, valueBytesMax);
  const text = typeof line === 'string' ? line.replace(/^\ufeff/, '') : decodeLine(line);
  const members = parseText(text);
  if (Array.isArray(members)) throw arrayLine();
  checkObject('record', members, 'a JSON object');
  if (
    !RECORD_FIELDS.some((name) => name in (members as object)) &&
    Object.keys(members as object).length > 0
  )
    throw invalidLine('The line is a plain JSON object without `map` and `key`', CONVERT_FILE);
  const loss = findJsonLoss(text);
  if (loss === null) return members as LineMembers;
  const advice = hasRoundedPart((members as LineMembers).key as MapKey) ? LARGE_KEY : undefined;
  throw invalidLine(`The line cannot be imported without loss: ${loss}`, advice);
}

const LARGE_KEY =
  'A map with numbers as keys cannot list such a string, so import 64-bit IDs into a map whose keys are strings.';

/** An object with none of these fields is application data, not a mistyped record. */
const RECORD_FIELDS = ['map', 'bucket', 'export', 'key', 'json'];

const ONE_RECORD_A_LINE = 'Write each record as one JSON object on its own line.';
const CONVERT_ARRAY = `${ONE_RECORD_A_LINE} To convert an array of records, use \`jq -c '.[]'\`.`;
const CONVERT_FILE =
  'Convert the file to JSON Lines, with a line such as {"map":"users","key":"ann","json":{"name":"Ann"}} for each item.';

function decodeLine(line: Uint8Array): string {
  try {
    return lineDecoder.decode(line);
  } catch {
    throw invalidLine('The line is not valid UTF-8', 'Save the file as UTF-8.');
  }
}

function parseText(text: string): unknown {
  try {
    return parsePlainJson(text);
  } catch (error) {
    const format = foreignFormatOf(text);
    if (format !== null)
      throw invalidLine(`The line looks like ${format} instead of JSON`, CONVERT_FILE);
    const [reason, advice] = describeJsonError(text, messageOf(error));
    throw invalidLine(`The line is not valid JSON${reason}`, advice);
  }
}

/**
 * Describes where and why a text is not valid JSON, based on the engine's message. That message
 * quotes the user's data, whereas this description shows at most one character.
 */
function describeJsonError(text: string, message: string): [reason: string, advice?: string] {
  if (/^\s*\[/.test(text)) return [': it starts an array', CONVERT_ARRAY];
  if (!/^\s*[{}\]"]/.test(text)) return [': it does not start with "{"', CONVERT_FILE];
  const position = Number(/ position (\d+)/.exec(message)?.[1] ?? Number.NaN);
  if (position >= text.trimEnd().length || /end of JSON/.test(message)) {
    return [': it ends in the middle of a record', ONE_RECORD_A_LINE];
  }
  if (/ after JSON /.test(message)) {
    return text.trim().includes('\n')
      ? [': it contains several lines', 'Pass each line as a separate string, as `readline` does.']
      : [': there is more text after the record', ONE_RECORD_A_LINE];
  }
  if (position >= 0) return [`: there is a syntax error at character ${position + 1}`];
  const [, character] = /^Unexpected token '(\S)'/u.exec(message) ?? [];
  return [
    character === undefined ? '' : `: it has an unexpected character ${JSON.stringify(character)}`,
  ];
}

/** Throws unless the value is a plain object. */
function checkObject(name: string, value: unknown, expected: string): void {
  if (typeName(value) !== 'Object') {
    throw new Error(`Invalid ${name}: got ${typeName(value)}, expected ${expected}`);
  }
}

/** Rejects the fields that are valid only in the lines of buckets. */
function checkMapLine(members: LineMembers): void {
  for (const name of ['bucket', 'lastWriterWins', 'siblings'] as const) {
    if (members[name] !== undefined)
      throw new Error(`A map item cannot have the field \`${name}\``);
  }
}

function parseSiblings(siblings: unknown, value: ValueMembers): LineValue[] {
  if (!Array.isArray(siblings) || siblings.length === 0) {
    throw new Error(
      `Invalid siblings: got ${typeName(siblings)}, expected a non-empty array of values`,
    );
  }
  if (Object.keys(value).length > 0)
    throw new Error('A line can have either `siblings` or a single value, but not both');
  return siblings.map((sibling: ValueMembers) => {
    checkObject('sibling', sibling, 'an object such as {"text": "…"}');
    return parseValue(readOptions('sibling field', sibling, valueNames));
  });
}

/**
 * The Unix time in seconds of September 2001. A smaller `expiresMs`, such as 1, is accepted as a time
 * in the past.
 */
const EXPIRES_SECONDS_MIN = EXPIRES_MS_MIN / 1000;

function parseValue({ expiresMs = null, ...content }: ValueMembers): LineValue {
  if (expiresMs === null) return { bytes: parseBytes(content), expiresMs: NO_EXPIRY };
  checkInteger('expiresMs', expiresMs, 1, Number.MAX_SAFE_INTEGER);
  if (expiresMs >= EXPIRES_SECONDS_MIN && expiresMs < EXPIRES_MS_MIN) {
    const problem = `Invalid expiresMs: got ${expiresMs}, expected a Unix time in milliseconds, not seconds`;
    throw invalidLine(problem, 'Multiply it by 1000.');
  }
  return { bytes: parseBytes(content), expiresMs };
}
