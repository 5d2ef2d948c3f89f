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
import { runBitfield, runReadOnly } from './bitfield.ts';
import { BIT_OFFSET_MAX, bitAt, readWithin, setBit } from './bits.ts';
import {
  type CommandTable,
  grown,
  type KeyCommand,
  reading,
  syntaxError,
  writing,
} from './command.ts';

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
  // If `BITPOS` has no end argument, the string counts as padded with zeros. A search for 0 in a
  // string of ones therefore finds the first bit after the string.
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

export const bitCommands: CommandTable<KeyCommand> = {
  setbit: writing(4, runSetbit),
  getbit: reading(3, runGetbit),
  bitcount: reading(-2, runBitcount),
  bitpos: reading(-3, runBitpos),
  bitop: writing(-4, runBitop, { keys: [2, -1, 1] }),
  bitfield: writing(-2, runBitfield),
  bitfield_ro: reading(-2, runReadOnly),
};
