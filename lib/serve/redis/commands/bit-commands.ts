/**
 * The Redis bitmap commands, which treat a string as an array of bits. Bit 0 is the most
 * significant bit of the first byte.
 */
import { NO_BYTES } from '../../../core/base/bytes.ts';
import type { Items } from '../items.ts';
import { type Reply, ReplyError } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import { NO_EXPIRY } from '../stored-value.ts';
import { readInteger, wordOf } from './arguments.ts';
import {
  type CommandTable,
  grown,
  type KeyCommand,
  reading,
  syntaxError,
  writing,
} from './command.ts';

const BIT_OFFSET_MAX = 2n ** 32n - 1n;

/** @throws {ReplyError} */
function readWithin(argument: Buffer, max: bigint, name: string): number {
  try {
    const value = readInteger(argument);
    if (value >= 0n && value <= max) return Number(value);
  } catch {
    // A non-integer gets the same error as an integer that is out of range.
  }
  throw new ReplyError(`ERR ${name} is not an integer or out of range`);
}

/** Returns the bit at an offset. Bits past the end of the string are 0. */
function bitAt(bytes: Uint8Array, offset: number): number {
  // The offset can exceed 31 bits, so it is divided instead of shifted.
  return ((bytes[Math.floor(offset / 8)] ?? 0) >> (7 - (offset & 7))) & 1;
}

function setBit(bytes: Uint8Array, offset: number, isSet: boolean): void {
  const at = Math.floor(offset / 8);
  const mask = 0x80 >> (offset & 7);
  bytes[at] = isSet ? bytes[at]! | mask : bytes[at]! & ~mask;
}

function runSetbit([, key, position, given]: Request, items: Items): Reply {
  const offset = readWithin(position!, BIT_OFFSET_MAX, 'bit offset');
  const bit = readWithin(given!, 1n, 'bit');
  const old = items.getString(key!);
  const bytes = grown(old?.bytes ?? NO_BYTES, Math.floor(offset / 8) + 1);
  const before = bitAt(bytes, offset);
  setBit(bytes, offset, bit === 1);
  items.set(key!, { bytes, endMs: old?.endMs ?? NO_EXPIRY });
  return before;
}

function runGetbit([, key, position]: Request, items: Items): Reply {
  const offset = readWithin(position!, BIT_OFFSET_MAX, 'bit offset');
  return bitAt(items.getString(key!)?.bytes ?? NO_BYTES, offset);
}

/** A range of bit offsets, whose end is exclusive. */
type Range = readonly [start: number, end: number];

/**
 * True if a range's unit is BIT instead of BYTE.
 * @throws {ReplyError}
 */
function isInBits(unit: Request[number] | undefined): boolean {
  if (unit === undefined || wordOf(unit) === 'BYTE') return false;
  if (wordOf(unit) !== 'BIT') throw syntaxError();
  return true;
}

/**
 * Converts an inclusive range to bit offsets. Negative indexes count from the end of the string.
 * @returns `null` if the range is empty
 * @throws {ReplyError}
 */
function rangeOf(
  length: number,
  start: bigint,
  end: bigint,
  unit: Request[number] | undefined,
): Range | null {
  const areBits = isInBits(unit);
  const count = areBits ? 8 * length : length;
  const at = (index: bigint) => Math.max(0, index < 0n ? count + Number(index) : Number(index));
  const [first, last] = [at(start), Math.min(at(end), count - 1)];
  if (first > last) return null;
  return areBits ? [first, last + 1] : [8 * first, 8 * (last + 1)];
}

function countOnes(bytes: Uint8Array, [start, end]: Range): number {
  let count = 0;
  let at = start;
  while (at < end) {
    if ((at & 7) === 0 && at + 8 <= end) {
      for (let byte = bytes[at >> 3]!; byte !== 0; byte &= byte - 1) count++;
      at += 8;
    } else count += bitAt(bytes, at++);
  }
  return count;
}

