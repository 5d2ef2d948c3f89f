/** `--at` accepts only texts that stand for exactly one point in time. */
import { parsePointInTime } from '../../../lib/terminal/point-in-time.ts';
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
    '1 hour 30 minutes ago',
  ])
    t.is(parsePointInTime(text, nowMs).toISOString(), '2026-03-01T09:30:00.000Z', text);
});

test('ambiguous and impossible times are rejected', (t) => {
  t.throws(() => parsePointInTime('2026-03-01 09:30'), { message: /Add a time zone/ });
  for (const text of ['', '2026-03-01', '09:30', '5 ago', '2026-03-01 09:30 CST'])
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
