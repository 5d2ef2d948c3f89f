/** Converts between clock readings and Unix time, in the time zones that users type. */
import { InvalidArgumentError } from 'commander';

/** Returns a zone's offset from UTC at a Unix time, in milliseconds. */
export type TimeZone = (atMs: number) => number;

const HOUR_MS = 3_600_000;
export const DAY_MS: number = 24 * HOUR_MS;

export const ZONE_FORMS =
  '"Z" for UTC, an offset such as "+01:00", a name such as "Europe/Berlin", or "local" for that of this machine';

/** The abbreviations that `date` prints, by their offset in hours. Some occur more than once. */
const ABBREVIATIONS: readonly (readonly [hours: number, names: string])[] = [
  [-10, 'HST'],
  [-9, 'AKST HDT'],
  [-8, 'PST AKDT'],
  [-7, 'MST PDT'],
  [-6, 'CST MDT'],
  [-5, 'EST CDT CST'],
  [-4, 'AST EDT'],
  [-3.5, 'NST'],
  [-3, 'ADT'],
  [-2.5, 'NDT'],
  [0, 'Z UT UTC GMT WET'],
  [1, 'CET WEST WAT BST IST'],
  [2, 'CEST EET CAT SAST IST'],
  [3, 'EEST EAT MSK IDT AST'],
  [5, 'PKT'],
  [5.5, 'IST'],
  [6, 'BST'],
  [7, 'WIB'],
  [8, 'AWST HKT SGT WITA CST'],
  [9, 'JST KST WIT'],
  [9.5, 'ACST'],
  [10, 'AEST'],
  [10.5, 'ACDT'],
  [11, 'AEDT'],
  [12, 'NZST'],
  [13, 'NZDT'],
];

/** The meanings in Cuba and the Philippines, which apply only on a machine in that time zone. */
const REGIONAL: Readonly<Record<string, readonly [zone: string, hours: number]>> = {
  CDT: ['America/Havana', -4],
  PST: ['Asia/Manila', 8],
};

const localZone: TimeZone = (atMs) => -60_000 * new Date(atMs).getTimezoneOffset();

/**
 * @param name An offset, an abbreviation, an IANA name or `LOCAL`, in upper case.
 * @param nearMs A time within a day of the one that is being parsed.
 * @throws {InvalidArgumentError} if the zone is unknown or ambiguous
 */
export function parseTimeZone(name: string, nearMs: number): TimeZone {
  if (name === 'LOCAL') return localZone;
  const offsetMs = parseOffsetMs(name) ?? abbreviatedOffsetMs(name, nearMs);
  if (offsetMs !== null) return () => offsetMs;
  try {
    // `Intl` also accepts some abbreviations, but guesses their meaning.
    const timeZone = name.length > 4 ? name : '';
    const format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
    return (atMs) => parseOffsetMs(format.format(atMs).split('GMT')[1]!.slice(0, 6)) ?? 0;
  } catch {
    throw new InvalidArgumentError(`The time zone "${name}" is unknown. Use ${ZONE_FORMS}.`);
  }
}

function parseOffsetMs(text: string): number | null {
  const [, sign, hours, minutes = 0] = /^(?:UTC|GMT)?([+-])(\d\d?)(?::?(\d\d))?$/.exec(text) ?? [];
  if (sign === undefined) return null;
  if (Number(hours) > 23 || Number(minutes) > 59)
    throw new InvalidArgumentError('That offset does not exist.');
  return (sign === '-' ? -60_000 : 60_000) * (60 * Number(hours) + Number(minutes));
}

/** An abbreviation with several meanings is accepted only if this machine's time zone has one of them. */
function abbreviatedOffsetMs(name: string, nearMs: number): number | null {
  const { timeZone } = new Intl.DateTimeFormat().resolvedOptions();
  const regional = REGIONAL[name];
  if (regional !== undefined && regional[0] === timeZone) return regional[1] * HOUR_MS;
  const offsets = ABBREVIATIONS.flatMap(([hours, names]) =>
    names.split(' ').includes(name) ? hours * HOUR_MS : [],
  );
  if (offsets.length <= 1) return offsets[0] ?? null;
  const offsetMs = localZone(nearMs);
  const isLocal = ['en-US', 'en-GB', 'en-IE', 'en-IN'].some((locale) =>
    new Date(nearMs).toLocaleString(locale, { timeZoneName: 'short' }).endsWith(` ${name}`),
  );
  // `Intl` has no abbreviations for China and Israel.
  if (offsets.includes(offsetMs) && (isLocal || /Shanghai|Taipei|Macau|Jerusalem/.test(timeZone)))
    return offsetMs;
  throw new InvalidArgumentError(`"${name}" stands for several time zones. Use ${ZONE_FORMS}.`);
}

/** Returns the Unix times at which a zone's clocks show a reading, which is given as if it were in UTC. */
export function timesOfClock(clockMs: number, zone: TimeZone): number[] {
  const candidates = new Set([-DAY_MS, DAY_MS].map((shiftMs) => clockMs - zone(clockMs + shiftMs)));
  return [...candidates].filter((timeMs) => timeMs + zone(timeMs) === clockMs);
}
