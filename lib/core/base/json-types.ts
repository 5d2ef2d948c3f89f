/**
 * Converts between the stored JSON of a value with dates or Buffers, and plain JSON with a separate
 * description of those types. The JSON codec tags such strings with an escape sequence, which
 * confuses readers and does not survive a tool that parses the JSON and formats it again.
 */

import { typeName } from '../errors.ts';
import { shorten, show } from './check.ts';
import { readDate } from './dates.ts';
import { findExceededLimit } from './json-limits.ts';
import { MARK, type MarkedType, markedString, markedTypeOf } from './json-marks.ts';

/** The type of a value, or the types of its members by property name or array index. */
export type JsonTypes = MarkedType | { readonly [name: string]: JsonTypes };

type Reviver = (key: string, value: unknown) => unknown;

class TypedString {
  readonly type: MarkedType;

  constructor(type: MarkedType) {
    this.type = type;
  }
}

/**
 * Splits stored JSON into plain JSON and its types. Returns `null` if the text has no dates or
 * Buffers, or if {@link applyTypes} would not restore it exactly.
 */
export function splitTypes(text: string): { json: string; types: JsonTypes } | null {
  if (!text.includes(MARK) || findExceededLimit(text) !== null) return null;
  try {
    const types = typesOf(JSON.parse(text, reviveType as Reviver));
    if (types === null) return null;
    const value: unknown = JSON.parse(text);
    const json = JSON.stringify(value);
    return JSON.stringify(applyTypes(value, types)) === text ? { json, types } : null;
  } catch {
    return null;
  }
}

function reviveType(_name: string, value: unknown, { source = '' }: { source?: string }): unknown {
  const type = markedTypeOf(source);
  return type === null ? value : new TypedString(type);
}

function typesOf(value: unknown): JsonTypes | null {
  if (value instanceof TypedString) return value.type;
  if (typeof value !== 'object' || value === null) return null;
  const members: [string, JsonTypes][] = [];
  for (const [name, member] of Object.entries(value)) {
    const types = typesOf(member);
    if (types !== null) members.push([name, types]);
  }
  return members.length === 0 ? null : Object.fromEntries(members);
}

/**
 * Tags the dates and Buffers of parsed JSON in place, and returns the value to pass to
 * `JSON.stringify`. Members that an edit has removed or set to `null` are skipped.
 *
 * @throws if `types` is invalid, or if a member does not have its type
 */
export function applyTypes(value: unknown, types: unknown, path: string = ''): unknown {
  const isLeaf = types === 'Date' || types === 'Buffer';
  if (!isLeaf && typeName(types) !== 'Object') {
    throw new Error(
      `Invalid \`types${shorten(path)}\`: got ${show(types)}, expected "Date", "Buffer" or an object`,
    );
  }
  if (value === null) return null;
  if (isLeaf) {
    const read = types === 'Date' ? readDate : readDataUrl;
    const text = typeof value === 'string' ? read(value) : null;
    if (text !== null) return markedString(text, types);
    throw mismatch(path, `a ${types} in the form "${examples[types]}"`);
  }
  if (typeof value !== 'object') throw mismatch(path, 'an object or an array');
  const members = value as Record<string, unknown>;
  for (const [name, type] of Object.entries(types as object)) {
    if (Object.hasOwn(members, name))
      members[name] = applyTypes(members[name], type, `${path}.${name}`);
  }
  return members;
}

export const examples = { Date: '2026-01-31T12:00:00.000Z', Buffer: 'data:;base64,AQID' } as const;

const BUFFER_PREFIX = 'data:;base64,';

/** Returns the text if it is the data URL of a Buffer, and otherwise `null`. */
export function readDataUrl(text: string): string | null {
  try {
    atob(text.slice(BUFFER_PREFIX.length));
    return text.startsWith(BUFFER_PREFIX) ? text : null;
  } catch {
    return null;
  }
}

function mismatch(path: string, expected: string): Error {
  return new Error(`The field \`types\` requires \`json${shorten(path)}\` to be ${expected}`);
}
