/** Calibrates the benchmark engine in virtual time, against targets whose figures are known. */
import test, { type ExecutionContext } from 'ava';
import { compareSessions } from '../../../lib/benchmarking/modes/comparison.ts';
import { runStep } from '../../../lib/benchmarking/modes/run-step.ts';
import type { BenchArguments } from '../../../lib/benchmarking/options/arguments.ts';
import { parseSlo } from '../../../lib/benchmarking/options/objective.ts';
import type { PhaseReport } from '../../../lib/benchmarking/run/measurement.ts';
import type { BenchStore } from '../../../lib/benchmarking/targets/store.ts';
import { searchRate } from '../../../lib/benchmarking/verdicts/slo/search.ts';
import type { Step } from '../../../lib/benchmarking/verdicts/slo/step.ts';
import { StoreError } from '../../../lib/benchmarking/workloads/store-error.ts';
import { planOf, runOf, sessionOf, storeOf } from '../../helpers/load/bench-session.ts';
import { delay, inVirtualTime, queueOf } from '../../helpers/load/virtual-bench.ts';

type Options = Partial<BenchArguments>;

const SERVICE_MS = 10;
const READS: Options = { properties: ['workloadc'], records: 10 };
const MIXED: Options = { properties: ['workloada'], records: 10 };

function isNear(t: ExecutionContext, actual: number, expected: number, tolerance: number): void {
  t.true(
    Math.abs(actual / expected - 1) <= tolerance,
    `${actual} is not near ${expected} (seed 1)`,
  );
}

function measure(given: Options, store: BenchStore): Promise<PhaseReport> {
  return inVirtualTime(() => runOf({ ...READS, ...given }, store));
}

function stepOf(slo: string, store: BenchStore, given: Options = {}): Promise<Step | null> {
  const options = { ...MIXED, duration: 5, slo: parseSlo(slo), ...given };
  return inVirtualTime(async () => runStep(await sessionOf(options, store), 100));
}

async function fail(): Promise<never> {
  throw new StoreError('DOWN', 'The store is down.');
}

for (const [target, duration] of [
  [50, 100],
  [80, 250],
  [90, 700],
] as const) {
  test.serial(`the mean wait at ${target}% load is that of an M/D/1 queue`, async (t) => {
    const store = storeOf(queueOf(SERVICE_MS));
    const run = await measure({ target, duration, arrivals: 'poisson' }, store);
    const load = target / 100;
    // This is the Pollaczek-Khinchine formula for a constant service time.
    isNear(t, run.mean - SERVICE_MS, (SERVICE_MS * load) / (2 * (1 - load)), 0.15);
    isNear(t, run.opsPerSecond, target, 0.01);
    t.like(run, { operations: target * duration, notStarted: 0 });
  });
}

test.serial('a comparison of modeled nodes shows the same queueing as a single run', async (t) => {
  const given = { ...READS, target: 90, nodeCapacity: 100, warmup: 1, duration: 10 };
  await inVirtualTime(async () => {
    const open = () => sessionOf(given, storeOf(queueOf(SERVICE_MS)));
    const single = await open();
    await single.warmUp();
    const { mean } = (await single.measure()).report();
    for (const side of await compareSessions([await open(), await open()])) {
      isNear(t, side.report().mean, mean, 0.01);
      t.is(side.parts.length, 9);
    }
  });
});

test.serial('a comparison of rates lets the backlog of an overloaded side grow', async (t) => {
  const given = { ...READS, compare: [{ target: 200 }, { target: 50 }], warmup: 1, duration: 10 };
  await inVirtualTime(async () => {
    const [side] = await compareSessions([await sessionOf(given, storeOf(queueOf(SERVICE_MS)))]);
    // At twice the capacity, the operation that is due after 10 s completes after 20 s.
    isNear(t, side!.report().p99, 10_000, 0.02);
  });
});

test.serial('arrivals default to Poisson with a capacity, and need an open loop', async (t) => {
  const arrivalsOf = async (given: Options) => (await planOf({ target: 10, ...given })).arrivals;
  t.is(await arrivalsOf({ nodeCapacity: 100 }), 'poisson');
  t.is(await arrivalsOf({ nodeCapacity: 100, arrivals: 'uniform' }), 'uniform');
  t.is(await arrivalsOf({ compare: [{ nodes: 3 }, { nodeCapacity: 100 }] }), 'poisson');
  await t.throwsAsync(planOf({ arrivals: 'poisson' }), { message: /needs --target or --slo/ });
});

test.serial('evenly spaced arrivals do not queue below the capacity', async (t) => {
  const run = await measure({ target: 90, duration: 2 }, storeOf(queueOf(SERVICE_MS)));
  t.like(run, { mean: SERVICE_MS, opsPerSecond: 90 });
});

test.serial('random arrivals repeat with the seed, and differ between phases', async (t) => {
  const meansOf = (): Promise<number[]> =>
    inVirtualTime(async () => {
      const given = { ...READS, target: 80, duration: 1, arrivals: 'poisson' } as const;
      const session = await sessionOf(given, storeOf(queueOf(SERVICE_MS)));
      return [await session.measure(), await session.measure()].map((run) => run.report().mean);
    });
  const means = await meansOf();
  t.deepEqual(await meansOf(), means);
  t.not(means[0], means[1]);
});

