/** The argument checks of Lua's library functions. */
import type { Operators } from './operators.ts';
import { type LuaFunction, Table, toNumber, toText, typeName, type Value } from './values.ts';

/**
 * Reads and type-checks the arguments of a library function. Errors include the function's name.
 */
export class Arguments {
  private readonly name: string;
  readonly all: readonly Value[];
  private readonly operators: Operators;

  constructor(name: string, values: readonly Value[], operators: Operators) {
    this.name = name;
    this.all = values;
    this.operators = operators;
  }

  fail(index: number, problem: string): never {
    return this.operators.fail(`bad argument #${index + 1} to '${this.name}' (${problem})`);
  }

  private wrong(index: number, expected: string): never {
    const got = index < this.all.length ? typeName(this.all[index]) : 'no value';
    return this.fail(index, `${expected} expected, got ${got}`);
  }

  text(index: number, defaultValue?: string): string {
    const value = this.all[index];
    if (value === undefined && defaultValue !== undefined) return defaultValue;
    return toText(value) ?? this.wrong(index, 'string');
  }

  number(index: number, defaultValue?: number): number {
    const value = this.all[index];
    if (value === undefined && defaultValue !== undefined) return defaultValue;
    return toNumber(value) ?? this.wrong(index, 'number');
  }

  integer(index: number, defaultValue?: number): number {
    return Math.trunc(this.number(index, defaultValue)) || 0;
  }

  table(index: number): Table {
    const value = this.all[index];
    return value instanceof Table ? value : this.wrong(index, 'table');
  }

  function(index: number): LuaFunction {
    const value = this.all[index];
    return typeof value === 'function' ? value : this.wrong(index, 'function');
  }

  any(index: number): Value {
    return index < this.all.length ? this.all[index] : this.fail(index, 'value expected');
  }
}
