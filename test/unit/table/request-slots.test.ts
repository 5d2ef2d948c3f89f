/**
 * Tests that a store limits its requests in flight, and that each request releases its slot
 * whatever its outcome.
 */
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { TableRequests } from '../../../lib/dynamodb/maps/table-requests.ts';
import { hostTime } from '../../../workers/system/host-time.ts';

const SLOT_COUNT = 48;
const HOUR_MS = 3_600_000;

/** Sends requests through a client that responds only when the test says so. */
function openRequests(t: ExecutionContext) {
  const inFlight: PromiseWithResolvers<object>[] = [];
  const send = () => {
    inFlight.push(Promise.withResolvers());
    return inFlight.at(-1)!.promise;
  };
  const requests = new TableRequests('shop', { send }, new Prng(1));
  t.teardown(() => requests.close());
  const read = (timeoutMs = HOUR_MS, signal: AbortSignal | null = null) => {
    const call = { operation: 'get', endMs: hostTime.nowMs + timeoutMs, signal };
    const reading = requests.read({ middlewareStack: { add() {} } }, call);
    reading.catch(() => {});
    return reading;
  };
  const start = async (count: number) => {
    for (let at = 0; at < count; at++) void read();
    await setImmediate();
  };
  /** Completes all requests, and returns how many can then be in flight together. */
  const countSlots = async () => {
    for (const { resolve } of inFlight.splice(0)) resolve({});
    await setImmediate();
    await start(2 * SLOT_COUNT);
    return inFlight.length;
  };
  return { inFlight, read, start, countSlots };
}

test('backpressure: a table request that times out in the queue reports the cause, and leaks no slot', async (t) => {
  const { read, start, countSlots } = openRequests(t);
  await start(SLOT_COUNT);
  const error = await t.throwsAsync(read(20), {
    message: /before the request was sent, because 48 other/,
  });
  t.like(error, { code: 'RINGLET_TIMEOUT', definite: true });
  t.is(await countSlots(), SLOT_COUNT);
});

test('a queued table request that is aborted just as it gets a concurrency slot releases it', async (t) => {
  // One of these delays aborts the request after it got the slot and before it was sent.
  for (let tickCount = 0; tickCount < 10; tickCount++) {
    const { inFlight, read, start, countSlots } = openRequests(t);
    await start(SLOT_COUNT);
    const abort = new AbortController();
    const queued = read(HOUR_MS, abort.signal);
    inFlight[0]!.resolve({});
    for (let count = 0; count < tickCount; count++) await null;
    abort.abort();
    await t.throwsAsync(queued, { code: 'RINGLET_ABORTED' });
    t.is(await countSlots(), SLOT_COUNT, `after ${tickCount} microtasks`);
  }
});

test('a table request that fails, times out or is aborted in flight releases its concurrency slot', async (t) => {
  const { inFlight, read, countSlots } = openRequests(t);
  const abort = new AbortController();
  const [rejected, aborted, late] = [read(), read(HOUR_MS, abort.signal), read(20)];
  await setImmediate();
  inFlight[0]!.reject(Object.assign(new Error('denied'), { $metadata: { httpStatusCode: 400 } }));
  abort.abort();
  await t.throwsAsync(rejected, { code: 'RINGLET_TABLE' });
  await t.throwsAsync(aborted, { code: 'RINGLET_ABORTED' });
  await t.throwsAsync(late, { code: 'RINGLET_TIMEOUT' });
  t.is(await countSlots(), SLOT_COUNT);
});
