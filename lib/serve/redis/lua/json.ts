/**
 * The `cjson` library for Redis scripts. Like all Lua strings here, its strings are binary strings
 * that hold UTF-8.
 */
import type { Operators } from './operators.ts';
import {
  formatNumber,
  LuaError,
  NULL,
  Table,
  toNumber,
  toText,
  typeName,
  type Value,
} from './values.ts';

const DEPTH_MAX = 1000;
/** A longer array is rejected as too sparse if more than half of its elements are missing. */
const SPARSE_LENGTH_MAX = 10;

export function jsonFunctions(operators: Operators): Table {
  const fail = (problem: string): never => operators.fail(problem);
  const only = (name: string, { length, 0: value }: readonly Value[]): Value =>
    length === 1 ? value : fail(`bad argument #1 to '${name}' (expected 1 argument)`);
  const made = (text: string) => {
    operators.allocate(text.length);
    return text;
  };
  const encode = (value: Value, depth: number): string => {
    operators.step();
    if (depth > DEPTH_MAX) fail(`Cannot serialise, excessive depth (${depth})`);
    if (value === undefined || value === NULL) return 'null';
    if (typeof value === 'boolean') return String(value);
    if (typeof value === 'string') return made(quote(value));
    if (typeof value === 'number') {
      if (Number.isFinite(value)) return formatNumber(value);
      return fail('Cannot serialise number: must not be NaN or Inf');
    }
    if (!(value instanceof Table))
      return fail(`Cannot serialise ${typeName(value)}: type not supported`);
    const entries = [...value.entries()];
    const length = lengthOf(entries.map(([key]) => key));
    if (length > SPARSE_LENGTH_MAX && length > 2 * entries.length)
      fail('Cannot serialise table: excessively sparse array');
    if (length > 0) {
      const items = Array.from({ length }, (_, index) => encode(value.get(index + 1), depth + 1));
      return made(`[${items.join()}]`);
    }
    const members = entries.map(([key, member]) => {
      const problem = `Cannot serialise ${typeName(key)}: table key must be a number or string`;
      return `${made(quote(toText(key) ?? fail(problem)))}:${encode(member, depth + 1)}`;
    });
    return made(`{${members.join()}}`);
  };
  return Table.of({
    null: NULL,
    encode: (...args) => [encode(only('encode', args), 0)],
    decode: (...args) => {
      const value = only('decode', args);
      const problem = `bad argument #1 to 'decode' (string expected, got ${typeName(value)})`;
      const text = toText(value) ?? fail(problem);
      operators.allocate(text.length);
      try {
        return [new JsonReader(text).read()];
      } catch (error) {
        if (error instanceof LuaError) return fail(error.message);
        throw error;
      }
    },
  });
}

/**
 * Returns the highest index of a table that is an array, possibly with holes. Returns 0 if any key
 * is not a positive integer.
 */
function lengthOf(keys: readonly Value[]): number {
  const isList = keys.every((key) => Number.isInteger(key) && (key as number) > 0);
  return isList ? keys.reduce<number>((last, key) => Math.max(last, key as number), 0) : 0;
}

/** Quotes a string as `cjson` does, which also escapes `/` and the DEL character. */
function quote(text: string): string {
  return JSON.stringify(text).replaceAll('/', '\\/').replaceAll('\x7f', '\\u007f');
}

/**
 * A JSON parser that is as lenient as `cjson`: strings may contain control characters, and numbers
 * may use any C syntax.
 */
class JsonReader {
  private readonly text: string;
  private at = 0;

  constructor(text: string) {
    this.text = text;
  }

  /** @throws {LuaError} */
  read(): Value {
    const value = this.value(0);
    return this.next === '' ? value : this.fail('the end');
  }

  private fail(expected: string): never {
    throw new LuaError(`Expected ${expected} but found invalid token at character ${this.at + 1}`);
  }

  private match(pattern: RegExp): string {
    pattern.lastIndex = this.at;
    const [found] = pattern.exec(this.text) ?? [''];
    this.at += found.length;
    return found;
  }

  /** Skips whitespace and returns the next character, or '' at the end. */
  private get next(): string {
    this.match(/[ \t\r\n]*/y);
    return this.text[this.at] ?? '';
  }

  private accept(sign: string): boolean {
    const isThere = this.next === sign;
    if (isThere) this.at++;
    return isThere;
  }

  private value(depth: number): Value {
    if (depth > DEPTH_MAX) throw new LuaError('Found too many nested data structures');
    if (this.accept('"')) return this.quoted();
    if (this.accept('[')) {
      const list: Value[] = [];
      this.members(']', () => list.push(this.value(depth + 1)));
      return Table.of({}, list);
    }
    if (this.accept('{')) {
      const table = new Table();
      this.members('}', () => {
        const name = this.accept('"') ? this.quoted() : this.fail('object key string');
        if (!this.accept(':')) this.fail('colon');
        table.set(name, this.value(depth + 1));
      });
      return table;
    }
    const start = this.at;
    const word = this.match(/[-+]?\w[\w.+-]*/y);
    if (word === 'null') return NULL;
    if (word === 'true' || word === 'false') return word === 'true';
    const number = toNumber(word);
    if (number !== undefined) return number;
    this.at = start;
    return this.fail('value');
  }

  private members(end: string, read: () => void): void {
    if (this.accept(end)) return;
    do read();
    while (this.accept(','));
    if (!this.accept(end)) this.fail(`comma or ${end}`);
  }

  /** Parses a string after its opening quote. Escapes such as `\\u00e9` are converted to UTF-8. */
  private quoted(): string {
    let text = '';
    for (;;) {
      text += this.match(/[^"\\\0]*/y);
      if (this.text[this.at] === '"') {
        this.at++;
        return text;
      }
      const escaped = this.match(/(?:\\u[\da-f]{4})+|\\["\\/bfnrt]/iy);
      if (escaped === '') this.fail('value');
      text += Buffer.from(JSON.parse(`"${escaped}"`) as string).toString('latin1');
    }
  }
}
