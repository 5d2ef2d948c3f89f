/** The verdict on a rate, for a store of known capacity under a grid of loads. */
import test from 'ava';
import { LoadCurve, type RatePoint } from '../../../lib/benchmarking/plan/load-curve.ts';
import { Account } from '../../../lib/benchmarking/run/account.ts';
import { Schedule } from '../../../lib/benchmarking/run/arrivals.ts';
import type { Backlog } from '../../../lib/benchmarking/run/measurement.ts';
import { backlogsOf } from '../../../lib/benchmarking/verdicts/backlog.ts';
import { Prng } from '../../../lib/core/base/prng.ts';

interface Outcome {
  readonly latencyMs: number;
  readonly errorCode?: string;
}

function judge(
  points: RatePoint[],
  seconds: number,
  random: Prng | null,
  serve: (dueMs: number) => Outcome,
) {
  const curve = new LoadCurve(points);
  const count = Math.floor(curve.countUntil(seconds));
  const schedule = new Schedule(curve, count, 1000 * seconds, random);
  const samples = Array.from({ length: count }, (_, index) => {
    const dueMs = schedule.next(index);
    const { latencyMs, errorCode = null } = serve(dueMs);
    return {
      kind: 'READ',
      latencyMs,
      errorCode,
      isLate: latencyMs > 5000,
      endMs: dueMs + latencyMs,
    };
  });
  const account = new Account(curve, 1000 * seconds);
  for (const sample of samples.sort((a, b) => a.endMs - b.endMs))
    account.record(sample, sample.endMs);
  const backlogs = backlogsOf(account);
  return {
    backlogs,
    fellBehind: backlogs[0] ?? null,
    sustained: account.sustainedPerSecond,
    finished: account.finishedPerSecond,
    succeeded: samples.filter(({ errorCode }) => errorCode === null).length / seconds,
  };
}

/** Each load has the highest rate `peak`. An outage lasts for the given shares of the run. */
const loads: Record<
  string,
  (peak: number, seconds: number) => { points: RatePoint[]; outage?: number[] }
> = {
  constant: (peak) => ({ points: [[0, peak]] }),
  ramp: (peak, seconds) => ({
    points: [
      [0, 0],
      [seconds, peak],
    ],
  }),
  step: (peak, seconds) => ({
    points: [
      [0, peak / 4],
      [seconds / 2, peak / 4],
      [seconds / 2, peak],
    ],
  }),
  spike: (peak, seconds) => ({
    points: [
      [0, peak / 5],
      [0.3 * seconds, peak / 5],
      [0.3 * seconds, peak],
      [0.5 * seconds, peak],
      [0.5 * seconds, peak / 5],
    ],
  }),
  'short outage': (peak) => ({ points: [[0, peak]], outage: [0.45, 0.55] }),
  'long outage': (peak) => ({ points: [[0, peak]], outage: [0.1, 0.8] }),
};

/** A single server, which drops a request that it cannot finish before the deadline. */
function serverOf(capacity: number, deadlineMs: number, [downMs, upMs]: number[], linkMs: number) {
  let idleMs = 0;
  return (dueMs: number): Outcome => {
    let startMs = Math.max(idleMs, dueMs);
    if (startMs >= downMs! && startMs < upMs!) startMs = upMs!;
    const latencyMs = startMs + 1000 / capacity - dueMs + linkMs;
    if (latencyMs > deadlineMs) return { latencyMs: deadlineMs, errorCode: 'RINGLET_TIMEOUT' };
    idleMs = startMs + 1000 / capacity;
    return { latencyMs };
  };
}

for (const [name, loadOf] of Object.entries(loads)) {
  test(`${name}: no rate above the capacity is reported, and no load below 80% of it falls behind while the store is up`, (t) => {
    const wrong: string[] = [];
    let seed = 0;
    for (const capacity of [20, 100, 500])
      for (const seconds of [5, 20, 60])
        for (const share of [0.3, 0.79, 1.06, 1.2, 1.8, 4])
          for (const deadlineMs of [Number.POSITIVE_INFINITY, 5000, 1000, 200 + 4000 / capacity])
            for (const isRandom of [false, true]) {
              const { points, outage = [] } = loadOf(share * capacity, seconds);
              const serve = serverOf(
                capacity,
                deadlineMs,
                outage.map((at) => 1000 * at * seconds),
                ++seed % 3 ? 0 : 200,
              );
              const { backlogs, fellBehind, sustained, succeeded } = judge(
                points,
                seconds,
                isRandom ? new Prng(seed) : null,
                serve,
              );
              // The throughput of a constant rate that does not fall behind counts all its successes.
              const passed = name === 'constant' && fellBehind === null ? succeeded : 0;
              const rates = backlogs.map(({ completedPerSecond }) => completedPerSecond);
              const reported = Math.max(passed, ...(fellBehind ? rates : [sustained]));
              const [downSeconds, upSeconds] = outage.map((at) => at * seconds);
              const isInOutage = ({ atSeconds, endSeconds }: Backlog): boolean =>
                atSeconds > downSeconds! - 2 && endSeconds < upSeconds! + 2;
              if (
                reported > 1.05 * capacity ||
                (share < 0.8 && !backlogs.every(isInOutage)) ||
                (share > 1.5 && !fellBehind)
              )
                wrong.push(
                  JSON.stringify({
                    seed,
                    capacity,
                    seconds,
                    share,
                    deadlineMs,
                    isRandom,
                    backlogs,
                    reported,
                  }),
                );
            }
    t.deepEqual(wrong, []);
  });
}

