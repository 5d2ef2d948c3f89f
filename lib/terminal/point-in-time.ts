/**
 * Parses a point in time on the command line. A time of day needs its time zone, because backups are
 * named in UTC, whereas users read local clocks.
 */
import { InvalidArgumentError } from 'commander';
import { parseDurationMs } from './duration.ts';

/** Matches ISO 8601, also with a space instead of the `T`, and with a named zone. */
const TIME =
  /^(\d{4}-\d\d-\d\d)[T ] *(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)? *(Z|UTC|GMT|LOCAL|[+-]\d\d(?::?\d\d)?)?$/;

const BACKUP_NAME = /T(\d\d)-(\d\d)-(?=[\d.]+Z$)/;
const UNIT_WORD = /(?:day|hour|minute|min|second)s?\b/g;
const DAY_MS = 86_400_000;

/** @throws {InvalidArgumentError} unless the text stands for exactly one point in time */
export function parsePointInTime(text: string, nowMs: number = Date.now()): Date {
  const duration = /^(.+) ago$/i.exec(text.trim())?.[1] ?? '';
  const past = new Date(nowMs - parseDurationMs(duration.replace(UNIT_WORD, (word) => word[0]!)));
  if (!Number.isNaN(past.getTime())) return past;
  const match = TIME.exec(text.trim().toUpperCase().replace(BACKUP_NAME, 'T$1:$2:'));
  if (match === null) {
    throw new InvalidArgumentError(
      'Expected a date, a time and a time zone, as in "2026-03-01 14:30Z" or "2026-03-01 14:30 local", or a duration, as in "90m ago".',
    );
  }
  const [, date, hour, minute, second = '00', fraction = '', zone] = match;
  if (zone === undefined) {
    throw new InvalidArgumentError(
      'Add a time zone: "Z" for UTC, an offset such as "+01:00", or "local" for that of this machine.',
    );
  }
  const clock = `${date}T${hour!.padStart(2, '0')}:${minute}:${second}.${fraction.padEnd(3, '0').slice(0, 3)}`;
  const asUtc = new Date(`${clock}Z`);
  const offset = zone.replace(/^(.\d\d):?(\d\d)?$/, (_, hours, rest = '00') => `${hours}:${rest}`);
  const time = /^[+-]/.test(zone) ? new Date(clock + offset) : asUtc;
  // `Date` would turn February 30 into a day in March.
  if (asUtc.toJSON() !== `${clock}Z` || Number.isNaN(time.getTime()))
    throw new InvalidArgumentError('That date, time or offset does not exist.');
  return zone === 'LOCAL' ? fromLocalClock(asUtc.getTime()) : time;
}

function fromLocalClock(clockMs: number): Date {
  const shift = (atMs: number) => clockMs + 60_000 * new Date(atMs).getTimezoneOffset();
  const candidates = new Set([clockMs - DAY_MS, clockMs + DAY_MS].map(shift));
  const times = [...candidates].filter((timeMs) => shift(timeMs) === timeMs);
  if (times.length === 1) return new Date(times[0]!);
  throw new InvalidArgumentError(
    'Daylight saving time skips or repeats that local time. Use an offset such as "+01:00" instead.',
  );
}
