/**
 * Tests admission control: how request latency sets the background share (the fraction of the full
 * background rate), and how the kinds of work divide it.
 */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import {
  Admission,
  type BackgroundWork,
  BUCKET_MS,
  FRACTION_MIN,
  UNITS_PER_SECOND_MAX,
} from '../../../actors/replica/admission.ts';
import { AssertionError } from '../../../lib/core/base/assert.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import '../../helpers/runner/same-cases.ts';

const LATENCY_MS_MAX = 50;
const WINDOW_MS = 60_000;
const CONTROL_MS = 250;
const STEP_MS = 10;
const BUCKET_UNITS = (UNITS_PER_SECOND_MAX / 1000) * BUCKET_MS;
const works: readonly BackgroundWork[] = ['handoff', 'anti-entropy', 'scrub', 'collection'];

function createAdmission(): Admission {
  return new Admission({ latencyMsMax: LATENCY_MS_MAX, windowMs: WINDOW_MS });
}

/** Records a client request every {@link STEP_MS}. @returns the time at the end */
function serve(admission: Admission, fromMs: number, durationMs: number, latencyMs: number) {
  for (let nowMs = fromMs; nowMs < fromMs + durationMs; nowMs += STEP_MS) {
    admission.onForeground(latencyMs, nowMs);
  }
  return fromMs + durationMs;
}

function total(granted: Readonly<Record<BackgroundWork, number>>): number {
  return works.reduce((sum, work) => sum + granted[work], 0);
}

/** Returns the units granted to kinds of work that request them continuously. */
function grantAll(
  admission: Admission,
  asking: readonly BackgroundWork[],
  fromMs: number,
  durationMs: number,
  cost: number,
  everyStep: (nowMs: number) => void = () => {},
): Record<BackgroundWork, number> {
  const granted = { handoff: 0, 'anti-entropy': 0, scrub: 0, collection: 0, transfer: 0 };
  for (let nowMs = fromMs; nowMs < fromMs + durationMs; nowMs += STEP_MS) {
    everyStep(nowMs);
    for (const work of asking) {
      while (admission.admit(work, cost, nowMs)) granted[work] += cost;
    }
  }
  return granted;
}

// ----------------------------------------------------------------------------------------------- the share

test('admission control: an idle node adopts the lowest background rate that its peers recently reported', (t) => {
  const admission = createAdmission();
  admission.follow(0.1, 1000);
  admission.follow(0.5, 1100);
  t.is(admission.fraction(1100), 0.1);
  const { transfer } = grantAll(admission, ['transfer'], 1100, 500, 1);
  const perSecond = 0.1 * UNITS_PER_SECOND_MAX;
  t.true(transfer > 0.4 * perSecond && transfer <= 0.55 * perSecond, `${transfer} units`);
  admission.follow(0.5, 1600);
  t.is(admission.fraction(1600), 0.5);
  admission.follow(0, 1700);
  t.is(admission.fraction(1700), FRACTION_MIN);
  t.is(admission.fraction(2700), 1, 'no load has been reported for one second');
  serve(admission, 2700, CONTROL_MS, 1);
  admission.follow(0.1, 2700 + CONTROL_MS);
  t.is(admission.fraction(2700 + CONTROL_MS), 1, "the node's own requests have low latency");
});

test('admission control: background work runs at full rate without client requests', (t) => {
  const admission = createAdmission();
  t.is(admission.fraction(1_000_000), 1);
  t.true(admission.admit('handoff', 64, 1_000_000));
  t.like(admission.stats(), { latencyMs: 0, share: 1 });
});

test('admission control: fast requests do not throttle background work', (t) => {
  const admission = createAdmission();
  const nowMs = serve(admission, 0, 10_000, LATENCY_MS_MAX * 0.8);
  t.is(admission.fraction(nowMs), 1);
});

test('admission control: each interval over the latency limit halves the background rate, down to a minimum', (t) => {
  const admission = createAdmission();
  let nowMs = 0;
  for (const expected of [
    0.5,
    0.25,
    0.125,
    0.0625,
    0.03125,
    FRACTION_MIN,
    FRACTION_MIN,
    FRACTION_MIN,
  ]) {
    nowMs = serve(admission, nowMs, CONTROL_MS, LATENCY_MS_MAX * 1.5);
    t.is(admission.fraction(nowMs), expected);
  }
});

