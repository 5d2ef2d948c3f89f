/**
 * Parses a point in time on the command line. A time of day needs its time zone, because backups are
 * named in UTC, whereas users read local clocks. `Date.parse` is not used, because it guesses.
 *
 * Invariant: every word of the text is interpreted, except for a final comment in parentheses.
 */
import { InvalidArgumentError } from 'commander';
import { parseDurationMs } from './duration.ts';
import { DAY_MS, parseTimeZone, timesOfClock, ZONE_FORMS } from './time-zone.ts';

const MONTHS =
  'JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER'.split(
    ' ',
  );
const WEEKDAYS = 'SUNDAY MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY'.split(' ');

/** Matches the name of a backup, and the basic format of ISO 8601. */
const COMPACT = /^(\d{4})-?(\d\d)-?(\d\d)T(?!\d{4}-)(\d\d)-?(\d\d)-?(\d\d)/;
const CLOCK =
  /(?:^|[ :]|(?<=\d)T)(\d\d?)(?=:| ?[AP]\.?M)(?::(\d\d)(?::(\d\d)(?:[.,](\d+))?)?)?(?!\d)(?: ?([AP])\.?M\b\.?)?/;
const ZONE = /^(?:[A-Z]{2,}\/[A-Z].*|[A-Z]+|(?:UTC|GMT)?[+-][\d:]+)$/;

const EXPECTED =
  'Expected a date, a time and a time zone, as in "2026-03-01 14:30Z" or "2026-03-01 14:30 local", or a duration, as in "90m ago".';

function reject(message: string): never {
  throw new InvalidArgumentError(message);
}

/** @throws {InvalidArgumentError} unless the text stands for exactly one point in time */
export function parsePointInTime(text: string, nowMs: number = Date.now()): Date {
  const plain = text.trim().replace(/\s+/g, ' ').replaceAll('−', '-');
  const time = new Date(
    parseUnixTime(plain) ??
      parseRelative(plain, nowMs) ??
      parseAbsolute(plain.toUpperCase(), nowMs),
  );
  return Number.isNaN(time.getTime()) ? reject(EXPECTED) : time;
}

/**
 * Parses a date with a time of day from a file. A time without a zone is in UTC.
 * @returns the Unix time in milliseconds, or the reason why the text is invalid, which may be empty
 */
export function readDateTime(text: string): number | string {
  try {
    return parseAbsolute(text.replace(/\s+/g, ' ').toUpperCase(), Date.now(), 'Z');
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error;
    return error.message.replace(EXPECTED, '').trim();
  }
}

/** Without `@`, a number must start with 1, so that a date such as 2026030114 is not misread. */
function parseUnixTime(text: string): number | null {
  if (/^@?1\d{12}$/.test(text)) return Number(text.replace('@', ''));
  return /^(?:@\d+|1\d{9})(?:\.\d+)?$/.test(text)
    ? Math.round(1000 * Number(text.replace('@', '')))
    : null;
}

function parseRelative(text: string, nowMs: number): number | null {
  if (/^now$/i.test(text)) return nowMs;
  if (parseDurationMs(text) > 0) reject(`Add "ago" to a duration, as in "${text} ago".`);
  const duration = (/^(.+) ago$/i.exec(text) ?? /^(?:now ?)?-(.+)$/i.exec(text))?.[1];
  if (duration === undefined) return null;
  if (/month|year|\d ?(?:mo|yr?)s?\b/i.test(duration))
    reject('Months and years vary in length. Use days, as in "30 days ago", or a date.');
  if (/^[\d.]+ ?M$/.test(duration)) reject('"M" can mean minutes or months. Use "min" or "days".');
  return nowMs - parseDurationMs(duration);
}

