/**
 * A record as a line of JSON, for `cluster.export` and `cluster.import`:
 * `{"bucket":"carts","key":"cart:42","json":{"items":["book"]}}`. An item of a map has `map` instead of `bucket`, and a key in a group is a list of two.
 *
 * Invariants:
 * 1. The bytes of a key or a value come back as they were, whatever codec wrote them.
 * 2. A line contains no line end of any kind.
 * 3. What is not understood is refused, not skipped. So is what `JSON.parse` would change: a number
 *    that JavaScript cannot hold exactly, or a member that occurs twice.
 */
import { isBytes } from '../../core/base/bytes.ts';
import { checkWhole, readOptions } from '../../core/base/check.ts';
import {
  type ContentMembers,
  formatBytes,
  formatItemKey,
  parseBytes,
  parseItemKey,
  parseKey,
} from '../../core/base/json-form.ts';
import { findJsonLoss } from '../../core/base/json-loss.ts';
import type { ItemKey } from '../../core/base/key.ts';
import { NO_EXPIRY, siblingsOf, type VersionSet } from '../../core/clock/version-set.ts';
import { adviceOf, messageOf, problemOf, RingletError, typeName } from '../../core/errors.ts';

/** The content of a line. */
export interface LineRecord {
  readonly kind: 'bucket' | 'map';
  /** The name of the bucket or the map. */
  readonly name: string;
  /** A key in a group is one of a map. */
  readonly key: ItemKey;
  /** The N of the bucket or the map; `null` if it is the cluster's. */
  readonly n: number | null;
  readonly lastWriterWins: boolean;
  /** One value, or several siblings. Items of maps have one. */
  readonly values: readonly LineValue[];
}

export interface LineValue {
  readonly bytes: Uint8Array;
  /** When the value expires: milliseconds since 1970, or `NO_EXPIRY`. */
  readonly expiresMs: number;
}

interface ValueMembers extends ContentMembers {
  readonly expiresMs?: number;
}

interface LineMembers extends ValueMembers {
  readonly bucket?: string;
  readonly map?: string;
  readonly key?: unknown;
  readonly n?: number;
  readonly lastWriterWins?: boolean;
  readonly siblings?: readonly ValueMembers[];
}

const valueNames = { json: true, text: true, base64: true, expiresMs: true } as const;
const lineNames = {
  ...valueNames,
  bucket: true,
  map: true,
  key: true,
  n: true,
  lastWriterWins: true,
  siblings: true,
} as const;

/** Skips the byte order mark that some files begin with. */
const lineDecoder = new TextDecoder('utf-8', { fatal: true });

/** The values of a version set, without tombstones. */
export function valuesOf(set: VersionSet): LineValue[] {
  return siblingsOf(set).flatMap(({ value, expiresMs }) =>
    value === null ? [] : [{ bytes: value, expiresMs }],
  );
}

/** Formats a record as a line, without a line end. */
export function formatRecord(record: LineRecord): string {
  const { kind, name, key, n, lastWriterWins, values } = record;
  const members = [
    `"${kind}":${JSON.stringify(name)}`,
    `"key":${formatItemKey(key)}`,
    ...(n === null ? [] : [`"n":${n}`]),
    ...(lastWriterWins ? ['"lastWriterWins":true'] : []),
    values.length === 1
      ? formatValue(values[0]!)
      : `"siblings":[${values.map((value) => `{${formatValue(value)}}`).join()}]`,
  ];
  // These two characters are allowed in JSON, but some tools end a line there.
  const escaped = (character: string) => `\\u${character.charCodeAt(0).toString(16)}`;
  return `{${members.join()}}`.replace(/[\u2028\u2029]/g, escaped);
}

function formatValue({ bytes, expiresMs }: LineValue): string {
  const content = formatBytes(bytes);
  return expiresMs === NO_EXPIRY ? content : `${content},"expiresMs":${expiresMs}`;
}

/**
 * Parses a line of {@link formatRecord}. Names, keys and sizes are not checked against limits.
 *
 * @param line Text, or its UTF-8.
 * @throws {RingletError} RINGLET_LINE_INVALID
 */
export function parseRecord(line: string | Uint8Array): LineRecord {
  try {
    const members = readOptions<LineMembers>('field', parseJson(line), lineNames);
    const { bucket, map, key, n = null, lastWriterWins = false, siblings, ...value } = members;
    const kind = map === undefined ? 'bucket' : 'map';
    const name = kind === 'map' ? map : bucket;
    if (typeof name !== 'string') {
      throw new Error(`Invalid ${kind}: got ${typeName(name)}, expected a string`);
    }
    if (kind === 'map') checkMapLine(members);
    const values = siblings === undefined ? [parseValue(value)] : parseSiblings(siblings, value);
    const itemKey = kind === 'map' ? parseItemKey(key) : parseKey(key);
    return { kind, name, key: itemKey, n, lastWriterWins, values };
  } catch (error) {
    throw lineError(error);
  }
}

/** Turns what is wrong with a line into the error that says so. */
export function lineError(cause: unknown): RingletError {
  const advice = `${adviceOf(cause) ?? 'Fix the line.'} Then run the import again, which skips keys that are already imported.`;
  return new RingletError('RINGLET_LINE_INVALID', problemOf(cause), { cause, advice });
}

/** An invalid line with specific advice, to which {@link lineError} adds how to continue. */
function invalidLine(problem: string, advice?: string): RingletError {
  return new RingletError('RINGLET_LINE_INVALID', problem, { advice });
}

function parseJson(line: string | Uint8Array): LineMembers {
  if (typeof line !== 'string' && !isBytes(line)) {
    throw new Error(`Invalid line: got ${typeName(line)}, expected a string or a Uint8Array`);
  }
  const text = typeof line === 'string' ? line.replace(/^\ufeff/, '') : decodeLine(line);
  const members = parseText(text);
  if (Array.isArray(members)) {
    throw invalidLine('The line is a JSON array instead of an object', ONE_RECORD_A_LINE);
  }
  checkObject('record', members, 'a JSON object');
  const loss = findJsonLoss(text);
  if (loss !== null) throw new Error(`The line cannot be imported without loss: ${loss}`);
  return members as LineMembers;
}

const ONE_RECORD_A_LINE = 'Write each record as one JSON object on its own line.';

function decodeLine(line: Uint8Array): string {
  try {
    return lineDecoder.decode(line);
  } catch {
    throw invalidLine('The line is not valid UTF-8', 'Save the file as UTF-8.');
  }
}

function parseText(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    const [reason, advice] = describeJsonError(text, messageOf(error));
    throw invalidLine(`The line is not valid JSON${reason}`, advice);
  }
}

/**
 * Says where and why a text is no JSON, as far as the engine tells. The engine's own message quotes
 * the data; this shows one character at most.
 */
function describeJsonError(text: string, message: string): [reason: string, advice?: string] {
  if (/^\s*\[/.test(text)) return [': it starts an array', ONE_RECORD_A_LINE];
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

/** @throws if a value is no plain object */
function checkObject(name: string, value: unknown, expected: string): void {
  if (typeName(value) !== 'Object') {
    throw new Error(`Invalid ${name}: got ${typeName(value)}, expected ${expected}`);
  }
}

/** Refuses what only lines of buckets have. */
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

function parseValue({ expiresMs, ...content }: ValueMembers): LineValue {
  if (expiresMs !== undefined) checkWhole('expiresMs', expiresMs, 1, Number.MAX_SAFE_INTEGER);
  return { bytes: parseBytes(content), expiresMs: expiresMs ?? NO_EXPIRY };
}