test('admission control: the background rate recovers only after the windowed p99 is below the limit', (t) => {
  const admission = createAdmission();
  let nowMs = serve(admission, 0, 2 * CONTROL_MS, 500);
  t.is(admission.fraction(nowMs), 0.25);
  // More than one in a hundred of the window's requests is then over the limit.
  nowMs = serve(admission, nowMs, 40_000, 1);
  t.is(admission.fraction(nowMs), 0.25);
  nowMs = serve(admission, nowMs, 30_000, 1);
  t.is(admission.fraction(nowMs), 1);
});

test('admission control: the background rate takes over ten seconds to recover from its minimum', (t) => {
  const admission = createAdmission();
  let nowMs = serve(admission, 0, 3000, 500);
  t.is(admission.fraction(nowMs), FRACTION_MIN);
  while (admission.fraction(nowMs) === FRACTION_MIN) nowMs = serve(admission, nowMs, STEP_MS, 1);
  const shares = [];
  for (let second = 0; second < 15; second++) {
    shares.push(admission.fraction(nowMs));
    nowMs = serve(admission, nowMs, 1000, 1);
  }
  t.true(shares[10]! < 1, `${shares}`);
  t.is(shares[14], 1);
  t.deepEqual(shares, shares.toSorted());
});

test('admission control: 0.5% slow requests do not throttle background work', (t) => {
  const admission = createAdmission();
  for (let count = 0; count < 20_000; count++) {
    // There are two hundred requests in an interval.
    admission.onForeground(count % 200 === 0 ? 1000 : 1, (count * CONTROL_MS) / 200);
  }
  t.is(admission.stats().share, 1);
});

test('admission control: the background rate recovers when clients go idle', (t) => {
  const admission = createAdmission();
  const nowMs = serve(admission, 0, 3000, 500);
  t.is(admission.fraction(nowMs + 4000), FRACTION_MIN);
  t.true(admission.fraction(nowMs + 8000) > FRACTION_MIN);
  t.is(admission.fraction(nowMs + 25_000), 1);
});

test('admission control: slow requests age out of the latency window', (t) => {
  const admission = createAdmission();
  serve(admission, 0, 1000, 500);
  // A second out of a minute is more than one in a hundred requests.
  let nowMs = serve(admission, 1000, WINDOW_MS - 6000, 1);
  t.true(admission.stats().latencyMs >= 500);
  nowMs = serve(admission, nowMs, 7000, 1);
  t.true(admission.stats().latencyMs < 2);
  t.is(admission.fraction(nowMs + 2 * WINDOW_MS), 1);
  t.is(admission.stats().latencyMs, 0);
});

test('admission control: slow requests stay in the latency window during an idle period', (t) => {
  const admission = createAdmission();
  serve(admission, 0, 1000, 500);
  for (const nowMs of [50_000, WINDOW_MS - 1]) {
    admission.fraction(nowMs);
    t.true(admission.stats().latencyMs >= 500);
  }
  admission.fraction(WINDOW_MS);
  t.is(admission.stats().latencyMs, 0);
});

testProp(
  'admission control: the latency estimate is at most 12.5% above the exact p99',
  [fc.array(fc.double({ min: 0, max: 60_000, noNaN: true }), { minLength: 1, maxLength: 400 })],
  (t, latencies) => {
    const admission = createAdmission();
    for (const latencyMs of latencies) admission.onForeground(latencyMs, 0);
    const { latencyMs } = admission.stats();
    const ascending = Float64Array.from(latencies).sort();
    const exactMs = ascending[latencies.length - 1 - Math.floor(latencies.length / 100)]!;
    t.true(latencyMs > exactMs && latencyMs <= exactMs * 1.125 + 0.001, `${latencyMs}, ${exactMs}`);
  },
);

test('admission control: latencies beyond the histogram range go into the last bucket', (t) => {
  const admission = createAdmission();
  admission.onForeground(3_600_000, 0);
  t.true(admission.stats().latencyMs > 60_000);
});

// ------------------------------------------------------------------------------------------------- the loop

/**
 * Simulates ten minutes on a machine where background work slows requests down: each `unitsPerMs`
 * units per second add a millisecond. All kinds of work ask all the time.
 *
 * @returns units per second and the exact 99th percentile, both without the first minute
 */
