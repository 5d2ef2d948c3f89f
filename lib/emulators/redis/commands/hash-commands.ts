/** The Redis hash commands. `hash-fields.ts` describes how hashes are stored. */
import {
  DividedFields,
  fieldsOf,
  type HashFields,
  PART_COUNT_MAX,
  saveFields,
} from '../hash-fields.ts';
import type { Items } from '../items.ts';
import { type Reply, ReplyError, ReplyMap, ReplyPairs } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import { isInteger, readInteger, wordOf } from './arguments.ts';
import {
  type CommandTable,
  type KeyCommand,
  nameOf,
  reading,
  syntaxError,
  writing,
  wrongArity,
} from './command.ts';
import { addDecimals, isInfinite, readDecimal, ZERO } from './decimal.ts';
import { matchesGlob } from './glob.ts';
import { readScanOptions } from './scan.ts';

function reader(
  arity: number,
  run: (fields: HashFields, names: readonly string[]) => Reply,
): KeyCommand {
  return reading(arity, ([, key, ...given], items) => {
    const fields = fieldsOf(items, key!);
    const names = given.map(textOf);
    if (fields instanceof DividedFields) fields.prefetch(names);
    return run(fields, names);
  });
}

/**
 * Defines a command that modifies a hash.
 * @param prepare Parses the arguments before the key is read, and returns the function that
 * modifies the fields.
 */
function writer(
  arity: number,
  prepare: (request: Request) => (fields: HashFields) => Reply,
): KeyCommand {
  return writing(arity, (request, items) => {
    const change = prepare(request);
    const key = request[1]!;
    const fields = fieldsOf(items, key);
    const reply = change(fields);
    saveFields(items, key, fields);
    return reply;
  });
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1');
}

function bytesOf(name: string): Buffer {
  return Buffer.from(name, 'latin1');
}

/**
 * Parses field-value pairs, and returns a function that sets them and returns the number of new
 * fields.
 * @throws {ReplyError}
 */
function setAll(request: Request): (fields: HashFields) => number {
  if (request.length % 2 !== 0) throw wrongArity(nameOf(request));
  const names = request.filter((_, index) => index > 0 && index % 2 === 0).map(textOf);
  return (fields) => {
    if (fields instanceof DividedFields) fields.prefetch(names);
    let addedCount = 0;
    for (const [index, name] of names.entries()) {
      if (!fields.has(name)) addedCount++;
      fields.set(name, request[2 * index + 3]!);
    }
    return addedCount;
  };
}

/**
 * The assumed number of fields in each stored part of a large hash. `HSCAN` reads whole parts, so
 * it divides its `COUNT` by this number to decide how many parts to read.
 */
const PART_FIELD_COUNT = 128;

/**
 * Implements `HSCAN`. As in Redis, a small hash is returned in one call. A large hash is stored in
 * several parts, and the cursor identifies the next part to read.
 */
function runHscan([, key, cursor, ...options]: Request, items: Items): Reply {
  const given = cursor!.toString('latin1');
  if (!/^\d{0,20}$/.test(given)) throw new ReplyError('ERR invalid cursor');
  const all = fieldsOf(items, key!);
  // Redis does not validate the options if the key is missing.
  if (items.get(key!) === undefined) return [Buffer.from('0'), []];
  const { pattern, count } = readScanOptions(options, ['MATCH', 'COUNT']);
  const { fields, next } =
    all instanceof DividedFields
      ? all.from(Number(given), Math.ceil(count / PART_FIELD_COUNT))
      : { fields: all, next: PART_COUNT_MAX };
  const found = [...fields].filter(([name]) => matchesGlob(pattern, name));
  return [
    Buffer.from(next < PART_COUNT_MAX ? String(next) : '0'),
    found.flatMap(([name, value]) => [bytesOf(name), value]),
  ];
}

/** The maximum number of fields that `HRANDFIELD` returns for a negative count. */
const RANDOM_COUNT_MAX = 2 ** 20;

function runHrandfield([, key, given, ...options]: Request, items: Items): Reply {
  const { random } = items.snapshot.settings;
  const wanted = given === undefined ? null : readInteger(given);
  if (options.length > 1 || (options.length === 1 && wordOf(options[0]!) !== 'WITHVALUES')) {
    throw syntaxError();
  }
  if (wanted !== null && wanted < -RANDOM_COUNT_MAX) {
    throw new ReplyError(
      `ERR value is out of range: Ringlet returns at most ${RANDOM_COUNT_MAX} random fields`,
    );
  }
  const fields = [...fieldsOf(items, key!)];
  if (wanted === null) return fields.length === 0 ? null : bytesOf(random.pick(fields)[0]);
  const found =
    wanted >= fields.length
      ? fields
      : wanted >= 0n
        ? random.shuffle(fields).slice(0, Number(wanted))
        : Array.from({ length: fields.length === 0 ? 0 : -Number(wanted) }, () =>
            random.pick(fields),
          );
  if (options.length === 0) return found.map(([name]) => bytesOf(name));
  return new ReplyPairs(found.map(([name, value]) => [bytesOf(name), value]));
}

export const hashCommands: CommandTable<KeyCommand> = {
  hget: reader(3, (fields, [name]) => fields.get(name!) ?? null),
  hmget: reader(-3, (fields, names) => names.map((name) => fields.get(name) ?? null)),
  hgetall: reader(
    2,
    (fields) => new ReplyMap([...fields].map(([name, value]) => [bytesOf(name), value])),
  ),
  hkeys: reader(2, (fields) => [...fields].map(([name]) => bytesOf(name))),
  hvals: reader(2, (fields) => [...fields].map(([, value]) => value)),
  hscan: reading(-3, runHscan),
  hrandfield: reading(-2, runHrandfield),
  hlen: reader(2, (fields) => fields.size),
  hexists: reader(3, (fields, [name]) => (fields.has(name!) ? 1 : 0)),
  hstrlen: reader(3, (fields, [name]) => fields.get(name!)?.length ?? 0),
  hset: writer(-4, setAll),
  hmset: writer(-4, (request) => {
    const change = setAll(request);
    return (fields) => {
      change(fields);
      return 'OK';
    };
  }),
  hsetnx: writer(4, (request) => {
    const change = setAll(request);
    return (fields) => (fields.has(textOf(request[2]!)) ? 0 : change(fields));
  }),
  hdel: writer(-3, ([, , ...given]) => {
    const names = given.map(textOf);
    return (fields) => {
      if (fields instanceof DividedFields) fields.prefetch(names);
      return names.filter((name) => fields.delete(name)).length;
    };
  }),
  hincrby: writer(4, ([, , name, given]) => {
    const step = readInteger(given!);
    return (fields) => {
      const old = fields.get(textOf(name!));
      const sum = (old === undefined ? 0n : readField(old)) + step;
      if (!isInteger(sum)) throw new ReplyError('ERR increment or decrement would overflow');
      fields.set(textOf(name!), Buffer.from(String(sum)));
      return sum;
    };
  }),
  hincrbyfloat: writer(4, ([, , name, given]) => {
    const step = readDecimal(given!);
    if (isInfinite(step)) throw new ReplyError('ERR value is NaN or Infinity');
    return (fields) => {
      const old = fields.get(textOf(name!));
      const present = old === undefined ? ZERO : readDecimal(old, 'hash value is not a float');
      const sum = addDecimals(present, step);
      fields.set(textOf(name!), sum);
      return sum;
    };
  }),
};

/** @throws {ReplyError} */
function readField(value: Uint8Array): bigint {
  try {
    return readInteger(value);
  } catch {
    throw new ReplyError('ERR hash value is not an integer');
  }
}
