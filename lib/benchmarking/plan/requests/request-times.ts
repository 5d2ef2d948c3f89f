/**
 * Converts the times of recorded requests, which are numbers or dates, to offsets from the first.
 * Seconds and nanoseconds are kept apart, because a double cannot hold a Unix time in nanoseconds.
 *
 * Invariant: offsets never decrease, and a time with two readings is accepted only if both give the
 * same offset.
 */
import { normalizeName } from '../../../terminal/input/csv-table.ts';
import { readDateTime } from '../../../terminal/input/date-time.ts';
import { type DecimalMark, isAbbreviated, splitDecimal } from '../../../terminal/input/decimals.ts';

/** A time, or the reason why a text is not one, worded to follow `the time "x"`. */
type Reading = readonly [seconds: number, nanoseconds: number] | string;

const UNIT_NAMES = [
  's sec secs seconds',
  'ms msec milli millis milliseconds',
  'us μs usec micro micros microseconds',
  'ns nsec nano nanos nanoseconds',
];

/** The number of decimal places of a second that each unit stands for. */
export const UNITS: ReadonlyMap<string, number> = new Map(
  UNIT_NAMES.flatMap((names, index) => names.split(' ').map((name) => [name, 3 * index] as const)),
);

/** Matches the normalized names of a time column, and captures the unit. */
export const TIME_HEADER: RegExp = new RegExp(
  `^(?:timestamp|time|ts|optime|datetime)(?:in)?(?:utc|(${[...UNITS.keys()].join('|')}))?$`,
);

const SECONDS = /(?<=(?<![\d:+-])\d\d?:\d\d|\d{4}:\d\d:\d\d):([0-5]\d)(?:[.,](\d+))?(?![\d:])/;
const DAY_AND_MONTH = /(?<![\d./-])(\d\d?)([./-])(\d\d?)\2(\d{4})/;
const ISO_ADVICE = 'Write dates as in 2026-03-01 14:30:05';

export class RequestTimes {
  /** The offset of the latest time in milliseconds. */
  lastMs = 0;
  areWholeSeconds = true;
  areWholeMinutes = true;
  /** The number of times that were earlier than their predecessor, and took its offset. */
  adjustedCount = 0;
  /** The unit that the size of the first time implied, unless it is seconds. */
  inferredUnit: string | null = null;
  private places: number | undefined;
  private readonly hasUnit: boolean;
  private readonly mark: DecimalMark | null;
  private first: readonly [number, number] | null = null;
  private latest: { text: string | null; reading: Reading } = { text: null, reading: '' };
  private minute: { text: string; seconds: number } | null = null;
  /** The orders of day and month that fit all dates so far, with the first minute in that order. */
  private orders: { readonly format: string; firstMs?: number }[] = [
    { format: '$4-$1-$3' },
    { format: '$4-$3-$1' },
  ];

  /** @param unit The unit of `--columns`, which overrides the one in the column's header. */
  constructor(unit: string | undefined, header: string, mark: DecimalMark | null) {
    const words = header.split(/\P{L}+|(?<=\p{Ll})(?=\p{Lu})/u);
    const names = [unit ?? '', TIME_HEADER.exec(normalizeName(header))?.[1] ?? '', ...words];
    this.places = names
      .map((name) => UNITS.get(normalizeName(name)))
      .find((places) => places !== undefined);
    this.hasUnit = this.places !== undefined;
    this.mark = mark;
  }

  /** True if the times look like the days since 1900 with which spreadsheets store this century's dates. */
  get mayBeDays(): boolean {
    const isRecent = this.first !== null && this.first[0] > 36_525 && this.first[0] < 55_000;
    return (
      isRecent &&
      !this.hasUnit &&
      this.minute === null &&
      !this.areWholeSeconds &&
      this.lastMs < 31_000
    );
  }

