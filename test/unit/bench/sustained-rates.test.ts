/** The test of whether a rate is sustained, and the schedules of rates, on stores with a known capacity. */
import test from 'ava';
import { compareSessions } from '../../../lib/benchmarking/modes/comparison.ts';
import { runStep } from '../../../lib/benchmarking/modes/run-step.ts';
import type { BenchArguments } from '../../../lib/benchmarking/options/arguments.ts';
import { parseSlo } from '../../../lib/benchmarking/options/objective.ts';
import { loadNoticesOf } from '../../../lib/benchmarking/report/load-notices.ts';
import { Timeline } from '../../../lib/benchmarking/run/timeline/timeline.ts';
import type { BenchStore } from '../../../lib/benchmarking/targets/store.ts';
import { planOf, sessionOf, storeOf } from '../../helpers/load/bench-session.ts';
import { delay, inVirtualTime, queueOf } from '../../helpers/load/virtual-bench.ts';

type Options = Partial<BenchArguments>;

const READS: Options = { properties: ['workloadc'], records: 10, warmup: 0, duration: 10 };

function runOf(given: Options, store: BenchStore) {
  return inVirtualTime(async () => {
    const session = await sessionOf({ ...READS, ...given }, store);
    const run = (await session.measure()).report();
    const notices = loadNoticesOf(session, { ...run, label: 'test' }, false);
    return {
      ...run,
      codes: notices.map(({ code }) => code),
      text: notices.map(({ message }) => message).join(' '),
    };
  });
}

for (const target of [98, 103]) {
  test.serial(
    `--target, --compare and --slo agree about ${target} ops/s on a store that completes 100`,
    async (t) => {
      const open = (given: Options) =>
        sessionOf({ ...READS, target, ...given }, storeOf(queueOf(10)));
      const verdicts = await inVirtualTime(async () => [
        (await (await open({})).measure()).backlogs.length === 0,
        ...(await compareSessions([await open({}), await open({})])).map(
          ({ backlogs }) => backlogs.length === 0,
        ),
        (await runStep(await open({ slo: parseSlo('p99<1h'), arrivals: 'uniform' }), target))!
          .passed,
      ]);
      t.deepEqual(verdicts, Array(4).fill(target < 100));
    },
  );
}

test.serial('fast reads do not hide a queue of writes', async (t) => {
  const store = { ...storeOf(), update: queueOf(120) };
  t.not((await runOf({ properties: ['workloadb'], target: 200 }, store)).fellBehind, null);
});

test.serial('an open loop has as many operations in flight as its rate needs', async (t) => {
  const given = { target: 300 };
  t.like(
    await runOf(
      given,
      storeOf(() => delay(1000)),
    ),
    { opsPerSecond: 300, fellBehind: null, codes: [] },
  );
});

test.serial('threadcount limits the operations in flight, as --clients does', async (t) => {
  const run = await runOf(
    { target: 50, property: ['threadcount=1'] },
    storeOf(() => delay(200)),
  );
  t.true(run.operations <= 52 && run.fellBehind !== null, `${run.operations}`);
});

test.serial(
  'the report blames --clients if they are the limit, and otherwise the store',
  async (t) => {
    const open = async (store: BenchStore) => {
      const session = await sessionOf({ ...READS, target: 200, clients: 50 }, store);
      return (
        await Object.assign(session, {
          target: { ...session.target, isInProcess: false },
        }).measure()
      ).bottleneck;
    };
    t.is(await inVirtualTime(() => open(storeOf(() => delay(1000)))), 'clients');
    t.is(await inVirtualTime(() => open(storeOf(queueOf(10)))), null);
  },
);

test.serial(
  'a notice says that --clients kept operations from timing out in a stall',
  async (t) => {
    const run = await runOf(
      { target: 100, clients: 10 },
      storeOf(() => delay(5000 - performance.now())),
    );
    t.like(run, {
      fellBehind: { atSeconds: 0, endSeconds: 5 },
      codes: ['behind-schedule', 'held-back'],
    });
    t.regex(run.text, /--clients 10 delayed the start of 4\d\d operations/);
  },
);

test('a schedule has steps and ramps, and an event interrupts a ramp', async (t) => {
  const at = ['2s rate 300', '4s rate 0', '5s rate 1000 over 10s', '10s rate 100 over 2s'];
  const { curve, workload } = await planOf({ target: 100, at });
  t.deepEqual(
    [1, 3, 4.5, 7.5, 11, 30].map((seconds) => curve!.rateAt(seconds)),
    [100, 300, 0, 250, 300, 100],
  );
  t.is(curve!.countUntil(12), 200 + 600 + 1250 + 600);
  for (const seconds of [1, 3.5, 7, 11, 20])
    t.true(Math.abs(curve!.msOf(curve!.countUntil(seconds)) - 1000 * seconds) < 1e-6);
  t.is(workload.secondsMax, 22);
});

test('an invalid schedule is rejected with the event that is wrong', async (t) => {
  const cases = [
    ['1s rate 100', /"1s rate 100": The rate before this event is unknown/],
    ['0s rate 0', /never above 0/],
    ...['rate', 'rate -1', 'rate fast', 'rate 5 over', 'rate 5 over 3', 'rate 5 in 3s'].map(
      (command) => [`0s ${command}`, /Expected a rate in operations per second/] as const,
    ),
  ] as const;
  for (const [event, message] of cases) await t.throwsAsync(planOf({ at: [event] }), { message });
});

function timelineOf(given: Options, store: BenchStore) {
  return inVirtualTime(async () => {
    const timeline = new Timeline(await sessionOf({ ...READS, ...given }, store));
    return { ...(await timeline.measure()).report(), ...(await timeline.finish()) };
  });
}

for (const arrivals of ['uniform', 'poisson'] as const) {
  test.serial(`one ramp finds the capacity of a store (${arrivals})`, async (t) => {
    const run = await timelineOf(
      { at: ['0s rate 250 over 20s'], duration: 20, arrivals },
      storeOf(queueOf(10)),
    );
    t.is(run.operations, 2500);
    t.true(Math.abs(run.fellBehind!.offeredPerSecond - 100) <= 6, JSON.stringify(run.fellBehind));
    t.like(run.series[15], { offeredPerSecond: 193.8, opsPerSecond: 100 });
  });
}

test.serial(
  'a spike is reported although the store recovers, and is charged to its own phase',
  async (t) => {
    const run = await timelineOf(
      { target: 50, at: ['2s rate 200', '4s rate 10'] },
      storeOf(queueOf(10)),
    );
    t.like(run.fellBehind, { offeredPerSecond: 200 });
    t.like(run.phases, [
      { operations: 100 },
      { operations: 400, offeredPerSecond: 200 },
      { operations: 60 },
    ]);
    t.true(Math.abs(run.phases[1]!.opsPerSecond - 100) <= 1);
    t.true(run.phases[0]!.max < 11 && run.phases[1]!.max > 1990);
  },
);
