/**
 * `BITFIELD` and `BITFIELD_RO`, which access integers of up to 64 bits at any bit offset of a
 * string. The most significant bit comes first.
 */
import { NO_BYTES } from '../../../core/base/bytes.ts';
import type { Items } from '../items.ts';
import { type Reply, ReplyError } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import { NO_EXPIRY } from '../stored-value.ts';
import { readInteger, wordOf } from './arguments.ts';
import { BIT_OFFSET_MAX, bitAt, readWithin, setBit } from './bits.ts';
import { grown, syntaxError } from './command.ts';

/**
 * The overflow behavior: WRAP drops the high bits, SAT clamps to the nearest valid value, and FAIL
 * skips the write.
 */
type Overflow = 'WRAP' | 'SAT' | 'FAIL';

interface Field {
  readonly isSigned: boolean;
  readonly bitCount: number;
  /** The offset of the field's first bit. */
  readonly start: number;
}

interface Operation {
  readonly name: 'GET' | 'SET' | 'INCRBY';
  readonly field: Field;
  /** The new value for SET, or the increment for INCRBY. */
  readonly operand: bigint;
  readonly overflow: Overflow;
}

/** The number of arguments of each operation, including its name. */
const wordCounts: Readonly<Record<Operation['name'], number>> = { GET: 3, SET: 4, INCRBY: 4 };

/** @throws {ReplyError} */
function readField(type: Buffer, position: Buffer): Field {
  const [, sign, digits] = /^([iu])([1-9]\d?)$/.exec(type.toString('latin1')) ?? [];
  const bitCount = Number(digits);
  const isSigned = sign === 'i';
  if (sign === undefined || bitCount > (isSigned ? 64 : 63)) {
    const expected = 'Use something like i16 u8. Note that u64 is not supported but i64 is.';
    throw new ReplyError(`ERR Invalid bitfield type. ${expected}`);
  }
  // An offset such as `#3` is a multiple of the field's width.
  const isIndex = position[0] === 0x23;
  const size = isIndex ? BigInt(bitCount) : 1n;
  const given = isIndex ? position.subarray(1) : position;
  const start = readWithin(given, BIT_OFFSET_MAX / size, 'bit offset') * Number(size);
  return { isSigned, bitCount, start };
}

/** @throws {ReplyError} */
function readOverflow(argument: Buffer): Overflow {
  const word = wordOf(argument);
  if (word === 'WRAP' || word === 'SAT' || word === 'FAIL') return word;
  throw new ReplyError('ERR Invalid OVERFLOW type specified');
}

/** @throws {ReplyError} */
function readOperations(words: Request): Operation[] {
  const operations: Operation[] = [];
  let overflow: Overflow = 'WRAP';
  for (let at = 0; at < words.length; ) {
    const name = wordOf(words[at]!);
    const leftCount = words.length - at;
    if (name === 'OVERFLOW' && leftCount >= 2) {
      overflow = readOverflow(words[at + 1]!);
      at += 2;
      continue;
    }
    const isKnown = name === 'GET' || name === 'SET' || name === 'INCRBY';
    if (!isKnown || leftCount < wordCounts[name]) throw syntaxError();
    const field = readField(words[at + 1]!, words[at + 2]!);
    const operand = name === 'GET' ? 0n : readInteger(words[at + 3]!);
    operations.push({ name, field, operand, overflow });
    at += wordCounts[name];
  }
  return operations;
}

function readNumber(bytes: Uint8Array, { isSigned, bitCount, start }: Field): bigint {
  let value = 0n;
  for (let at = start; at < start + bitCount; at++)
    value = (value << 1n) | BigInt(bitAt(bytes, at));
  return isSigned ? BigInt.asIntN(bitCount, value) : value;
}

function writeNumber(bytes: Uint8Array, { bitCount, start }: Field, value: bigint): void {
  let rest = BigInt.asUintN(bitCount, value);
  for (let at = start + bitCount - 1; at >= start; at--) {
    setBit(bytes, at, (rest & 1n) === 1n);
    rest >>= 1n;
  }
}

/** Applies the overflow behavior to a value. Returns `null` if the write must be skipped. */
function fit(value: bigint, { isSigned, bitCount }: Field, overflow: Overflow): bigint | null {
  const max = (1n << BigInt(isSigned ? bitCount - 1 : bitCount)) - 1n;
  const min = isSigned ? -max - 1n : 0n;
  if (value >= min && value <= max) return value;
  if (overflow === 'FAIL') return null;
  if (overflow === 'SAT') return value > max ? max : min;
  return isSigned ? BigInt.asIntN(bitCount, value) : BigInt.asUintN(bitCount, value);
}

/** Executes one operation. The buffer must already be long enough for a write. */
function apply({ name, field, operand, overflow }: Operation, bytes: Uint8Array): Reply {
  const old = readNumber(bytes, field);
  if (name === 'GET') return old;
  // For an unsigned field, Redis interprets a negative operand as a large 64-bit number.
  const given = field.isSigned ? operand : BigInt.asUintN(64, operand);
  const next = fit(name === 'SET' ? given : old + operand, field, overflow);
  if (next === null) return null;
  writeNumber(bytes, field, next);
  return name === 'SET' ? old : next;
}

export function runBitfield([, key, ...words]: Request, items: Items): Reply {
  const operations = readOperations(words);
  const old = items.getString(key!);
  const present = old?.bytes ?? NO_BYTES;
  const writes = operations.filter(({ name }) => name !== 'GET');
  if (writes.length === 0) return operations.map((operation) => apply(operation, present));
  const ends = writes.map(({ field }) => Math.ceil((field.start + field.bitCount) / 8));
  const bytes = grown(
    present,
    ends.reduce((longest, end) => Math.max(longest, end)),
  );
  const replies = operations.map((operation) => apply(operation, bytes));
  // As in Redis, the string grows even if every write failed.
  items.set(key!, { bytes, endMs: old?.endMs ?? NO_EXPIRY });
  return replies;
}

export function runReadOnly(request: Request, items: Items): Reply {
  if (readOperations(request.slice(2)).some(({ name }) => name !== 'GET')) {
    throw new ReplyError('ERR BITFIELD_RO only supports the GET subcommand');
  }
  return runBitfield(request, items);
}
