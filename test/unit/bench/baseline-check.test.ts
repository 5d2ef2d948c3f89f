/** A baseline check fails for a slowdown, but not for noise. */
import test from 'ava';
import { drawCheck } from '../../../lib/benchmarking/report/baseline-chart.ts';
import { type Metric, stallMetricsOf } from '../../../lib/benchmarking/run/metric.ts';
import {
  baselineWarningOf,
  compareWithBaseline,
  describeCheck,
} from '../../../lib/benchmarking/verdicts/baseline/check.ts';
import { environmentOf } from '../../../lib/benchmarking/verdicts/baseline/environment.ts';

const steady = [0.9, 0.95, 1, 1, 1, 1, 1, 1, 1.05, 1.1];
const noisy = [0.4, 0.5, 0.6, 1, 1, 1, 1, 1.4, 1.5, 1.6];

function metric(name: Metric['name'], value: number, shape = steady, operations = 100_000): Metric {
  return {
    side: '',
    operation: 'read',
    name,
    value,
    operations,
    samples: shape.map((factor) => factor * value),
  };
}

const rate = (value: number, shape = steady, operations = 100_000) =>
  metric('opsPerSecond', value, shape, operations);
const slo = (value: number) => ({
  ...metric('maxOpsPerSecond', value, [1, 1.1], 0),
  operation: null,
});

const errors = (share: number, operations = 100_000) => metric('errorShare', share, [], operations);
const stalls = (...periods: number[]) =>
  stallMetricsOf(
    '',
    1000,
    steady.map((_, period) => (periods.includes(period) ? 300 : 20)),
  )[0]!;
const work = (name: Metric['name'], count: number) => metric(name, count, [1, 1, 1]);
const uneven = [0.8, 0.8, 0.9, 1, 1, 1, 1, 1.1, 1.2, 1.2];
const twoSpikes = [1, 0.05, 0.05, 0.05, 0.05, 1, 0.05, 0.05, 0.05, 0.05];

function baselineOf(...metrics: Metric[]) {
  return { file: 'b.json', environment: { ...environmentOf() }, settings: {}, metrics };
}

