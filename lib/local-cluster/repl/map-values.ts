/**
 * Converts map values between their stored bytes and the text that a user types or reads in the
 * REPL.
 *
 * Invariant: an application that opens the map with the default codec can read every typed value,
 * because text that is not JSON is stored as a JSON string. A displayed text value can be typed
 * again and gives the same value, except that dates and Buffers become strings.
 */

import { textOf } from '../../core/base/json-form.ts';
import { checkJsonLimits, findExceededLimit } from '../../core/base/json-limits.ts';
import { withoutTypeTags } from '../../core/base/json-types.ts';

const encoder = new TextEncoder();

/**
 * Encodes a typed value as the bytes to store.
 * @param isPlain True if the map's application uses a codec other than JSON, so the text is stored
 * verbatim.
 */
export function bytesOfTyped(text: string, isPlain: boolean): Uint8Array {
  if (!isPlain && /^\s*[[{]/.test(text)) checkJsonLimits('The value', text);
  return encoder.encode(isPlain || isJson(text) ? text : JSON.stringify(text));
}

/** Formats bytes as text, or in hexadecimal if they are binary. */
export function shownBytes(bytes: Uint8Array): string {
  const text = textOf(bytes);
  return text === null ? `${Buffer.from(bytes).toString('hex')} (hex)` : withoutTypeTags(text);
}

/** Formats a stored value as plain text, as JSON, or in hexadecimal if it is binary. */
export function shownValue(bytes: Uint8Array): string {
  const text = shownBytes(bytes);
  if (!text.startsWith('"') || !isJson(text)) return text;
  const value = JSON.parse(text) as string;
  // A string that looks like a number or an object keeps its quotes.
  return isJson(value) ? text : value;
}

/** True if the value is JSON, so that an application can read it with the default codec. */
export function isJsonValue(bytes: Uint8Array): boolean {
  const text = textOf(bytes);
  return text !== null && isJson(text);
}

export function isJson(text: string): boolean {
  if (findExceededLimit(text) !== null) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
