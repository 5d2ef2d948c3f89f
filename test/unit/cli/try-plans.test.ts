/** The plans of `ringlet try`, and its summary of untested faults. */
import test from 'ava';
import { plansOf } from '../../../lib/testing/try/plans.ts';
import { linesOfInjected } from '../../../lib/testing/try/reports/console.ts';
import type { Run } from '../../../lib/testing/try/run.ts';

test('ringlet try throttles at most 20% of requests, so that tests do not time out', (t) => {
  const shares = plansOf(null, 1, 100).map(({ faults }) => faults.throttled ?? 0);
  t.is(Math.max(...shares), 0.2);
  t.true(shares.filter((share) => share > 0).length > 50);
});

test('ringlet try recommends --only just for faults that could affect a recorded request', (t) => {
  const recommended = (request: string) => {
    const faultFree = { asked: [{ request }] } as unknown as Run;
    const outcome = { wanted: plansOf(null, 1, 0), results: [], faultFree, isComplete: true };
    const lines = linesOfInjected(outcome, false);
    return /--only (\S+)\.$/.exec(lines.at(-1)!)?.[1];
  };
  t.is(recommended('PutItem orders'), undefined);
  t.is(recommended('GetItem orders'), 'stale-reads');
  t.is(recommended('Query orders'), 'stale-reads');
  t.is(recommended('Query orders/byState'), 'late-indexes,stale-reads');
  t.is(recommended('ExecuteStatement SELECT'), 'late-indexes,stale-reads');
});
