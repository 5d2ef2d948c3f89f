/** The sentence, the chart and the results that start a report, for stores with known latencies. */
import test from 'ava';
import { runComparison } from '../../../lib/benchmarking/modes/comparison-run.ts';
import { runSlo } from '../../../lib/benchmarking/modes/run-slo.ts';
import type { BenchArguments } from '../../../lib/benchmarking/options/arguments.ts';
import { parseSlo } from '../../../lib/benchmarking/options/objective.ts';
import { answerOf } from '../../../lib/benchmarking/report/answer.ts';
import { curvesOf } from '../../../lib/benchmarking/report/curve.ts';
import type { Cell } from '../../../lib/benchmarking/report/page.ts';
import { resultTableOf } from '../../../lib/benchmarking/report/side-result.ts';
import { Session } from '../../../lib/benchmarking/run/session.ts';
import type { BenchStore } from '../../../lib/benchmarking/targets/store.ts';
import type { BaselineCheck } from '../../../lib/benchmarking/verdicts/baseline/check.ts';
import { phaseJudge } from '../../../lib/benchmarking/verdicts/judge-phase.ts';
import { violationsOf } from '../../../lib/benchmarking/verdicts/limits.ts';
import { invalidityOf } from '../../../lib/benchmarking/verdicts/validity.ts';
import { StoreError } from '../../../lib/benchmarking/workloads/store-error.ts';
import { createOutput } from '../../../lib/terminal/output.ts';
import { storeOf as emptyStoreOf, planOf } from '../../helpers/load/bench-session.ts';
import { delay, inVirtualTime, queueOf } from '../../helpers/load/virtual-bench.ts';

type Sides = Record<string, readonly [BenchStore, Partial<BenchArguments>?]>;

/** Returns a store that keeps its values, so that no read is stale. */
function storeOf(beforeRead: () => Promise<void>, beforeUpdate = beforeRead): BenchStore {
  const values = new Map<string, Uint8Array>();
  const insert = async (key: string, value: Uint8Array) => values.set(key, value.slice());
  return {
    ...emptyStoreOf(),
    insert,
    read: (key) => beforeRead().then(() => values.get(key)),
    update: (key, value) => beforeUpdate().then(() => insert(key, value)),
  };
}

function taking(readMs: number, updateMs = readMs): BenchStore {
  return storeOf(
    () => delay(readMs),
    () => delay(updateMs),
  );
}

/** Returns a store on which every `period`-th update fails. */
function failing(period: number): BenchStore {
  let count = 0;
  const update = async (): Promise<void> => {
    await delay(10);
    if (++count % period === 0) throw new StoreError('DOWN', 'the store is down');
  };
  return storeOf(() => delay(10), update);
}

async function answerFor(
  given: Partial<BenchArguments>,
  sides: Sides,
  check: BaselineCheck | null = null,
) {
  const length = given.slo ? { duration: 2 } : { property: ['operationcount=420'] };
  const common = { properties: ['workloada'], records: 10, warmup: 0, ...length, ...given };
  const sessions: Session[] = [];
  for (const [label, [store, own]] of Object.entries(sides)) {
    const target = { label, durability: 'none', replicas: '1', isInProcess: true, store };
    const plan = await planOf({ ...common, ...own });
    sessions.push(
      new Session(
        plan,
        { ...target, close: async () => {} },
        1,
        new AbortController().signal,
        phaseJudge,
      ),
    );
  }
  const [{ plan }, output] = [sessions[0]!, createOutput(true)];
  const { page, runs, notices, hasPassed } = await inVirtualTime(() =>
    given.slo ? runSlo(sessions, output) : runComparison(plan, sessions, output),
  );
  const failure = sessions.map(invalidityOf).find(Boolean) ?? null;
  const violations = runs.flatMap((run) => violationsOf(plan, run));
  const answer = answerOf(page, { sessions, failure, violations, notices, check, hasPassed })!;
  const cells = resultTableOf(answer.sides)
    .slice(1)
    .map((row) => row.at(-1) as Cell);
  return {
    sentence: answer.sentence,
    chart: answer.chart?.text ?? '',
    results: cells.map(({ text, remark }) => `${text} ${remark}`.trim()),
  };
}

test.serial('bench answer: a comparison names a winner only if there is one', async (t) => {
  const unequal = await answerFor({ clients: 1 }, { A: [taking(30)], B: [taking(10)] });
  t.is(unequal.sentence, 'B has 3.0× higher throughput than A (short run).');
  t.regex(unequal.chart, /<h2>Throughput/);
  t.deepEqual(unequal.results, ['pass', 'pass']);
  const equal = await answerFor({ clients: 1 }, { A: [taking(10)], B: [taking(10)] });
  t.regex(equal.sentence, /^The sides show no clear difference in throughput or latency/);
});

test.serial('bench answer: an open loop reports both directions of a trade-off', async (t) => {
  const { sentence, chart } = await answerFor(
    { target: 10 },
    { A: [taking(20)], B: [taking(2, 80)] },
  );
  t.regex(
    sentence,
    /B raises the p\d+ of updates from 20.0 to 80.\d ms, but lowers the p\d+ of reads from 20.0 to 2.00 ms/,
  );
  t.regex(chart, /<h2>Latency of updates/);
});

test.serial('bench answer: a slow tail is a difference, but a single stall is not', async (t) => {
  const sentenceFor = async (isSlow: (count: number) => boolean): Promise<string> => {
    let count = 0;
    const store = storeOf(
      () => delay(10),
      () => delay(isSlow(++count) ? 90 : 10),
    );
    return (await answerFor({ target: 10 }, { A: [taking(10)], B: [store] })).sentence;
  };
  t.regex(
    await sentenceFor((count) => count % 4 === 0),
    /B raises the p99 of updates from 10.0 to 90.0 ms/,
  );
  t.regex(await sentenceFor((count) => count > 100 && count < 106), /no clear difference/);
});