function parseAbsolute(text: string, nowMs: number, defaultZone?: string): number {
  const expanded = text
    .replace(COMPACT, '$1-$2-$3T$4:$5:$6')
    .replace(/^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(?!\d)/, '$1-$2-$3T$4:$5')
    .replace(/(?<=^| )(\d\d?)\.(?=\d\d ?[AP]\.?M\b)/, '$1:')
    .replace(/(?<=[+-]\d{4}) \(.*\)$/, '')
    .replace(
      /(?<=^| )12:00 (?=NOON|MIDDAY|MIDNIGHT)|(?<=(?:^|\d{4},? |-\d\d |DAY |AT ))12 (?=NOON|MIDDAY|MIDNIGHT)/,
      '',
    )
    .replace(/\b(?:NOON|MIDDAY)\b/, '12:00')
    // As in ISO 8601, midnight is the start of its date.
    .replace(/\bMIDNIGHT\b/, '00:00');
  const clock = CLOCK.exec(expanded) ?? reject(`The time of day is missing. ${EXPECTED}`);
  const words = expanded
    .replace(CLOCK, ' ')
    .replace(/\b(UTC|GMT) (?=[+-])/, '$1')
    .split(/[ ,()[\]]+/)
    .filter((word) => !/^(?:|AT|ON|OF|TIME)$/.test(word));
  const weekday = words.find((word) => indexOfName(WEEKDAYS, word) >= 0);
  const rest = words.filter((word) => word !== weekday);
  const zones = rest.filter(
    (word) => ZONE.test(word) && indexOfName(MONTHS, word) < 0 && !word.endsWith('DAY'),
  );
  const date = rest.filter((word) => !zones.includes(word)).join(' ');
  const daysAgo = ['TODAY', 'YESTERDAY'].indexOf(date);
  const givenDayMs = daysAgo < 0 ? parseDate(date) : null;
  if (zones.length === 0) zones.push(defaultZone ?? reject(`Add a time zone: ${ZONE_FORMS}.`));
  const timeOfDayMs = parseClock(clock);
  const [times, ...others] = zones.map((name) => {
    const zone = parseTimeZone(name, givenDayMs === null ? nowMs : givenDayMs + timeOfDayMs);
    const dayMs = givenDayMs ?? (Math.floor((nowMs + zone(nowMs)) / DAY_MS) - daysAgo) * DAY_MS;
    if (weekday !== undefined && indexOfName(WEEKDAYS, weekday) !== new Date(dayMs).getUTCDay())
      reject('The day of the week does not match the date. Correct one of them.');
    return timesOfClock(dayMs + timeOfDayMs, zone);
  });
  const agreed = times!.filter((timeMs) => others.every((other) => other.includes(timeMs)));
  if (agreed.length === 1) return agreed[0]!;
  return reject(
    others.length > 0
      ? `The time zones ${zones.join(' and ')} differ at that time. Keep only one.`
      : 'Daylight saving time skips or repeats that local time. Use an offset such as "+01:00" instead.',
  );
}

/** Finds the name of a month or a day, which may be abbreviated. */
function indexOfName(names: readonly string[], word: string): number {
  const prefix = word.replace(/\.$/, '');
  return prefix.length < 3 ? -1 : names.findIndex((name) => name.startsWith(prefix));
}

/** Returns the milliseconds since midnight. */
function parseClock([
  ,
  hour,
  minute = '0',
  second = '0',
  fraction = '',
  half,
]: RegExpExecArray): number {
  if (Number(hour) > (half === undefined ? 23 : 12) || Number(minute) > 59 || Number(second) > 59)
    reject('That time of day does not exist.');
  const hours = half === undefined ? Number(hour) : (Number(hour) % 12) + (half === 'P' ? 12 : 0);
  return Date.UTC(
    1970,
    0,
    1,
    hours,
    Number(minute),
    Number(second),
    Number(fraction.padEnd(3, '0').slice(0, 3)),
  );
}

/** Returns the Unix time at which a date starts in UTC. */
function parseDate(text: string): number {
  if (text === '') reject(`The date is missing. ${EXPECTED}`);
  const parts = text.replace(/(?<=\d)(?:ST|ND|RD|TH)\b/, '').split(/[ ./-]+/);
  const year =
    parts.find((part) => /^\d{4}$/.test(part)) ??
    reject(`The date needs a year with four digits. ${EXPECTED}`);
  const numbers = parts.filter((part) => /^\d\d?$/.test(part)).map(Number);
  const months = parts.map((part) => indexOfName(MONTHS, part) + 1).filter((month) => month > 0);
  const [first, second] = [...months, ...numbers];
  if (parts.length !== 3 || numbers.length === 0 || first === undefined || second === undefined)
    reject(EXPECTED);
  const isMonthFirst = months.length > 0 || parts[0] === year || second > 12;
  if (!isMonthFirst && first <= 12 && first !== second)
    reject(
      `"${text}" is ambiguous, because either the day or the month may come first. Write it as YYYY-MM-DD.`,
    );
  const [month, day] = isMonthFirst ? [first, second] : [second, first];
  const date = new Date(0);
  date.setUTCFullYear(Number(year), month - 1, day);
  // `Date` would turn February 30 into a day in March.
  return date.getUTCMonth() === month - 1 ? date.getTime() : reject('That date does not exist.');
}
