/**
 * Parses the arguments of Redis commands: option names, integers, database indexes and expiry
 * times.
 */
import { DATABASE_COUNT } from '../key-names.ts';
import { ReplyError } from '../reply.ts';
import type { ExpiryMs } from '../stored-value.ts';

/** Returns an argument in uppercase, for comparison with an option name. */
export function wordOf(argument: Buffer): string {
  return argument.toString('latin1', 0, 64).toUpperCase();
}

/**
 * Parses a database index.
 * @throws {ReplyError}
 */
export function readDatabase(argument: Buffer): number {
  const database = readInteger(argument);
  if (database >= 0n && database < DATABASE_COUNT) return Number(database);
  throw new ReplyError('ERR DB index is out of range');
}

const INTEGER_MIN = -(2n ** 63n);
const INTEGER_MAX = 2n ** 63n - 1n;

export function isInteger(value: bigint): boolean {
  return INTEGER_MIN <= value && value <= INTEGER_MAX;
}

/**
 * Parses a signed 64-bit integer. Like Redis, it accepts only the canonical spelling.
 * @throws {ReplyError}
 */
export function readInteger(argument: Uint8Array): bigint {
  const text = argument.length > 20 ? '' : Buffer.from(argument).toString('latin1');
  const value = /^(?:0|-?[1-9]\d*)$/.test(text) ? BigInt(text) : INTEGER_MAX + 1n;
  if (isInteger(value)) return value;
  throw new ReplyError('ERR value is not an integer or out of range');
}

/**
 * The expiry options of `SET`, each with its unit in milliseconds and whether it is relative to
 * now.
 */
export const timeUnits: Readonly<
  Record<string, { readonly ms: number; readonly isRelative: boolean }>
> = {
  EX: { ms: 1000, isRelative: true },
  PX: { ms: 1, isRelative: true },
  EXAT: { ms: 1000, isRelative: false },
  PXAT: { ms: 1, isRelative: false },
};

/**
 * Parses an expiry argument into a Unix time in milliseconds.
 * @throws {ReplyError}
 */
export function readExpiry(
  argument: Buffer,
  unit: string,
  nowMs: number,
  command: string,
): ExpiryMs {
  const { ms, isRelative } = timeUnits[unit]!;
  const value = readInteger(argument) * BigInt(ms);
  const endMs = value + (isRelative ? BigInt(nowMs) : 0n);
  if (isInteger(value) && isInteger(endMs)) {
    return endMs > Number.MAX_SAFE_INTEGER ? endMs : Number(endMs);
  }
  throw invalidExpiry(command);
}

export function invalidExpiry(command: string): ReplyError {
  return new ReplyError(`ERR invalid expire time in '${command}' command`);
}