  /** Returns the offset of the next row in milliseconds, or the reason why its time is invalid. */
  next(text: string): number | string {
    if (text !== this.latest.text) {
      const isDate = /:|\d[/-]\d/.test(text);
      this.latest = { text, reading: isDate ? this.readDate(text) : this.readNumber(text) };
    }
    const { reading } = this.latest;
    if (typeof reading === 'string') return reading;
    this.first ??= reading;
    this.areWholeSeconds &&= reading[1] === 0;
    this.areWholeMinutes &&= reading[1] === 0 && reading[0] % 60 === 0;
    const atMs = ((reading[0] - this.first[0]) * 1e9 + (reading[1] - this.first[1])) / 1e6;
    if (Math.round((this.lastMs - atMs) * 1000) > 1e6) {
      return 'is more than a second earlier than that of the row before it. Sort the file by time';
    }
    if (atMs < this.lastMs) this.adjustedCount += 1;
    else this.lastMs = atMs;
    return this.lastMs;
  }

  private readNumber(text: string): Reading {
    if (this.minute !== null) return 'is not a date, unlike the earlier times';
    if (isAbbreviated(text))
      return 'may have been rounded by a spreadsheet. Save the times with all their digits';
    const parts = splitDecimal(text, this.mark);
    if (parts === 'ambiguous')
      return 'is ambiguous. Write it with a decimal point and no thousands separator, in a comma-separated file';
    if (typeof parts === 'string') return 'is neither a number nor a date';
    if (parts.isNegative) return 'is negative';
    const { whole, fraction } = parts;
    if (this.places === undefined) {
      // A Unix time between the years 2001 and 2096 has ten digits of seconds.
      this.places = /^[1-3]\d{9}(?:\d{3}){1,3}$/.test(whole) ? whole.length - 10 : 0;
      if (this.places > 0) this.inferredUnit = UNIT_NAMES[this.places / 3]!.split(' ').at(-1)!;
    }
    const digits = whole.padStart(this.places + 1, '0');
    const point = digits.length - this.places;
    if (point > 10)
      return 'is too large for its unit. Add unit=ms, unit=us or unit=ns to --columns';
    const nanoseconds = nanosecondsOf(digits.slice(point) + fraction);
    return [Number(digits.slice(0, point)) + Math.floor(nanoseconds / 1e9), nanoseconds % 1e9];
  }

  private readDate(text: string): Reading {
    if (this.first !== null && this.minute === null)
      return 'is not a number, unlike the earlier times';
    const match = SECONDS.exec(text);
    if (match === null)
      return `lacks hours, minutes or seconds, which a spreadsheet may have dropped. ${ISO_ADVICE}`;
    // Parsing a date is slow, so it is done once for each minute.
    const minuteText = text
      .replace(SECONDS, '')
      .replace(/^(?=[\d:]+\s?(?:[AP]M|Z)?$)/i, '1970-01-01 ');
    if (minuteText !== this.minute?.text) {
      const minuteMs = this.readMinute(minuteText);
      if (typeof minuteMs === 'string') return minuteMs;
      this.minute = { text: minuteText, seconds: minuteMs / 1000 };
    }
    return [this.minute.seconds + Number(match[1]), nanosecondsOf(match[2] ?? '')];
  }

  /** Returns the milliseconds since the first minute, or the reason why the date is invalid. */
  private readMinute(text: string): number | string {
    const offsets = new Set<number>();
    this.orders = this.orders.filter((order) => {
      const timeMs = readDateTime(text.replace(DAY_AND_MONTH, order.format));
      if (timeMs === null) return false;
      order.firstMs ??= timeMs;
      offsets.add(timeMs - order.firstMs);
      return true;
    });
    if (offsets.size > 1)
      return `is ambiguous, because either the day or the month may come first. ${ISO_ADVICE}`;
    return (
      [...offsets][0] ??
      `is not a valid date. ${ISO_ADVICE}, in UTC or with an offset such as +01:00`
    );
  }
}

/** Rounds the decimal places of a second, which removes floating-point noise such as 0.30000000000000004. */
function nanosecondsOf(fraction: string): number {
  return Math.round(Number(`0.${fraction}`) * 1e9);
}
