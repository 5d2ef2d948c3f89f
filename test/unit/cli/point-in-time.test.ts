/** `--at` accepts only texts that stand for exactly one point in time. */
import test from 'ava';
import { parsePointInTime } from '../../../lib/terminal/point-in-time.ts';

test('ISO 8601 times with an offset, names of backups and durations are accepted', (t) => {
  const nowMs = Date.parse('2026-03-01T11:00Z');
  for (const text of [
    '2026-03-01T09:30:00.000Z',
    '2026-03-01 09:30 utc',
    '2026-03-01 15:00:00 +0530',
    '2026-03-01T04:30-05:00',
    '2026-03-01 10:30:00,000001+01',
    '2026-03-01T09-30-00Z',
    '20260301T093000Z',
    '20260301T0430-0500',
    '1h30m ago',
  ])
    t.is(parsePointInTime(text, nowMs).toISOString(), '2026-03-01T09:30:00.000Z', text);
  t.is(
    parsePointInTime('backups/2026-03-01T09-30-00.25Z/').toISOString(),
    '2026-03-01T09:30:00.250Z',
  );
});

test('other times are rejected with the accepted forms', (t) => {
  for (const text of [
    '',
    '2026-03-01',
    '2026-03-01 09:30',
    '2026-03-01 09:30 Europe/Berlin',
    '03/01/2026 09:30Z',
    '2026-02-30 09:30Z',
    '2026-03-01 25:00Z',
    '2026-03-01 09:30+99',
    '1772357400',
    '90m',
    '5 ago',
    '1M ago',
    '1 month ago',
  ])
    t.throws(() => parsePointInTime(text), { message: /ISO 8601.*backup.*"90m ago"/ }, text);
});
