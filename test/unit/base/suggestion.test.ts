/** "Did you mean" finds misspellings, reordered words and the names that other libraries use. */
import test from 'ava';
import { suggestion } from '../../../lib/core/base/suggestion.ts';

const known = [
  'attemptsMax',
  'retryMs',
  'dueMs',
  'delayMs',
  'valueBytesMax',
  'replication',
  'move',
  '--page',
  '--stale-reads',
  'lockTimeoutMs',
];

const cases = [
  ['a misspelling', 'replicaton', 'replication'],
  ['reordered words', 'maxAttempts', 'attemptsMax'],
  ['reordered words', 'maxValueBytes', 'valueBytesMax'],
  ['reordered words', '--reads-stale', '--stale-reads'],
  ['another case style', 'max_attempts', 'attemptsMax'],
  ["another library's name", 'backoff', 'retryMs'],
  ["another library's name", 'runAt', 'dueMs'],
  ["another library's name", 'consistency', 'replication'],
  ["another library's name", 'migrate', 'move'],
  ["another library's name", '--ui', '--page'],
  ['a part of a name', 'lock', 'lockTimeoutMs'],
] as const;

for (const [kind, given, intended] of cases) {
  test(`"Did you mean" handles ${kind}: ${given} suggests ${intended}`, (t) => {
    const unit = intended.endsWith('Ms') ? ' Its value is in milliseconds.' : '';
    t.is(suggestion(given, known), `Did you mean \`${intended}\`?${unit}`);
  });
}

test('"Did you mean" breaks a tie in favor of one omitted letter, but not of any longer name', (t) => {
  t.is(suggestion('sed', ['set', 'seed']), 'Did you mean `seed`?');
  t.is(suggestion('remove', ['move', 'recover']), 'Did you mean `move`?');
});

test('"Did you mean" suggests nothing unless a valid name clearly matches', (t) => {
  t.is(suggestion('backoff', ['dueMs']), '');
  t.is(suggestion('quorum', ['n', 'r', 'w']), '', 'either quorum could be meant');
  for (const name of ['banana', '', '__proto__', 'constructor', 'x'.repeat(100_000), 5, null]) {
    t.is(suggestion(name, known), '');
  }
});
