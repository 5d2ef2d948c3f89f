/**
 * Tests that a seed always produces the same run, with or without observers (invariant I16). If two
 * runs diverge, the first differing step is reported.
 */
import test from 'ava';
import { drawPlan } from '../../lib/simulator/model-host/plan/draw-plan.ts';
import type { World } from '../../lib/simulator/model-host/world/world.ts';
import { runSeedTwice } from '../simulator/swarm/determinism.ts';
import { runSeed } from '../simulator/swarm/run-seed.ts';

/** Quick seeds that together have nearly all kinds of faults, and 3 to 15 nodes. */
const SEEDS = [8, 17, 18, 19, 29];
/** Short runs keep all faults of a seed, and are cheap to repeat. */
const short = { durationMs: 1000, rounds: 1 };

test('determinism: a seed produces the same fingerprint and report with and without observers [slow]', (t) => {
  const fingerprints = new Set<string>();
  for (const seed of SEEDS) {
    const plan = drawPlan(seed, short);
    const report = runSeed(plan);
    t.is(report.violation, null);
    fingerprints.add(report.fingerprint);
    let messageCount = 0;
    const lines: string[] = [];
    const observed = runSeed(plan, {
      observer: {
        onMessage: () => messageCount++,
        onVerdict: () => {},
        onTurn: () => {},
        onStep: () => {},
        onNode: () => {},
        onCommitted: () => {},
      },
      trace: (line) => lines.push(line),
    });
    t.deepEqual(observed, report, '`runSeedTwice` names the first step that differs');
    t.is(messageCount, observed.messageCount);
    t.true(lines.length > 0);
  }
  t.is(fingerprints.size, SEEDS.length);
});

test('breakAtStep stops a simulation just before the given step', (t) => {
  const plan = drawPlan(19, short);
  const whole = runSeed(plan);
  const part = runSeed(plan, { breakAtStep: 500 });
  t.is(part.stepCount, 499);
  t.is(part.violation, null);
  t.true(whole.stepCount > 500);
});

test('determinism: the first step at which two runs of a seed diverge is reported', (t) => {
  const plan = drawPlan(19, short);
  let runCount = 0;
  // This run has a bug on purpose: it depends on how many runs there were before.
  const disturb = (world: World) => {
    if (++runCount === 2) world.at(100, () => world.crash(world.nodes[0]!));
  };
  const report = runSeedTwice(plan, disturb);
  t.is(report.violation?.checker, 'I16 determinism');
  t.true(report.violation!.timeMs >= 100 && report.violation!.timeMs < 1_000);
  t.true(report.violation!.step > 1 && report.violation!.step < report.stepCount);
});
