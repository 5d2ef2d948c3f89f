/**
 * Tests admission control: how request latency sets the fraction from which the scheduler derives
 * the share of background steps.
 */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { Admission, FRACTION_MIN } from '../../../actors/replica/admission.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import '../../helpers/runner/same-cases.ts';

const LATENCY_MS_MAX = 50;
const WINDOW_MS = 60_000;
const CONTROL_MS = 250;
const STEP_MS = 10;
/** The unthrottled rate of the modeled background work. */
const UNITS_PER_SECOND_MAX = 20_000;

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

// ----------------------------------------------------------------------------------------------- the share

test('admission control: background work runs at full rate without client requests', (t) => {
  const admission = createAdmission();
  t.is(admission.fraction(1_000_000), 1);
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
 * units per second add a millisecond.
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
    const granted = (admission.fraction(nowMs) * UNITS_PER_SECOND_MAX * STEP_MS) / 1000;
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
