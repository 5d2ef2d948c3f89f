/** The Redis string commands, including the counters. */

import type { Items } from '../items.ts';
import { type Reply, ReplyError } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import { type ExpiryMs, NO_EXPIRY, type StoredValue } from '../stored-value.ts';
import {
  invalidExpiry,
  isInteger,
  readExpiry,
  readInteger,
  timeUnits,
  wordOf,
} from './arguments.ts';
import {
  type CommandTable,
  grown,
  type KeyCommand,
  reading,
  syntaxError,
  writing,
  wrongArity,
} from './command.ts';
import { addDecimals, readDecimal, ZERO } from './decimal.ts';

interface Options {
  /** The options that take no argument, such as `NX`. */
  readonly words: ReadonlySet<string>;
  /** The expiry option and its argument, or `null` if there is none. */
  readonly end: { readonly unit: string; readonly argument: Buffer } | null;
}

/** The options that are mutually exclusive. */
const opposites: Readonly<Record<string, string>> = { NX: 'XX', XX: 'NX' };
const ttlWords = ['KEEPTTL', 'PERSIST'];

/**
 * Parses the options of `SET` and `GETEX`. As in Redis, an option may be repeated.
 * @throws {ReplyError}
 */
function readOptions(given: Request, names: readonly string[]): Options {
  const words = new Set<string>();
  let end: Options['end'] = null;
  for (let index = 0; index < given.length; index++) {
    const word = wordOf(given[index]!);
    const argument = given[index + 1];
    if (Object.hasOwn(timeUnits, word) && argument !== undefined) {
      const isOnly = end === null || end.unit === word;
      if (!isOnly || ttlWords.some((name) => words.has(name))) throw syntaxError();
      end = { unit: word, argument };
      index++;
    } else {
      const isExcluded = words.has(opposites[word]!) || (end !== null && ttlWords.includes(word));
      if (!names.includes(word) || isExcluded) throw syntaxError();
      words.add(word);
    }
  }
  return { words, end };
}

/**
 * Parses the expiry argument of a write, which must be positive.
 * @throws {ReplyError}
 */
function readPositiveExpiry(
  argument: Buffer,
  unit: string,
  nowMs: number,
  command: string,
): ExpiryMs {
  if (readInteger(argument) <= 0n) throw invalidExpiry(command);
  return readExpiry(argument, unit, nowMs, command);
}

/**
 * Parses a `SET` into its options and its value. `KEEPTTL` is not yet applied to the value.
 * @throws {ReplyError}
 */
function readSet([, , bytes, ...given]: Request, nowMs: number) {
  const { words, end } = readOptions(given, ['NX', 'XX', 'GET', 'KEEPTTL']);
  const endMs = end === null ? NO_EXPIRY : readPositiveExpiry(end.argument, end.unit, nowMs, 'set');
  return { words, value: { bytes: bytes!, endMs } };
}

function runSet(request: Request, items: Items): Reply {
  const key = request[1]!;
  const { words, value } = readSet(request, items.nowMs);
  const old = words.has('GET') ? items.getString(key) : items.get(key);
  const endMs = words.has('KEEPTTL') ? (old?.endMs ?? NO_EXPIRY) : value.endMs;
  const isRejected = words.has(old === undefined ? 'XX' : 'NX');
  if (!isRejected) items.set(key, { ...value, endMs });
  if (words.has('GET')) return old?.bytes ?? null;
  return isRejected ? null : 'OK';
}

function counter(arity: number, stepOf: (request: Request) => bigint): KeyCommand {
  const run = (request: Request, items: Items): Reply => {
    const key = request[1]!;
    const step = stepOf(request);
    const old = items.getString(key);
    const sum = (old === undefined ? 0n : readInteger(old.bytes)) + step;
    if (!isInteger(sum)) throw new ReplyError('ERR increment or decrement would overflow');
    items.set(key, { bytes: Buffer.from(String(sum)), endMs: old?.endMs ?? NO_EXPIRY });
    return sum;
  };
  return writing(arity, run);
}

/** Defines `SETEX` or `PSETEX`. */
function setWithTtl(name: string, unit: 'EX' | 'PX'): KeyCommand {
  const run = (request: Request, items: Items): Reply => {
    const [, key, span, bytes] = request as [Buffer, Buffer, Buffer, Buffer];
    items.set(key, { bytes, endMs: readPositiveExpiry(span, unit, items.nowMs, name) });
    return 'OK';
  };
  return writing(4, run);
}

function runGetex([, key, ...given]: Request, items: Items): Reply {
  const { words, end } = readOptions(given, ['PERSIST']);
  const value = items.getString(key!);
  if (value === undefined) return null;
  if (end !== null) {
    const endMs = readPositiveExpiry(end.argument, end.unit, items.nowMs, 'getex');
    items.set(key!, { ...value, endMs });
  } else if (words.has('PERSIST')) items.set(key!, { ...value, endMs: NO_EXPIRY });
  return value.bytes;
}

