/** The parts of `ringlet bench --slo`: the parser, the verdict on a step, and the search. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { InvalidArgumentError } from 'commander';
import { describeSlo, parseSlo } from '../../../lib/bench/slo/objective.ts';
import { notesOf } from '../../../lib/bench/slo/outcome.ts';
import { PRECISION, STEPS_MAX, searchRate } from '../../../lib/bench/slo/search.ts';
import {
  type Failure,
  operationsNeeded,
  StepRecorder,
} from '../../../lib/bench/slo/step-recorder.ts';
import '../../helpers/runner/same-cases.ts';

test('an SLO accepts several percentiles, units and operators', (t) => {
  t.deepEqual(parseSlo(' P50 <= 250 us,p99.9<.3s', parseSlo('p99<20ms')), [
    { percentile: 99, limitMs: 20, isInclusive: false },
    { percentile: 50, limitMs: 0.25, isInclusive: true },
    { percentile: 99.9, limitMs: 300, isInclusive: false },
  ]);
});

test('an invalid SLO is rejected with advice', (t) => {
  for (const [text, message] of [
    ['p99.9', /Use quotes/],
    ['p99>3ms', /such as "p99.9<300ms"/],
    ['p99<3ms,', /such as "p99.9<300ms"/],
    ['p99<300', /needs a unit/],
    ['p999<3ms', /such as p99 or p99.9/],
    ['p100<3ms', /from p1 to p99.9999/],
    ['p99<0ms', /from 1us/],
    ['p99<1ms,p99.0<2ms', /p99 has two limits/],
  ] as const) {
    t.throws(() => parseSlo(text), { message }, text);
  }
});

const sloLike = fc.oneof(
  fc.string(),
  fc.stringMatching(/^(p\d{1,3}(\.\d{0,5})? ?[<=>]{1,2} ?\d{0,5}\.?\d{0,5} ?[mu]?s?,?){1,2}$/),
  fc.stringMatching(/^p\d\d?(\.\d{1,20})?<=?\d{1,4}(\.\d{1,20})?[mu]?s$/),
);

testProp(
  'any text is either rejected or parsed into an SLO that survives formatting',
  [sloLike],
  (t, text) => {
    let objectives: ReturnType<typeof parseSlo>;
    try {
      objectives = parseSlo(text);
    } catch (error) {
      t.true(error instanceof InvalidArgumentError);
      return;
    }
    t.deepEqual(parseSlo(describeSlo(objectives)), objectives);
    t.true(Number.isSafeInteger(operationsNeeded(objectives)));
  },
  { numRuns: 1000 },
);

interface StepModel {
  readonly slow?: number;
  readonly failed?: number;
  readonly notStarted?: number;
  /** The time between two responses. The operations are due every millisecond. */
  readonly intervalMs?: number;
}

/** Returns the failures of a step of 10,000 operations whose slow operations take 300 ms. */
function failuresOf(slo: string, model: StepModel): readonly Failure[] {
  const { slow = 0, failed = 0, notStarted = 0, intervalMs = 1 } = model;
  const recorder = new StepRecorder(parseSlo(slo), 1000, 10);
  for (let index = 0; index < 10_000 - notStarted; index++) {
    const hasFailed = index >= slow && index < slow + failed;
    recorder.record(index < slow ? 300 : 1, hasFailed, 5000 + index * intervalMs);
  }
  return recorder.verdict(notStarted).failures;
}

test('slow, failed and unstarted operations all count as SLO violations', (t) => {
  t.deepEqual(failuresOf('p99.9<300ms', { slow: 10 }), []);
  t.deepEqual(failuresOf('p99.9<300ms', { slow: 11 }), ['latency']);
  t.deepEqual(failuresOf('p99.9<=300ms', { slow: 11 }), []);
  t.deepEqual(failuresOf('p50<1s,p99.9<300ms', { slow: 11 }), ['latency']);
  t.deepEqual(failuresOf('p99.9<300ms', { slow: 10, failed: 1 }), ['errors']);
  t.deepEqual(failuresOf('p99.9<300ms', { slow: 10, notStarted: 1 }), ['rate']);
});

