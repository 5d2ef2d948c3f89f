/**
 * Tests plan shrinking with synthetic failures. The result must still fail, and must be minimal.
 */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { drawPlan } from '../../../lib/simulator/model-host/plan/draw-plan.ts';
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import type { Violation } from '../../simulator/swarm/run-seed.ts';
import { type RunPlan, type ShrinkProgress, shrinking } from '../../simulator/swarm/shrink.ts';
import '../../helpers/runner/same-cases.ts';

const BUDGET = 2000;

function violation(checker: string, timeMs = 1e6): Violation {
  return { checker, message: '', step: 1, timeMs, story: [] };
}

/** Fails where `isBad` says so. */
function failing(isBad: (plan: Plan) => boolean): RunPlan {
  return (plan) => (isBad(plan) ? violation('I1 lost write') : null);
}

const large = drawPlan(1, {
  nodes: 7,
  threads: 3,
  n: 3,
  r: 2,
  w: 2,
  sessions: 30,
  clients: 4,
  keys: 9,
  buckets: 3,
  ownQuorumShare: 0.2,
  rounds: 3,
  durationMs: 10_000,
  operationsPerSecond: 500,
  scheduler: 'priority',
  changePoints: 9,
  faults: ['loss', 'delay', 'crash', 'wipe'],
  faultsPerSecond: 8,
  buggify: true,
});

test('shrinking leaves a passing simulation plan unchanged', (t) => {
  t.deepEqual(
    shrink(large, () => null, BUDGET),
    { plan: large, violation: null, tried: 1 },
  );
});

test('shrinking removes everything that the failure does not depend on', (t) => {
  const shrunk = shrink(
    large,
    failing(() => true),
    BUDGET,
  );
  t.like(shrunk.plan, {
    seed: large.seed,
    nodes: 1,
    threads: 1,
    n: 1,
    r: 1,
    w: 1,
    sessions: 1,
    clients: 1,
    keys: 1,
    buckets: 1,
    ownQuorumShare: 0,
    rounds: 1,
    durationMs: 1,
    operationsPerSecond: 1,
    scheduler: 'ordered',
    faults: [],
    buggify: false,
  });
  t.is(shrunk.violation?.checker, 'I1 lost write');
});

test('shrinking keeps exactly the faults and sizes that the failure needs', (t) => {
  const isBad = ({ faults, nodes, keys, sessions, buggify, scheduler, durationMs }: Plan) =>
    faults.includes('delay') &&
    faults.includes('wipe') &&
    nodes >= 5 &&
    keys >= 2 &&
    sessions >= 13 &&
    durationMs > 900 &&
    buggify &&
    scheduler === 'priority';
  const { plan } = shrink(large, failing(isBad), BUDGET);
  t.true(isBad(plan));
  t.deepEqual(plan.faults, ['delay', 'wipe']);
  t.like(plan, { nodes: 5, keys: 2, sessions: 13, rounds: 1, clients: 1, changePoints: 0 });
  t.true(plan.durationMs < 1100, `${plan.durationMs}`);
});

test('shrinking rejects a smaller plan that violates a different invariant', (t) => {
  const run: RunPlan = ({ keys, nodes }) =>
    keys === 1 ? violation('I8 stale read') : nodes >= 3 ? violation('I1 lost write') : null;
  const { plan, violation: found } = shrink(large, run, BUDGET);
  t.is(found?.checker, 'I1 lost write');
  t.like(plan, { keys: 2, nodes: 3 });
});

test('shrinking first truncates the run at the time of its failure', (t) => {
  const seen: number[] = [];
  shrink(
    large,
    ({ durationMs }) => {
      seen.push(durationMs);
      return durationMs >= 4321 ? violation('I1 lost write', 4320.5) : null;
    },
    BUDGET,
  );
  t.deepEqual(seen.slice(0, 2), [large.durationMs, 4321]);
});

test('shrinking stops at its run budget, and returns the smallest plan so far', (t) => {
  let count = 0;
  const run: RunPlan = () => {
    count += 1;
    return violation('I1 lost write');
  };
  const { tried, plan } = shrink(large, run, 5);
  t.is(count, 5);
  t.is(tried, 5);
  t.true(plan.durationMs < large.durationMs);
});

test('shrinking reports progress after every run', (t) => {
  const tried = [
    ...shrinking(
      large,
      failing(({ nodes }) => nodes > 1),
      BUDGET,
    ),
  ].map((shrunk) => shrunk.tried);
  t.deepEqual(
    tried,
    tried.map((_, index) => index + 1),
  );
});

/** Generates a failure that requires certain faults and minimum sizes. */
const needs = fc.record({
  faults: fc.subarray(['loss', 'clog', 'crash', 'pause', 'clock-skew'] as const),
  nodes: fc.integer({ min: 1, max: 9 }),
  keys: fc.integer({ min: 1, max: 20 }),
  n: fc.integer({ min: 1, max: 5 }),
});

testProp(
  'shrinking tries only valid plans, never repeats one, and ends with a minimal failing plan [slow]',
  [fc.integer({ min: 0, max: 1e6 }), needs],
  (t, seed, { faults, nodes, keys, n }) => {
    const seen = new Set<string>();
    const isBad = (plan: Plan) =>
      faults.every((kind) => plan.faults.includes(kind)) &&
      plan.nodes >= nodes &&
      plan.keys >= keys &&
      plan.n >= n;
    const run: RunPlan = (plan) => {
      const { seed: _, ...fields } = plan;
      t.deepEqual(drawPlan(seed, fields), plan);
      t.is(seen.size + 1, seen.add(JSON.stringify(plan)).size, 'the same plan was run twice');
      return isBad(plan) ? violation('I1 lost write') : null;
    };
    const { plan, violation: found } = shrink(drawPlan(seed), run, BUDGET);
    t.is(found !== null, isBad(drawPlan(seed)));
    t.is(found !== null, isBad(plan));
    if (found === null) return;
    t.deepEqual([...plan.faults].sort(), [...faults].sort());
    t.like(plan, { nodes, keys, n });
  },
  { numRuns: 400 },
);

/** Shrinks to the end. */
function shrink(plan: Plan, run: RunPlan, budget: number): ShrinkProgress {
  let shrunk: ShrinkProgress = { plan, violation: null, tried: 0 };
  for (shrunk of shrinking(plan, run, budget));
  return shrunk;
}
