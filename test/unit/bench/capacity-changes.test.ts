/** The verdicts of the whole engine in virtual time, on a store whose capacity falls, rises and recovers. */
import test from 'ava';
import { Timeline } from '../../../lib/benchmarking/run/timeline/timeline.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { sessionOf, storeOf } from '../../helpers/load/bench-session.ts';
import { delay, inVirtualTime } from '../../helpers/load/virtual-bench.ts';

const RATE = 50;
const SECONDS = 30;

/** The capacity from each time on, as a multiple of the offered rate. */
type Capacities = readonly (readonly [seconds: number, multiple: number])[];

const courses: Record<string, Capacities> = {
  'is sufficient': [[0, 1.25]],
  'falls, but stays sufficient': [
    [0, 4],
    [12, 1.3],
  ],
  'falls early': [
    [0, 2],
    [3, 0.6],
  ],
  'falls late': [
    [0, 1.3],
    [26, 0.4],
  ],
  'falls twice': [
    [0, 2],
    [8, 0.7],
    [20, 0.3],
  ],
  rises: [
    [0, 0.5],
    [10, 3],
  ],
  'rises, but not enough': [
    [0, 0.3],
    [15, 0.7],
  ],
  recovers: [
    [0, 2],
    [12, 0.4],
    [17, 2],
  ],
  'recovers only to the offered rate': [
    [0, 2],
    [10, 0.5],
    [16, 1],
  ],
  'recovers twice': [
    [0, 3],
    [5, 0.4],
    [9, 3],
    [20, 0.2],
    [24, 3],
  ],
};

/** A single server, whose service times vary by up to `jitter` in both directions. */
function serverOf(capacities: Capacities, jitter: number, random: Prng): () => Promise<void> {
  let idleMs = 0;
  return () => {
    const startMs = Math.max(idleMs, performance.now());
    const [, multiple] = capacities.findLast(([seconds]) => 1000 * seconds <= startMs)!;
    idleMs = startMs + (1000 * (1 + jitter * (2 * random.float() - 1))) / (multiple * RATE);
    return delay(idleMs - performance.now());
  };
}

const noises = [
  { arrivals: 'uniform', jitter: 0 },
  { arrivals: 'poisson', jitter: 0 },
  { arrivals: 'poisson', jitter: 0.3 },
] as const;

for (const [name, capacities] of Object.entries(courses)) {
  test.serial(`the verdict has the times and rates of a capacity that ${name}`, async (t) => {
    const truths = capacities
      .map(([start, multiple], index) => ({
        start,
        end: capacities[index + 1]?.[0] ?? SECONDS,
        rate: multiple * RATE,
      }))
      .filter(({ rate }) => rate < RATE);
    for (const [seed, { arrivals, jitter }] of noises.entries()) {
      for (const hasEvents of [false, true]) {
        // These events mark the changes of the capacity, and leave the load as it is.
        const at = (hasEvents ? capacities : capacities.slice(0, 1)).map(
          ([seconds]) => `${seconds}s rate ${RATE}`,
        );
        const given = { properties: ['workloadc'], records: 10, duration: SECONDS, arrivals, at };
        const store = storeOf(serverOf(capacities, jitter, new Prng(seed)));
        const { backlogs } = await inVirtualTime(async () =>
          (await new Timeline(await sessionOf(given, store)).measure()).report(),
        );
        const message = JSON.stringify({ seed, arrivals, jitter, hasEvents, backlogs });
        t.is(backlogs.length, truths.length, message);
        for (const [index, { start, end, rate }] of truths.entries()) {
          const found = backlogs[index]!;
          t.true(Math.abs(found.atSeconds - start) <= 2, message);
          t.true(Math.abs(found.endSeconds - end) <= 2, message);
          t.true(Math.abs(found.completedPerSecond - rate) <= 0.1 * rate, message);
          const event = `${hasEvents ? start : 0}s rate ${RATE}`;
          t.like(found, { offeredPerSecond: RATE, meanOfferedPerSecond: RATE, event }, message);
        }
      }
    }
  });
}

test.serial('operations that --clients has kept from starting extend the backlog', async (t) => {
  const given = { properties: ['workloadc'], target: RATE, duration: SECONDS, clients: 4 };
  const store = storeOf(
    serverOf(
      [
        [0, 2],
        [10, 0.2],
      ],
      0,
      new Prng(1),
    ),
  );
  const { backlogs } = await inVirtualTime(async () => (await sessionOf(given, store)).measure());
  t.deepEqual(
    backlogs.map((one) => [one.atSeconds, one.endSeconds, one.completedPerSecond].map(Math.round)),
    [[10, SECONDS, 10]],
  );
});
