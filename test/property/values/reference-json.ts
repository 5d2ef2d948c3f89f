/**
 * The JSON codec of release 0.6.0, which uses a replacer and a reviver. It defines the bytes, values
 * and errors that the current codec must produce, so do not optimize it.
 */

import { runInNewContext } from 'node:vm';
import {
  binaryStringOf,
  bytesOfBinaryString,
  bytesOfText,
  isBytes,
} from '../../../lib/core/base/bytes.ts';
import { checkInteger, shorten } from '../../../lib/core/base/check.ts';
import {
  builtInEncode,
  type Codec,
  readOnlyDecode,
  valueTooLarge,
} from '../../../lib/core/base/codec.ts';
import { classOf, convertedDateError, hidesContent } from '../../../lib/core/base/json.ts';
import { JSON_DEPTH_MAX } from '../../../lib/core/base/json-limits.ts';
import { markedDateOf } from '../../../lib/core/base/json-marks.ts';
import { RingletError, typeName } from '../../../lib/core/errors.ts';

/** The default nesting depth that the codec accepts. */
const DEPTH_DEFAULT = 64;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

const decodeJson = readOnlyDecode((encoded: Uint8Array): unknown => {
  const text = decoder.decode(encoded);
  // A new realm has no earlier objects whose property names Node.js 24 could confuse with these.
  return (runInNewContext('JSON') as JSON).parse(
    text,
    text.includes(MARK) ? (revive as Reviver) : undefined,
  );
});

export function referenceJson<T>(options: { readonly depthMax?: number } = {}): Codec<T> {
  const { depthMax = DEPTH_DEFAULT } = options;
  checkInteger('depthMax', depthMax, 1, JSON_DEPTH_MAX);
  return Object.freeze({
    name: 'json',
    encode: builtInEncode((value: T, bytesMax?: number): Uint8Array => {
      const check = new JsonCheck(depthMax, bytesMax ?? Number.POSITIVE_INFINITY);
      check.value(value);
      if (check.convertedDate !== null) throw convertedDateError(check.convertedDate);
      const marked = check.hasMarks ? withMarkedBuffers({ value }).value : value;
      const text = JSON.stringify(marked, check.hasMarks ? mark : undefined);
      // Only Ringlet passes `bytesMax`, and it accepts bytes in a pooled buffer. An application
      // that calls `encode` directly may transfer the buffer to another thread, so it gets an
      // unshared one.
      return bytesMax === undefined ? encoder.encode(text) : bytesOfText(text);
    }),
    decode: decodeJson as Codec<T>['decode'],
  });
}

// ------------------------------------------------------ Preserving dates and Buffers in JSON

/**
 * TypeScript has no type for `JSON.rawJSON` yet. In browsers that lack it, dates are read back as
 * strings.
 */
const { rawJSON } = JSON as { rawJSON?: (text: string) => unknown };
type Reviver = (key: string, value: unknown) => unknown;

/**
 * The start of the escape sequence with which {@link mark} tags dates and Buffers. Escaped control
 * characters start the same way.
 */
const MARK = '\\u00';
const MARKED_DATE = /^"[-+\d]+-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}\\u005a"$/;
const MARKED_BUFFER = /^"\\u0064ata:;base64,/;

/**
 * The `JSON.stringify` replacer that tags dates and Buffers. It writes a date as an ISO string and
 * a Buffer as a data URL, with one letter escaped as `\u005a` or `\u0064`. The escape does not
 * change the string for other parsers. `JSON.stringify` never escapes letters, so {@link revive}
 * can distinguish tagged values from the application's own strings.
 */
