/** Tests that each pending RPC of a thread settles exactly once, with the correct outcome. */
import test from 'ava';
import {
  type AbandonReason,
  type CallWait,
  PendingCalls,
} from '../../../workers/transport/pending-calls.ts';

/**
 * Creates calls that are recorded instead of sent. `given` lists those that ended without a
 * response.
 */
function open() {
  const given: [id: number, error: unknown][] = [];
  const sent: number[] = [];
  const calls = new PendingCalls((id, error) => given.push([id, error]));
  const make = (changes: Partial<CallWait> = {}) => {
    // Other tests in the process can block the thread for a minute.
    const wait = {
      timeoutMs: 600_000,
      signal: null,
      errorOf: (end: AbandonReason) => new Error(end),
    };
    return calls.make<string>({ ...wait, ...changes }, (id) => sent.push(id));
  };
  return { calls, make, sent, given };
}

test('RPC: a call settles with its first response, and ignores later ones', async (t) => {
  const { calls, make, sent, given } = open();
  const [first, second] = [make(), make()];
  t.deepEqual(sent, [1, 2]);
  calls.reject(2, new Error('refused'));
  calls.resolve(2, 'late');
  calls.resolve(1, 'one');
  t.is(calls.count, 0);
  t.is(await first, 'one');
  await t.throwsAsync(second, { message: 'refused' });
  calls.close();
  t.deepEqual(given, [], 'both were answered');
});

test('RPC: a call that cannot be sent fails immediately', async (t) => {
  const { calls } = open();
  const wait: CallWait = { timeoutMs: 1, signal: null, errorOf: () => new Error('late') };
  const call = calls.make(wait, () => {
    throw new TypeError('not sendable');
  });
  await t.throwsAsync(call, { name: 'TypeError' });
  t.is(calls.count, 0);
});

test('RPC: close() fails the pending calls and rejects new ones', async (t) => {
  const { calls, make, sent, given } = open();
  const call = make();
  calls.close();
  const error = await t.throwsAsync(call, { message: 'closed' });
  t.deepEqual(given, [[1, error]]);
  await t.throwsAsync(make(), { message: 'closed' });
  t.deepEqual(sent, [1]);
});

test('RPC: progress on one call restarts the timeouts of the calls behind it', async (t) => {
  const { calls, make } = open();
  /** The start of each call's timeout, computed when it expires. */
  const begun: number[][] = [[], []];
  const ends = begun.map((times) => {
    const leftMs = (waitedMs: number) => {
      times.push(performance.now() - waitedMs);
      return 0;
    };
    return t.throwsAsync(make({ timeoutMs: 30, leftMs }), { message: 'late' });
  });
  for (const endMs = performance.now() + 20; performance.now() < endMs; );
  calls.recordProgress(1);
  await Promise.all(ends);
  const [before, after] = begun.flat();
  t.true(after! - before! >= 10, `${before} and ${after} ms`);
});

test('RPC: a timeout is extended while leftMs() reports remaining time', async (t) => {
  const { make } = open();
  const left = [1, 1, 0];
  await t.throwsAsync(make({ timeoutMs: 1, leftMs: () => left.shift()! }), { message: 'late' });
  t.deepEqual(left, []);
});
