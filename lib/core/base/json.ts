/**
 * The codec for JSON, which maps use unless they are opened with another.
 *
 * Invariant: nothing changes in silence. What JSON would drop is refused when it is written. Dates and
 * buffers, which JSON turns into something else, come back as they were: see {@link mark}.
 */
import { RingletError, typeName } from '../errors.ts';
import { binaryStringOf, bytesOfBinaryString, bytesOfText, isBytes } from './bytes.ts';
import { checkInteger, shorten } from './check.ts';
import { type Codec, exclusiveEncode } from './codec.ts';

/** Levels of nesting that {@link json} accepts. */
const DEPTH_DEFAULT = 64;
/** With many more levels, `JSON.stringify` would overflow the stack. */
const DEPTH_MAX = 1000;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * Returns a codec that stores values as JSON: objects, arrays, strings, finite numbers, booleans
 * and `null`. It is the default for maps.
 *
 * `Date` and `Buffer` values are restored with their original types. An object with a `toJSON`
 * method is stored as that method's result. Any other class instance is stored as its properties
 * and read back as a plain object.
 *
 * The codec rejects values that JSON would drop or change, and reports their path: functions,
 * symbols, bigints, NaN, Maps, Sets and circular references. The `structured()` codec from
 * `ringlet/structured` supports most of these. As usual with JSON, `undefined` properties are
 * omitted, and -0 is read back as 0.
 *
 * @param options.depthMax The maximum nesting depth, from 1 to 1000. The default is 64.
 * @throws {RingletError} RINGLET_OPTION_INVALID
 * @example const carts = cluster.bucket('carts', { codec: json<Cart>() });
 */
export function json<T>(options: { readonly depthMax?: number } = {}): Codec<T> {
  const { depthMax = DEPTH_DEFAULT } = options;
  checkInteger('depthMax', depthMax, 1, DEPTH_MAX);
  return Object.freeze({
    name: 'json',
    encode: exclusiveEncode((value: T, bytesMax?: number): Uint8Array => {
      const check = new JsonCheck(depthMax, bytesMax ?? Number.POSITIVE_INFINITY);
      check.value(value);
      const marked = check.hasMarks ? withMarkedBuffers({ value }).value : value;
      const text = JSON.stringify(marked, check.hasMarks ? mark : undefined);
      // An application that calls this itself may transfer the buffer.
      return bytesMax === undefined ? encoder.encode(text) : bytesOfText(text);
    }),
    decode(encoded: Uint8Array): T {
      const text = decoder.decode(encoded);
      return JSON.parse(text, text.includes(MARK) ? (revive as Reviver) : undefined) as T;
    },
  });
}

// ------------------------------------------------------------------------------------------- dates and buffers

/** Newer than the types of TypeScript. Without them, in some browsers, dates come back as text. */
const { rawJSON } = JSON as { rawJSON?: (text: string) => unknown };
type Reviver = (key: string, value: unknown) => unknown;

/** How an escaped letter of {@link mark} begins. Control characters are escaped in the same way. */
const MARK = '\\u00';
const MARKED_DATE = /^"[-+\d]+-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}\\u005a"$/;
const MARKED_BUFFER = /^"\\u0064ata:;base64,/;

/**
 * Writes a date as the text that JSON has for it, and a buffer as a data URL, but one letter of each as
 * `\u005a` or `\u0064`. Every parser reads the same text. `JSON.stringify` never writes a
 * letter in this way, so {@link revive} knows both from texts of the application.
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
 * The same object or list, or a copy with the text of each buffer that is in it. `JSON.stringify` must not
 * come across a buffer, because its `toJSON` makes a list of numbers that takes many times its bytes.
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

/** Browsers have none. */
const nodeBuffer = (globalThis as { Buffer?: BufferClass }).Buffer;

/** A test may replace the global one. */
const { Date: RealDate } = globalThis;

function isDate(value: unknown): value is Date {
  return typeof value === 'object' && typeName(value) === 'Date';
}

/** A buffer is an array of bytes with a `toJSON`, also where a test runner has a class of its own. */
function isBuffer(value: unknown): value is Uint8Array {
  return isBytes(value) && 'toJSON' in value && nodeBuffer?.isBuffer(value) === true;
}

// ------------------------------------------------------------------------------------------- what is refused

const USE_STRUCTURED = 'use the `structured()` codec from `ringlet/structured`';

