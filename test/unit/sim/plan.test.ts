/** Tests the simulation plans that seeds generate, their overrides and their validation. */
import test from 'ava';
import fc from 'fast-check';
import { REPLICATION_FACTOR_MAX } from '../../../lib/core/config/replication.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { isQuorumRead, planKeys } from '../../../lib/simulator/model-host/plan/buckets.ts';
import { drawPlan } from '../../../lib/simulator/model-host/plan/draw-plan.ts';
import {
  type FaultKind,
  faultKinds,
  type Plan,
} from '../../../lib/simulator/model-host/plan/plan.ts';
import '../../helpers/runner/same-cases.ts';
import { quorumSize } from '../../../lib/core/base/quorum-size.ts';

const seeds = fc.nat({ max: 2 ** 48 });

test('a seed always generates the same simulation plan, and different seeds generate different plans', (t) => {
  t.deepEqual(drawPlan(5), drawPlan(5));
  const drawn = new Set(Array.from({ length: 200 }, (_, seed) => JSON.stringify(drawPlan(seed))));
  t.is(drawn.size, 200);
});

test('overriding a field of a simulation plan changes no other field', (t) => {
  const overrides: Partial<Plan>[] = [
    { nodes: 64 },
    { n: 16 },
    { durationMs: 77 },
    { operationsPerSecond: 3 },
    { loss: 0.9 },
    { faults: ['wipe'] },
    { scheduler: 'priority' },
    { lastWriterWins: true },
    { buckets: 3 },
    { ownQuorumShare: 0.5 },
    { sessionShare: 0.5 },
    { strict: true },
    { hintCountMax: 2 },
    { antiEntropyMs: 77 },
    { buggify: false },
  ];
  fc.assert(
    fc.property(seeds, fc.constantFrom(...overrides), (seed, override) => {
      t.deepEqual(drawPlan(seed, override), { ...drawPlan(seed), ...override });
    }),
  );
});

test('generated thread counts and quorums are clamped to an overridden node count, N, R or W', (t) => {
  fc.assert(
    fc.property(seeds, (seed) => {
      const plan = drawPlan(seed, { nodes: 1, n: 1 });
      t.deepEqual([plan.threads, plan.r, plan.w], [1, 1, 1]);
      const { pr, pw } = drawPlan(seed, { n: 3, r: 1, w: 1 });
      t.true(pr <= 1 && pw <= 1);
    }),
  );
});

test('invalid overrides of a simulation plan are rejected, not clamped', (t) => {
  const cases: [overrides: object, code: string][] = [
    [{ n: 2, w: 3 }, 'RINGLET_QUORUM_IMPOSSIBLE'],
    [{ n: 2, r: 3 }, 'RINGLET_QUORUM_IMPOSSIBLE'],
    [{ r: 1, pr: 2, n: 3 }, 'RINGLET_QUORUM_IMPOSSIBLE'],
    [{ w: 2, pw: 3, n: 3 }, 'RINGLET_QUORUM_IMPOSSIBLE'],
    [{ n: 17 }, 'RINGLET_OPTION_N'],
    [{ pr: -1 }, 'RINGLET_OPTION_N'],
    [{ strict: 1 }, 'RINGLET_OPTION_INVALID'],
    [{ probeMs: 0 }, 'RINGLET_OPTION_INVALID'],
    [{ w: 0 }, 'RINGLET_OPTION_N'],
    [{ nodes: 2, threads: 3 }, 'RINGLET_OPTION_INVALID'],
    [{ nodes: 65 }, 'RINGLET_OPTION_INVALID'],
    [{ nodes: '3' }, 'RINGLET_OPTION_INVALID'],
    [{ partitions: 12 }, 'RINGLET_RING_SIZE'],
    [{ partitions: 4 }, 'RINGLET_RING_SIZE'],
    [{ buckets: 0 }, 'RINGLET_OPTION_INVALID'],
    [{ ownQuorumShare: 2 }, 'RINGLET_OPTION_INVALID'],
    [{ loss: 1.1 }, 'RINGLET_OPTION_INVALID'],
    [{ hedgeAfterMs: 0 }, 'RINGLET_OPTION_INVALID'],
    [{ durability: 'memory' }, 'RINGLET_OPTION_INVALID'],
    [{ faults: 'wipe' }, 'RINGLET_OPTION_INVALID'],
    [{ faults: ['wipes'] }, 'RINGLET_OPTION_INVALID'],
    [{ los: 0.1 }, 'RINGLET_OPTION_UNKNOWN'],
  ];
  for (const [overrides, code] of cases) {
    const error = t.throws(() => drawPlan(1, overrides), undefined, JSON.stringify(overrides));
    t.true(isRingletError(error) && error.code === code, `${JSON.stringify(overrides)}: ${error}`);
  }
  t.throws(() => drawPlan(-1), { message: /seed/ });
});

