/** The map requests of a client in another thread or process, with a fake sequencer. */

import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import type { RequestSettings } from '../../../lib/client/client.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { Limits } from '../../../lib/core/config/limits.ts';
import { defaultReplication } from '../../../lib/core/config/replication.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import type { Item } from '../../../lib/maps/contract/format/item.ts';
import {
  BEGUN,
  createStampCounters,
  slotOf,
} from '../../../lib/maps/contract/format/stamp-counters.ts';
import {
  type Decide,
  type NewValue,
  REMOVAL,
} from '../../../lib/maps/contract/store/item-change.ts';
import { askUntil, WAIT_MS_MAX, within } from '../../helpers/runner/ask-until.ts';
import { connectToItems, locationOf, settings } from '../../helpers/shared/item-connection.ts';

const location = locationOf('k');

function itemOf(itemVersion: number, bytes: readonly number[] | null): Item {
  return { itemVersion, expiresMs: 2 ** 50 + itemVersion, value: bytes && Uint8Array.from(bytes) };
}

/** A call that the sequencer has received, and that the test completes. */
interface Received extends PromiseWithResolvers<unknown> {
  readonly method: string;
  readonly settings: RequestSettings;
  readonly argument: unknown;
}

function connect(t: ExecutionContext, limits: Partial<Limits> = {}) {
  const received: Received[] = [];
  const receive = (method: string, settings: RequestSettings, argument?: unknown) => {
    received.push({ ...Promise.withResolvers(), method, settings, argument });
    return received.at(-1)!.promise as Promise<never>;
  };
  const connection = connectToItems(
    {
      cacheSupport: () => ({
        observeLocks: () => () => {},
        collectedExpiryMs: () => 0,
        mayCache: () => false,
        peek: () => null,
      }),
      read: (_, settings) => receive('read', settings),
      set: (_, __, next, settings) => receive('set', settings, next),
      change: (_, __, decide, settings) => receive('change', settings, decide),
    },
    limits,
  );
  t.teardown(() => connection.port.close());
  const read = (own = settings) => connection.items.read(location, own);
  const untilReceived = (count: number) => askUntil(() => received.length === count);
  return { ...connection, received, read, untilReceived };
}

test('remote reads of one event loop iteration share a message, but complete independently', async (t) => {
  const { items, batches, received, read, untilReceived } = connect(t);
  const found = [itemOf(1, [1, 2]), itemOf(2, null), itemOf(3, []), itemOf(4, [3])];
  const slow = read();
  const failed = t.throwsAsync(read(), { code: 'RINGLET_UNAVAILABLE' });
  const quick = Promise.all(found.map(() => read()));
  await untilReceived(6);
  t.is(batches.length, 1);
  received[1]!.reject(new RingletError('RINGLET_UNAVAILABLE', 'no'));
  for (const [index, item] of found.entries()) received[2 + index]!.resolve(item);
  t.deepEqual(await within(quick, () => received), found);
  await failed;
  // A later read of the same item must not get the response of one that is in flight.
  const later = read();
  await untilReceived(7);
  received[0]!.resolve(itemOf(5, [5]));
  received[6]!.resolve(itemOf(6, [6]));
  t.deepEqual([await slow, await later], [itemOf(5, [5]), itemOf(6, [6])]);
  t.is(items.inFlightCount, 0);
});

test('remote map requests reach the host in order, with their settings and values', async (t) => {
  const { items, received, read, untilReceived } = connect(t);
  const replication = defaultReplication(1);
  const others = [{ timeoutMs: WAIT_MS_MAX }, { coordinatorId: 'ä€' }, { replication }];
  const reads = Promise.allSettled(others.map((other) => read({ ...settings, ...other })));
  const next: NewValue = {
    value: Uint8Array.of(7),
    ttlMs: 5,
    expiresMs: NO_EXPIRY,
    isNew: true,
    ifConfirmed: true,
  };
  const write = t.throwsAsync(items.set('set', location, next, settings));
  await untilReceived(4);
  t.true(received[0]!.settings.timeoutMs <= WAIT_MS_MAX);
  t.like(received.slice(1), [
    { settings: { coordinatorId: 'ä€', signal: null } },
    { settings: { replication } },
    { method: 'set', argument: next },
  ]);
  items.close();
  t.like(await reads, Array(3).fill({ reason: { code: 'RINGLET_INTERRUPTED', definite: true } }));
  t.like(await write, { code: 'RINGLET_INTERRUPTED', definite: false });
});

test('backpressure: a read counts toward clientCountMax until it has completed', async (t) => {
  const { received, read, untilReceived } = connect(t, { clientCountMax: 3 });
  for (let round = 1; round <= 3; round++) {
    const reads = [read(), read(), read()];
    await untilReceived(3 * round);
    await t.throwsAsync(read({ ...settings, timeoutMs: 1 }), { code: 'RINGLET_OVERLOADED' });
    for (const { resolve } of received) resolve(itemOf(1, null));
    await Promise.all(reads);
  }
});

test('backpressure: a value counts toward clientHeldBytesMax until its write has completed', async (t) => {
  const { items, received, untilReceived } = connect(t, { clientHeldBytesMax: 100 });
  const next = { value: new Uint8Array(80), ttlMs: NO_EXPIRY, expiresMs: NO_EXPIRY };
  const set = () => items.set('set', location, next, settings);
  for (let count = 1; count <= 5; count++) {
    const first = set();
    await t.throwsAsync(set(), { code: 'RINGLET_OVERLOADED' });
    await untilReceived(count);
    received.at(-1)!.resolve(count);
    t.is(await first, count);
  }
});

