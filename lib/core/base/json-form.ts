/**
 * The human-readable JSON representation of keys and values, which does not depend on the codec
 * that wrote them. Valid UTF-8 appears as text, and other bytes as `{"base64":"…"}`.
 */

import { typeName } from '../errors.ts';
import { binaryStringOf, bytesOfBinaryString, isBytes } from './bytes.ts';
import { readOptions } from './check.ts';
import { findExceededLimit, type JsonLimits } from './json-limits.ts';
import { applyTypes, splitTypes } from './json-types.ts';
import type { Key, KeyPart, MapKey, TupleKey } from './key.ts';

/** The JSON representation of a value's bytes. It has exactly one of `json`, `text` and `base64`. */
export interface ContentMembers {
  /** A JSON value whose `JSON.stringify` output is the stored bytes. */
  readonly json?: unknown;
  /** The strings in `json` that are stored as dates or Buffers. */
  readonly types?: unknown;
  /** A string whose UTF-8 encoding is the stored bytes. */
  readonly text?: string;
  readonly base64?: string;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Formats a key as JSON: a string, a number, `{"base64":"…"}`, or an array of these. */
export function formatItemKey(key: MapKey): string {
  if (typeof key !== 'object') return JSON.stringify(key);
  return isBytes(key) ? `{${formatBase64(key)}}` : `[${key.map(formatItemKey).join()}]`;
}

/** Formats bytes as the matching member of {@link ContentMembers}, without the enclosing braces. */
export function formatBytes(bytes: Uint8Array): string {
  const text = textOf(bytes);
  if (text === null) return formatBase64(bytes);
  if (isPlainJson(text)) return `"json":${text}`;
  const typed = splitTypes(text);
  if (typed === null) return `"text":${JSON.stringify(text)}`;
  return `"json":${typed.json},"types":${JSON.stringify(typed.types)}`;
}

function formatBase64(bytes: Uint8Array): string {
  return `"base64":"${btoa(binaryStringOf(bytes))}"`;
}

/** Decodes UTF-8, or returns `null` if the bytes are not valid UTF-8. */
export function textOf(bytes: Uint8Array): string | null {
  try {
    return decoder.decode(bytes);
  } catch {
    return null;
  }
}

/** True if the text can be parsed within the limits, and formatting it again gives the same text. */
export function isPlainJson(text: string, limits?: JsonLimits): boolean {
  if (findExceededLimit(text, limits) !== null) return false;
  try {
    return JSON.stringify(JSON.parse(text)) === text;
  } catch {
    return false;
  }
}

/** Converts parsed JSON to a key. This is the inverse of {@link formatItemKey}. */
export function parseItemKey(key: unknown): MapKey {
  const expected = 'a string, a number, {"base64": "…"}, or an array of 2 to 8 of these';
  const parsePart = (part: unknown): KeyPart =>
    typeof part === 'number' ? part : parseKey(part, expected);
  if (!Array.isArray(key) || key.length < 2) return parsePart(key);
  return key.map(parsePart) as unknown as TupleKey;
}

export function parseKey(key: unknown, expected: string = 'a string or {"base64": "…"}'): Key {
  if (typeof key === 'string') return key;
  if (key === undefined) throw new Error('The field `key` is missing');
  if (typeName(key) !== 'Object') {
    throw new Error(`Invalid key: got ${typeName(key)}, expected ${expected}`);
  }
  const given = key as { base64?: string };
  const { base64 } = readOptions<{ base64?: string }>('key field', given, { base64: true });
  return parseBase64(base64);
}

/**
 * Converts the JSON representation of a value to bytes.
 *
 * @throws unless exactly one of `json`, `text` and `base64` is present and valid
 */
export function parseBytes({ types, ...members }: ContentMembers): Uint8Array {
  const [name, ...others] = Object.keys(members);
  if (name === undefined || others.length > 0) {
    throw new Error('A value needs exactly one of the fields `json`, `text` and `base64`');
  }
  const { json, text, base64 } = members;
  if (name === 'json')
    return encoder.encode(formatParsed(types === undefined ? json : applyTypes(json, types)));
  if (types !== undefined) throw new Error('The field `types` is only valid together with `json`');
  if (name === 'base64') return parseBase64(base64);
  if (typeof text !== 'string') {
    throw new Error(`Invalid \`text\` field: got ${typeName(text)}, expected a string`);
  }
  if (!text.isWellFormed()) {
    throw new Error('The field `text` contains a lone surrogate, which cannot be encoded as UTF-8');
  }
  return encoder.encode(text);
}

function formatParsed(json: unknown): string {
  try {
    return JSON.stringify(json);
  } catch (cause) {
    throw new Error('The field `json` is nested too deeply or is too large', { cause });
  }
}

function parseBase64(base64: unknown): Uint8Array {
  try {
    if (typeof base64 === 'string') return bytesOfBinaryString(atob(base64));
  } catch {
    // Invalid base64 falls through to the error below.
  }
  throw new Error('The field `base64` is not a valid base64 string');
}