function mark(this: unknown, key: string, value: unknown): unknown {
  const source = (this as Record<string, unknown>)[key];
  if (typeof value === 'object' && value !== null) return withMarkedBuffers(value);
  if (isDate(source) && typeof value === 'string') {
    const text = JSON.stringify(value).replace(/Z"$/, '\\u005a"');
    return MARKED_DATE.test(text) ? rawJSON!(text) : value;
  }
  return value;
}

/**
 * Returns a shallow copy of an object or array in which each Buffer is replaced by its tagged
 * string, or the original if it has no Buffers. `JSON.stringify` must never see a Buffer, because
 * its `toJSON` creates an array of numbers that is many times larger.
 */
function withMarkedBuffers<Holder extends object>(holder: Holder): Holder {
  const members: readonly unknown[] = Array.isArray(holder) ? holder : Object.values(holder);
  if (!members.some(isBuffer)) return holder;
  const copy = (Array.isArray(holder) ? [...holder] : { ...holder }) as Record<string, unknown>;
  for (const [name, buffer] of Object.entries(copy)) {
    if (!isBuffer(buffer)) continue;
    copy[name] = rawJSON!(`"\\u0064ata:;base64,${btoa(binaryStringOf(buffer))}"`);
  }
  return copy as Holder;
}

function revive(_key: string, value: unknown, { source = '' }: { source?: string }): unknown {
  if (typeof value !== 'string') return value;
  if (MARKED_DATE.test(source)) return new RealDate(value);
  if (!MARKED_BUFFER.test(source)) return value;
  const bytes = bytesOfBinaryString(atob(value.slice(value.indexOf(',') + 1)));
  return nodeBuffer?.from(bytes.buffer) ?? bytes;
}

interface BufferClass {
  from(buffer: ArrayBufferLike): Uint8Array;
  isBuffer(value: unknown): boolean;
}

/** The `Buffer` class of Node.js, or `undefined` in browsers. */
const nodeBuffer = (globalThis as { Buffer?: BufferClass }).Buffer;

/** The original `Date` class, captured because fake timers in tests may replace the global one. */
const { Date: RealDate } = globalThis;

function isDate(value: unknown): value is Date {
  return typeof value === 'object' && typeName(value) === 'Date';
}

/**
 * Returns true for a Node.js Buffer, even under a test runner that has its own `Uint8Array` class.
 */
function isBuffer(value: unknown): value is Uint8Array {
  return isBytes(value) && 'toJSON' in value && nodeBuffer?.isBuffer(value) === true;
}

// ---------------------------------------------------- Validating values before they are encoded

const DATE_BYTES_MIN = '"1970-01-01T00:00:00.000Z"'.length;
const BUFFER_BYTES_MIN = '"data:;base64,"'.length;

const USE_STRUCTURED = 'use the `structured()` codec from `ringlet/structured`';

/** Traverses a value before it is encoded, and throws if it is too large or not valid as JSON. */
class JsonCheck {
  /**
   * True if the value contains dates or Buffers, which must be tagged in the JSON text so that
   * decoding restores their types.
   */
  hasMarks = false;
  /** The last date that would be read back as another type. */
  convertedDate: Date | null = null;
  private readonly depthMax: number;
  private readonly bytesMax: number;
  /** The total base64 size in bytes of the Buffers found so far. */
  private bufferBytes = 0;
  /** A lower bound for the encoded size of the parts found so far, excluding `bufferBytes`. */
  private bytes = 0;
  /** The property names and array indexes that lead to the part being validated. */
  private readonly path: (string | number)[] = [];

  constructor(depthMax: number, bytesMax: number) {
    this.depthMax = depthMax;
    this.bytesMax = bytesMax;
  }

  /**
   * Validates a value recursively. Cycles need no separate check, because they exceed the depth
   * limit.
   */
  value(value: unknown): void {
    switch (typeof value) {
      case 'string':
        this.count(value.length + 2);
        return;
      case 'boolean':
        return;
      case 'number':
        if (!Number.isFinite(value))
          throw this.unsupported(
            String(value),
            `Use a finite number or null, or ${USE_STRUCTURED}.`,
          );
        return;
      case 'undefined':
        throw this.unsupported('undefined', 'Use null instead.');
      case 'object':
        if (value !== null) this.object(value);
        return;
      case 'bigint':
        this.bigint(value);
        return;
      default:
        throw this.unsupported(`a ${typeof value}`, 'Remove it, or replace it with plain data.');
    }
  }

  private bigint(value: bigint): void {
    const { toJSON } = value as { toJSON?: unknown };
    if (typeof toJSON !== 'function') {
      const advice = `Convert it to a string, define \`BigInt.prototype.toJSON\`, or ${USE_STRUCTURED}.`;
      throw this.unsupported('a bigint', advice);
    }
    if (this.path.length >= this.depthMax) throw this.tooDeep();
    this.member('toJSON()', toJSON.call(value, this.name));
  }

  private object(value: object): void {
    if (this.path.length >= this.depthMax) throw this.tooDeep();
    if (Array.isArray(value)) {
      this.count(value.length + 1);
      for (let index = 0; index < value.length; index++) this.member(index, value[index]);
    } else if ('toJSON' in value && typeof value.toJSON === 'function') {
      if (isDate(value) && Number.isNaN(value.getTime())) {
        throw this.unsupported('an invalid Date', 'Use a valid Date or null.');
      }
      if (isDate(value) && markedDateOf(value, value.toJSON(this.name)) === null)
        this.convertedDate = value;
      if (isBuffer(value)) this.buffer(value);
      else if (value.toJSON === RealDate.prototype.toJSON) this.count(DATE_BYTES_MIN);
      if (isDate(value) || isBuffer(value)) this.hasMarks = rawJSON !== undefined;
      else this.member('toJSON()', value.toJSON(this.name));
    } else if (hidesContent(value)) {
      if (typeName(value) === 'Promise')
        throw this.unsupported('a Promise', 'Await it, and store its result.');
      throw this.unsupported(
        `an instance of ${classOf(value)}, whose contents would be lost`,
        `Convert it ${value instanceof Uint8Array ? 'with `Buffer.from(value)`' : 'to a plain object or array'}, or ${USE_STRUCTURED}.`,
      );
    } else {
      for (const name of Object.keys(value)) {
        const item = (value as Record<string, unknown>)[name];
        if (item === undefined) continue;
        this.count(name.length + 4);
        this.member(name, item);
      }
    }
  }

  /** Enforces the size limit on Buffers before any memory is spent on encoding them. */
  private buffer({ length }: Uint8Array): void {
    this.count(BUFFER_BYTES_MIN);
    this.bufferBytes += 4 * Math.ceil(length / 3);
    if (this.bufferBytes <= this.bytesMax) return;
    const problem = `The value's Buffers take at least ${this.bufferBytes} bytes as base64, but the limit is ${this.bytesMax} bytes`;
    throw new RingletError('RINGLET_VALUE_TOO_LARGE', problem, {
      advice: 'Split the value across several keys, or store binary data with the `bytes` codec.',
    });
  }

  private member(name: string | number, item: unknown): void {
    // Strings and finite numbers are always valid, so they need no path for an error message.
    if (typeof item === 'string') this.count(item.length + 2);
    else if (Number.isFinite(item)) this.count(item === ((item as number) | 0) ? 1 : 3);
    else {
      this.path.push(name);
      this.value(item);
      this.path.pop();
    }
  }

  private count(bytes: number): void {
    this.bytes += bytes;
    if (this.bytes > this.bytesMax) throw valueTooLarge(`at least ${this.bytes}`, this.bytesMax);
  }

  private tooDeep(): RingletError {
    const problem = `Cannot encode ${showPath(this.path)} as JSON: it is circular, or nested deeper than ${this.depthMax} levels`;
    return new RingletError('RINGLET_VALUE_DEPTH', problem, {
      advice: 'Remove the circular reference, flatten the value, or increase `json({ depthMax })`.',
    });
  }

  /** The key of the current property or element, which `JSON.stringify` would pass to `toJSON`. */
  private get name(): string {
    return String(this.path.at(-1) ?? '');
  }

  private unsupported(found: string, advice: string): RingletError {
    const problem = `Cannot encode ${showPath(this.path)} as JSON: it is ${found}`;
    return new RingletError('RINGLET_VALUE_TYPE', problem, { advice });
  }
}

const PLAIN_NAME_PATTERN = /^[A-Za-z_$][\w$]{0,39}(\(\))?$/;

/**
 * Formats a property path as a JavaScript expression, on one line and truncated to 200 characters.
 */
function showPath(path: readonly (string | number)[]): string {
  const parts = path.map((name) => {
    if (typeof name === 'number') return `[${name}]`;
    return PLAIN_NAME_PATTERN.test(name) ? `.${name}` : `[${JSON.stringify(name.slice(0, 40))}]`;
  });
  return shorten(`value${parts.join('')}`, 200);
}