test('SLO search: a load step within the latency limit still fails on errors or a missed target rate', (t) => {
  t.deepEqual(failuresOf('p50<1s', { failed: 10, intervalMs: 1.02 }), []);
  t.deepEqual(failuresOf('p50<1s', { failed: 11 }), ['errors']);
  t.deepEqual(failuresOf('p50<1s', { intervalMs: 1.05 }), ['rate']);
});

test('SLO search: a steady mix of fast and slow operations does not count as missing the target rate', (t) => {
  const recorder = new StepRecorder(parseSlo('p99<300ms'), 1000, 2);
  const responses = Array.from({ length: 2000 }, (_, startMs) => {
    const latencyMs = startMs % 2 === 0 ? 1 : 200;
    return { latencyMs, nowMs: startMs + latencyMs };
  }).sort((a, b) => a.nowMs - b.nowMs);
  for (const { latencyMs, nowMs } of responses) recorder.record(latencyMs, false, nowMs);
  t.deepEqual(recorder.verdict(0).failures, []);
});

test('SLO search: the result has a warning if the load steps were too short', (t) => {
  const result = { rate: 100, failedRate: 105, isConfirmed: true, isInterrupted: false };
  const outcome = {
    ...result,
    objectives: parseSlo('p50<1s'),
    steps: [],
    label: '',
    targetPerSecond: null,
    peak: null,
  };
  t.regex(notesOf({ ...outcome, stepSeconds: 1 }).join(), /too short/);
  t.deepEqual(notesOf({ ...outcome, stepSeconds: 5 }), []);
});

test('SLO search: a higher percentile requires more samples', (t) => {
  const counts = ['p50<1s', 'p99<1s', 'p50<1s,p99.9<1s'].map((slo) =>
    operationsNeeded(parseSlo(slo)),
  );
  t.deepEqual(counts, [100, 500, 5000]);
});

const rates = fc.integer({ min: 10, max: 200_000 });

testProp(
  'SLO search: the maximum rate is found even if one load step has the wrong outcome',
  [rates, fc.double({ min: 0.05, max: 20, noNaN: true }), fc.integer({ min: -1, max: 12 })],
  async (t, capacity, guess, wrongStep) => {
    let count = 0;
    const result = await searchRate({ firstRate: capacity * guess, rateMin: 10 }, async (rate) => {
      t.true(Number.isInteger(rate) && rate >= 10);
      return count++ === wrongStep ? rate > capacity : rate <= capacity;
    });
    t.true(result.isConfirmed);
    t.true(result.rate! <= capacity && capacity < result.failedRate!);
    t.true(result.failedRate! <= Math.max(result.rate! * PRECISION, result.rate! + 1));
  },
  { numRuns: 500 },
);

test('the SLO search gives up after the lowest rate has failed twice', async (t) => {
  const tried: number[] = [];
  const result = await searchRate({ firstRate: 8000, rateMin: 300 }, async (rate) => {
    tried.push(rate);
    return false;
  });
  t.deepEqual(tried, [8000, 2000, 500, 300, 300]);
  t.deepEqual(result, { rate: null, failedRate: 300, isConfirmed: true });
});

test('an SLO search that is interrupted or does not converge has an unconfirmed result', async (t) => {
  const range = { firstRate: 100, rateMin: 1 };
  const interrupted = await searchRate(range, async (rate) => (rate > 200 ? null : true));
  t.deepEqual(interrupted, { rate: 200, failedRate: null, isConfirmed: false });
  let count = 0;
  t.false((await searchRate(range, async () => ++count > 0)).isConfirmed);
  t.is(count, STEPS_MAX);
});