test.serial(
  'bench answer: slow operations at the end of some rounds are no overload',
  async (t) => {
    let count = 0;
    // A round has 20 operations. The last one is slow in two of every three rounds.
    const store = storeOf(() => delay(++count % 20 === 0 && count % 60 !== 0 ? 200 : 10));
    const { results } = await answerFor({ target: 200 }, { A: [taking(10)], B: [store] });
    t.deepEqual(results, ['pass', 'pass']);
  },
);

test.serial('bench answer: a faster side with errors never gets a plain pass', async (t) => {
  const sidesOf = (period: number): Sides => ({ A: [taking(30)], B: [failing(period)] });
  const unlimited = await answerFor({ clients: 1 }, sidesOf(5));
  t.regex(unlimited.sentence, /than A \([\d.]+% errors with B; short run\)\.$/);
  t.regex(unlimited.results.join(), /^pass,warning [\d.]+% errors$/);
  const limited = await answerFor({ clients: 1, maxErrors: 0.01 }, sidesOf(5));
  t.regex(limited.sentence, /; B failed \(errors\)\.$/);
  t.deepEqual(limited.results, ['pass', 'fail errors']);
  const invalid = await answerFor({ clients: 1 }, sidesOf(1));
  t.regex(invalid.sentence, /^The results of B are invalid/);
  t.like(invalid, { chart: '', results: ['pass', 'fail invalid'] });
});

test.serial('bench answer: a curve ends at the highest rate that was sustained', async (t) => {
  const sides = [50, 400, 10].map((target) => [
    `rate=${target}`,
    [storeOf(queueOf(10)), { target }],
  ]);
  const { sentence, chart, results } = await answerFor({}, Object.fromEntries(sides));
  t.regex(
    sentence,
    /^The p99 latency is 10.0 ms at 1\d ops\/s and 10.0 ms at 5\d ops\/s; rate=400 fell behind/,
  );
  t.regex(chart, /Latency against throughput.*Hollow marks: fell behind/s);
  t.deepEqual(results, ['pass', 'warning fell behind', 'pass']);
});

test('bench answer: a curve joins only sides that differ in nothing but their load', (t) => {
  const namesOf = (...labels: string[]): string[] =>
    curvesOf(
      labels.map((label, load) => ({
        label,
        load,
        opsPerSecond: 1,
        latenciesMs: {},
        isBehind: false,
      })),
    ).map(({ name }) => name);
  t.deepEqual(namesOf('clients=1', 'clients=8'), ['']);
  t.deepEqual(namesOf('api=map rate=1', 'api=bucket rate=2'), []);
  t.deepEqual(namesOf('api=map rate=1', 'rate=2 api=map', 'nodes=3 rate=1'), [
    'api=map',
    'nodes=3',
  ]);
});

const SLO = { slo: parseSlo('p50<20ms'), target: 100 } as const;

test.serial('bench answer: an SLO check draws each side against the limit', async (t) => {
  const { sentence, chart, results } = await answerFor(SLO, { A: [taking(10)], B: [taking(30)] });
  t.is(sentence, 'p50 < 20 ms at 100 ops/s is met by A (short run).');
  t.regex(chart, /"bar".*"limit".*"bar fail".*"limit"/s);
  t.deepEqual(results, ['pass', 'fail too slow']);
  const missed = await answerFor({ ...SLO, slo: parseSlo('p50<20ms,p90<1s') }, { B: [taking(30)] });
  t.regex(missed.sentence, /^p50 < 20 ms at 100 ops\/s is not met/);
  const rates = await answerFor(SLO, {
    'rate=100': [taking(10)],
    'rate=200': [taking(10), { target: 200 }],
  });
  t.is(rates.sentence, 'p50 < 20 ms is met by rate=100 and rate=200 (short run).');
  t.regex(rates.chart, /Latency against throughput.*SLO: p50/s);
});

test.serial('bench answer: an SLO search does not rank equal sides [slow]', async (t) => {
  const sides: Sides = { A: [storeOf(queueOf(10))], B: [storeOf(queueOf(10))] };
  const { sentence } = await answerFor({ slo: SLO.slo, arrivals: 'uniform' }, sides);
  t.regex(sentence, /with A and \d+ ops\/s with B, which are too close to rank/);
});

test.serial(
  'bench answer: a regression leads, but a baseline that passes hides no failure',
  async (t) => {
    const passed = {
      passed: true,
      outcome: 'passed',
      threshold: 0.3,
      metrics: [],
      environmentChanges: [],
    } as const;
    t.regex((await answerFor(SLO, { A: [taking(30)] }, passed)).sentence, /is not met/);
    const figures = { baseline: 2, value: 10, slowdown: 5, noise: 1, allowed: 1.3 };
    const metrics = [
      { side: 'B', operation: null, name: 'p50', verdict: 'regressed', ...figures },
    ] as const;
    const failed = { ...passed, passed: false, outcome: 'failed', metrics } as const;
    const { sentence, chart, results } = await answerFor(
      SLO,
      { A: [taking(10)], B: [taking(10)] },
      failed,
    );
    t.regex(sentence, /^The baseline check failed/);
    t.regex(chart, /"bar fail".*5\.00×/s);
    t.deepEqual(results, ['pass', 'fail baseline']);
  },
);
