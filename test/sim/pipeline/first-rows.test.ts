/** Tests transactions that each take the first row of a range, as when buyers take the next free seat. */

import test from 'ava';
import { mapPrefix, type RequestId } from '../../../lib/core/base/address.ts';
import { keyAt, rowsUpTo, upTo } from '../../helpers/isolation/tuned-cluster.ts';
import { openPipeline, outcomesOf, WRITE_MS } from './fixture.ts';

const SEAT_COUNT = 200;

async function openSeats(hasIndex: boolean, reverse: boolean) {
  const fixture = await openPipeline({ isCached: true, isRemote: true });
  const { inTransaction, rows, run, environment } = fixture;
  const counts = { attempts: 0, scans: 0 };
  const take = () =>
    inTransaction(async (tx) => {
      counts.attempts++;
      const seats = tx.map(rows);
      const seat = await (hasIndex
        ? seats.first({ index: 'value', gte: 0, reverse })
        : seats.first({ reverse }));
      await (hasIndex ? seats.set(seat!.key, { value: -1 }) : seats.delete(seat!.key));
      return seat!.key;
    });
  const takeMany = (count: number) => run(() => outcomesOf(upTo(count).map(take)));
  await run(() => rows.setMany(rowsUpTo(SEAT_COUNT)));
  await takeMany(2);
  counts.attempts = 0;
  const isolation = environment.items.isolation!;
  const replacedIn = isolation.replacedIn.bind(isolation);
  isolation.replacedIn = (...request) => {
    counts.scans++;
    return replacedIn(...request);
  };
  const nextKeys = (count: number) =>
    upTo(count)
      .map((at) => keyAt(reverse ? SEAT_COUNT - 3 - at : 2 + at))
      .sort();
  return { ...fixture, counts, takeMany, nextKeys };
}

for (const hasIndex of [false, true]) {
  for (const reverse of [false, true]) {
    const row = `the ${reverse ? 'last' : 'first'} ${hasIndex ? 'index entry' : 'item'}`;

    test(`transactions that take ${row} run once, scan no nodes and share commits`, async (t) => {
      const { takeMany, nextKeys, counts, time } = await openSeats(hasIndex, reverse);
      const startMs = time.nowMs;
      t.deepEqual((await takeMany(100)).sort(), nextKeys(100));
      t.deepEqual(counts, { attempts: 100, scans: 0 });
      t.true(time.nowMs - startMs < 50 * WRITE_MS);
    });

    test(`${row} is taken by another transaction if its commit fails`, async (t) => {
      const { takeMany, nextKeys, script } = await openSeats(hasIndex, reverse);
      script('intent', 'failed', 'ok', 'failed');
      const taken = (await takeMany(30)).filter((outcome) => outcome !== 'failed');
      t.true(taken.length >= 28);
      t.deepEqual(taken.sort(), nextKeys(taken.length));
    });
  }
}

test('a transaction runs again if it has skipped an entry whose removal then fails', async (t) => {
  const { inTransaction, rows, numbers, inOrder, script, run } = await openSeats(true, false);
  const query = { index: 'value', gte: 0 };
  const take = () =>
    inTransaction(async (tx) => tx.map(rows).delete((await tx.map(rows).first(query))!.key));
  const note = () =>
    inTransaction(async (tx) =>
      tx.map(numbers).set('next', (await tx.map(rows).first(query))!.value.value),
    );
  script(mapPrefix('rows') + keyAt(2), 'failed');
  t.is((await run(() => inOrder(take, note)))[0], 'failed');
  t.is(await run(() => numbers.get('next')), 2);
});

test('a row that is removed and added again is still the first', async (t) => {
  const { inTransaction, rows, inOrder, run } = await openSeats(true, false);
  const moveTo = (value: number) => () =>
    inTransaction(async (tx) => {
      const seat = await tx.map(rows).first({ index: 'value', gte: 0 });
      await tx.map(rows).set(keyAt(2), { value });
      return seat!.value.value;
    });
  t.deepEqual(await run(() => inOrder(moveTo(-1), moveTo(2), moveTo(-1))), [2, 3, 2]);
});

test('transactions do not wait for an unavailable row that they only read ahead', async (t) => {
  const { cluster, rows, takeMany, nextKeys, script, run, time, environment } = await openSeats(
    true,
    false,
  );
  await takeMany(58);
  const stalled = mapPrefix('rows') + keyAt(110);
  script(stalled, 'in doubt');
  const update = outcomesOf([rows.update(keyAt(110), () => ({ value: 110, note: '' }))]);
  await cluster.run(WRITE_MS / 2);
  const { client } = environment;
  const { startPut } = client;
  client.startPut = (...request) =>
    request[1] === stalled ? (0 as RequestId) : startPut(...request);
  t.deepEqual(await run(() => update), ['in doubt']);
  const startMs = time.nowMs;
  t.deepEqual((await takeMany(12)).sort(), nextKeys(70).slice(58));
  t.true(time.nowMs - startMs < 20 * WRITE_MS);
});

test('a plain update shares no intent with a transaction that writes one other item', async (t) => {
  const { inTransaction, numbers, inOrder, sent, run } = await openPipeline({ isCached: true });
  const update = () => numbers.update('a', (value) => value! + 1);
  const copy = () =>
    inTransaction(async (tx) => tx.map(numbers).set('c', (await tx.map(numbers).get('a'))!));
  await run(() => inOrder(update, update, copy));
  t.deepEqual(sent, ['a', 'a', 'c']);
});
