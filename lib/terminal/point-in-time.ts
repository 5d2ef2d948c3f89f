/**
 * Parses a point in time on the command line. A time of day needs its UTC offset, because backups are
 * named in UTC, whereas users read local clocks.
 */
import path from 'node:path';
import { InvalidArgumentError } from 'commander';
import { readDate } from '../core/base/dates.ts';
import { parseDurationMs } from './duration.ts';

/** Matches both formats of ISO 8601, and the name of a backup, which has hyphens instead of colons. */
const TIMESTAMP =
  /^(\d{4})-?(\d\d)-?(\d\d)[T ](\d\d)([:-]?)(\d\d)(?:\5(\d\d)(?:[.,](\d{1,3})\d*)?)? ?(?:Z|UTC|([+-]\d\d)(?::?(\d\d))?)$/i;

/** @throws {InvalidArgumentError} unless the text stands for exactly one point in time */
export function parsePointInTime(text: string, nowMs: number = Date.now()): Date {
  const duration = /^(.+) ago$/i.exec(text.trim())?.[1];
  // A shell completes the name of a backup to its path.
  const name = path.basename(text.trim());
  const time = new Date(
    duration === undefined ? parseTimestamp(name) : nowMs - parseDurationMs(duration),
  );
  if (!Number.isNaN(time.getTime())) return time;
  throw new InvalidArgumentError(
    'Expected a valid ISO 8601 time with its UTC offset, as in "2026-03-01T14:30Z" or "2026-03-01 15:30+01:00", the name of a backup, or a duration, as in "90m ago".',
  );
}

/** Returns a Unix time in milliseconds, or `NaN` if the text is invalid. */
function parseTimestamp(text: string): number {
  const [, year, month, day, hour, , minute, second = '00', fraction = '0', ...offset] =
    TIMESTAMP.exec(text) ?? [];
  const zone = `${offset[0] ?? '+00'}:${offset[1] ?? '00'}`;
  const clock = `${hour}:${minute}:${second}.${fraction}`;
  return Date.parse(readDate(`${year}-${month}-${day}T${clock}${zone}`) ?? '');
}
