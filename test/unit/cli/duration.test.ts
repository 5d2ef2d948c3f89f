/** Options, the REPL and timelines accept the same forms of a duration. */
import test from 'ava';
import { parseSlo } from '../../../lib/benchmarking/options/objective.ts';
import { readTimeline } from '../../../lib/benchmarking/plan/events.ts';
import { durationMs, durationSeconds, parseDurationMs } from '../../../lib/terminal/duration.ts';
import { parseSettings } from '../../../lib/terminal/settings.ts';

test('command-line options, SLOs, timelines and the REPL parse durations identically', async (t) => {
  for (const text of [
    '90s',
    '90 s',
    '90S',
    '1.5m',
    '1m30s',
    '1m 30s',
    '.025h',
    '90000ms',
    '89s1000000µs',
  ]) {
    t.is(durationMs('1s', '1d')(text), 90_000, text);
    t.is(durationSeconds('1s', '1d')(text), 90, text);
    t.like(parseSlo(`p99<${text}`), [{ limitMs: 90_000 }], text);
    t.like(await readTimeline({ at: [`${text} kill b`] }), [{ atSeconds: 90, command: 'kill b' }]);
    t.deepEqual(parseSettings(`latencyMs=${text.replace(' ', '')}`), { latencyMs: 90_000 });
  }
});

test('a duration without a unit uses the default unit of its option', (t) => {
  t.is(durationSeconds('0s', '1d')('1.1'), 1.1);
  t.is(durationMs('0s', '1d', 'ms')('1e3'), 1000);
  t.is(durationMs('0s', '1d')('0'), 0);
  t.throws(() => durationMs('0s', '1d')('5'), { message: /with its unit/ });
  t.deepEqual(parseSettings('latencyMs=40 rack=1m'), { latencyMs: 40, rack: '1m' });
});

test('malformed and out-of-range durations are rejected', (t) => {
  for (const text of [
    '',
    ' ',
    's',
    '-1',
    '-1s',
    '1m30',
    '1m30m',
    '30s1m',
    '1M',
    '1,5s',
    '1sx',
    '1 min',
  ]) {
    t.is(parseDurationMs(text, 's'), Number.NaN, text);
  }
  for (const text of ['999ms', '1m1ms', 'Infinity']) {
    t.throws(() => durationSeconds('1s', '1m')(text), { message: /at least 1s and at most 1m/ });
  }
});
