/**
 * The Lua 5.1 standard library for scripts: the base functions, and `string`, `table` and `math`.
 */

import { Arguments } from './arguments.ts';
import type { Operators } from './operators.ts';
import { Matcher } from './patterns.ts';
import { formatAll } from './string-format.ts';
import {
  isTrue,
  LuaError,
  type LuaFunction,
  Table,
  toNumber,
  toText,
  typeName,
  type Value,
} from './values.ts';

type Functions = Readonly<Record<string, LuaFunction>>;

/** The maximum number of values that a call may return. */
const STACK_COUNT_MAX = 8000;

type Define = (args: Arguments, ...values: readonly Value[]) => Value | readonly Value[];

export function globalsOf(operators: Operators, stringLibrary: Table): Table {
  const wrap = (defined: Readonly<Record<string, Define>>): Functions =>
    Object.fromEntries(
      Object.entries(defined).map(([name, define]) => [
        name,
        (...values: Value[]) => {
          operators.step();
          const result = define(new Arguments(name, values, operators), ...values);
          return Array.isArray(result) ? result : [result as Value];
        },
      ]),
    );
  const lists = wrap(tableFunctions(operators));
  for (const [name, value] of Object.entries(wrap(stringFunctions(operators))))
    stringLibrary.set(name, value);
  const globals = Table.of({
    ...wrap(baseFunctions(operators)),
    string: stringLibrary,
    table: Table.of(lists),
    math: Table.of({
      ...wrap(mathFunctions(operators)),
      pi: Math.PI,
      huge: Number.POSITIVE_INFINITY,
    }),
    _VERSION: 'Lua 5.1',
  });
  globals.set('_G', globals);
  return globals;
}

function baseFunctions(operators: Operators): Readonly<Record<string, Define>> {
  const protect = (run: () => readonly Value[], onError: (value: Value) => readonly Value[]) => {
    try {
      return [true, ...run()];
    } catch (error) {
      if (error instanceof LuaError) return [false, ...onError(error.value)];
      // A script can catch a stack overflow only in deep mode, which uses an explicit call stack.
      // Otherwise the error must propagate, so that the script is rerun in that mode.
      if (error instanceof RangeError && operators.isDeep) {
        return [false, ...onError('stack overflow')];
      }
      throw error;
    }
  };
  return {
    type: (args) => typeName(args.any(0)),
    tostring: (args) => operators.toText(args.any(0)),
    tonumber(args, value, base) {
      args.any(0);
      if (base === undefined || base === 10) return toNumber(value);
      const radix = args.integer(1);
      if (radix < 2 || radix > 36) return args.fail(1, 'base out of range');
      const [, sign, digits = ''] = /^([-+]?)(.*)$/s.exec(args.text(0).trim().toLowerCase())!;
      const own = digits.replace(radix === 16 ? /^0x/ : /^(?!)/, '');
      const isValid = [...own].every((digit) => Number.parseInt(digit, 36) < radix);
      if (!isValid || own === '') return undefined;
      const size = Number.parseInt(own, radix);
      // Lua parses this as an unsigned C integer, so a negative number wraps around.
      return sign === '-' && size > 0 ? 2 ** 64 - size : size;
    },
    assert(args) {
      if (!isTrue(args.any(0))) throw new LuaError(args.text(1, 'assertion failed!'));
      return args.all;
    },
    error(_, value, level = 1) {
      const addsPosition = typeof value === 'string' && level !== 0;
      throw new LuaError(addsPosition ? `user_script:${operators.line}: ${value}` : value);
    },
    pcall: (args, target, ...values) => {
      args.any(0);
      return protect(
        () => operators.call(target, values),
        // Redis 7 throws error tables, but `pcall` returns their message for compatibility with
        // Redis 6 scripts.
        (value) => [(value instanceof Table && toText(value.get('err'))) || value],
      );
    },
    xpcall(args, target) {
      const handler = args.any(1);
      return protect(
        () => operators.call(target, []),
        (value) => [
          typeof handler === 'function'
            ? operators.call(handler, [value])[0]
            : 'error in error handling',
        ],
      );
    },
    select(args, which, ...values) {
      if (which === '#') return values.length;
      // Lua truncates the index to a 32-bit C integer.
      const index = args.integer(0) | 0;
      if (index === 0 || index < -values.length) return args.fail(0, 'index out of range');
      return values.slice(index < 0 ? index : index - 1);
    },
    next(args, _, key) {
      return args.table(0).after(key, () => operators.step());
    },
    pairs(args) {
      const entries = args.table(0).entries();
      const next: LuaFunction = () => entries.next().value ?? [undefined];
      return [next, args.table(0), undefined];
    },
    ipairs(args) {
      const table = args.table(0);
      const next: LuaFunction = (_, index) => {
        const value = operators.index(table, (index as number) + 1);
        return value === undefined ? [undefined] : [(index as number) + 1, value];
      };
      return [next, table, 0];
    },
    rawget: (args) => args.table(0).get(args.any(1)),
    rawset(args, table) {
      args.table(0).set(args.any(1), args.any(2));
      return table;
    },
    rawequal: (args) => args.any(0) === args.any(1),
    unpack(args) {
      const table = args.table(0);
      const [from, to] = [args.integer(1, 1), args.integer(2, table.list.length)];
      if (to - from >= STACK_COUNT_MAX) return operators.fail('too many results to unpack');
      return Array.from({ length: Math.max(0, to - from + 1) }, (_, index) =>
        table.get(from + index),
      );
    },
    setmetatable(args, _, meta) {
      const table = args.table(0);
      if (args.all.length < 2) return args.fail(1, 'nil or table expected');
      if (table.isReadonly) return operators.fail('Attempt to modify a readonly table');
      table.meta = meta === undefined ? undefined : args.table(1);
      return table;
    },
    getmetatable(args) {
      const value = args.any(0);
      return value instanceof Table ? value.meta : undefined;
    },
    collectgarbage: () => 0,
  };
}