const cases: [title: string, before: Metric, after: Metric | null, verdict: string][] = [
  ['half the throughput', rate(1000), rate(500), 'regressed'],
  ['twice the throughput', rate(1000), rate(2000), 'improved'],
  ['twice the median', metric('p50', 1), metric('p50', 2), 'regressed'],
  ['a slowdown below the threshold', rate(1000), rate(800), 'ok'],
  ['a slowdown within the noise of the baseline', rate(1000, uneven), rate(700), 'ok'],
  ['a slowdown within the noise of the run', rate(1000), rate(700, noisy), 'regressed'],
  ['half the throughput of a noisy baseline', rate(1000, noisy), rate(500), 'regressed'],
  ['a noisy baseline', rate(1000, noisy), rate(900), 'too noisy'],
  ['a noisy run', rate(1000), rate(900, noisy), 'too noisy'],
  ['a small speedup in a noisy run', rate(1000), rate(2000, noisy), 'too noisy'],
  ['a large speedup in a noisy run', rate(1000), rate(20_000, noisy), 'improved'],
  ['a p99 with periodic stalls', metric('p99', 20), metric('p99', 420, twoSpikes), 'regressed'],
  [
    'two slow steps of a short SLO check',
    { ...metric('p99', 20, [1, 1], 200), operation: null },
    { ...metric('p99', 50, [1, 1], 200), operation: null },
    'regressed',
  ],
  ['two stalls', stalls(), stalls(2, 7), 'regressed'],
  ['one stall that spans two periods', stalls(), stalls(2, 3), 'ok'],
  ['5% new errors', errors(0), errors(0.05), 'regressed'],
  ['5% new errors in a short run', errors(0, 60), errors(0.05, 60), 'regressed'],
  ['5% more errors', errors(0.2), errors(0.25), 'regressed'],
  ['a similar error rate', errors(0.05, 500), errors(0.08, 500), 'ok'],
  ['a single error', errors(0, 500), errors(0.002, 500), 'ok'],
  ['fewer errors', errors(0.05), errors(0), 'improved'],
  ['a slowdown with one stall', rate(1000), rate(500, steady.with(0, 0)), 'regressed'],
  ['a run that mostly stalls', rate(1000), rate(200, [5, 5, 0, 0, 0, 0, 0, 0, 0, 0]), 'regressed'],
  ['a few more microseconds', metric('p50', 0.002), metric('p50', 0.01), 'ok'],
  ['microseconds that became a millisecond', metric('p50', 0), metric('p50', 1), 'regressed'],
  ['twice the p99', metric('p99', 20), metric('p99', 40), 'ok'],
  ['2.5 times the p99', metric('p99', 2, noisy), metric('p99', 5), 'regressed'],
  [
    'outliers among few operations',
    metric('p99', 20, steady, 200),
    metric('p99', 80, twoSpikes),
    'too noisy',
  ],
  [
    'long stalls among few operations',
    metric('p99', 20, steady, 200),
    metric('p99', 420, twoSpikes),
    'regressed',
  ],
  [
    'a persistent slowdown of few operations',
    metric('p99', 20, steady, 200),
    metric('p99', 50),
    'regressed',
  ],
  ['half the throughput within the SLO', slo(1000), slo(500), 'regressed'],
  ['an SLO that is no longer met', slo(1000), slo(0), 'regressed'],
  ['an SLO that was never met', slo(0), slo(0), 'not compared'],
  ['zero throughput', rate(1000, noisy), rate(0, steady, 0), 'regressed'],
  ['a latency without operations', metric('p50', 1), metric('p50', 0, [], 0), 'missing'],
  ['a p99.9 with two stalls', metric('p999', 20), metric('p999', 420, twoSpikes), 'transient'],
  ['a mean with two stalls', metric('mean', 20), metric('mean', 60, twoSpikes), 'too noisy'],
  ['a noisy p90', metric('p90', 20, twoSpikes), metric('p90', 20, twoSpikes), 'ok'],
  ['a p95 that crosses a step', { ...metric('p95', 2), stepRatio: 10 }, metric('p95', 20), 'ok'],
  ['four writes instead of five', work('writes', 5), work('writes', 4), 'improved'],
  ['more reads', work('reads', 1), work('reads', 2), 'regressed'],
  [
    'a write in an operation that had none',
    work('rowsWritten', 0),
    work('rowsWritten', 1),
    'regressed',
  ],
  [
    'more rows in a small sample',
    metric('rowsExamined', 50, [], 20),
    metric('rowsExamined', 70, [], 20),
    'ok',
  ],
  [
    'more rows in two periods',
    work('rowsExamined', 1),
    metric('rowsExamined', 5, twoSpikes),
    'transient',
  ],
  ['a scan that finds nothing', work('items', 20), work('items', 0), 'regressed'],
  ['fewer misses of a cache', metric('reads', 0.3, uneven), metric('reads', 0.2), 'ok'],
  ['no misses of a cache', metric('reads', 0.3, noisy), metric('reads', 0), 'regressed'],
  ['a rare write that did not occur', work('writes', 0.00005), work('writes', 0), 'ok'],
  ['a single operation', rate(1000, steady, 1), rate(1000, steady, 1), 'too few samples'],
  ['an absent operation', rate(1000), null, 'missing'],
  ['an absent rare operation', metric('p50', 1, steady, 2), null, 'too few samples'],
];

for (const [title, before, after, verdict] of cases) {
  test(`the benchmark baseline check reports ${title} as "${verdict}"`, (t) => {
    t.like(compareWithBaseline(baselineOf(before), after === null ? [] : [after]), {
      passed: verdict !== 'regressed' && verdict !== 'missing',
      metrics: [{ verdict }],
    });
  });
}