test.serial('bursts of arrivals count neither as noise nor as falling behind', async (t) => {
  await inVirtualTime(async () => {
    const given = { ...READS, target: 8, duration: 10, clients: 1, arrivals: 'poisson' } as const;
    const { parts } = await (await sessionOf(given)).measure({ partCount: 10 });
    t.deepEqual(new Set(parts.map((part) => part.opsPerSecond)), new Set([8]));
    const busy = await sessionOf(given, storeOf(queueOf(100)));
    for (let count = 0; count < 10; count++) t.is((await busy.measure()).notStarted, 0);
  });
});

for (const arrivals of ['poisson', 'uniform'] as const) {
  test.serial(`an overloaded queue reports its capacity (${arrivals})`, async (t) => {
    const store = storeOf(queueOf(SERVICE_MS));
    const run = await measure({ target: 200, duration: 5, arrivals }, store);
    isNear(t, run.opsPerSecond, 100, 0.02);
    t.like(run, { operations: 1000, notStarted: 0, fellBehind: { offeredPerSecond: 200 } });
  });

  test.serial(
    `a periodic stall delays every operation that is due in it (${arrivals})`,
    async (t) => {
      // The store stalls for the first 200 ms of each second, so 20% of the operations wait 0 to 200 ms.
      const store = storeOf(() => delay(200 - (performance.now() % 1000)));
      const run = await measure({ target: 500, duration: 10, clients: 1, arrivals }, store);
      isNear(t, run.mean, 20, 0.1);
      isNear(t, run.p99, 190, 0.03);
      t.true(run.p50 < 0.01);
    },
  );
}

test.serial('a store that returns a replaced value to 10% of the reads is 10% stale', async (t) => {
  const values: Uint8Array[] = [];
  let readCount = 0;
  const write = (_: string, value: Uint8Array) => delay(1).then(() => values.push(value.slice()));
  const read = () => delay(1).then(() => values.at(++readCount % 10 === 0 ? -2 : -1));
  const { consistency } = await inVirtualTime(async () => {
    const given = { ...MIXED, records: 1, target: 100, duration: 10 };
    const session = await sessionOf(given, { ...storeOf(), read, insert: write, update: write });
    await session.prepare();
    return (await session.measure()).report();
  });
  t.is(consistency!.staleShare, Math.floor(readCount / 10) / readCount);
});

for (const failureMs of [0, 500]) {
  test.serial(
    `failures after ${failureMs} ms count toward neither throughput nor latency`,
    async (t) => {
      let count = 0;
      const store = storeOf(() => (count++ % 5 < 3 ? delay(failureMs).then(fail) : delay(2)));
      const counts = { operations: 500, errors: 300, opsPerSecond: 40 };
      t.like(await measure({ target: 100, duration: 5 }, store), { ...counts, mean: 2, max: 2 });
      const step = await stepOf('p99<1s', store);
      t.like(step, { ...counts, latenciesMs: { p50: 2, p99: 2 }, passed: false });
    },
  );
}

test.serial('an SLO search finds the rate that queueing theory predicts', async (t) => {
  const { rate } = await inVirtualTime(async () => {
    const given = { ...READS, slo: parseSlo('p99<60ms'), duration: 30 };
    const session = await sessionOf(given, storeOf(queueOf(SERVICE_MS)));
    const range = { firstRate: 25, rateMin: 20 };
    return searchRate(range, async (target) => (await runStep(session, target))!.passed);
  });
  // By Erlang's formula for M/D/1, 1% of the waits exceed five service times at a load of 63%.
  isNear(t, rate!, 63, 0.1);
});

test.serial('a mix of fast and slow operations keeps up with random arrivals', async (t) => {
  await inVirtualTime(async () => {
    let count = 0;
    const store = storeOf(() => delay(count++ % 2 === 0 ? 1 : 200));
    const session = await sessionOf({ ...READS, slo: parseSlo('p99<300ms'), duration: 2 }, store);
    for (let step = 0; step < 10; step++) t.deepEqual((await runStep(session, 50))!.failures, []);
  });
});

test.serial('an objective that names an operation judges only that operation', async (t) => {
  const store = { ...storeOf(() => delay(1)), update: () => delay(2) };
  t.like(await stepOf('read:p99<1.5ms,update:p99<3ms', store), {
    passed: true,
    latenciesMs: { p99: 2, 'READ:p99': 1, 'UPDATE:p99': 2 },
  });
  t.deepEqual((await stepOf('update:p25<1.5ms', store))!.failures, ['latency']);
  const failing = { ...store, update: fail };
  // A run without a successful update is invalid, but only the second objective counts the errors.
  t.deepEqual((await stepOf('read:p50<1s', failing, { maxErrors: 1 }))!.failures, ['invalid']);
  t.true((await stepOf('update:p25<1s', failing, { maxErrors: 1 }))!.failures.includes('errors'));
  const rare = { property: ['updateproportion=0.000001'] };
  t.deepEqual((await stepOf('update:p50<1s', store, rare))!.failures, ['unmeasured']);
});
