/** The verdicts of the baseline check for whole runs in virtual time, on stores with a known behavior. */
import test from 'ava';
import { runSlo } from '../../../lib/benchmarking/modes/run-slo.ts';
import type { BenchArguments } from '../../../lib/benchmarking/options/arguments.ts';
import { parseSlo } from '../../../lib/benchmarking/options/objective.ts';
import { metricsOf } from '../../../lib/benchmarking/report/results.ts';
import type { Metric } from '../../../lib/benchmarking/run/metric.ts';
import { PART_COUNT } from '../../../lib/benchmarking/run/session.ts';
import type { BenchStore } from '../../../lib/benchmarking/targets/store.ts';
import { compareWithBaseline } from '../../../lib/benchmarking/verdicts/baseline/check.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { createOutput } from '../../../lib/terminal/output.ts';
import { sessionOf, storeOf } from '../../helpers/load/bench-session.ts';
import { delay, inVirtualTime, spendCpu } from '../../helpers/load/virtual-bench.ts';

const seed = Number(process.env.RINGLET_SEED ?? 1);
const LOAD = { properties: ['workloada'], records: 10, target: 200, duration: 10, clients: 500 };

/** How a store responds. The latencies apply to reads, and an update always takes 10 ms. */
interface Behavior {
  readonly slowShare?: number;
  readonly fastMs?: number;
  readonly slowMs?: number;
  readonly cpuMicros?: number;
  readonly absentShare?: number;
}

function storeWith(behavior: Behavior, random: Prng): BenchStore {
  const { slowShare = 0, fastMs = 10, slowMs = 100, cpuMicros = 100, absentShare = 0 } = behavior;
  return {
    ...storeOf(() => delay(10).then(() => spendCpu(cpuMicros))),
    async read() {
      await delay(random.chance(slowShare) ? slowMs : fastMs);
      spendCpu(cpuMicros);
      return random.chance(absentShare) ? undefined : new Uint8Array();
    },
  };
}

function measure(behavior: Behavior, random: Prng, given: Partial<BenchArguments> = {}) {
  return inVirtualTime(async () => {
    const session = await sessionOf({ ...LOAD, ...given }, storeWith(behavior, random));
    if (given.slo) return (await runSlo([session], createOutput(true))).metrics;
    return metricsOf('', await session.measure({ partCount: PART_COUNT }));
  });
}

function check(before: readonly Metric[], after: readonly Metric[]) {
  const baseline = { file: 'b.json', environment: {}, settings: {}, metrics: before };
  const { outcome, metrics } = compareWithBaseline(baseline, after);
  const regressed = metrics
    .filter(({ verdict }) => verdict === 'regressed')
    .map(({ operation, name }) => `${operation ?? 'all'} ${name}`);
  return { outcome, regressed: regressed.join() };
}

const regressions: [title: string, before: Behavior, after: Behavior, regressed: RegExp][] = [
  ['many more slow reads', { slowShare: 0.04 }, { slowShare: 0.4 }, /^READ mean,READ p75,READ p90/],
  [
    'some more slow reads',
    { slowShare: 0.01, slowMs: 30 },
    { slowShare: 0.15, slowMs: 30 },
    /^READ p90,READ p95$/,
  ],
  ['slower cache hits', { slowShare: 0.6, fastMs: 1 }, { slowShare: 0.6 }, /^READ p25$/],
  ['twice the CPU time at the same latency', {}, { cpuMicros: 200 }, /^all cpuMicros\w+$/],
  ['reads that find no record', {}, { absentShare: 0.08 }, /^READ notFoundShare$/],
];

for (const [title, before, after, regressed] of regressions) {
  test.serial(`the baseline check fails a run with ${title}`, async (t) => {
    const random = new Prng(seed);
    const result = check(await measure(before, random), await measure(after, random));
    t.is(result.outcome, 'failed', `seed ${seed}`);
    t.regex(result.regressed, regressed, `seed ${seed}`);
  });
}

test.serial('the baseline check fails a run whose slowest 0.5% have become slower', async (t) => {
  const [random, given] = [new Prng(seed), { properties: ['workloadc'], target: 600 }];
  const before = await measure({}, random, given);
  const after = await measure({ slowShare: 0.005, slowMs: 50 }, random, given);
  t.is(check(before, after).regressed, 'READ p999', `seed ${seed}`);
});

test.serial(
  'an SLO check compares the distribution of each operation, and the CPU time',
  async (t) => {
    const [random, given] = [new Prng(seed), { slo: parseSlo('p99<1s'), duration: 5 }];
    const before = await measure({ slowShare: 0.05 }, random, given);
    const after = await measure({ slowShare: 0.4, cpuMicros: 200 }, random, given);
    t.regex(check(before, after).regressed, /^all cpuMicros\w+,READ mean,READ p75/, `seed ${seed}`);
  },
);

for (const slowShare of [0.01, 0.05, 0.25]) {
  test.serial(
    `unchanged runs pass if a fraction of ${slowShare} is slow, and the CPU time varies by 40%`,
    async (t) => {
      const random = new Prng(seed);
      const runs: (readonly Metric[])[] = [];
      for (const cpuMicros of [100, 140, 110, 130, 120])
        runs.push(await measure({ slowShare, cpuMicros }, random));
      const failures = runs.flatMap((before) =>
        runs.map((after) => check(before, after).regressed),
      );
      t.deepEqual(failures.filter(Boolean), [], `seed ${seed}`);
    },
  );
}

test.serial('the check of a run with few operations is inconclusive', async (t) => {
  const random = new Prng(seed);
  for (const given of [
    { target: 1, duration: 1 },
    { target: 90, duration: 1 },
    { duration: 2, property: ['updateproportion=0.01'] },
  ]) {
    const metrics = await measure({}, random, given);
    t.is(check(metrics, metrics).outcome, 'inconclusive', `seed ${seed}`);
  }
});