test('a lower threshold finds a smaller slowdown, and the report names the metric', (t) => {
  const baseline = baselineOf(rate(1000), { ...rate(1000), side: 'R=1' });
  const check = compareWithBaseline(baseline, [{ ...rate(800), side: 'R=1' }, rate(1000)], {
    threshold: 0.2,
  });
  const { headline, table, notes } = describeCheck(check);
  t.is(headline, 'The baseline check failed for 1 metric: read throughput (R=1).');
  t.deepEqual(table[2]!.slice(1), ['1,000 ops/s', '800 ops/s', '1.25×', '1.20×', 'regressed']);
  t.deepEqual(notes, []);
});

test('the baseline check passes with a note for high noise, a new metric or a different machine', (t) => {
  const baseline = baselineOf(rate(1000, noisy));
  baseline.environment.cpu = 'Other';
  const check = compareWithBaseline(baseline, [rate(1000), metric('p50', 1)]);
  t.like(check, { passed: true, outcome: 'inconclusive' });
  t.regex(describeCheck(check).headline, /too noisy to judge read throughput/);
  t.regex(describeCheck(check).notes.join('\n'), /too noisy.*\n.*read p50.*\n.*cpu was "Other"/);
});

test('a side with new errors is never reported as improved', (t) => {
  const check = compareWithBaseline(baselineOf(rate(1000), errors(0)), [rate(3000), errors(0.5)]);
  t.like(check, { outcome: 'failed', metrics: [{ verdict: 'ok' }, { verdict: 'regressed' }] });
  t.is(describeCheck(check).table[2]!.join(), 'read error rate,0%,50%,-,0.1%,regressed');
});

test('a side that has stopped writing is never reported as improved', (t) => {
  const baseline = baselineOf(rate(1000), work('writes', 2));
  const check = compareWithBaseline(baseline, [rate(3000), work('writes', 0)]);
  t.like(check, { outcome: 'failed', metrics: [{ verdict: 'ok' }, { verdict: 'regressed' }] });
  t.is(
    describeCheck(check).table[2]!.join(),
    'read keys written,2 per op,0 per op,-,≤ 2.2 per op,regressed',
  );
  t.regex(JSON.stringify(drawCheck(check)), /Work relative/);
});

test('fewer calls pay for a few more rows, but not for a scan', (t) => {
  const outcomeOf = (
    calls: number,
    rows: number,
    names = ['calls', 'rowsExamined'] as Metric['name'][],
  ) =>
    compareWithBaseline(baselineOf(...names.map((name) => work(name, 20))), [
      work(names[0]!, calls),
      work(names[1]!, rows),
    ]).outcome;
  t.deepEqual(
    [outcomeOf(1, 40), outcomeOf(1, 200), outcomeOf(20, 40)],
    ['passed', 'failed', 'failed'],
  );
  t.is(outcomeOf(1, 40, ['reads', 'items']), 'passed');
});

test('against a baseline without counts of work, only a faster operation without calls fails', (t) => {
  const outcomeOf = (p50: number, writes: number) =>
    compareWithBaseline(baselineOf(metric('p50', 10)), [
      ...[metric('p50', p50), metric('p90', 1000)],
      ...[work('reads', 0), work('writes', writes)],
    ]).outcome;
  t.deepEqual([outcomeOf(1, 0), outcomeOf(1, 1), outcomeOf(10, 0)], ['failed', 'passed', 'passed']);
});

test('only the parts of the environment that a baseline describes are compared', (t) => {
  const baseline = { ...baselineOf(rate(1000)), environment: { cores: 2, noLoad: false } };
  const environment = { cores: 2, noLoad: true, nodeFlags: '--jitless' };
  t.deepEqual(compareWithBaseline(baseline, [rate(1000)], { environment }).environmentChanges, [
    'noLoad was false and is now true',
  ]);
});

test('a new baseline gets a warning only if it is too noisy for a conclusive check', (t) => {
  t.is(baselineWarningOf([rate(1000, uneven), errors(0.1), stalls(2, 7)]), null);
  t.regex(baselineWarningOf([rate(1000), metric('p50', 1, noisy)])!, /to judge read p50, so/);
});
