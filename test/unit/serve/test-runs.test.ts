/** When the server of `ringlet/testing` is reset between tests. */
import test from 'ava';
import { TestRuns } from '../../../lib/testing/setup/test-runs.ts';

function record() {
  const calls: string[] = [];
  const note = (name: string) => async () => {
    calls.push(name);
  };
  return { calls, runs: new TestRuns({ heal: note('heal'), reset: note('reset') }) };
}

test('the server is reset once for a test with subtests, when that test ends', async (t) => {
  const { calls, runs } = record();
  await runs.begin('order');
  for (const part of ['placed', 'found']) {
    await runs.begin(part);
    await runs.end(part);
  }
  t.deepEqual(calls, []);
  await runs.end('order');
  t.deepEqual(calls, ['reset']);
  // Vitest may call the hooks of a test twice.
  await runs.end('order');
  t.deepEqual(calls, ['reset']);
});

test('the test server is reset after all concurrent tests end and before the next one begins', async (t) => {
  const { promise, resolve } = Promise.withResolvers<void>();
  const events: string[] = [];
  const reset = async () => {
    await promise;
    events.push('emptied');
  };
  const runs = new TestRuns({ heal: reset, reset });
  await Promise.all([runs.begin('a'), runs.begin('b')]);
  await runs.end('a');
  const ended = runs.end('b');
  const begun = runs.begin('c').then(() => events.push('c begins'));
  resolve();
  await Promise.all([ended, begun]);
  t.deepEqual(events, ['emptied', 'c begins']);
});

test('a failed reset fails the test that has just ended', async (t) => {
  const reset = () => Promise.reject(new Error('no node'));
  const runs = new TestRuns({ heal: reset, reset });
  await runs.begin('a');
  await t.throwsAsync(runs.end('a'), { message: 'no node' });
  await t.notThrowsAsync(runs.begin('b'));
});

test('with keepsItems, the test server is reset only at the end of the test file', async (t) => {
  const { calls, runs } = record();
  runs.keepsItems = true;
  await runs.begin('a');
  await runs.end('a');
  t.deepEqual(calls, ['heal']);
  await runs.endFile();
  await runs.endFile();
  t.deepEqual(calls, ['heal', 'reset']);
  await runs.begin('b');
  await runs.end('b');
  t.deepEqual(calls, ['heal', 'reset', 'reset']);
});
