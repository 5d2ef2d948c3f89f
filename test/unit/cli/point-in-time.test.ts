/** `--at` accepts only texts that stand for exactly one point in time. */
import fc from 'fast-check';
import { parsePointInTime } from '../../../lib/terminal/point-in-time.ts';
import '../../helpers/runner/same-cases.ts';
import test from '../../helpers/runner/serial.ts';

test('times with a zone, names of backups and durations are accepted', (t) => {
  const nowMs = Date.parse('2026-03-01T11:00Z');
  for (const text of [
    '2026-03-01T09:30:00.000Z',
    '2026-03-01 9:30 utc',
    '2026-03-01 15:00:00 +0530',
    '2026-03-01T04:30-05:00',
    '2026-03-01 10:30:00.000001+01',
    '2026-03-01T09-30-00Z',
    '1h30m ago',
    '1.5 hrs ago',
    'an hour and 30 mins ago',
    'One Hour, 30 Minutes Ago',
    'PT1H30M ago',
    'now-90m',
    '2026-03-01 10:30 Europe/Berlin',
    '2026-03-01 04:30 America/New_York',
    '2026-03-01T10:30:00+01:00[Europe/Berlin]',
    'Sun Mar  1 09:30:00 UTC 2026',
    'Sun Mar  1 10:30:00 AM CET 2026',
    'Sun 01 Mar 2026 01:30:00 AM PST',
    'Sun Mar  1 06:30:00 -03 2026',
    'Sun, 01 Mar 2026 09:30:00 GMT',
    'Sun Mar 01 2026 10:30:00 GMT+0100 (Central European Standard Time)',
    'March 1st, 2026 at 3pm UTC+5:30',
    '01/Mar/2026:09:30:00 +0000',
    '28.02.2026 23:30 HST',
    '2/28/2026, 11:30 PM -10',
    '2026/03/01 12:30 am AKST',
    '20260301T093000Z',
    '20260301T0930Z',
    '20260301T0430-0500',
    '2026-03-01 2.30pm +05',
    '2026-03-01 midnight -09:30',
    '2026-03-01 12 midnight -09:30',
    '2026-03-01 noon +02:30',
    '12:00 noon on March 1, 2026 +02:30',
    'today 9:30 UTC',
    'yesterday 23:30 -10',
    '@1772357400',
    '1772357400000',
    '1 hour 30 minutes ago',
  ])
    t.is(parsePointInTime(text, nowMs).toISOString(), '2026-03-01T09:30:00.000Z', text);
});

test('ambiguous and impossible times are rejected', (t) => {
  t.throws(() => parsePointInTime('2026-03-01 09:30'), { message: /Add a time zone/ });
  for (const text of ['', '2026-03-01', '09:30', '5 ago', '2026030109'])
    t.throws(() => parsePointInTime(text), { message: /Expected a date/ }, text);
  for (const text of ['2026-02-30 09:30Z', '2026-03-01 25:00Z', '2026-03-01 09:30+99'])
    t.throws(() => parsePointInTime(text), { message: /does not exist/ }, text);
});

test('a local time is rejected if daylight saving time skips or repeats it', (t) => {
  const { getTimezoneOffset } = Date.prototype;
  t.teardown(() => void Object.assign(Date.prototype, { getTimezoneOffset }));
  Date.prototype.getTimezoneOffset = function (this: Date) {
    return this.toJSON() >= '2026-03-29T01' && this.toJSON() < '2026-10-25T01' ? -120 : -60;
  };
  t.is(parsePointInTime('2026-03-29 03:30 local').toISOString(), '2026-03-29T01:30:00.000Z');
  for (const day of ['03-29', '10-25'])
    t.throws(() => parsePointInTime(`2026-${day} 02:30 local`), { message: /skips or repeats/ });
});

test('the error for an ambiguous time names the cause', (t) => {
  for (const [text, message] of [
    ['03/01/2026 09:30Z', /day or the month.*YYYY-MM-DD/],
    ['2026-01-01 09:30 BST', /several time zones/],
    ['2026-03-01 09:30 Europe/Berln', /is unknown/],
    ['2026-10-25 02:30 Europe/Berlin', /skips or repeats/],
    ['2026-03-01 09:30Z Europe/Berlin', /differ/],
    ['Mon Mar 1 09:30 UTC 2026', /day of the week/],
    ['1 month ago', /vary in length/],
    ['1M ago', /minutes or months/],
    ['1 week', /Add "ago"/],
  ] as const)
    t.throws(() => parsePointInTime(text), { message }, text);
});

test('printed dates are read back, and edited ones never cause an internal error', (t) => {
  const dates = fc.date({ min: new Date('1980'), max: new Date('2100'), noInvalidDate: true });
  const property = fc.property(
    dates,
    fc.nat(30),
    fc.string({ maxLength: 3 }),
    (date, at, noise) => {
      date.setUTCMilliseconds(0);
      for (const text of [date.toISOString(), date.toUTCString(), date.toString()]) {
        if (parsePointInTime(text).getTime() !== date.getTime()) throw new Error(text);
        try {
          parsePointInTime(text.slice(0, at) + noise + text.slice(at + 1)).toISOString();
        } catch (error) {
          if ((error as Error).name !== 'InvalidArgumentError') throw error;
        }
      }
    },
  );
  t.notThrows(() => fc.assert(property));
});
