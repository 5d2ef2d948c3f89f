/**
 * The runtime of compiled Lua scripts: operators, table access, calls and metamethods. It also
 * enforces each script's limits on execution steps and allocated memory.
 */
import {
  formatNumber,
  isTrue,
  LimitError,
  LuaError,
  type LuaFunction,
  NULL,
  Table,
  toNumber,
  toText,
  typeName,
  type Value,
} from './values.ts';

/**
 * The maximum number of calls and loop iterations in a script, which take a few tenths of a second.
 */
const STEP_COUNT_MAX = 10_000_000;
/**
 * The maximum number of characters and table entries that a script may allocate, including those it
 * discards.
 */
const ALLOCATION_MAX = 256 * 1024 * 1024;

/** The maximum call depth, which is close to Lua's own limit. */
const DEPTH_MAX = 16_000;

type Order = (a: number | string, b: number | string) => boolean;

/** A pending call that a function yields to the trampoline in {@link Operators.deep}. */
class Call {
  readonly target: Value;
  readonly args: readonly Value[];

  constructor(target: Value, args: readonly Value[]) {
    this.target = target;
    this.args = args;
  }
}

/**
 * A Lua function body that was compiled to a generator (deep mode). It yields its calls to the
 * trampoline, and returns a tail call so that its frame can be dropped.
 */
type Body = (...args: Value[]) => Generator<Call, Call | readonly Value[], readonly Value[]>;

export class Operators {
  readonly isTrue = isTrue;
  readonly none: readonly Value[] = Object.freeze([]);
  /** The line number of the current statement, for error messages. */
  line = 0;
  /** The state of the generator behind `math.random`. */
  randomState = 0x330en;
  /**
   * True if the current script was compiled in deep mode, in which its functions are generators and
   * can recurse beyond the JavaScript stack limit.
   */
  isDeep = false;
  private readonly bodies = new WeakMap<LuaFunction, Body>();
  private readonly stringLibrary: Table;
  private remainingSteps = STEP_COUNT_MAX;
  private remainingAllocation = ALLOCATION_MAX;

  /** @param stringLibrary The `string` table, whose functions are also the methods of strings. */
  constructor(stringLibrary: Table) {
    this.stringLibrary = stringLibrary;
  }

  /** Resets the line number and the limits for a new script run. */
  begin(): void {
    this.line = 1;
    this.remainingSteps = STEP_COUNT_MAX;
    this.remainingAllocation = ALLOCATION_MAX;
  }

  /** @throws {LimitError} */
  step(count = 1): void {
    this.remainingSteps -= count;
    if (this.remainingSteps < 0)
      throw new LimitError("the script exceeded Ringlet's limit on execution steps");
  }

  /** @throws {LimitError} */
  allocate(count: number): void {
    this.remainingAllocation -= count;
    if (!(this.remainingAllocation >= 0))
      throw new LimitError("the script exceeded Ringlet's memory limit");
  }

  /**
   * Counts the execution steps for scanning a string once.
   * @throws {LimitError}
   */
  countScan({ length }: string): void {
    this.step(length >> 4);
  }

  fail(problem: string): never {
    throw new LuaError(`user_script:${this.line}: ${problem}`);
  }

  // --------------------------------------------------------- Creating, reading and writing tables

  table(list: readonly Value[], pairs: readonly (readonly [Value, Value])[]): Table {
    this.step(10);
    this.allocate(list.length + pairs.length + 100);
    const table = Table.of({}, list);
    for (const [key, value] of pairs) this.change(table, key, value);
    return table;
  }

  index(object: Value, key: Value): Value {
    if (typeof object === 'string') return this.stringLibrary.get(key);
    if (!(object instanceof Table))
      return this.fail(`attempt to index a ${typeName(object)} value`);
    const value = object.get(key);
    if (value !== undefined || object.meta === undefined) return value;
    const other = object.meta.get('__index');
    if (typeof other === 'function') return this.call(other, [object, key])[0];
    this.step();
    return other === undefined ? undefined : this.index(other, key);
  }

  setIndex(object: Value, key: Value, value: Value): void {
    if (!(object instanceof Table)) this.fail(`attempt to index a ${typeName(object)} value`);
    const other =
      object.meta === undefined || object.get(key) !== undefined
        ? undefined
        : object.meta.get('__newindex');
    if (other === undefined) this.change(object, key, value);
    else if (typeof other === 'function') this.call(other, [object, key, value]);
    else {
      this.step();
      this.setIndex(other, key, value);
    }
  }

  private change(table: Table, key: Value, value: Value): void {
    this.allocate(1);
    try {
      table.set(key, value);
    } catch (error) {
      this.fail((error as Error).message);
    }
  }

  // ------------------------------------------------------------ Calling functions and metamethods

  call(target: Value, args: readonly Value[]): readonly Value[] {
    if (typeof target === 'function') return target(...args);
    const other = this.handler(target, '__call');
    if (other === undefined) this.fail(`attempt to call a ${typeName(target)} value`);
    this.step();
    return this.call(other, [target, ...args]);
  }

  callMethod(object: Value, name: Value, args: readonly Value[]): readonly Value[] {
    return this.call(this.index(object, name), [object, ...args]);
  }

  later(target: Value, args: readonly Value[]): Call {
    return new Call(target, args);
  }

  laterMethod(object: Value, name: Value, args: readonly Value[]): Call {
    return new Call(this.index(object, name), [object, ...args]);
  }