function mathFunctions(operators: Operators): Readonly<Record<string, Define>> {
  const names =
    'abs acos asin atan ceil cos cosh exp floor log log10 sin sinh sqrt tan tanh' as const;
  const functions = Object.fromEntries(
    names.split(' ').map((name): [string, Define] => {
      const compute = Math[name as 'abs'];
      return [name, (args) => compute(args.number(0))];
    }),
  );
  const among =
    (pick: (a: number, b: number) => number): Define =>
    (args, ...values) =>
      values.map((_, index) => args.number(index)).reduce((a, b) => pick(a, b), args.number(0));
  const remainder: Define = (args) => args.number(0) % args.number(1);
  return {
    ...functions,
    atan2: (args) => Math.atan2(args.number(0), args.number(1)),
    deg: (args) => (args.number(0) / Math.PI) * 180,
    rad: (args) => (args.number(0) * Math.PI) / 180,
    fmod: remainder,
    mod: remainder,
    frexp(args) {
      let [fraction, exponent] = [args.number(0), 0];
      if (fraction === 0 || !Number.isFinite(fraction)) return [fraction, exponent];
      for (; Math.abs(fraction) >= 1; exponent++) fraction /= 2;
      for (; Math.abs(fraction) < 0.5; exponent--) fraction *= 2;
      return [fraction, exponent];
    },
    modf(args) {
      const value = args.number(0);
      return [Math.trunc(value), Number.isFinite(value) ? value % 1 : 0];
    },
    ldexp: (args) => args.number(0) * 2 ** args.integer(1),
    pow: (args) => args.number(0) ** args.number(1),
    max: among(Math.max),
    min: among(Math.min),
    randomseed(args) {
      operators.randomState = (BigInt.asUintN(32, BigInt(args.integer(0))) << 16n) + 0x330en;
      return [];
    },
    random(args) {
      const count = args.all.length;
      operators.randomState = BigInt.asUintN(48, operators.randomState * 0x5deece66dn + 0xbn);
      const fraction = (Number(operators.randomState >> 17n) % 0x7fffffff) / 0x7fffffff;
      if (count === 0) return fraction;
      if (count > 2) return operators.fail('wrong number of arguments');
      const [from, to] = count === 1 ? [1, args.integer(0)] : [args.integer(0), args.integer(1)];
      if (from > to) return args.fail(count - 1, 'interval is empty');
      return Math.floor(fraction * (to - from + 1)) + from;
    },
  };
}

