/** The calls of a thread that have no answer yet: each one ends once, and for the right reason. */
import test from 'ava';
import {
  type AbandonReason,
  type CallWait,
  PendingCalls,
} from '../../../workers/transport/pending-calls.ts';

/** Calls that are only noted. `given` has those that ended without an answer. */
function open() {
  const given: [id: number, error: unknown][] = [];
  const sent: number[] = [];
  const calls = new PendingCalls((id, error) => given.push([id, error]));
  const make = (changes: Partial<CallWait> = {}) => {
    // Other tests of the process may keep the thread for a minute.
    const wait = {
      timeoutMs: 600_000,
      signal: null,
      errorOf: (end: AbandonReason) => new Error(end),
    };
    return calls.make<string>({ ...wait, ...changes }, (id) => sent.push(id));
  };
  return { calls, make, sent, given };
}

test('a call ends with the first answer to it, and no other', async (t) => {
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

test('a call that cannot be sent does not wait', async (t) => {
  const { calls } = open();
  const wait: CallWait = { timeoutMs: 1, signal: null, errorOf: () => new Error('late') };
  const call = calls.make(wait, () => {
    throw new TypeError('not sendable');
  });
  await t.throwsAsync(call, { name: 'TypeError' });
  t.is(calls.count, 0);
});

test('a closed list ends its calls, and sends no others', async (t) => {
  const { calls, make, sent, given } = open();
  const call = make();
  calls.close();
  const error = await t.throwsAsync(call, { message: 'closed' });
  t.deepEqual(given, [[1, error]]);
  await t.throwsAsync(make(), { message: 'closed' });
  t.deepEqual(sent, [1]);
});

test('progress gives the calls after the answered one their time anew', async (t) => {
  const { calls, make } = open();
  /** When the time of each call began, as its end tells. */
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

test('a deadline is put off as long as time is left', async (t) => {
  const { make } = open();
  const left = [1, 1, 0];
  await t.throwsAsync(make({ timeoutMs: 1, leftMs: () => left.shift()! }), { message: 'late' });
  t.deepEqual(left, []);
});
