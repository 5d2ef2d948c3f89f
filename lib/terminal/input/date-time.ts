/** Parses the dates of logs and spreadsheets. `Date.parse` is not used, because it guesses. */
import { readDate } from '../../core/base/dates.ts';

const MONTHS =
  'JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER'.split(
    ' ',
  );
const WEEKDAY = /\b(?:MON|TUE|WED|THU|FRI|SAT|SUN)[A-Z]*/;
const CLOCK =
  /(?:^|[ :T])(\d\d?):(\d\d)(?: ?([AP])\.?M\.?)?(?: ?(?:Z|UTC|GMT))?(?: ?([+-]\d\d)(?::?(\d\d))?)?/;

/**
 * Parses a date with hours and minutes, such as `2026-3-1 2:30 PM` or `01/Mar/2026:14:30 +0100`. The date
 * has a month's name, or starts with its year. A time without an offset is in UTC.
 * @returns the Unix time in milliseconds, or `null` if the text is invalid
 */
export function readDateTime(text: string): number | null {
  const upper = text.toUpperCase().replace(/\s+/g, ' ');
  const [clock, hour, minute, half, offsetHours = '+00', offsetMinutes = '00'] =
    CLOCK.exec(upper) ?? [];
  if (clock === undefined || (half !== undefined && Number(hour) > 12)) return null;
  const hours = half === undefined ? Number(hour) : (Number(hour) % 12) + (half === 'P' ? 12 : 0);
  const day = readDay(upper.replace(clock, ' '));
  const date = readDate(`${day}T${pad(hours)}:${minute}:00${offsetHours}:${offsetMinutes}`);
  return date === null ? null : Date.parse(date);
}

/** Returns a date as YYYY-MM-DD without validating it, or `null` if it does not have three parts. */
function readDay(text: string): string | null {
  const parts = text.replace(WEEKDAY, '').match(/[^ ,./-]+/g) ?? [];
  if (parts.length !== 3) return null;
  const name = parts.find((part) => /^[A-Z]{3,}$/.test(part));
  if (name === undefined) return parts.map(pad).join('-');
  const month = MONTHS.findIndex((one) => one.startsWith(name)) + 1;
  const numbers = parts.filter((part) => part !== name);
  const [year, day] = /^\d{4}$/.test(numbers[0]!) ? numbers : numbers.toReversed();
  return `${year}-${pad(month)}-${pad(day?.replace(/(?:ST|ND|RD|TH)$/, '') ?? '')}`;
}

function pad(part: string | number): string {
  return String(part).padStart(2, '0');
}