const isSustained = (latencyMsOf: (dueMs: number) => number, rate = 200) =>
  judge([[0, rate]], 10, null, (dueMs) => ({ latencyMs: latencyMsOf(dueMs) })).fellBehind === null;

test('a latency is no backlog, however high it is, and neither is a short pause', (t) => {
  t.true(isSustained(() => 8000));
  t.true(isSustained((ms) => (ms > 9000 ? 11_000 - ms : 1)));
  t.true(isSustained((ms) => (ms > 7200 ? 1800 : ms > 3400 ? 900 : 1)));
  for (const rate of [2, 10, 100]) {
    const seeds = Array.from({ length: 200 }, (_, seed) => seed).filter((seed) => {
      const random = new Prng(seed);
      return !isSustained(() => (random.chance(0.5) ? 1 : 1000 * random.float()), rate);
    });
    t.true(seeds.length <= 2, `seeds ${seeds} at ${rate} ops/s`);
  }
});

test('a long stall is a backlog, although the store recovers at once', (t) => {
  const { backlogs } = judge([[0, 100]], 20, null, (dueMs) => ({
    latencyMs: dueMs >= 5000 ? Math.max(1, 9000 - dueMs) : 1,
  }));
  t.like(backlogs, [{ endSeconds: 9, completedPerSecond: 0 }]);
  t.true(Math.abs(backlogs[0]!.atSeconds - 5) < 0.2);
});

test('random arrivals, service times and latencies raise no false alarm', (t) => {
  const wrong: string[] = [];
  let seed = 0;
  for (const capacity of [5, 20, 100, 500])
    for (const seconds of [5, 20, 60])
      for (const share of [0.5, 0.8])
        for (const jitterMs of [0, 20, 400])
          for (const name of ['constant', 'ramp', 'step']) {
            const random = new Prng(++seed);
            let idleMs = 0;
            const { points } = loads[name]!(share * capacity, seconds);
            const { backlogs } = judge(points, seconds, random.split('arrivals'), (dueMs) => {
              idleMs = Math.max(idleMs, dueMs) + (1000 * (0.5 + random.float())) / capacity;
              return { latencyMs: idleMs - dueMs + jitterMs * random.float() };
            });
            if (backlogs.length > 0)
              wrong.push(
                JSON.stringify({ seed, capacity, seconds, share, jitterMs, name, backlogs }),
              );
          }
  t.deepEqual(wrong, []);
});

test('a small overload is a backlog, also behind a high latency or late in the run', (t) => {
  t.false(isSustained((ms) => 0.03 * ms));
  t.false(isSustained((ms) => 8000 + 0.03 * ms));
  t.false(isSustained((ms) => Math.max(1, 0.1 * (ms - 6000))));
});

test('a rate is sustained only if its operations succeed in time', (t) => {
  t.is(judge([[0, 100]], 10, null, () => ({ latencyMs: 8000 })).sustained, 0);
  let count = 0;
  const failing = (errorCode: string) =>
    judge([[0, 100]], 10, null, () => ({ latencyMs: 1, ...(count++ % 2 && { errorCode }) }));
  t.like(failing('RINGLET_CONDITION_FAILED'), { fellBehind: null });
  t.true(failing('RINGLET_CONDITION_FAILED').sustained <= 51);
  t.not(failing('RINGLET_OVERLOADED').fellBehind, null);
});

test('replies that come in batches do not raise the rate', (t) => {
  for (const batchMs of [100, 500, 2000]) {
    for (const rate of [70, 110, 150]) {
      const serve = serverOf(100, Number.POSITIVE_INFINITY, [], 0);
      const { fellBehind, sustained, finished } = judge([[0, rate]], 10, null, (dueMs) => ({
        latencyMs: batchMs * Math.ceil((dueMs + serve(dueMs).latencyMs) / batchMs) - dueMs,
      }));
      const highest = Math.max(fellBehind?.completedPerSecond ?? 0, sustained, finished);
      t.true(
        highest <= 105 && (fellBehind === null) === rate < 100,
        `${batchMs} ms, ${rate}: ${highest}`,
      );
    }
  }
});

test('the verdict on a spike does not depend on the length of the run', (t) => {
  for (const seconds of [16, 30, 60]) {
    const points: RatePoint[] = [
      [0, 40],
      [5, 40],
      [5, 150],
      [6, 150],
      [6, 40],
    ];
    t.not(
      judge(points, seconds, null, serverOf(100, Number.POSITIVE_INFINITY, [], 0)).fellBehind,
      null,
    );
  }
});

test('a run of a few slots gets a verdict, and so does one whose slots last for seconds', (t) => {
  for (const seconds of [0.001, 0.002, 0.003])
    t.is(judge([[0, 10_000]], seconds, null, (ms) => ({ latencyMs: 2 * ms })).fellBehind, null);
  const { backlogs } = judge([[0, 0.01]], 200_000, null, (dueMs) => ({
    latencyMs: dueMs % 200_000 === 0 ? 1 : 4000,
  }));
  t.deepEqual(backlogs, []);
});
