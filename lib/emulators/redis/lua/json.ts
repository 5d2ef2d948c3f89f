/**
 * The `cjson` library for Redis scripts. Like all Lua strings here, its strings are binary strings
 * that hold UTF-8.
 */

import { DEPTH_MAX, JsonReader } from './json-reader.ts';
import type { Operators } from './operators.ts';
import { formatNumber, LuaError, NULL, Table, toText, typeName, type Value } from './values.ts';

/**
 * An array with more than this many elements is rejected as too sparse if over half of them are
 * missing.
 */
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