function simulateMachine(unitsPerMs: number, seed: number) {
  const admission = createAdmission();
  const random = new Prng(seed);
  const latencies: number[] = [];
  /** Units per second, smoothed. */
  let work = 0;
  let sum = 0;
  for (let nowMs = 0; nowMs < 600_000; nowMs += STEP_MS) {
    const granted = total(grantAll(admission, works, nowMs, STEP_MS, 16));
    work += (granted * (1000 / STEP_MS) - work) * 0.1;
    const latencyMs = (5 + work / unitsPerMs) * (0.5 + random.float());
    admission.onForeground(latencyMs, nowMs);
    if (nowMs < 60_000) continue;
    latencies.push(latencyMs);
    sum += granted;
  }
  const ascending = Float64Array.from(latencies).sort();
  const latencyMs = ascending[Math.floor(latencies.length * 0.99)]!;
  return { latencyMs, unitsPerSecond: sum / 540 };
}

for (const seed of [1, 2, 3]) {
  test(`admission control: background work gets its full rate on a fast machine (seed ${seed})`, (t) => {
    const { latencyMs, unitsPerSecond } = simulateMachine(2000, seed);
    t.true(latencyMs < LATENCY_MS_MAX);
    t.true(unitsPerSecond > 0.95 * UNITS_PER_SECOND_MAX, `${unitsPerSecond} units/s`);
  });

  test(`admission control: background work uses spare capacity while p99 stays near the limit (seed ${seed})`, (t) => {
    // At the whole rate requests would take more than 200 ms.
    const { latencyMs, unitsPerSecond } = simulateMachine(100, seed);
    t.true(latencyMs < 1.05 * LATENCY_MS_MAX, `${latencyMs} ms`);
    t.true(unitsPerSecond > 0.05 * UNITS_PER_SECOND_MAX, `${unitsPerSecond} units/s`);
  });

  test(`admission control: background work keeps its minimum rate on an overloaded machine (seed ${seed})`, (t) => {
    const { unitsPerSecond } = simulateMachine(1, seed);
    const minimum = FRACTION_MIN * UNITS_PER_SECOND_MAX;
    t.true(unitsPerSecond > 0.95 * minimum && unitsPerSecond < 2 * minimum, `${unitsPerSecond}`);
  });
}

test('admission control stops throttling if requests are slow even without background work', (t) => {
  const admission = createAdmission();
  let nowMs = serve(admission, 0, 2000, 10 * LATENCY_MS_MAX);
  t.is(admission.fraction(nowMs), FRACTION_MIN);
  nowMs = serve(admission, nowMs, 60_000, 10 * LATENCY_MS_MAX);
  t.is(admission.fraction(nowMs), 1);
  // Latencies that are high even for this machine still reduce the share.
  nowMs = serve(admission, nowMs, 2000, 20 * LATENCY_MS_MAX);
  t.is(admission.fraction(nowMs), FRACTION_MIN);
  // Once the machine is fast again, the configured limit applies again.
  nowMs = serve(admission, nowMs, WINDOW_MS, 1);
  nowMs = serve(admission, nowMs, 2000, 2 * LATENCY_MS_MAX);
  t.is(admission.fraction(nowMs), FRACTION_MIN);
});

// ----------------------------------------------------------------------------------------------- the budget

test('admission control: a single kind of background work can use the entire budget', (t) => {
  for (const work of works) {
    const granted = grantAll(createAdmission(), [work], 0, 10_000, 10);
    const units = granted[work];
    t.true(units > 0.98 * 10 * UNITS_PER_SECOND_MAX, `${units}`);
    t.true(units <= 10 * UNITS_PER_SECOND_MAX + 5 * BUCKET_UNITS);
  }
});

test('admission control: competing kinds of background work get equal budgets', (t) => {
  const granted = grantAll(createAdmission(), works, 0, 10_000, 10);
  for (const work of works) {
    const share = (granted[work] / total(granted)) * works.length;
    t.true(share > 0.95 && share < 1.05, `${work}: ${share}`);
  }
});

