/**
 * Values of a map as a person types and reads them.
 *
 * Invariant: programs that open the map without a codec can read whatever is typed, because text that is no JSON becomes a
 * JSON string. What is shown can be typed again and gives the same value.
 */

import { textOf } from '../../core/base/json-form.ts';

const encoder = new TextEncoder();

/** @param isPlain The map's values are text that is no JSON: its program has another codec. */
export function bytesOfTyped(text: string, isPlain: boolean): Uint8Array {
  return encoder.encode(isPlain || isJson(text) ? text : JSON.stringify(text));
}

/** Text, JSON in one line, or bytes in hex. */
export function shownValue(bytes: Uint8Array): string {
  const text = textOf(bytes);
  if (text === null) return `${Buffer.from(bytes).toString('hex')} (hex)`;
  if (!text.startsWith('"') || !isJson(text)) return text;
  const value = JSON.parse(text) as string;
  // A string that looks like a number or an object keeps its quotes.
  return isJson(value) ? text : value;
}

/** True if a program that opens the map without a codec can read the value. */
export function isJsonValue(bytes: Uint8Array): boolean {
  const text = textOf(bytes);
  return text !== null && isJson(text);
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