test('a small value is sent without the large buffer that contains it', async (t) => {
  const { items, batches, untilReceived } = connect(t);
  const value = new Uint8Array(1_000_000).subarray(5, 8);
  const write = t.throwsAsync(items.set('set', location, { ...REMOVAL, value }, settings));
  await untilReceived(1);
  t.true(batches[0]!.buffer.byteLength < 100);
  items.close();
  await write;
});

test('each request times out at its own deadline, although all share one timer', async (t) => {
  const { items, read } = connect(t);
  const patient = t.throwsAsync(read(), { code: 'RINGLET_INTERRUPTED' });
  const hasty = [1, 30].map((timeoutMs) => read({ ...settings, timeoutMs }));
  await Promise.all(hasty.map((one) => t.throwsAsync(one, { code: 'RINGLET_TIMEOUT' })));
  t.is(items.inFlightCount, 1);
  items.close();
  await patient;
});

test('a write that arrives after its deadline does not reach the sequencer', async (t) => {
  const { items, received, read, untilReceived } = connect(t);
  // The server measures delays relative to its fastest request, which took at most this long.
  const startMs = performance.now();
  void read().catch(() => {});
  await untilReceived(1);
  const transitMs = performance.now() - startMs;
  const write = items.set('set', location, REMOVAL, { ...settings, timeoutMs: 5 });
  for (const endMs = performance.now() + transitMs + 6; performance.now() < endMs; );
  await t.throwsAsync(write, { code: 'RINGLET_TIMEOUT' });
  t.is(received.length, 1);
});

test("aborting a request's signal aborts it in the sequencer", async (t) => {
  const { items, received, untilReceived } = connect(t);
  const aborter = new AbortController();
  const write = items.set('set', location, REMOVAL, { ...settings, signal: aborter.signal });
  await untilReceived(1);
  aborter.abort();
  t.like(await t.throwsAsync(write), { code: 'RINGLET_ABORTED', definite: false });
  await askUntil(() => received[0]!.settings.signal!.aborted);
});

test('a remote update that has failed with a definite error never runs its callback or writes', async (t) => {
  const { items, received, untilReceived } = connect(t);
  const decide: Decide = () => t.fail('The callback ran after the error.');
  const change = items.change('update', [location], decide, { ...settings, timeoutMs: 50 });
  const failed = t.throwsAsync(change);
  await untilReceived(1);
  t.like(await failed, { code: 'RINGLET_TIMEOUT', definite: true });
  await setImmediate();
  await t.throwsAsync(async () => (received[0]!.argument as Decide)([itemOf(1, null)]));
});

test('a callback can throw any value, which reaches the caller and leaves the client connected', async (t) => {
  const { items, received, untilReceived } = connect(t);
  const errors = [{ status: 409 }, () => {}].map((message) =>
    Object.assign(new Error(), { message }),
  );
  for (const [index, error] of errors.entries()) {
    const decide: Decide = () => {
      throw error;
    };
    const thrown = items.change('update', [location], decide, settings).catch((found) => found);
    await untilReceived(index + 1);
    const { argument, resolve } = received[index]!;
    t.deepEqual(await (argument as Decide)([itemOf(1, [1])]), [null]);
    resolve([1]);
    t.is(await thrown, error);
  }
});

test("a callback's error is not reported if the sequencer cannot confirm the value that it saw", async (t) => {
  const { items, received, untilReceived } = connect(t);
  const decide: Decide = () => {
    throw new Error('The account is empty');
  };
  const failed = t.throwsAsync(items.change('update', [location], decide, settings));
  await untilReceived(1);
  await Promise.allSettled([(received[0]!.argument as Decide)([itemOf(1, [0])])]);
  received[0]!.reject(new RingletError('RINGLET_UNAVAILABLE', 'No majority', { definite: true }));
  t.like(await failed, { code: 'RINGLET_UNAVAILABLE', definite: true });
});

/** Connects the client of a worker thread, which can read the nodes itself. They have no item, unlike the sequencer. */
function connectThread(t: ExecutionContext, isSettled: boolean, duringGet = () => {}) {
  const writeStamps = createStampCounters();
  const get = async () => {
    duringGet();
    return { record: null, isAgreed: true };
  };
  const sequencer = { isSettled, read: async () => itemOf(1, [1]) };
  const { items, port } = connectToItems(sequencer, {}, { writeStamps, client: { get } as never });
  t.teardown(() => port.close());
  return { writeStamps, read: async () => (await items.read(location, settings)).itemVersion };
}

test('a thread reads the nodes itself only once the sequencer has no write in doubt', async (t) => {
  const [settled, unsettled] = [connectThread(t, true), connectThread(t, false)];
  t.deepEqual([await settled.read(), await settled.read()], [1, 0]);
  t.deepEqual([await unsettled.read(), await unsettled.read()], [1, 1]);
});

test('a thread asks the sequencer if a write has begun during its read of the nodes', async (t) => {
  const { writeStamps, read } = connectThread(t, true, () => {
    writeStamps[slotOf(location.recordKey) + BEGUN]!++;
  });
  t.deepEqual([await read(), await read()], [1, 1]);
});