test('admission control: infrequent background work is not starved by other kinds', (t) => {
  const admission = createAdmission();
  const greedy = works.filter((work) => work !== 'scrub');
  for (const [fromMs, isLoaded] of [
    [0, false],
    [100_000, true],
  ] as const) {
    let refusedCount = 0;
    grantAll(admission, greedy, fromMs, 60_000, 64, (nowMs) => {
      if (isLoaded) admission.onForeground(500, nowMs);
      const isDue = nowMs > fromMs + 1000 && nowMs % 500 === 0;
      if (isDue && !admission.admit('scrub', 20, nowMs)) refusedCount++;
    });
    t.is(refusedCount, 0);
  }
});

test('admission control: a grant larger than the token bucket delays later grants until it is repaid', (t) => {
  const admission = createAdmission();
  let nowMs = serve(admission, 0, 2000, 500);
  t.is(admission.fraction(nowMs), FRACTION_MIN);
  const unitsPerMs = (FRACTION_MIN * UNITS_PER_SECOND_MAX) / 1000;
  t.true(admission.admit('scrub', 1000, nowMs));
  const startMs = nowMs;
  while (!admission.admit('scrub', 1, nowMs)) nowMs = serve(admission, nowMs, STEP_MS, 50_000);
  const expectedMs = 1000 / unitsPerMs - BUCKET_MS;
  t.true(Math.abs(nowMs - startMs - expectedMs) <= 4 * BUCKET_MS, `${nowMs - startMs} ms`);
});

test('admission control: a rate increase does not retroactively add tokens to a bucket', (t) => {
  const admission = createAdmission();
  const nowMs = serve(admission, 0, 2000, 500);
  t.true(admission.admit('scrub', 10, nowMs));
  const laterMs = nowMs + 2 * WINDOW_MS;
  t.is(admission.fraction(laterMs), 1);
  t.true(admission.admit('scrub', FRACTION_MIN * BUCKET_UNITS, laterMs));
  t.false(admission.admit('scrub', 1, laterMs));
});

test('admission control counts grants and denials for each kind of work', (t) => {
  const admission = createAdmission();
  t.true(admission.admit('handoff', BUCKET_UNITS, 0));
  t.false(admission.admit('handoff', 1, 0));
  t.false(admission.admit('handoff', 1, 0));
  t.true(admission.admit('scrub', 1, 0));
  t.deepEqual(admission.stats().works, {
    handoff: { grantedCount: 1, refusedCount: 2 },
    'anti-entropy': { grantedCount: 0, refusedCount: 0 },
    scrub: { grantedCount: 1, refusedCount: 0 },
    collection: { grantedCount: 0, refusedCount: 0 },
    transfer: { grantedCount: 0, refusedCount: 0 },
  });
});

const COST_MAX = 100;
const askArbitrary = fc.record({
  work: fc.constantFrom(...works),
  cost: fc.integer({ min: 1, max: COST_MAX }),
  pauseMs: fc.constantFrom(0, 0, 0, 1, 3, 20, 100, 1000),
  latencyMs: fc.constantFrom(null, 1, 500),
});

testProp(
  'admission control never grants more than its rate and burst allow',
  [fc.array(askArbitrary, { minLength: 1, maxLength: 1000 })],
  (t, asks) => {
    const admission = createAdmission();
    let nowMs = 0;
    let granted = 0;
    let flowed = 0;
    for (const { work, cost, pauseMs, latencyMs } of asks) {
      const before = admission.fraction(nowMs);
      nowMs += pauseMs;
      const after = admission.fraction(nowMs);
      t.true(after >= FRACTION_MIN && after <= 1);
      // A pause is shorter than a window, and within a window the share only moves in one
      // direction.
      flowed += (Math.max(before, after) * UNITS_PER_SECOND_MAX * pauseMs) / 1000;
      if (latencyMs !== null) admission.onForeground(latencyMs, nowMs);
      if (admission.admit(work, cost, nowMs)) granted += cost;
      t.true(granted <= flowed + works.length * (BUCKET_UNITS + COST_MAX));
    }
  },
);

test('admission control rejects a cost that is not positive and finite', (t) => {
  const admission = createAdmission();
  for (const cost of [0, -1, Number.NaN, Number.POSITIVE_INFINITY]) {
    t.throws(() => admission.admit('scrub', cost, 0), { instanceOf: AssertionError });
  }
});
