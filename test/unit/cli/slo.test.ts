/** The parts of `ringlet bench --slo`: the parser, the verdict on a step, and the search. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { InvalidArgumentError } from 'commander';
import type { Arrivals } from '../../../lib/benchmarking/options/arguments.ts';
import {
  describeSlo,
  parseSlo,
  resolveObjectives,
} from '../../../lib/benchmarking/options/objective.ts';
import { notesOf } from '../../../lib/benchmarking/report/slo/outcome.ts';
import { Measurement } from '../../../lib/benchmarking/run/measurement.ts';
import { type Failure, StepRecorder } from '../../../lib/benchmarking/run/step-recorder.ts';
import { operationsNeeded } from '../../../lib/benchmarking/verdicts/slo/judge-slo.ts';
import { PRECISION, STEPS_MAX, searchRate } from '../../../lib/benchmarking/verdicts/slo/search.ts';
import { prepareStep } from '../../../lib/benchmarking/verdicts/slo/step.ts';
import { NodeLoad } from '../../../lib/benchmarking/workloads/probes/node-load.ts';
import { planOf } from '../../helpers/load/bench-session.ts';
import '../../helpers/runner/same-cases.ts';
import { judgeSlo } from '../../../lib/benchmarking/verdicts/slo/judge-slo.ts';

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
    ['p50<1ms p99<3ms', /such as "p99.9<300ms"/],
    ['p99<300', /needs a unit/],
    ['p999<3ms', /such as p99 or p99.9/],
    ['p100<3ms', /from p1 to p99.9999/],
    ['p99<0ms', /from 1us/],
    ['p99<1ms,p99.0<2ms', /p99 has two limits/],
  ] as const) {
    t.throws(() => parseSlo(text), { message }, text);
  }
});

test('an SLO names an operation of the workload, and needs more samples if it is rare', async (t) => {
  const { objectives } = await planOf({ slo: parseSlo('read p99<5ms, Update:P99<20MS, p99<1s') });
  t.is(describeSlo(objectives!), 'READ:p99 < 5 ms, UPDATE:p99 < 20 ms, p99 < 1000 ms');
  t.is(operationsNeeded(objectives!), 10_000);
  for (const [text, message] of [
    ['scan:p99<1s', /"scan", which the workload does not run. Use READ or UPDATE/],
    ['read:p99<1s,READ:p99<2s', /READ:p99 has two limits/],
  ] as const) {
    await t.throwsAsync(planOf({ slo: parseSlo(text) }), { message });
  }
  const shares = new Map(Object.entries({ 'add item': 0.5, 'Add item': 0.5 }));
  t.is(
    describeSlo(resolveObjectives(parseSlo('Add item: p50 < 1ms'), shares), ''),
    'Add item:p50<1ms',
  );
});

test('a fast step fails if it is too short to show the queue of a nearly saturated node', async (t) => {
  const failuresAt = async (
    opsPerSecond: number,
    seconds: number,
    arrivals: Arrivals = 'poisson',
  ) => {
    const plan = await planOf({
      slo: parseSlo('p99<1s'),
      nodeCapacity: 100,
      duration: seconds,
      arrivals,
    });
    const { phase, judge } = prepareStep({ plan, inFlightCountMax: 1024 }, opsPerSecond);
    phase.onFinished!({ kind: 'READ', latencyMs: 1, errorCode: null, result: undefined });
    const nodes = [{ id: 'a', opsPerSecond, utilization: opsPerSecond / 100 }];
    const nodeLoad = { ...new NodeLoad().report(100), nodes };
    return judge({ ...new Measurement().report(), seconds, opsPerSecond, nodeLoad }).failures;
  };
  t.deepEqual(await failuresAt(93, 10), []);
  t.deepEqual(await failuresAt(95, 10), ['saturated']);
  t.deepEqual(await failuresAt(95, 60), []);
  t.deepEqual(await failuresAt(95, 10, 'uniform'), []);
});

const sloLike = fc.oneof(
  fc.string(),
  fc.stringMatching(/^[aP9:. <]{0,6}p99<1ms$/),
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
  readonly isBehind?: boolean;
}

/** Returns the failures of a step of 10,000 operations whose slow operations take 300 ms. */
function failuresOf(slo: string, model: StepModel): readonly Failure[] {
  const { slow = 0, failed = 0, notStarted = 0, isBehind = false } = model;
  const recorder = new StepRecorder(parseSlo(slo));
  for (let index = 0; index < 10_000 - notStarted; index++) {
    const hasFailed = index >= slow && index < slow + failed;
    recorder.record({
      kind: 'READ',
      latencyMs: index < slow ? 300 : 1,
      errorCode: hasFailed ? 'DOWN' : null,
    });
  }
  const fellBehind = isBehind
    ? {
        atSeconds: 0,
        endSeconds: 10,
        offeredPerSecond: 1000,
        meanOfferedPerSecond: 1000,
        completedPerSecond: 950,
        event: null,
      }
    : null;
  return judgeSlo(recorder, { opsPerSecond: 1000, notStarted, fellBehind, late: 0 }).failures;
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
  t.deepEqual(failuresOf('p50<1s', { failed: 10 }), []);
  t.deepEqual(failuresOf('p50<1s', { failed: 11 }), ['errors']);
  t.deepEqual(failuresOf('p50<1s', { isBehind: true }), ['rate']);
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
