/**
 * The generic Redis commands, which work on keys of any type: existence, deletion, renaming, expiry
 * and introspection.
 */
import { copyOf, wholeOf } from '../hash-fields.ts';
import type { Items, Snapshot } from '../items.ts';
import { type Reply, ReplyError } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import {
  decodeFields,
  type ExpiryMs,
  encodeValue,
  NO_EXPIRY,
  type StoredValue,
} from '../stored-value.ts';
import { readDatabase, readExpiry, readInteger, wordOf } from './arguments.ts';
import {
  type CommandTable,
  type KeyCommand,
  reading,
  subcommands,
  syntaxError,
  typeOf,
  writing,
} from './command.ts';

/** The maximum size of a string that Redis stores with the `embstr` encoding. */
const EMBEDDED_BYTES_MAX = 44;

/**
 * Redis uses the `listpack` encoding up to this number of fields, and up to `LISTPACK_BYTES_MAX`
 * for each name and value.
 */
const LISTPACK_COUNT_MAX = 128;
const LISTPACK_BYTES_MAX = 64;

/** The options for multi-key commands whose reply is a count of keys. */
const counting = {
  keys: [1, -1, 1],
  merge: (counts) => (counts as number[]).reduce((total, count) => total + count, 0),
} as const satisfies Partial<KeyCommand>;

function runDel([, ...keys]: Request, items: Items): Reply {
  let count = 0;
  for (const key of keys) {
    if (items.get(key) === undefined) continue;
    items.set(key, undefined);
    count++;
  }
  return count;
}

/** Implements `EXISTS` and `TOUCH`, which are the same because access times are not tracked. */
function runExists([, ...keys]: Request, items: Items): Reply {
  return keys.filter((key) => items.get(key) !== undefined).length;
}

/**
 * Defines `EXPIRE`, `PEXPIRE`, `EXPIREAT` or `PEXPIREAT`.
 * @param unit The equivalent expiry option of `SET`.
 */
function expireCommand(name: string, unit: 'EX' | 'PX' | 'EXAT' | 'PXAT'): KeyCommand {
  const run = (request: Request, items: Items): Reply => {
    const [, key, span, ...options] = request as [Buffer, Buffer, Buffer, ...Buffer[]];
    const conditions = readConditions(options);
    const endMs = readExpiry(span, unit, items.nowMs, name);
    const value = items.get(key);
    const isMet = meetsAll(conditions, endMs, value?.endMs ?? NO_EXPIRY);
    if (value === undefined || !isMet) return 0;
    items.set(key, { ...value, endMs });
    return 1;
  };
  return writing(-3, run);
}

const conditionNames = ['NX', 'XX', 'GT', 'LT'];

/** @throws {ReplyError} */
function readConditions(options: Request): ReadonlySet<string> {
  const conditions = new Set(options.map(wordOf));
  const unknown = options.find((option) => !conditionNames.includes(wordOf(option)));
  if (unknown !== undefined) {
    throw new ReplyError(`ERR Unsupported option ${unknown.toString().slice(0, 128)}`);
  }
  if (conditions.has('NX') && conditions.size > 1) {
    throw new ReplyError('ERR NX and XX, GT or LT options at the same time are not compatible');
  }
  if (conditions.has('GT') && conditions.has('LT')) {
    throw new ReplyError('ERR GT and LT options at the same time are not compatible');
  }
  return conditions;
}

function meetsAll(conditions: ReadonlySet<string>, endMs: ExpiryMs, oldEndMs: ExpiryMs): boolean {
  if (conditions.has('NX') && oldEndMs !== NO_EXPIRY) return false;
  if (conditions.has('XX') && oldEndMs === NO_EXPIRY) return false;
  if (conditions.has('GT') && endMs <= oldEndMs) return false;
  return !conditions.has('LT') || endMs < oldEndMs;
}

/** Converts milliseconds to another unit, rounding to the nearest integer. */
function inUnits(ms: ExpiryMs, unitMs: number): Reply {
  if (typeof ms === 'number') return Math.round(ms / unitMs);
  return (ms + BigInt(unitMs >> 1)) / BigInt(unitMs);
}

/** Defines `TTL`, `PTTL`, `EXPIRETIME` or `PEXPIRETIME`. */
function ttlCommand(unitMs: number, isRelative: boolean): KeyCommand {
  const run = ([, key]: Request, items: Items): Reply => {
    const endMs = items.get(key!)?.endMs;
    if (endMs === undefined) return -2;
    if (endMs === NO_EXPIRY) return -1;
    if (!isRelative) return inUnits(endMs, unitMs);
    const { nowMs } = items;
    return inUnits(typeof endMs === 'number' ? endMs - nowMs : endMs - BigInt(nowMs), unitMs);
  };
  return reading(2, run);
}

/** Defines `RENAME` or `RENAMENX`. */
function renaming(isOnlyIfFree: boolean): KeyCommand {
  const run = ([, from, to]: Request, items: Items): Reply => {
    const value = items.get(from!);
    if (value === undefined) throw new ReplyError('ERR no such key');
    if (isOnlyIfFree && items.get(to!) !== undefined) return 0;
    items.set(from!, undefined);
    items.set(to!, value);
    return isOnlyIfFree ? 1 : 'OK';
  };
  return writing(3, run, { keys: [1, 2, 1] });
}

