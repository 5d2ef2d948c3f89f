/**
 * Keys and values as people read and write them in JSON, whatever codec wrote their bytes: text stands as it is, other
 * bytes as `{"base64":"…"}`.
 */
import { typeName } from '../errors.ts';
import { binaryStringOf, bytesOfBinaryString, isBytes } from './bytes.ts';
import { readOptions } from './check.ts';
import type { ItemKey, Key } from './key.ts';

/** The content of a value. It has exactly one of these members. */
export interface ContentMembers {
  /** The value's bytes are what `JSON.stringify` makes of this. */
  readonly json?: unknown;
  /** The value's bytes are the UTF-8 of this. */
  readonly text?: string;
  readonly base64?: string;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Formats a key as JSON: text, or `{"base64":"…"}`, or a list of a group and a key in it. */
export function formatItemKey(key: ItemKey): string {
  if (typeof key === 'string') return JSON.stringify(key);
  return isBytes(key) ? `{${formatBase64(key)}}` : `[${key.map(formatItemKey).join()}]`;
}

/** The member of {@link ContentMembers} for these bytes, without braces. */
export function formatBytes(bytes: Uint8Array): string {
  const text = textOf(bytes);
  if (text === null) return formatBase64(bytes);
  return isPlainJson(text) ? `"json":${text}` : `"text":${JSON.stringify(text)}`;
}

function formatBase64(bytes: Uint8Array): string {
  return `"base64":"${btoa(binaryStringOf(bytes))}"`;
}

/** `null` if the bytes are no UTF-8. */
export function textOf(bytes: Uint8Array): string | null {
  try {
    return decoder.decode(bytes);
  } catch {
    return null;
  }
}

/** The value that a person looks for in an index: JSON if it is any, else text. */
export function parseIndexValue(text: string): string | number | boolean | null {
  try {
    return JSON.parse(text) as string | number | boolean | null;
  } catch {
    return text;
  }
}

/** True if parsing the text and formatting it again gives the same text. */
export function isPlainJson(text: string): boolean {
  try {
    return JSON.stringify(JSON.parse(text)) === text;
  } catch {
    return false;
  }
}

/** The inverse of {@link formatItemKey}, for parsed JSON. */
export function parseItemKey(key: unknown): ItemKey {
  const isPair = Array.isArray(key) && key.length === 2;
  return isPair ? [parseKey(key[0]), parseKey(key[1])] : parseKey(key);
}

export function parseKey(key: unknown): Key {
  if (typeof key === 'string') return key;
  if (key === undefined) throw new Error('The field `key` is missing');
  if (typeName(key) !== 'Object') {
    throw new Error(`Invalid key: got ${typeName(key)}, expected a string or {"base64": "…"}`);
  }
  const given = key as { base64?: string };
  const { base64 } = readOptions<{ base64?: string }>('key field', given, { base64: true });
  return parseBase64(base64);
}

/** @throws if it is not exactly one of the three */
export function parseBytes(members: ContentMembers): Uint8Array {
  const [name, ...others] = Object.keys(members);
  if (name === undefined || others.length > 0) {
    throw new Error('A value needs exactly one of the fields `json`, `text` and `base64`');
  }
  const { json, text, base64 } = members;
  if (name === 'json') return encoder.encode(JSON.stringify(json));
  if (name === 'base64') return parseBase64(base64);
  if (typeof text !== 'string') {
    throw new Error(`Invalid \`text\` field: got ${typeName(text)}, expected a string`);
  }
  if (!text.isWellFormed()) {
    throw new Error('The field `text` contains a lone surrogate, which cannot be encoded as UTF-8');
  }
  return encoder.encode(text);
}

function parseBase64(base64: unknown): Uint8Array {
  try {
    if (typeof base64 === 'string') return bytesOfBinaryString(atob(base64));
  } catch {
    // Refused below, like every other value that is not base64.
  }
  throw new Error('The field `base64` is not a valid base64 string');
}