function runBitcount([, key, ...range]: Request, items: Items): Reply {
  const bytes = items.getString(key!)?.bytes;
  if (bytes === undefined) return 0;
  if (range.length === 0) return countOnes(bytes, [0, 8 * bytes.length]);
  if (range.length === 1 || range.length > 3) throw syntaxError();
  const [from, to, unit] = range;
  const [start, end] = [readInteger(from!), readInteger(to!)];
  // As in Redis, `BITCOUNT` returns 0 for a reversed negative range without validating the unit.
  // `BITPOS` does validate it.
  if (start < 0n && end < 0n && start > end) return 0;
  const found = rangeOf(bytes.length, start, end, unit);
  return found === null ? 0 : countOnes(bytes, found);
}

function firstOf(bytes: Uint8Array, bit: number, [start, end]: Range): number {
  const skipped = bit === 1 ? 0 : 255;
  let at = start;
  while (at < end) {
    if ((at & 7) === 0 && bytes[at >> 3] === skipped) at += 8;
    else if (bitAt(bytes, at) === bit) return at;
    else at++;
  }
  return -1;
}

/**
 * Parses the range of `BITPOS`. Unlike for `BITCOUNT`, Redis validates the unit before it parses
 * the end.
 */
function bitposRange(length: number, [from, to, unit]: Request): Range | null {
  if (from === undefined) return length === 0 ? null : [0, 8 * length];
  const start = readInteger(from);
  isInBits(unit);
  return rangeOf(length, start, to === undefined ? -1n : readInteger(to), unit);
}

function runBitpos([, key, given, ...range]: Request, items: Items): Reply {
  const bit = readInteger(given!);
  if (bit !== 0n && bit !== 1n) throw new ReplyError('ERR The bit argument must be 1 or 0.');
  const bytes = items.getString(key!)?.bytes;
  if (bytes === undefined) return bit === 0n ? 0 : -1;
  if (range.length > 3) throw syntaxError();
  const found = bitposRange(bytes.length, range);
  if (found === null) return -1;
  const position = firstOf(bytes, Number(bit), found);
  // Without an explicit end, the string counts as padded with zeros.
  return position < 0 && bit === 0n && range.length < 2 ? 8 * bytes.length : position;
}

const operations: Readonly<Record<string, (a: number, b: number) => number>> = {
  AND: (a, b) => a & b,
  OR: (a, b) => a | b,
  XOR: (a, b) => a ^ b,
  NOT: (a) => ~a,
};

function runBitop([, name, key, ...sources]: Request, items: Items): Reply {
  const word = wordOf(name!);
  const operation = Object.hasOwn(operations, word) ? operations[word]! : null;
  if (operation === null) throw syntaxError();
  if (word === 'NOT' && sources.length !== 1) {
    throw new ReplyError('ERR BITOP NOT must be called with a single source key.');
  }
  const [first, ...others] = sources.map((source) => items.getString(source)?.bytes ?? NO_BYTES);
  const length = Math.max(...[first!, ...others].map((bytes) => bytes.length));
  const bytes = Buffer.alloc(length);
  for (let at = 0; at < length; at++) {
    const start = first![at] ?? 0;
    bytes[at] =
      word === 'NOT'
        ? operation(start, 0)
        : others.reduce((result, other) => operation(result, other[at] ?? 0), start);
  }
  items.set(key!, length === 0 ? undefined : { bytes, endMs: NO_EXPIRY });
  return length;
}

// `BITFIELD` and `BITFIELD_RO`, which access integers of up to 64 bits at any bit offset of a
// string. The most significant bit comes first.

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

function runBitfield([, key, ...words]: Request, items: Items): Reply {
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

function runReadOnly(request: Request, items: Items): Reply {
  if (readOperations(request.slice(2)).some(({ name }) => name !== 'GET')) {
    throw new ReplyError('ERR BITFIELD_RO only supports the GET subcommand');
  }
  return runBitfield(request, items);
}

export const bitCommands: CommandTable<KeyCommand> = {
  setbit: writing(4, runSetbit),
  getbit: reading(3, runGetbit),
  bitcount: reading(-2, runBitcount),
  bitpos: reading(-3, runBitpos),
  bitop: writing(-4, runBitop, { keys: [2, -1, 1] }),
  bitfield: writing(-2, runBitfield),
  bitfield_ro: reading(-2, runReadOnly),
};
