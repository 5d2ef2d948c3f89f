/** Tests which findings the entries of a `ringlet try` baseline accept. */
import test from 'ava';
import {
  entryOf,
  matchBaseline,
  parseBaseline,
} from '../../../lib/testing/try/findings/baseline.ts';
import type { Finding } from '../../../lib/testing/try/findings/finding.ts';

function findingOf(severity: string, functionName: string | null = 'list'): Finding {
  const source = functionName === null ? null : { functionName, text: 'await db.scan(all);' };
  const site = { fault: 'small-pages', request: 'Scan users', place: 'src/users.ts:4' };
  return { ...site, severity, source } as Finding;
}

function accepts(accepted: Finding, found: Finding): boolean {
  return matchBaseline([entryOf(accepted)], [found]).accepted.has(found);
}

test('ringlet try: a baseline entry does not suppress a finding that has become more severe', (t) => {
  t.false(accepts(findingOf('note'), findingOf('error')));
  t.true(accepts(findingOf('error'), findingOf('warning')));
});

test('ringlet try: a baseline entry matches only the same function, unless the source is unreadable', (t) => {
  t.false(accepts(findingOf('error'), findingOf('error', 'count')));
  t.true(accepts(findingOf('error'), findingOf('error', null)));
});

test('ringlet try: a baseline accepts Windows paths and rejects unknown fault names', (t) => {
  const parse = (change: object) => {
    const accepted = [{ ...entryOf(findingOf('error')), ...change }];
    return parseBaseline(JSON.stringify({ version: 1, accepted }), 'baseline.json');
  };
  t.like(parse({ file: 'src\\users.ts' }), [{ file: 'src/users.ts' }]);
  t.throws(() => parse({ fault: 'small-page' }), { message: /unknown fault .*small-page/ });
});