/** Looks through a value before it is written. */
class JsonCheck {
  /** There are dates or buffers. */
  hasMarks = false;
  private readonly depthMax: number;
  private readonly bytesMax: number;
  /** Bytes of the text of all buffers. */
  private bufferBytes = 0;
  /** The names and indexes that lead to the part that is looked at. */
  private readonly path: (string | number)[] = [];

  constructor(depthMax: number, bytesMax: number) {
    this.depthMax = depthMax;
    this.bytesMax = bytesMax;
  }

  /** Cycles need no check of their own: a cycle is deeper than any limit. */
  value(value: unknown): void {
    switch (typeof value) {
      case 'string':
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
      for (const [index, item] of value.entries()) this.member(index, item);
    } else if ('toJSON' in value && typeof value.toJSON === 'function') {
      if (isDate(value) && Number.isNaN(value.getTime())) {
        throw this.unsupported('an invalid Date', 'Use a valid Date or null.');
      }
      if (isBuffer(value)) this.buffer(value);
      if (isDate(value) || isBuffer(value)) this.hasMarks = rawJSON !== undefined;
      else this.member('toJSON()', value.toJSON(this.name));
    } else if (hidesContent(value)) {
      if (typeName(value) === 'Promise')
        throw this.unsupported('a Promise', 'Await it, and store its result.');
      throw this.unsupported(
        `an instance of ${classOf(value)}, whose contents would be lost`,
        `Convert it to a plain object or array, or ${USE_STRUCTURED}.`,
      );
    } else {
      for (const [name, item] of Object.entries(value)) {
        if (item !== undefined) this.member(name, item);
      }
    }
  }

  /** Refuses buffers that are too large before anything is made of them. */
  private buffer({ length }: Uint8Array): void {
    this.bufferBytes += 4 * Math.ceil(length / 3);
    if (this.bufferBytes <= this.bytesMax) return;
    const problem = `The value's Buffers take at least ${this.bufferBytes} bytes as base64, but the limit is ${this.bytesMax} bytes`;
    throw new RingletError('RINGLET_VALUE_TOO_LARGE', problem, {
      advice: 'Split the value across several keys, or store binary data with the `bytes` codec.',
    });
  }

  private member(name: string | number, item: unknown): void {
    this.path.push(name);
    this.value(item);
    this.path.pop();
  }

  private tooDeep(): RingletError {
    const problem = `Cannot encode ${showPath(this.path)} as JSON: it is circular, or nested deeper than ${this.depthMax} levels`;
    return new RingletError('RINGLET_VALUE_DEPTH', problem, {
      advice: 'Remove the circular reference, flatten the value, or increase `json({ depthMax })`.',
    });
  }

  /** The name of the member that holds the value: `JSON.stringify` passes it to `toJSON`. */
  private get name(): string {
    return String(this.path.at(-1) ?? '');
  }

  private unsupported(found: string, advice: string): RingletError {
    const problem = `Cannot encode ${showPath(this.path)} as JSON: it is ${found}`;
    return new RingletError('RINGLET_VALUE_TYPE', problem, { advice });
  }
}

const PLAIN_NAME_PATTERN = /^[A-Za-z_$][\w$]{0,39}(\(\))?$/;

/** The path as code would write it, on one line and at most 200 characters long. */
function showPath(path: readonly (string | number)[]): string {
  const parts = path.map((name) => {
    if (typeof name === 'number') return `[${name}]`;
    return PLAIN_NAME_PATTERN.test(name) ? `.${name}` : `[${JSON.stringify(name.slice(0, 40))}]`;
  });
  return shorten(`value${parts.join('')}`, 200);
}

/**
 * True for an instance of a class whose content is not in members that others can read, as far as that
 * can be told: it has none, or says that it is something else than an object.
 */
export function hidesContent(value: object): boolean {
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === null || prototype === Object.prototype) return false;
  // Each JavaScript realm has its own `Object.prototype`: the only object that has `isPrototypeOf` and no prototype.
  if (Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, 'isPrototypeOf'))
    return false;
  return typeName(value) !== 'Object' || Object.keys(value).length === 0;
}

/** The name of an object's class, for messages. */
export function classOf(value: object): string {
  const name: unknown = value.constructor?.name;
  return typeof name === 'string' && name !== '' ? name.slice(0, 40) : typeName(value);
}
