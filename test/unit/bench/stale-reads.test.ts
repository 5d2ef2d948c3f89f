/** The benchmark's detection of stale reads, compared with a model that keeps every write. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import {
  type StoredRecord,
  WriteTracker,
} from '../../../lib/benchmarking/workloads/consistency/write-tracker.ts';
import '../../helpers/runner/same-cases.ts';

/** Returns a time that is later than every earlier event, and earlier than every later one. */
function now() {
  const after = (ms: number) => {
    while (performance.now() === ms);
    return performance.now();
  };
  const ms = after(performance.now());
  after(ms);
  return ms;
}

function startWrite(tracker: WriteTracker, key: string) {
  const outcome = Promise.withResolvers<void>();
  const write = {
    value: new Uint8Array() as Uint8Array,
    startMs: now(),
    acknowledgedMs: Infinity,
    finish,
  };
  const done = tracker.write(key, write.value, (stamped) => {
    write.value = stamped;
    return outcome.promise;
  });
  async function finish(isAcknowledged = true): Promise<Uint8Array> {
    if (isAcknowledged) outcome.resolve();
    else outcome.reject(new Error('timeout'));
    await done.catch(() => {});
    if (isAcknowledged) write.acknowledgedMs = now();
    return write.value;
  }
  return write;
}

const steps = fc.array(fc.tuple(fc.constantFrom('start', 'acknowledge', 'fail'), fc.nat()), {
  minLength: 1,
  maxLength: 20,
});

testProp(
  'a read is stale exactly if its value was superseded before it started',
  [steps],
  async (t, script) => {
    const tracker = new WriteTracker();
    const writes: ReturnType<typeof startWrite>[] = [];
    const inFlight: typeof writes = [];
    const readTimes: number[] = [];
    for (const [step, choice] of script) {
      if (step === 'start' || inFlight.length === 0) {
        writes.push(startWrite(tracker, 'key'));
        inFlight.push(writes.at(-1)!);
      } else await inFlight.splice(choice % inFlight.length, 1)[0]!.finish(step === 'acknowledge');
      readTimes.push(now());
    }
    for (const readMs of readTimes) {
      const isStale = (values: Uint8Array[]) =>
        tracker.stalenessOf('key', values, readMs) !== undefined;
      const known = writes.filter(({ acknowledgedMs }) => acknowledgedMs < readMs);
      t.is(isStale([]), known.length > 0);
      t.deepEqual(
        writes.map(({ value }) => isStale([value])),
        writes.map((found) => known.some(({ startMs }) => startMs > found.acknowledgedMs)),
      );
    }
  },
);

test('staleness counts from the first missed write, and one current sibling makes a read fresh', async (t) => {
  const tracker = new WriteTracker();
  const old = await startWrite(tracker, 'key').finish();
  const missed = startWrite(tracker, 'key');
  await missed.finish();
  const latest = await startWrite(tracker, 'key').finish();
  const readMs = now() + 500;
  const sinceMs = readMs - tracker.stalenessOf('key', [old], readMs)!;
  t.true(missed.startMs < sinceMs && sinceMs < missed.acknowledgedMs);
  t.is(tracker.stalenessOf('key', [old, latest], readMs), undefined);
});

test('the tracker keeps a bounded number of records, including loaded ones and those with a write in flight', async (t) => {
  const tracker = new WriteTracker(1, 3);
  await startWrite(tracker, 'loaded').finish();
  const failed = await startWrite(tracker, 'failed').finish(false);
  const slow = startWrite(tracker, 'slow');
  let last: StoredRecord;
  for (let index = 0; index < 100; index++)
    last = [`${index}`, [await startWrite(tracker, `${index}`).finish()]];
  await startWrite(tracker, 'failed').finish();
  await startWrite(tracker, 'slow').finish();
  await slow.finish();
  async function* records(): AsyncGenerator<StoredRecord> {
    yield* [last, ['slow', [slow.value]], ['failed', [failed]]] as const;
  }
  t.like(await tracker.check(records()), {
    checkedRecords: 4,
    lostKeys: ['loaded'],
    isComplete: false,
  });
});