function runAppend(request: Request, items: Items): Reply {
  const [, key, bytes] = request as [Buffer, Buffer, Buffer];
  const old = items.getString(key);
  const joined = Buffer.concat([old?.bytes ?? Buffer.alloc(0), bytes]);
  items.set(key, { bytes: joined, endMs: old?.endMs ?? NO_EXPIRY });
  return joined.length;
}

function stringOrNull(value: StoredValue | undefined): Reply {
  return value === undefined || value.isHash || value.isSorted ? null : value.bytes;
}

function runSetrange(request: Request, items: Items): Reply {
  const [, key, position, bytes] = request as [Buffer, Buffer, Buffer, Buffer];
  const offset = readInteger(position);
  if (offset < 0n) throw new ReplyError('ERR offset is out of range');
  const old = items.getString(key);
  const present = old?.bytes ?? Buffer.alloc(0);
  if (bytes.length === 0) return present.length;
  const changed = grown(present, Number(offset) + bytes.length);
  changed.set(bytes, Number(offset));
  items.set(key, { bytes: changed, endMs: old?.endMs ?? NO_EXPIRY });
  return changed.length;
}

function runGetrange([, key, from, to]: Request, items: Items): Reply {
  const [start, end] = [Number(readInteger(from!)), Number(readInteger(to!))];
  const bytes = items.getString(key!)?.bytes ?? Buffer.alloc(0);
  if (start < 0 && end < 0 && start > end) return Buffer.alloc(0);
  const at = (index: number) => Math.max(index < 0 ? bytes.length + index : index, 0);
  return bytes.subarray(at(start), at(end) + 1);
}

function runIncrbyfloat([, key, step]: Request, items: Items): Reply {
  const old = items.getString(key!);
  const present = old === undefined ? ZERO : readDecimal(old.bytes);
  const bytes = addDecimals(present, readDecimal(step!));
  items.set(key!, { bytes, endMs: old?.endMs ?? NO_EXPIRY });
  return bytes;
}

function setAll(request: Request, items: Items): void {
  for (let index = 1; index < request.length; index += 2) {
    items.set(request[index]!, { bytes: request[index + 1]!, endMs: NO_EXPIRY });
  }
}

function runMset(request: Request, items: Items): Reply {
  if (request.length % 2 === 0) throw wrongArity('mset');
  setAll(request, items);
  return 'OK';
}

function runMsetnx(request: Request, items: Items): Reply {
  if (request.length % 2 === 0) throw wrongArity('msetnx');
  const keys = request.filter((_, index) => index % 2 === 1);
  if (keys.some((key) => items.get(key) !== undefined)) return 0;
  setAll(request, items);
  return 1;
}

export const stringCommands: CommandTable<KeyCommand> = {
  get: reading(2, ([, key], items) => items.getString(key!)?.bytes ?? null),
  set: writing(-3, runSet, {
    overwrite(request, nowMs) {
      const { words, value } = readSet(request, nowMs);
      // Only a `SET` without flags can be a blind write. An expiry in the past also rules that out,
      // because it must delete the key.
      return words.size === 0 && value.endMs > nowMs ? value : null;
    },
  }),
  setnx: writing(3, ([, key, bytes], items) => {
    if (items.get(key!) !== undefined) return 0;
    items.set(key!, { bytes: bytes!, endMs: NO_EXPIRY });
    return 1;
  }),
  setex: setWithTtl('setex', 'EX'),
  psetex: setWithTtl('psetex', 'PX'),
  getset: writing(3, ([, key, bytes], items) => {
    const old = items.getString(key!);
    items.set(key!, { bytes: bytes!, endMs: NO_EXPIRY });
    return old?.bytes ?? null;
  }),
  getdel: writing(2, ([, key], items) => {
    const old = items.getString(key!);
    if (old !== undefined) items.set(key!, undefined);
    return old?.bytes ?? null;
  }),
  getex: writing(-2, runGetex),
  setrange: writing(4, runSetrange),
  getrange: reading(4, runGetrange),
  append: writing(3, runAppend),
  strlen: reading(2, ([, key], items) => items.getString(key!)?.bytes.length ?? 0),
  mget: reading(-2, ([, ...keys], items) => keys.map((key) => stringOrNull(items.get(key))), {
    keys: [1, -1, 1],
    merge: (lists) => (lists as Reply[][]).flat(),
  }),
  msetnx: writing(-3, runMsetnx, { keys: [1, -1, 2] }),
  mset: writing(-3, runMset, {
    keys: [1, -1, 2],
    merge: () => 'OK',
    overwrite: ([, , bytes]) => ({ bytes: bytes!, endMs: NO_EXPIRY }),
  }),
  incrbyfloat: writing(3, runIncrbyfloat),
  incr: counter(2, () => 1n),
  decr: counter(2, () => -1n),
  incrby: counter(3, ([, , step]) => readInteger(step!)),
  decrby: counter(3, ([, , step]) => {
    const value = -readInteger(step!);
    if (isInteger(value)) return value;
    throw new ReplyError('ERR decrement would overflow');
  }),
};
