/**
 * Checks the depth and size of JSON from files and requests before it is parsed. `JSON.parse` can
 * need 30 times as much memory as its input, and running out of heap aborts the process.
 *
 * Invariant: a check makes one pass over the input, allocates nothing, and ignores syntax errors.
 */
import { RingletError } from '../errors.ts';

/** Much deeper values would overflow the stack in `JSON.stringify`. */
export const JSON_DEPTH_MAX = 1000;

/** The values and exports of earlier releases can be nested as deeply as the stack allowed. */
export const STORED_DEPTH_MAX = 10_000;

export interface JsonLimits {
  readonly depthMax?: number;
  /** The maximum size that the value has when it is formatted again with `JSON.stringify`. */
  readonly bytesMax?: number;
}

/** The character codes that give JSON its structure. */
const JsonCode = {
  quote: 0x22,
  comma: 0x2c,
  colon: 0x3a,
  backslash: 0x5c,
  openArray: 0x5b,
  closeArray: 0x5d,
  openObject: 0x7b,
  closeObject: 0x7d,
} as const;

const LETTER_U = 0x75;

/** Estimates of the heap that V8 uses for the parts of a parsed value. */
const HeapBytes = { container: 56, element: 16, property: 24, string: 24, character: 2 } as const;

/** This much memory may be used with any heap limit. */
const HEAP_BYTES_MIN = 128 * 2 ** 20;

/** Returns the limit that a JSON text or its UTF-8 bytes exceed, or `null` if it can be parsed. */
export function findExceededLimit(
  json: string | Uint8Array,
  { depthMax = JSON_DEPTH_MAX, bytesMax = Number.POSITIVE_INFINITY }: JsonLimits = {},
): 'depth' | 'size' | 'memory' | null {
  const { length } = json;
  if (length <= Math.min(2 * depthMax, bytesMax)) return null;
  const isText = typeof json === 'string';
  let depth = 0;
  // This lower bound omits numbers, whose formatted length differs from their length in the input.
  let bytes = 0;
  let heapBytes = length * HeapBytes.character;
  // Reading a character of a concatenated string copies all of it, which may already be too much.
  if (isText && !fitsInHeap(heapBytes)) return 'memory';
  let isInString = false;
  for (let index = 0; index < length; index++) {
    const code = isText ? json.charCodeAt(index) : json[index];
    if (isInString) {
      if (code === JsonCode.quote) isInString = false;
      else if (code === JsonCode.backslash) {
        const escaped = isText ? json.charCodeAt(index + 1) : json[index + 1];
        index += escaped === LETTER_U ? 5 : 1;
      }
    } else if (code === JsonCode.quote) {
      isInString = true;
      heapBytes += HeapBytes.string;
    } else if (code === JsonCode.openArray || code === JsonCode.openObject) {
      if (++depth > depthMax) return 'depth';
      heapBytes += HeapBytes.container;
    } else if (code === JsonCode.closeArray || code === JsonCode.closeObject) depth--;
    else if (code === JsonCode.comma) heapBytes += HeapBytes.element;
    else if (code === JsonCode.colon) heapBytes += HeapBytes.property;
    else continue;
    if (++bytes > bytesMax) return 'size';
  }
  return fitsInHeap(heapBytes) ? null : 'memory';
}

let readHeapLimit = (): number => Number.POSITIVE_INFINITY;

/** Sets the source of the heap limit in bytes. Without one, as in browsers, any size fits. */
export function setHeapLimitReader(read: () => number): void {
  readHeapLimit = read;
}

/** Returns true if one parsed input may take this many bytes of the heap. */
export function fitsInHeap(bytes: number): boolean {
  return bytes <= HEAP_BYTES_MIN || bytes <= readHeapLimit() / 3;
}

/**
 * Returns the error for JSON that exceeds a limit, or `null` if it can be parsed.
 *
 * @param subject The start of the message, such as `The line`.
 */
export function jsonLimitError(
  subject: string,
  json: string | Uint8Array,
  limits: JsonLimits = {},
): RingletError | null {
  const exceeded = findExceededLimit(json, limits);
  if (exceeded === null) return null;
  if (exceeded === 'depth') {
    const problem = `${subject} is nested deeper than ${limits.depthMax ?? JSON_DEPTH_MAX} levels`;
    return new RingletError('RINGLET_VALUE_DEPTH', problem, { advice: 'Flatten the JSON.' });
  }
  const [problem, advice] =
    exceeded === 'size'
      ? ['is larger than the limit (valueBytesMax) allows', 'Split the value across several keys.']
      : [
          'is too large to parse within the heap limit',
          'Make it smaller, or raise the limit with NODE_OPTIONS=--max-old-space-size=MEGABYTES.',
        ];
  return new RingletError('RINGLET_VALUE_TOO_LARGE', `${subject} ${problem}`, { advice });
}

/** Throws the result of {@link jsonLimitError}, if there is one. */
export function checkJsonLimits(
  subject: string,
  json: string | Uint8Array,
  limits?: JsonLimits,
): void {
  const error = jsonLimitError(subject, json, limits);
  if (error !== null) throw error;
}
