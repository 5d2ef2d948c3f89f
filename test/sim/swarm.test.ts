/**
 * Swarm tests: every invariant must hold for any configuration and faults that a seed generates.
 * Some seeds are fixed for their faults, and a sweep varies the others.
 */
import test from 'ava';
import { bucketPrefix } from '../../lib/core/base/address.ts';
import { drawPlan } from '../../lib/simulator/model-host/plan/draw-plan.ts';
import { faultKinds } from '../../lib/simulator/model-host/plan/plan.ts';
import { World } from '../../lib/simulator/model-host/world/world.ts';
import { seed as sweepSeed } from '../helpers/runner/seed.ts';
import { describeViolation } from '../helpers/runner/swarm.ts';
import { checkServed } from '../simulator/swarm/liveness.ts';
import { runSeed } from '../simulator/swarm/run-seed.ts';

/** These seeds range from few to nearly all kinds of faults, with up to 29 nodes to stay fast. */
const FIXED_SEEDS = [5, 6, 8, 9, 12, 14];

const DRAWN_SEED_COUNT = 4;

test(`all invariants hold under random faults with the fixed seeds ${FIXED_SEEDS.join(', ')}`, (t) => {
  const reports = FIXED_SEEDS.map((seed) => runSeed(drawPlan(seed)));
  for (const report of reports) t.is(describeViolation(report), null);
  const sum = (field: 'acknowledgedWrites' | 'reads' | 'messageCount') =>
    reports.reduce((total, report) => total + report[field], 0);
  t.true(sum('acknowledgedWrites') > 200, 'too few writes were acknowledged');
  t.true(sum('reads') > 200, 'too few reads ran');
  t.true(sum('messageCount') > 5_000, 'too few messages were sent');
});

test('all invariants hold under random faults with the seeds of the current sweep [slow]', (t) => {
  const from = sweepSeed * 1_000;
  t.log(`${DRAWN_SEED_COUNT} seeds from ${from}`);
  for (let count = 0; count < DRAWN_SEED_COUNT; count++) {
    t.is(describeViolation(runSeed(drawPlan(from + count))), null);
  }
});

test('liveness is judged by the new ring if the survivors switch to it', (t) => {
  for (const keepsQuorum of [true, false]) {
    const world = new World({ seed: 1, nodes: 3 });
    const reported: string[] = [];
    let hasQuorum = true;
    // The request gets no response, and the ring switches meanwhile.
    const update = () => {
      hasQuorum = keepsQuorum;
    };
    const options = {
      world,
      workload: { update },
      report: (checker: string) => reported.push(checker),
      restartStopped: () => {},
      isOver: () => false,
    };
    checkServed(
      options as never,
      { key: `${bucketPrefix('b')}k`, bucket: {} } as never,
      () => hasQuorum,
    );
    t.deepEqual(reported, keepsQuorum ? ['I17 liveness'] : []);
  }
});

test('all invariants hold when entire disks fail in clusters with two and three disks [slow]', (t) => {
  const load = { nodes: 4, n: 3, r: 2, w: 2, mapSessions: 3, operationsPerSecond: 100, rounds: 1 };
  const faults = {
    durationMs: 4_000,
    diskFaultsPerSecond: 4,
    faults: ['delay', 'power-loss'] as const,
    faultsPerSecond: 0.5,
    buckets: 1,
  };
  const reports = [1, 2, 3, 4, 5, 6].map((seed) =>
    runSeed(drawPlan(seed, { ...load, ...faults, disks: seed <= 4 ? 2 : 3 })),
  );
  for (const report of reports) t.is(describeViolation(report), null);
  const seen = new Set(reports.flatMap(({ sometimes }) => Object.keys(sometimes)));
  for (const kind of ['full', 'hanging', 'gone', 'empty', 'older']) {
    t.true(seen.has(`disks: an entire disk is ${kind}`), kind);
  }
  t.true(seen.has('disks: one of two disks fails permanently'));
});

test('the invariants hold with zones, zone latency and local quorums [slow]', (t) => {
  const size = { nodes: 6, zones: 2, n: 4, durationMs: 2_000, rounds: 1, operationsPerSecond: 100 };
  for (const [seed, zoneLatencyMs] of [2, 40, 40, 250].entries()) {
    const report = runSeed(
      drawPlan(seed, { ...size, zoneLatencyMs, local: seed !== 1, faults: faultKinds }),
    );
    t.is(describeViolation(report), null);
    t.is(report.sometimes['zones: a healthy cluster is checked'], 1);
  }
});

test('network faults and slow nodes never make a node falsely detect data loss [slow]', (t) => {
  const ofLinks = ['loss', 'duplication', 'reordering', 'delay', 'clog', 'swizzle'] as const;
  const ofReach = ['partition', 'one-way', 'bridge', 'pause', 'slow-disk', 'slow-node'] as const;
  const plan = { faultsPerSecond: 2, durationMs: 5000, rounds: 1, buckets: 1 };
  for (const seed of [8, 30, 105, 139, sweepSeed]) {
    const size = { nodes: 3 + (seed % 3), operationsPerSecond: 4 + (seed % 3) * 8 };
    const report = runSeed(drawPlan(seed, { ...plan, ...size, faults: [...ofLinks, ...ofReach] }));
    t.is(describeViolation(report), null);
    const isAlarm = ([name, count]: [string, number]) =>
      count > 0 && /knows more of its store|forgot a write/.test(name);
    t.deepEqual(Object.entries(report.sometimes).filter(isAlarm), [], `seed ${seed}`);
  }
});

test('the only lost writes are those that last-writer-wins discards, and they are counted [slow]', (t) => {
  const faults = ['partition', 'clock-skew', 'crash'] as const;
  const overrides = {
    nodes: 5,
    n: 3,
    r: 2,
    w: 2,
    faults,
    isWithinModel: true,
    staleShare: 0.2,
    durationMs: 1_000,
  };
  let lastWriterLost = 0;
  for (let seed = 1; seed <= 3; seed++) {
    const siblings = runSeed(drawPlan(seed, { ...overrides, lastWriterWins: false }));
    const lastWriter = runSeed(drawPlan(seed, { ...overrides, lastWriterWins: true }));
    t.is(describeViolation(siblings), null);
    t.is(describeViolation(lastWriter), null);
    t.is(siblings.lostWrites, siblings.lostToLaterWriter);
    t.is(lastWriter.lostWrites, lastWriter.lostToLaterWriter);
    lastWriterLost += lastWriter.lostWrites;
  }
  t.true(lastWriterLost > 10, `only ${lastWriterLost} writes lost`);
});

test('buckets with different N, R and W in one cluster each keep their guarantees [slow]', (t) => {
  const overrides = { nodes: 5, n: 4, buckets: 3, keys: 6, ownQuorumShare: 0.2, partitions: 8 };
  let acknowledged = 0;
  for (let seed = 1; seed <= 10; seed++) {
    const report = runSeed(drawPlan(seed, { ...overrides, durationMs: 2_000 }));
    t.is(describeViolation(report), null);
    acknowledged += report.acknowledgedWrites;
  }
  t.true(acknowledged > 500, `only ${acknowledged} writes`);
});
