/**
 * Converts keys and values to and from the text that the user reads and edits.
 *
 * Invariants:
 * 1. A value that is displayed and saved without edits keeps exactly the same bytes.
 * 2. Edited text is stored as it was typed, except for the layout of JSON and the tags of dates and Buffers.
 */

import { binaryStringOf, isBytes } from '../../../core/base/bytes.ts';
import { partsOfKey } from '../../../core/base/item-key.ts';
import { withoutTypeTags, withTypesOf } from '../../../core/base/json-editing.ts';
import {
  formatItemKey,
  isPlainJson,
  parseBytes,
  parseItemKey,
  textOf,
} from '../../../core/base/json-form.ts';
import { type JsonLimits, jsonLimitError } from '../../../core/base/json-limits.ts';
import { findJsonLoss } from '../../../core/base/json-loss.ts';
import { MARK, parsePlainJson } from '../../../core/base/json-marks.ts';
import type { MapKey } from '../../../core/base/key.ts';
import { messageOf } from '../../../core/errors.ts';
import type { ItemKeyJson, ItemSummary, ValueText } from './item-view.ts';
import { compactJson, indentJson, isJsonDocument } from './json-layout.ts';
import { invalidInput } from './store.ts';

/** Values larger than this are truncated and read-only. */
const SHOWN_BYTES_MAX = 512 * 1024;

/** JSON beyond these limits is not indented, because indentation multiplies its size by its depth. */
export const INDENTED_LIMITS: JsonLimits = { depthMax: 100, bytesMax: 4 * SHOWN_BYTES_MAX };
const PREVIEW_LENGTH = 200;

/** Returns the summary of an item for the list, with a key label and a value preview. */
export function summarize(key: MapKey, value: Uint8Array, expiresMs: number | null): ItemSummary {
  return {
    key: jsonOfKey(key),
    label: labelOf(key),
    preview: previewOf(value),
    siblingCount: 1,
    expiresMs,
  };
}

/** Returns the JSON form of a key, which {@link keyOfJson} parses. */
export function jsonOfKey(key: MapKey): ItemKeyJson {
  return JSON.parse(formatItemKey(key));
}

/**
 * Parses the JSON form of a key.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
export function keyOfJson(key: ItemKeyJson): MapKey {
  try {
    return parseItemKey(key);
  } catch (error) {
    throw invalidInput(messageOf(error));
  }
}

export function labelOf(key: MapKey): string[] {
  return partsOfKey(key).map((part) => (isBytes(part) ? hexOf(part) : String(part)));
}

function hexOf(bytes: Uint8Array): string {
  return `0x${Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')}`;
}

/** Returns the beginning of a value as text, or in hex if it is binary. */
function previewOf(bytes: Uint8Array): string {
  const start = textOfStart(bytes, 2 * PREVIEW_LENGTH);
  if (start === null) return `${bytes.length} bytes ${hexOf(bytes.subarray(0, 32))}`;
  const mayHaveTags = start.includes(MARK) && bytes.length <= SHOWN_BYTES_MAX;
  return shortened(mayHaveTags ? withoutTypeTags(textOf(bytes) ?? start) : start);
}

export function shortened(text: string): string {
  return text.length <= PREVIEW_LENGTH ? text : `${text.slice(0, PREVIEW_LENGTH)}…`;
}

/**
 * Decodes the first `count` bytes, or returns `null` if they are not UTF-8. An incomplete last
 * character is omitted.
 */
function textOfStart(bytes: Uint8Array, count: number): string | null {
  try {
    const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
    return decoder.decode(bytes.subarray(0, count), { stream: true });
  } catch {
    return null;
  }
}

/** Returns the reason why a value is read-only, or `null` if it can be edited. */
export function readOnlyReasonOf({ length }: Uint8Array): string | null {
  if (length <= SHOWN_BYTES_MAX) return null;
  return `This value is too large to edit here (over ${SHOWN_BYTES_MAX / 1024} KiB). Only its beginning is shown.`;
}

export function valueTextOf(bytes: Uint8Array): ValueText {
  if (bytes.length > SHOWN_BYTES_MAX) {
    const text = textOfStart(bytes, SHOWN_BYTES_MAX / 16);
    return text === null ? base64Of(bytes.subarray(0, 3072)) : { format: 'text', text };
  }
  const text = textOf(bytes);
  if (text === null || lineBreakOf(text) === null) return base64Of(bytes);
  // JSON is shown as plain text if parsing and serializing would change it, for example its
  // whitespace or large numbers.
  const plain = withoutTypeTags(text);
  return isPlainJson(plain, INDENTED_LIMITS) && withTypesOf([text], plain) === text
    ? { format: 'json', text: indentJson(text) }
    : { format: 'text', text };
}

/**
 * Returns the line break of a text, or `null` if it has several kinds. A browser's text area turns
 * all of them into LF, so the editor could not restore such a mixture.
 */
export function lineBreakOf(text: string): string | null {
  const [first = '\n', ...others] = new Set(text.match(/\r\n?|\n/g));
  return others.length === 0 ? first : null;
}

export function base64Of(bytes: Uint8Array): ValueText {
  return { format: 'base64', text: btoa(binaryStringOf(bytes)) };
}

/**
 * Converts the editor's text to the bytes to store.
 *
 * @param replaced The item's current values, whose dates and Buffers keep their types.
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
export function bytesOfValue(
  { format, text }: ValueText,
  replaced: readonly Uint8Array[] = [],
): Uint8Array {
  try {
    if (format !== 'json' && format !== 'text') return parseBytes({ [format]: text });
    const originals = replaced.map((value) => textOf(value) ?? '');
    if (format === 'json') parseJson(text, 'To store it as it is, select the format Text.');
    const edited = format === 'json' && isCompacted(text, originals) ? compactJson(text) : text;
    if (originals.includes(edited)) return parseBytes({ text: edited });
    const reject = (problem: string, advice: string): never => {
      throw new Error(`${problem}. ${advice}`);
    };
    return parseBytes({ text: withTypesOf(originals, edited, reject) });
  } catch (error) {
    throw invalidInput(messageOf(error));
  }
}

/**
 * True if the editor's JSON loses its whitespace. A document that replaces a number or a string keeps
 * it, because the editor has not indented anything, and the value may be plain text to its readers.
 */
function isCompacted(json: string, originals: readonly string[]): boolean {
  return isJsonDocument(json) && (originals.length === 0 || originals.some(isJsonDocument));
}

/**
 * Parses JSON without losing data.
 *
 * @param lossAdvice How to store a text that JavaScript cannot represent.
 * @throws {RingletError} RINGLET_OPTION_INVALID if the text is invalid, or if JavaScript cannot
 * represent all of it.
 */
export function parseJson(text: string, lossAdvice?: string): unknown {
  const exceeded = jsonLimitError('The value', text);
  if (exceeded !== null) throw invalidInput(exceeded.message);
  let value: unknown;
  try {
    value = parsePlainJson(text);
  } catch (error) {
    // V8's error message quotes the input, so that part is removed.
    throw invalidInput(
      `The value is not valid JSON: ${messageOf(error).replace(/, ".*is not valid JSON$/s, '')}`,
    );
  }
  const loss = findJsonLoss(text);
  if (loss === null) return value;
  throw invalidInput(
    `The value cannot be parsed in JavaScript without losing data: ${loss}`,
    lossAdvice,
  );
}