  /**
   * Wraps a generator body in a trampoline. Nested calls use an explicit stack, because
   * JavaScript's stack is smaller than Lua's.
   */
  deep(body: Body): LuaFunction {
    const run: LuaFunction = (...values) => {
      const stack = [body(...values)];
      let found = this.none;
      for (let last = stack.at(-1); last !== undefined; last = stack.at(-1)) {
        const { value, done } = last.next(found);
        if (done) stack.pop();
        if (!(value instanceof Call)) {
          found = value;
          continue;
        }
        const next = this.bodies.get(value.target as LuaFunction);
        if (next === undefined) found = this.call(value.target, value.args);
        else if (stack.length < DEPTH_MAX) stack.push(next(...value.args));
        else this.fail('stack overflow');
      }
      return found;
    };
    this.bodies.set(run, body);
    return run;
  }

  handler(value: Value, name: string): Value {
    return value instanceof Table ? value.meta?.get(name) : undefined;
  }

  /** Calls the metamethod for a binary operator. Returns `null` if neither operand has one. */
  private overload(name: string, a: Value, b: Value): readonly Value[] | null {
    const handler = this.handler(a, name) ?? this.handler(b, name);
    return handler === undefined ? null : this.call(handler, [a, b]);
  }

  // ------------------------------------------------------------------------- Arithmetic operators

  private arithmetic(
    name: string,
    a: Value,
    b: Value,
    of: (a: number, b: number) => number,
  ): Value {
    if (typeof a === 'number' && typeof b === 'number') return of(a, b);
    const [left, right] = [toNumber(a), toNumber(b)];
    if (left !== undefined && right !== undefined) return of(left, right);
    const result = this.overload(name, a, b);
    if (result !== null) return result[0];
    const wrong = typeName(left === undefined ? a : b);
    return this.fail(`attempt to perform arithmetic on a ${wrong} value`);
  }

  add = (a: Value, b: Value): Value =>
    typeof a === 'number' && typeof b === 'number'
      ? a + b
      : this.arithmetic('__add', a, b, (x, y) => x + y);
  subtract = (a: Value, b: Value): Value =>
    typeof a === 'number' && typeof b === 'number'
      ? a - b
      : this.arithmetic('__sub', a, b, (x, y) => x - y);
  multiply = (a: Value, b: Value): Value =>
    typeof a === 'number' && typeof b === 'number'
      ? a * b
      : this.arithmetic('__mul', a, b, (x, y) => x * y);
  divide = (a: Value, b: Value): Value =>
    typeof a === 'number' && typeof b === 'number'
      ? a / b
      : this.arithmetic('__div', a, b, (x, y) => x / y);
  power = (a: Value, b: Value): Value => this.arithmetic('__pow', a, b, (x, y) => x ** y);
  modulo = (a: Value, b: Value): Value =>
    this.arithmetic('__mod', a, b, (x, y) => x - Math.floor(x / y) * y);
  negate = (a: Value): Value => this.arithmetic('__unm', a, a, (x) => -x);

  range(from: Value, to: Value, by: Value = 1): readonly number[] {
    const names = ['initial value', 'limit', 'step'];
    const bounds: Value[] = [from, to, by];
    return bounds.map(
      (value, index) => toNumber(value) ?? this.fail(`'for' ${names[index]} must be a number`),
    );
  }

  // ------------------------------------------------------ Concatenation and conversion to strings

  concat(a: Value, b: Value): Value {
    const [left, right] = [toText(a), toText(b)];
    if (left !== undefined && right !== undefined) {
      this.allocate(left.length + right.length);
      return left + right;
    }
    const result = this.overload('__concat', a, b);
    if (result !== null) return result[0];
    return this.fail(`attempt to concatenate a ${typeName(left === undefined ? a : b)} value`);
  }

  length(value: Value): Value {
    if (typeof value === 'string') return value.length;
    if (value instanceof Table) return value.list.length;
    return this.fail(`attempt to get length of a ${typeName(value)} value`);
  }

  toText(value: Value): string {
    const handler = this.handler(value, '__tostring');
    if (handler !== undefined) return String(this.call(handler, [value])[0]);
    if (typeof value === 'number') return formatNumber(value);
    if (value === undefined) return 'nil';
    if (value === NULL) return 'userdata: (nil)';
    return value instanceof Table || typeof value === 'function'
      ? `${typeName(value)}: 0x0`
      : String(value);
  }

  // -------------------------------------------------------------- Equality and ordering operators

  equal(a: Value, b: Value): boolean {
    if (a === b || !(a instanceof Table) || !(b instanceof Table)) return a === b;
    const handler = this.handler(a, '__eq');
    return handler !== undefined && handler === this.handler(b, '__eq')
      ? isTrue(this.call(handler, [a, b])[0])
      : false;
  }

  differ(a: Value, b: Value): boolean {
    return !this.equal(a, b);
  }

  private compare(name: string, a: Value, b: Value, order: Order): boolean {
    const isOrdered = typeof a === typeof b && (typeof a === 'number' || typeof a === 'string');
    if (isOrdered) return order(a as number, b as number);
    const result = this.overload(name, a, b);
    if (result !== null) return isTrue(result[0]);
    const types = [typeName(a), typeName(b)] as const;
    const what = types[0] === types[1] ? `two ${types[0]} values` : types.join(' with ');
    return this.fail(`attempt to compare ${what}`);
  }

  less = (a: Value, b: Value): boolean => this.compare('__lt', a, b, (x, y) => x < y);
  lessOrEqual = (a: Value, b: Value): boolean => this.compare('__le', a, b, (x, y) => x <= y);
  greater = (a: Value, b: Value): boolean => this.less(b, a);
  greaterOrEqual = (a: Value, b: Value): boolean => this.lessOrEqual(b, a);
}
