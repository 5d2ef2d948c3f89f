/** Recognizes dates of any class or JavaScript realm, and parses timestamps. */
import { typeName } from '../errors.ts';

/** The original `Date` class, captured because fake timers in tests may replace the global one. */
export const RealDate: DateConstructor = globalThis.Date;

/** Returns true for a Date, including a proxy of one and a subclass with its own type tag. */
export function isDate(value: unknown): value is Date {
  if (typeof value !== 'object' || value === null) return false;
  if (typeName(value) === 'Date' || value instanceof RealDate) return true;
  return Symbol.toStringTag in value && 'getTime' in value && internalTimeOf(value) !== null;
}

/** Returns the Unix time of a date as `new Date(date)` reads it, or NaN if the date is invalid. */
export function timeOf(date: Date): number {
  try {
    return internalTimeOf(date) ?? date.getTime();
  } catch {
    return Number.NaN;
  }
}

function internalTimeOf(value: object): number | null {
  try {
    return RealDate.prototype.getTime.call(value);
  } catch {
    return null;
  }
}

/** A timestamp with a UTC offset and at most millisecond precision. */
const TIMESTAMP =
  /^([-+]?\d{4,6}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d(?:\.\d{1,3}0*)?(?:Z|[-+]\d\d:?\d\d))$/;

/** Converts a timestamp to the form of `toISOString`, or returns `null` if it is invalid. */
export function readDate(text: string): string | null {
  const [, day, time] = TIMESTAMP.exec(text) ?? [];
  // The `Date` constructor would move a day such as February 30 into the next month.
  const midnight = `${day}T00:00:00.000Z`;
  if (new RealDate(midnight).getUTCDate() !== Number(day?.slice(-2))) return null;
  const date = new RealDate(`${day}T${time}`);
  return Number.isNaN(date.getTime()) ? null : date.toISOString();
}
