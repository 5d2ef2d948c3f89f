/** Tests retries: which errors are retried, the backoff, and which error is finally thrown. */
import test from 'ava';
import { type RetrySettings, retry } from '../../../lib/client/retry.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { type ErrorCode, RingletError } from '../../../lib/core/errors.ts';

const busy = (definite = true) => new RingletError('RINGLET_TIMEOUT', 'busy', { definite });

interface Script extends Partial<RetrySettings> {
  /** Results of the attempts. The last one repeats. */
  readonly outcomes: readonly unknown[];
  /** How long each takes. */
  readonly attemptMs?: number;
}

/** Runs `retry` with a clock that only the attempts and pauses move. */
async function play({ outcomes, attemptMs = 0, ...settings }: Script) {
  const timeouts: number[] = [];
  const waits: number[] = [];
  const time = {
    nowMs: 0,
    wallMs: 0,
    sleep: async (durationMs: number) => {
      waits.push(durationMs);
      time.nowMs += durationMs;
    },
  };
  const attempt = async (timeoutMs: number) => {
    const outcome = outcomes[Math.min(timeouts.length, outcomes.length - 1)];
    timeouts.push(timeoutMs);
    time.nowMs += attemptMs;
    if (outcome instanceof Error) throw outcome;
    return outcome;
  };
  const defaults = { retries: 1000, idempotent: false, timeoutMs: 5000, signal: null };
  const random = new Prng(7);
  const result = await retry({ time, random }, { ...defaults, ...settings }, attempt).catch(
    (error: unknown) => error,
  );
  return { result, timeouts, waits, endMs: time.nowMs };
}

test('transient errors are retried until an attempt succeeds', async (t) => {
  const { result, waits } = await play({ outcomes: [busy(), busy(), busy(), 'done'] });
  t.is(result, 'done');
  t.is(waits.length, 3);
});

test('the number of retries does not exceed the retries option', async (t) => {
  const error = busy();
  for (const retries of [0, 1, 5]) {
    const { result, timeouts, waits } = await play({ outcomes: [error], retries });
    t.is(result, error);
    t.is(timeouts.length, retries + 1);
    t.is(waits.length, retries);
  }
});

test('all retry attempts share a budget of twice the request timeout', async (t) => {
  const { endMs, timeouts } = await play({ outcomes: [busy()], timeoutMs: 1000, attemptMs: 300 });
  t.true(endMs <= 2000 + 300, `${endMs}`);
  t.is(timeouts[0], 1000);
  t.true(timeouts.at(-1)! < 500);
  t.deepEqual(
    timeouts,
    timeouts.toSorted((a, b) => b - a),
  );
});

test('retry backoff is jittered and grows up to one second', async (t) => {
  const { waits } = await play({ outcomes: [busy()], retries: 200, timeoutMs: 1e6 });
  t.true(waits[0]! <= 10 && waits[1]! <= 20 && waits[2]! <= 40);
  t.true(Math.max(...waits) <= 1000 && Math.max(...waits) > 900);
  t.is(new Set(waits).size, waits.length);
});

const lasting: readonly ErrorCode[] = [
  'RINGLET_CLOSED',
  'RINGLET_CONFLICT',
  'RINGLET_DISK_FULL',
  'RINGLET_VALUE_TYPE',
  'RINGLET_ABORTED',
];

test('permanent errors are not retried', async (t) => {
  const lastingErrors = lasting.map((code) => new RingletError(code, 'no', { definite: true }));
  for (const error of [...lastingErrors, new RangeError('sold out')]) {
    const { result, timeouts } = await play({ outcomes: [error, 'done'] });
    t.is(result, error);
    t.is(timeouts.length, 1);
  }
});

test('an indefinite failure is retried only if the operation is idempotent', async (t) => {
  const unsure = busy(false);
  t.is((await play({ outcomes: [unsure, 'done'] })).result, unsure);
  t.is((await play({ outcomes: [unsure, 'done'], idempotent: true })).result, 'done');
});

test('retries report an earlier unknown outcome even if the last attempt definitely failed', async (t) => {
  const unsure = busy(false);
  const refused = new RingletError('RINGLET_DISK_FULL', 'no');
  for (const last of [busy(), refused]) {
    const { result } = await play({ outcomes: [unsure, last], idempotent: true, retries: 3 });
    t.is(result, unsure);
  }
});

test('an abort interrupts the retry backoff', async (t) => {
  const controller = new AbortController();
  const { signal } = controller;
  const aborted = new RingletError('RINGLET_ABORTED', 'aborted', { definite: true });
  const never = new Promise<void>(() => {});
  const time = { nowMs: 0, wallMs: 0, sleep: () => never };
  const settings = { retries: 9, idempotent: false, timeoutMs: 5000, signal };
  const request = retry({ time, random: new Prng(7) }, settings, async () => {
    throw signal.aborted ? aborted : busy();
  });
  setImmediate(() => controller.abort());
  t.is(await t.throwsAsync(request), aborted);
});