function tableFunctions(operators: Operators): Readonly<Record<string, Define>> {
  /** Calls a function for each entry, until it returns a value other than `nil`. */
  const forEach = (entries: Iterable<readonly [Value, Value]>, call: Value): readonly Value[] => {
    for (const entry of entries) {
      const [found] = operators.call(call, entry);
      if (found !== undefined) return [found];
    }
    return [];
  };
  return {
    foreach: (args) => forEach(args.table(0).entries(), args.function(1)),
    foreachi(args) {
      const { list } = args.table(0);
      return forEach(
        list.map((value, index) => [index + 1, value]),
        args.function(1),
      );
    },
    setn: () => operators.fail("'setn' is obsolete"),
    insert(args, _, ...values) {
      const table = args.table(0);
      const { list } = table;
      // The number of arguments selects the form, because the value may be nil.
      if (values.length !== 1 && values.length !== 2) {
        return operators.fail("wrong number of arguments to 'insert'");
      }
      const end = list.length + 1;
      const at = values.length === 1 ? end : args.integer(1);
      operators.allocate(1);
      if (at >= 1 && at < end) {
        operators.step((end - at) >> 6);
        list.splice(at - 1, 0, values.at(-1));
        // `set` joins the list with any entries that follow it.
        table.set(end, list.pop());
        return [];
      }
      for (let index = end; index > at; index--) {
        operators.step();
        table.set(index, table.get(index - 1));
      }
      table.set(at, values.at(-1));
      return [];
    },
    remove(args) {
      const table = args.table(0);
      const { length } = table.list;
      const at = args.integer(1, length);
      if (at < 1 || at > length) return [];
      operators.step((length - at) >> 6);
      const removed = table.list.splice(at - 1, 1);
      table.trim();
      return removed;
    },
    concat(args) {
      const table = args.table(0);
      const parts: string[] = [];
      const end = args.integer(3, table.list.length);
      for (let index = args.integer(2, 1); index <= end; index++) {
        const part = toText(table.get(index));
        if (part === undefined) {
          const type = typeName(table.get(index));
          return operators.fail(`invalid value (${type}) at index ${index} in table for 'concat'`);
        }
        operators.step();
        operators.allocate(part.length);
        parts.push(part);
      }
      return parts.join(args.text(1, ''));
    },
    sort(args, _, order) {
      const { list } = args.table(0);
      if (order !== undefined) args.function(1);
      const isLess = (a: Value, b: Value) => {
        operators.step();
        return order === undefined
          ? operators.less(a, b)
          : isTrue(operators.call(order, [a, b])[0]);
      };
      list.sort((a, b) => (isLess(a, b) ? -1 : isLess(b, a) ? 1 : 0));
      return [];
    },
    getn: (args) => args.table(0).list.length,
    maxn(args) {
      const numbers = [...args.table(0).entries()].map(([key]) =>
        typeof key === 'number' ? key : 0,
      );
      return numbers.reduce((a, b) => Math.max(a, b), 0);
    },
  };
}