test('the plans of 1,000 seeds cover all fault kinds and the expected range of configurations', (t) => {
  const plans = Array.from({ length: 1_000 }, (_, seed) => drawPlan(seed));
  const share = (has: (plan: Plan) => boolean) => plans.filter(has).length / plans.length;
  const between = (has: (plan: Plan) => boolean, min: number, max: number) => {
    const found = share(has);
    t.true(found >= min && found <= max, `${has}: ${found}`);
  };
  between(({ nodes }) => nodes <= 9, 0.85, 0.98);
  between(({ nodes }) => nodes === 1, 0.01, 0.15);
  between(({ n, r, w }) => n === 3 && r === 2 && w === 2, 0.3, 0.6);
  between(({ n, nodes }) => n > nodes, 0.005, 0.15);
  between(({ faults }) => faults.length === 0, 0.05, 0.25);
  between(({ faults }) => faults.length === faultKinds.length, 0.05, 0.25);
  between(({ isWithinModel }) => !isWithinModel, 0.1, 0.2);
  between(({ durability }) => durability === 'normal', 0.15, 0.35);
  between(({ checkReplay }) => checkReplay, 0.02, 0.09);
  between(({ lastWriterWins }) => lastWriterWins, 0.03, 0.15);
  between(({ buckets }) => buckets === 1, 0.55, 0.8);
  between(({ ownQuorumShare }) => ownQuorumShare === 0, 0.55, 0.8);
  between(({ strict }) => strict, 0.25, 0.42);
  between(({ pr }) => pr > 0, 0.15, 0.35);
  between(({ pw }) => pw > 0, 0.15, 0.35);
  between(({ sessionShare }) => sessionShare > 0, 0.5, 0.7);
  between(({ hintCountMax }) => hintCountMax < 10, 0.3, 0.5);
  between(({ awaitsCollection }) => awaitsCollection, 0.2, 0.4);
  // A node with a long outage must miss several periods of background work.
  between(({ antiEntropyMs, durationMs }) => 4 * antiEntropyMs < durationMs, 0.4, 0.9);
  between(({ collectMs, durationMs }) => 4 * collectMs < durationMs, 0.5, 0.95);
  between(({ keys }) => keys <= 5, 0.5, 0.9);
  const all = new Set<FaultKind>(plans.flatMap(({ faults }) => faults));
  t.is(all.size, faultKinds.length);
});

const manyBuckets = fc
  .record({
    n: fc.integer({ min: 1, max: REPLICATION_FACTOR_MAX }),
    buckets: fc.integer({ min: 1, max: 5 }),
    keys: fc.integer({ min: 1, max: 20 }),
    ownQuorumShare: fc.constantFrom(0, 0.2),
    lastWriterWins: fc.boolean(),
  })
  .chain((fields) => seeds.map((seed) => drawPlan(seed, fields)));

test("a simulation plan spreads its keys over all buckets, and the first bucket uses the plan's settings", (t) => {
  fc.assert(
    fc.property(manyBuckets, (plan) => {
      const keys = planKeys({ ...plan, local: false });
      t.is(new Set(keys.map(({ key }) => key)).size, plan.keys);
      t.is(new Set(keys.map(({ bucket }) => bucket)).size, Math.min(plan.keys, plan.buckets));
      const { n, r, w, pr, pw, strict, lastWriterWins } = plan;
      t.like(keys[0]!.bucket, { replication: { n, r, w, pr, pw, strict }, lastWriterWins });
    }),
  );
});

test('no quorum in a simulation plan exceeds its replication factor', (t) => {
  fc.assert(
    fc.property(manyBuckets, (plan) => {
      for (const { bucket } of planKeys(plan)) {
        const { replication, ownReplication } = bucket;
        t.true(replication.n <= plan.n);
        t.is(ownReplication.n, replication.n);
        for (const { n, r, w, pr, pw } of [replication, ownReplication]) {
          t.true(r >= 1 && quorumSize(r, n) <= n && w >= 1 && quorumSize(w, n) <= n);
          t.true(pr >= 0 && pr <= r && pw >= 0 && pw <= w);
        }
        t.true(bucket.lastWriterWins || !plan.lastWriterWins);
      }
    }),
  );
});

test('the guarantees checked for a simulated bucket assume the weakest quorum that its writes use', (t) => {
  fc.assert(
    fc.property(manyBuckets, (plan) => {
      for (const { bucket } of planKeys(plan)) {
        const { replication, ownReplication, replicaCountMin: copyCountMin, isStrict } = bucket;
        const used = plan.ownQuorumShare === 0 ? [replication] : [replication, ownReplication];
        t.is(copyCountMin, Math.min(...used.map(({ w }) => quorumSize(w, 1))));
        t.is(
          isStrict,
          used.every(({ strict }) => strict),
        );
        t.is(isQuorumRead(bucket, replication.n), isStrict);
        t.false(isQuorumRead(bucket, replication.n - copyCountMin));
      }
    }),
  );
});

test('simulation plans cover buckets with every combination of N, R and W up to N=3', (t) => {
  const buckets = Array.from({ length: 300 }, (_, seed) =>
    planKeys(drawPlan(seed, { n: 3, buckets: 3, keys: 3, lastWriterWins: false, resize: false })),
  ).flatMap((keys) => keys.slice(1).map(({ bucket }) => bucket));
  const kinds = new Set(buckets.map(({ replication: { n, r, w } }) => `${n}/${r}/${w}`));
  // These are all combinations of R and W for N=1, 2 and 3.
  t.is(kinds.size, 1 + 4 + 9);
  const strictCount = buckets.filter(({ isStrict }) => isStrict).length;
  t.true(strictCount > 100 && strictCount < 250, `${strictCount}`);
  const lastWriterCount = buckets.filter(({ lastWriterWins }) => lastWriterWins).length;
  t.true(lastWriterCount > 60 && lastWriterCount < 200, `${lastWriterCount}`);
});
