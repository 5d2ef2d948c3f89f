/** Tests the expiry queue of watched items under a virtual clock. */
import test from 'ava';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { sleepOf } from '../../../lib/core/base/time.ts';
import { ExpiryQueue } from '../../../lib/maps/contract/store/expiry-queue.ts';

const COUNT_MAX = 8;
const NEVER = Number.POSITIVE_INFINITY;

function open() {
  const time = {
    wallMs: 0,
    sleep: sleepOf((delayMs, task) => {
      counts.longestMs = Math.max(counts.longestMs, delayMs);
      timers.push({ dueMs: time.wallMs + delayMs, task });
    }),
  };
  let timers: { readonly dueMs: number; readonly task: () => void }[] = [];
  /** The items that have not expired, as the nodes have them. */
  const stored = new Map<string, number>();
  const told: string[] = [];
  const counts = { forgotten: 0, longestMs: 0 };
  const tell = (key: string, expiresMs: number) =>
    ends.schedule({ partition: 0 as PartitionId, recordKey: key as RecordKey }, expiresMs);
  const ends = new ExpiryQueue({
    time,
    countMax: COUNT_MAX,
    onDue: ({ recordKey }) => {
      stored.delete(recordKey);
      told.push(`${recordKey} at ${time.wallMs}`);
    },
    onReloadNeeded: () => {
      counts.forgotten++;
      for (const [key, expiresMs] of stored) tell(key, expiresMs);
    },
  });
  const note = (key: string, expiresMs: number) => {
    stored.set(key, expiresMs);
    tell(key, expiresMs);
  };
  const runUntil = (endMs: number) => {
    for (let step = 0; step < 1000; step++) {
      const [next, ...others] = timers.toSorted((a, b) => a.dueMs - b.dueMs);
      if (next === undefined || next.dueMs > endMs) break;
      timers = others;
      time.wallMs = next.dueMs;
      next.task();
    }
    time.wallMs = endMs;
  };
  return { ends, note, runUntil, told, counts };
}

test('expiry queue: an item fires at its most recently scheduled expiry time', (t) => {
  const { note, runUntil, told } = open();
  for (const key of ['same', 'later', 'earlier', 'never', 'back']) note(key, 100);
  note('same', 100);
  note('later', 300);
  note('earlier', 50);
  note('never', NEVER);
  note('back', 20);
  note('back', 200);
  runUntil(1000);
  t.deepEqual(told, ['earlier at 50', 'same at 100', 'back at 200', 'later at 300']);
});

test('expiry queue: entries beyond its capacity are reloaded, and each fires once and on time', (t) => {
  for (const count of [COUNT_MAX, COUNT_MAX + 1, 5 * COUNT_MAX]) {
    const { ends, note, runUntil, told, counts } = open();
    // 7 shares no factor with the counts, so each number comes once, and out of order.
    for (let index = 0; index < count; index++) {
      const number = (index * 7) % count;
      note(`k${number}`, 10 * number + 10);
      t.true(Reflect.get(ends, 'queue').size <= COUNT_MAX);
    }
    runUntil(1000);
    const times = told.map((text) => text.match(/\d+/g)!.map(Number) as [number, number]);
    t.deepEqual(
      times.map(([number]) => number),
      Array.from({ length: count }, (_, index) => index),
    );
    // A reloaded expiry time waits for the next timer.
    t.true(
      times.every(([number, timeMs]) => timeMs >= 10 * number + 10 && timeMs <= 10 * number + 11),
    );
    t.is(counts.forgotten > 0, count > COUNT_MAX);
    const { forgotten } = counts;
    runUntil(2000);
    t.is(counts.forgotten, forgotten);
  }
});

test('expiry queue: fired, replaced and cleared entries free their capacity', (t) => {
  const { ends, note, runUntil, told, counts } = open();
  const fill = (count: number, expiresMs: number) => {
    for (let index = 0; index < count; index++) note(`${expiresMs} ${index}`, expiresMs);
  };
  for (let round = 1; round <= 5; round++) {
    fill(COUNT_MAX, 100 * round);
    for (let index = 0; index < COUNT_MAX; index++) note(`lasting ${index}`, NEVER);
    runUntil(100 * round);
  }
  for (let expiresMs = 650; expiresMs >= 600; expiresMs--) note('shortened', expiresMs);
  runUntil(700);
  fill(COUNT_MAX + 1, 800);
  ends.clear();
  fill(COUNT_MAX, 900);
  runUntil(1000);
  t.is(told.length, 6 * COUNT_MAX + 1);
  t.is(counts.forgotten, 0);
});

test('expiry queue: an item that is rescheduled after clear() still fires', (t) => {
  const { ends, note, runUntil, told } = open();
  note('a', 100);
  ends.clear();
  note('a', 100);
  runUntil(100);
  note('a', 200);
  runUntil(1000);
  t.deepEqual(told, ['a at 100', 'a at 200']);
});

test('the timer for a distant expiry time is at most one minute long', (t) => {
  const { note, runUntil, told, counts } = open();
  note('a', 3_600_000);
  runUntil(4_000_000);
  t.deepEqual(told, ['a at 3600000']);
  t.is(counts.longestMs, 60_000);
});