function sameObjects(): ReplyError {
  return new ReplyError('ERR source and destination objects are the same');
}

/** True if the destination key of a `MOVE` or `COPY` does not exist. */
function isFree(items: Items, database: number, key: Buffer): boolean {
  return items.in(database).get(key) === undefined;
}

function runMove([, key, given]: Request, items: Items): Reply {
  const database = readDatabase(given!);
  if (database === items.database) throw sameObjects();
  const value = items.get(key!);
  if (value === undefined || !isFree(items, database, key!)) return 0;
  items.set(key!, undefined);
  items.in(database).set(key!, value);
  return 1;
}

function runCopy([, from, to, ...options]: Request, items: Items): Reply {
  let [database, isReplacing] = [items.database, false];
  for (let index = 0; index < options.length; index++) {
    const word = wordOf(options[index]!);
    if (word === 'REPLACE') isReplacing = true;
    else if (word === 'DB' && index + 1 < options.length) {
      database = readDatabase(options[++index]!);
    } else throw syntaxError();
  }
  if (database === items.database && from!.equals(to!)) throw sameObjects();
  const value = items.get(from!);
  if (value === undefined || !(isReplacing || isFree(items, database, to!))) return 0;
  items.in(database).set(to!, copyOf(items.snapshot, value));
  return 1;
}

function fitsListpack({ bytes, isDivided }: StoredValue): boolean {
  if (isDivided) return false;
  const fields = [...decodeFields(bytes)];
  const isShort = ([name, value]: (typeof fields)[0]) =>
    name.length <= LISTPACK_BYTES_MAX && value.length <= LISTPACK_BYTES_MAX;
  return fields.length <= LISTPACK_COUNT_MAX && fields.every(isShort);
}

/** Returns the encoding that Redis would use for a value, for `OBJECT ENCODING`. */
function encodingOf(value: StoredValue): string {
  if (value.isHash) return fitsListpack(value) ? 'listpack' : 'hashtable';
  if (value.isSorted) return fitsListpack(value) ? 'listpack' : 'skiplist';
  try {
    readInteger(value.bytes);
    return 'int';
  } catch {
    return value.bytes.length <= EMBEDDED_BYTES_MAX ? 'embstr' : 'raw';
  }
}

/**
 * Defines a subcommand of `OBJECT` or `MEMORY`.
 * @param toReply Computes the reply for an existing value.
 */
function about(
  arity: number,
  toReply: (value: StoredValue, key: Buffer, snapshot: Snapshot) => Reply,
): KeyCommand {
  const run: KeyCommand['run'] = ([, , key, ...options], items) => {
    if (options.length > 0) {
      if (wordOf(options[0]!) !== 'SAMPLES' || options.length !== 2) throw syntaxError();
      readInteger(options[1]!);
    }
    const value = items.get(key!);
    return value === undefined ? null : toReply(value, key!, items.snapshot);
  };
  return reading(arity, run, { keys: [2, 2, 1] });
}

function untracked(what: string): () => never {
  return () => {
    throw new ReplyError(`ERR Ringlet does not track the ${what} of keys`);
  };
}

export const keyCommands: CommandTable = {
  del: writing(-2, runDel, counting),
  unlink: writing(-2, runDel, counting),
  rename: renaming(false),
  renamenx: renaming(true),
  move: writing(3, runMove, { reachesBeyondKeys: true }),
  copy: writing(-3, runCopy, { keys: [1, 2, 1], reachesBeyondKeys: true }),
  exists: reading(-2, runExists, counting),
  touch: reading(-2, runExists, counting),
  type: reading(2, ([, key], items) => {
    const value = items.get(key!);
    return value === undefined ? 'none' : typeOf(value);
  }),
  expire: expireCommand('expire', 'EX'),
  pexpire: expireCommand('pexpire', 'PX'),
  expireat: expireCommand('expireat', 'EXAT'),
  pexpireat: expireCommand('pexpireat', 'PXAT'),
  expiretime: ttlCommand(1000, false),
  pexpiretime: ttlCommand(1, false),
  ttl: ttlCommand(1000, true),
  pttl: ttlCommand(1, true),
  persist: writing(2, ([, key], items) => {
    const value = items.get(key!);
    if (value === undefined || value.endMs === NO_EXPIRY) return 0;
    items.set(key!, { ...value, endMs: NO_EXPIRY });
    return 1;
  }),
  // `OBJECT` and `MEMORY` are supported because graphical Redis clients call them.
  object: subcommands('object', {
    encoding: about(3, (value) => Buffer.from(encodingOf(value))),
    refcount: about(3, () => 1),
    idletime: about(3, untracked('idle times')),
    freq: about(3, untracked('access frequencies')),
  }),
  memory: subcommands('memory', {
    // `MEMORY USAGE` reports the stored size of one replica, in bytes.
    usage: about(
      -3,
      (value, key, snapshot) => key.length + encodeValue(wholeOf(snapshot, value)).length,
    ),
  }),
};
