/** Tests how a client's unfinished calls share their memory. `threads/programs/call-memory.test.ts` measures real calls. */
import test from 'ava';
import { budgetError } from '../../../lib/client/request-errors.ts';
import { CallBudget, countValue } from '../../../lib/core/base/call-budget.ts';
import { definePublicCalls } from '../../../lib/core/base/public-calls.ts';

const BYTES_MAX = 10_000_000;

class Store {
  readonly budget = new CallBudget({
    ...{ bytesMax: BYTES_MAX, time: {}, errorOf: budgetError },
    onRejected: () => {},
  });
  readonly end = Promise.withResolvers<void>();

  static {
    const sizes = {
      write: { bytes: 1000 },
      wait: { bytes: 1000, awaitsOthers: true },
      list: { bytes: 1000, isListing: true },
    };
    definePublicCalls(Store.prototype, { budgetOf: (store) => store.budget }, sizes);
  }

  write(valueBytes = 0): Promise<void> {
    countValue(valueBytes);
    return this.end.promise;
  }

  wait(): Promise<void> {
    return this.end.promise;
  }

  async *list(): AsyncGenerator<void> {
    yield await this.end.promise;
  }

  /** Returns the number of calls of a burst that are accepted. */
  async burst(count: number, call: () => Promise<unknown>): Promise<number> {
    let acceptedCount = count;
    for (let left = count; left > 0; left--) call().catch(() => acceptedCount--);
    await new Promise(setImmediate);
    return acceptedCount;
  }
}

test('a burst is accepted up to the limit, and the calls that end make room', async (t) => {
  const store = new Store();
  const acceptedCount = await store.burst(20_000, () => store.write());
  t.true(acceptedCount >= 10_000 && acceptedCount < 10_500, `${acceptedCount}`);
  await t.throwsAsync(store.write(), { code: 'RINGLET_OVERLOADED' });
  store.end.resolve();
  await new Promise(setImmediate);
  t.is(store.budget.usedBytes, 0);
  await store.write();
});

test('a backlog is detected in a loop of any length, whose other calls end at once', async (t) => {
  for (const length of [2, 60, 61, 62, 122]) {
    const { budget, end } = new Store();
    for (let left = 5000; left > 0 && budget.usedBytes < 20 * 1000; left--) {
      void budget.add(end.promise, 1000);
      for (let at = 1; at < length; at++) void budget.add(Promise.resolve(), 0);
      await null;
    }
    t.true(budget.usedBytes >= 20 * 1000, `${length}`);
  }
});

test('large values count from the first call', async (t) => {
  const store = new Store();
  t.is(await store.burst(100, () => store.write(999_000)), 10);
});

test('one oversized call does not make the others fail', async (t) => {
  const store = new Store();
  void store.write(2 * BYTES_MAX);
  t.is(await store.burst(100, () => store.write()), 100);
  t.is(await store.burst(100, () => store.write(2 * BYTES_MAX)), 1);
});

test('calls that wait for others leave room for those', async (t) => {
  const store = new Store();
  t.true((await store.burst(20_000, () => store.wait())) < 10_000);
  t.is(await store.burst(1000, () => store.write()), 1000);
});

test('a listing counts from its first step', async (t) => {
  const store = new Store();
  const listings = Array.from({ length: 12_000 }, () => store.list());
  t.true((await store.burst(listings.length, () => listings.pop()!.next())) < 10_500);
  await t.throwsAsync(store.list().next(), { code: 'RINGLET_OVERLOADED' });
});