function stringFunctions(operators: Operators): Readonly<Record<string, Define>> {
  const step = () => operators.step();
  /** Resolves a 1-based string position. Negative positions count from the end. */
  const absolutePosition = (position: number, { length }: string) =>
    position < 0 ? Math.max(0, length + position + 1) : position;
  const part = (text: string, from: number, to: number) =>
    text.slice(Math.max(0, from - 1), Math.max(0, to));
  /** Returns the 0-based offset at which a search starts. */
  const startOf = (args: Arguments, text: string) =>
    Math.min(text.length, Math.max(0, absolutePosition(args.integer(2, 1), text) - 1));
  const made = (text: string) => {
    operators.allocate(text.length);
    return text;
  };
  const guarded = <T>(work: () => T): T => {
    try {
      return work();
    } catch (error) {
      if (error instanceof LuaError) return operators.fail(error.message);
      throw error;
    }
  };
  const find = (args: Arguments, isFind: boolean): Value | readonly Value[] => {
    const [text, pattern] = [args.text(0), args.text(1)];
    const from = startOf(args, text);
    const isPlain = isFind && !/[\^$*+?.([%-]/.test(pattern);
    const match = isPlain ? null : guarded(() => new Matcher(text, pattern, step).find(from));
    if (isPlain) {
      operators.countScan(text);
      const at = text.indexOf(pattern, from);
      return at < 0 ? undefined : [at + 1, at + pattern.length];
    }
    if (match === null) return undefined;
    return isFind ? [match.start + 1, match.end, ...match.captures] : match.values;
  };
  const gmatch = (args: Arguments): LuaFunction => {
    const text = args.text(0);
    const matcher = new Matcher(text, args.text(1), step, false);
    let at = 0;
    return () => {
      const match = guarded(() => matcher.find(at));
      if (match === null) return [undefined];
      at = match.end === match.start ? match.end + 1 : match.end;
      return match.values;
    };
  };
  return {
    len: (args) => args.text(0).length,
    lower: (args) => made(args.text(0).replace(/[A-Z]+/g, (part) => part.toLowerCase())),
    upper: (args) => made(args.text(0).replace(/[a-z]+/g, (part) => part.toUpperCase())),
    reverse: (args) => made([...args.text(0)].reverse().join('')),
    rep(args) {
      const count = Math.max(0, args.integer(1));
      operators.allocate(args.text(0).length * count);
      return args.text(0).repeat(count);
    },
    sub(args) {
      const text = args.text(0);
      return made(
        part(
          text,
          absolutePosition(args.integer(1), text),
          absolutePosition(args.integer(2, -1), text),
        ),
      );
    },
    byte(args) {
      const text = args.text(0);
      const from = absolutePosition(args.integer(1, 1), text);
      const found = part(text, from, absolutePosition(args.integer(2, from), text));
      if (args.all.length + found.length > STACK_COUNT_MAX) {
        return operators.fail('string slice too long');
      }
      return [...found].map((character) => character.charCodeAt(0));
    },
    char: (args, ...values) =>
      made(
        values
          .map((_, index) => {
            const code = args.integer(index);
            return code >= 0 && code < 256
              ? String.fromCharCode(code)
              : args.fail(index, 'invalid value');
          })
          .join(''),
      ),
    find(args, _text, _pattern, _from, isPlain) {
      if (!isTrue(isPlain)) return find(args, true);
      operators.countScan(args.text(0));
      const at = args.text(0).indexOf(args.text(1), startOf(args, args.text(0)));
      return at < 0 ? undefined : [at + 1, at + args.text(1).length];
    },
    match: (args) => find(args, false),
    gmatch,
    gfind: gmatch,
    dump: () => operators.fail('unable to dump given function'),
    gsub(args, _text, _pattern, by) {
      const text = args.text(0);
      const matcher = new Matcher(text, args.text(1), step);
      const countMax = args.integer(3, Number.POSITIVE_INFINITY);
      const isAnchored = args.text(1).startsWith('^');
      const template = toText(by);
      if (template === undefined && !(by instanceof Table) && typeof by !== 'function') {
        return args.fail(2, 'string/function/table expected');
      }
      const replace = (whole: string, values: readonly Value[]): string => {
        const found =
          template !== undefined
            ? template.replace(/%([\s\S])/g, (_, sign: string) =>
                sign === '0'
                  ? whole
                  : /\d/.test(sign)
                    ? (toText(values[Number(sign) - 1]) ?? operators.fail('invalid capture index'))
                    : sign,
              )
            : by instanceof Table
              ? operators.index(by, values[0])
              : operators.call(by, values)[0];
        if (!isTrue(found)) return whole;
        return toText(found) ?? operators.fail(`invalid replacement value (a ${typeName(found)})`);
      };
      const parts: string[] = [];
      let [at, count] = [0, 0];
      while (count < countMax) {
        const match = guarded(() => matcher.find(at));
        if (match === null) break;
        count++;
        parts.push(made(text.slice(at, match.start)));
        parts.push(made(replace(text.slice(match.start, match.end), match.values)));
        at = match.end;
        if (match.end === match.start) parts.push(text.slice(at, ++at));
        if (isAnchored || at > text.length) break;
      }
      return [parts.join('') + made(text.slice(at)), count];
    },
    format: (args) => made(formatAll(args, operators)),
  };
}
