/** Tests which findings the entries of a `ringlet try` baseline accept. */
import test from 'ava';
import { entryOf, matchBaseline, parseBaseline } from '../../../lib/try/findings/baseline.ts';
import type { Finding } from '../../../lib/try/findings/finding.ts';

function findingOf(severity: string, functionName: string | null = 'list'): Finding {
  const source = functionName === null ? null : { functionName, text: 'await db.scan(all);' };
  const site = { fault: 'small-pages', request: 'Scan users', place: 'src/users.ts:4' };
  return { ...site, severity, source } as Finding;
}

function accepts(accepted: Finding, found: Finding): boolean {
  return matchBaseline([entryOf(accepted)], [found]).accepted.has(found);
}

test('an entry does not accept a finding that has become more severe', (t) => {
  t.false(accepts(findingOf('note'), findingOf('error')));
  t.true(accepts(findingOf('error'), findingOf('warning')));
});

test('an entry needs the same function, unless the source cannot be read', (t) => {
  t.false(accepts(findingOf('error'), findingOf('error', 'count')));
  t.true(accepts(findingOf('error'), findingOf('error', null)));
});

test('an entry may have a Windows path, but no unknown fault', (t) => {
  const parse = (change: object) => {
    const accepted = [{ ...entryOf(findingOf('error')), ...change }];
    return parseBaseline(JSON.stringify({ version: 1, accepted }), 'baseline.json');
  };
  t.like(parse({ file: 'src\\users.ts' }), [{ file: 'src/users.ts' }]);
  t.throws(() => parse({ fault: 'small-page' }), { message: /unknown fault .*small-page/ });
});
