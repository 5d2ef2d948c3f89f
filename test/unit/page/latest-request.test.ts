/** A part of the web UI shows only the outcome of its latest request. */
import test from 'ava';
import { LatestRequest } from '../../../lib/local-cluster/web-ui/browser/latest-request.ts';

test('web UI: a replaced or canceled request reports neither its result nor its error', async (t) => {
  const latest = new LatestRequest();
  const reported: unknown[] = [];
  const report = (outcome: unknown): void => void reported.push(outcome);
  const run = (response: Promise<string>): Promise<boolean> => latest.run(response, report, report);
  const responses = [Promise.resolve('old'), Promise.reject('old error'), Promise.resolve('new')];
  t.deepEqual(await Promise.all(responses.map(run)), [false, false, true]);
  const canceled = run(Promise.resolve('canceled'));
  t.true(latest.isPending);
  latest.cancel();
  t.false(await canceled);
  await run(Promise.reject('error'));
  t.false(latest.isPending);
  t.deepEqual(reported, ['new', 'error']);
});
