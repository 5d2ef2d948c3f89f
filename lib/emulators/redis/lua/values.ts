/**
 * The JavaScript representation of Lua values, and the conversions between them. A string is a
 * binary string, `nil` is `undefined`, and a function returns an array of values.
 */
export type LuaFunction = (...args: Value[]) => readonly Value[];
export type Value = undefined | boolean | number | string | Table | LuaFunction | typeof NULL;

/** `cjson.null`, which represents JSON's null because a table cannot hold `nil`. */
export const NULL: unique symbol = Symbol('null');

/** An error in a script, which `pcall` can catch. Lua can throw any value. */
export class LuaError extends Error {
  override readonly name = 'LuaError';
  readonly value: Value;

  constructor(value: Value) {
    super(typeof value === 'string' ? value : 'the error value is not a string');
    this.value = value;
  }
}

/** Thrown when a script exceeds its step or memory limit. `pcall` cannot catch it. */
export class LimitError extends Error {
  override readonly name = 'LimitError';
}

export class Table {
  /** The table's array part, with the values of the keys 1, 2 and so on. */
  readonly list: Value[] = [];
  private map: Map<Value, Value> | null = null;
  meta: Table | undefined;
  /** The iterator of the latest traversal with `next`, and the key that it has reached. */
  private walk: { readonly entries: Iterator<[Value, Value]>; key: Value } | null = null;
  isReadonly = false;

  static of(entries: Readonly<Record<string, Value>>, list: readonly Value[] = []): Table {
    const table = new Table();
    for (const [name, value] of Object.entries(entries)) table.others.set(name, value);
    for (const value of list) table.list.push(value);
    table.trim();
    return table;
  }

  /** Removes trailing nils from the array part, so that its length is the table's length. */
  trim(): void {
    while (this.list.length > 0 && this.list.at(-1) === undefined) this.list.pop();
  }

  /** The table's hash part, with all keys outside the array part. */
  get others(): Map<Value, Value> {
    this.map ??= new Map();
    return this.map;
  }

  get(key: Value): Value {
    return this.isListed(key) ? this.list[(key as number) - 1] : this.map?.get(key);
  }

  private isListed(key: Value): boolean {
    return typeof key === 'number' && key >= 1 && key <= this.list.length && Number.isInteger(key);
  }

  set(key: Value, value: Value): void {
    const { list, map } = this;
    if (this.isReadonly) throw new LuaError('Attempt to modify a readonly table');
    if (key === undefined) throw new LuaError('table index is nil');
    if (Number.isNaN(key)) throw new LuaError('table index is NaN');
    if (this.isListed(key)) {
      list[(key as number) - 1] = value;
      this.trim();
    } else if (value === undefined) map?.delete(key);
    else if (key !== list.length + 1) this.others.set(key, value);
    else {
      list.push(value);
      map?.delete(key);
      for (let next = map?.get(list.length + 1); next !== undefined; ) {
        map!.delete(list.length + 1);
        list.push(next);
        next = map!.get(list.length + 1);
      }
    }
  }

  /**
   * Implements `next`: returns the entry after a key, or `undefined` after the last entry. It
   * resumes the cached iterator, so a script may delete entries during a traversal.
   * @throws {LuaError}
   */
  after(key: Value, onStep: () => void): readonly [Value, Value] | undefined {
    if (key === undefined || this.walk?.key !== key) {
      this.walk = { entries: this.entries(), key: undefined };
      while (this.walk.key !== key) {
        onStep();
        const { value } = this.walk.entries.next();
        if (value === undefined) throw new LuaError("invalid key to 'next'");
        this.walk.key = value[0];
      }
    }
    const { value } = this.walk.entries.next();
    this.walk.key = value?.[0];
    return value;
  }

  *entries(): Generator<[Value, Value]> {
    for (let index = 0; index < this.list.length; index++) {
      if (this.list[index] !== undefined) yield [index + 1, this.list[index]];
    }
    if (this.map !== null) yield* this.map;
  }
}

export function typeName(value: Value): string {
  if (value === undefined) return 'nil';
  if (value === NULL) return 'userdata';
  return value instanceof Table ? 'table' : typeof value;
}

export function isTrue(value: Value): boolean {
  return value !== undefined && value !== false;
}

const NUMBER =
  /^[ \t\n\v\f\r]*([-+]?)(0x[\da-f]+|(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|inf(?:inity)?|nan)[ \t\n\v\f\r]*$/i;

/**
 * Converts a value to a number, parsing strings as C does. Returns `undefined` if that is not
 * possible.
 */
export function toNumber(value: Value): number | undefined {
  if (typeof value === 'number') return value;
  const [, sign, digits] = (typeof value === 'string' && NUMBER.exec(value)) || [];
  if (digits === undefined) return undefined;
  const size = /^inf/i.test(digits)
    ? Number.POSITIVE_INFINITY
    : /^nan/i.test(digits)
      ? Number.NaN
      : Number(digits);
  return sign === '-' ? -size : size;
}

/** Formats a number like `toFixed` or `toExponential`, but rounds ties to even as C does. */
export function formatPlaces(
  value: number,
  digits: number,
  form: 'toFixed' | 'toExponential',
): string {
  const [exact = '', exponent] = value[form](Math.min(100, digits + 30)).split('e');
  const end = exact.indexOf('.') + 1 + digits;
  const kept = exact.slice(0, digits === 0 ? end - 1 : end);
  const isTie = /^50*$/.test(exact.slice(end));
  if (!isTie || Number(kept.at(-1)) % 2 !== 0) return value[form](digits);
  return exponent === undefined ? kept : `${kept}e${exponent}`;
}

/** Formats a number with this many significant digits, like `%g` in C. */
export function formatNumber(value: number, digits = 14): string {
  if (Number.isNaN(value)) return Object.is(value, -value) ? '-nan' : 'nan';
  if (!Number.isFinite(value)) return value > 0 ? 'inf' : '-inf';
  if (Object.is(value, -0)) return '-0';
  if (Number.isInteger(value) && Math.abs(value) < 10 ** Math.min(digits, 15)) return String(value);
  const [size = '', exponent = '0'] = formatPlaces(value, digits - 1, 'toExponential').split('e');
  const power = Number(exponent);
  const trim = (text: string) => (text.includes('.') ? text.replace(/\.?0+$/, '') : text);
  if (power >= -4 && power < digits)
    return trim(formatPlaces(value, digits - 1 - power, 'toFixed'));
  const shown = String(Math.abs(power)).padStart(2, '0');
  return `${trim(size)}e${power < 0 ? '-' : '+'}${shown}`;
}

/** Converts a string or a number to a string. Returns `undefined` for other types. */
export function toText(value: Value): string | undefined {
  return typeof value === 'number'
    ? formatNumber(value)
    : typeof value === 'string'
      ? value
      : undefined;
}

/**
 * Truncates a number to a 64-bit integer. As on x86, a value that is out of range becomes the
 * minimum integer.
 */
export function toInteger(value: number): bigint {
  return Math.abs(value) < 2 ** 63 ? BigInt(Math.trunc(value)) : -(2n ** 63n);
}
