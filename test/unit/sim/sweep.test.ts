/** Tests the plans, totals, sweeps and replays of Ringlet's own suite, using fake simulation runs. */
import { mock } from 'node:test';
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { drawPlan } from '../../../lib/simulator/model-host/plan/draw-plan.ts';
import { faultKinds, type Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { ExitStatus, InputError, InterruptedError } from '../../../lib/terminal/exit.ts';
import type { Output } from '../../../lib/terminal/output.ts';
import { fitParts } from '../../../lib/terminal/progress.ts';
import { BULK_CHECKER } from '../../simulator/bulk/play-workload.ts';
import { parseChanges, planOf, reproduceCommand } from '../../simulator/plan/plan-changes.ts';
import type { SeedReport, Violation } from '../../simulator/swarm/run-seed.ts';
import { FULL_SWEEP_SEED_COUNT, requiredSometimes } from '../../simulator/swarm/sometimes.ts';
import { replay } from '../../simulator/sweep/replay.ts';
import { RunTotals, type SeedFailure, wrapWords } from '../../simulator/sweep/report.ts';
import { type Runner, sweep } from '../../simulator/sweep/sweep.ts';
import run, { type SeedRunner } from '../../simulator/sweep/worker.ts';
import '../../helpers/runner/same-cases.ts';

const never = new AbortController().signal;
const unchanged = parseChanges([], []);
const lostWrite: Violation = {
  checker: 'I1 lost write',
  message: 'b/k1: w7 is gone',
  step: 12,
  timeMs: 34.5,
  story: ['1.000 ms  nemesis: crash, a', 'Error: x\n    at y'],
};

/** Returns a fake report for a plan. */
function reportOf(plan: Plan, fields: Partial<SeedReport> = {}): SeedReport {
  return {
    plan,
    violation: null,
    fingerprint: plan.seed.toString(16).padStart(16, '0'),
    stepCount: 100,
    messageCount: 1000,
    simulatedMs: 2500,
    reads: 20,
    acknowledgedWrites: 10,
    itemChanges: 5,
    itemTransactions: 2,
    failedWrites: 3,
    indefiniteWrites: 2,
    lostWrites: 0,
    lostToLaterWriter: 0,
    staleReads: 1,
    faults: { crash: 2 },
    sometimes: Object.fromEntries(requiredSometimes.map((id) => [id, 1])),
    ...fields,
  };
}

/** The part of the result for `--json` that tests check. */
interface Result {
  readonly seeds: number;
  readonly failed: readonly SeedFailure[];
  readonly shrunk: { readonly command: string };
  readonly [name: string]: unknown;
}

/** Everything that a command printed. */
function recordOutput(isJson: boolean) {
  const lines: string[] = [];
  const remarks: string[] = [];
  const results: Result[] = [];
  const output: Output = {
    isJson,
    say: (line = '') => void lines.push(line),
    remark: (line) => void remarks.push(line),
    result: (value) => void results.push(value as Result),
  };
  return { output, lines, remarks, results };
}

// ------------------------------------------------------------------------------------------ plans

test('sim: --set and --off override the plan generated from the seed', (t) => {
  t.deepEqual(planOf(7, unchanged), drawPlan(7));
  const seed = 5;
  const changes = parseChanges(
    ['loss,crash', 'wipe'],
    ['nodes=3', 'n=3', 'buggify=true', 'scheduler=ordered', 'faults=clog,loss,pause', 'nodes=4'],
  );
  t.deepEqual(
    planOf(seed, changes),
    drawPlan(seed, {
      nodes: 4,
      n: 3,
      buggify: true,
      scheduler: 'ordered',
      faults: ['clog', 'pause'],
    }),
  );
  t.deepEqual(planOf(seed, parseChanges(['all'], [])).faults, []);
  t.deepEqual(planOf(seed, parseChanges(['loss'], ['faults=all'])).faults, faultKinds.slice(1));
  t.deepEqual(planOf(seed, parseChanges([], ['faults=none'])).faults, []);
});

const badChanges: [off: string[], set: string[], message: RegExp][] = [
  [['los'], [], /^Unknown fault kind "los" in --off\. Did you mean `loss`\?$/],
  [['loss,'], [], /Unknown fault kind "" /],
  [[], ['faults=cras'], / in --set faults\. Did you mean `crash`\?$/],
  [[], ['nodes'], /expected name=value/],
  [[], ['=3'], /expected name=value/],
  [[], ['nodes=three'], /--set nodes=three: expected a number/],
  [[], ['nodes= '], /expected a number/],
  [[], ['nodes=Infinity'], /expected a number/],
  [[], ['buggify=yes'], /expected true or false/],
  [[], ['seed=3'], /Use --seed/],
];

for (const [off, set, message] of badChanges) {
  test(`sim: an invalid --set or --off value is rejected: ${[...off, ...set]}`, (t) => {
    t.throws(() => parseChanges(off, set), { code: 'RINGLET_OPTION_INVALID', message });
  });
}

test('sim: --set rejects out-of-range values and unknown fields', (t) => {
  const plan = (set: string) => () => planOf(1, parseChanges([], [set]));
  t.throws(plan('nodes=0'), { message: /nodes: got 0/ });
  t.throws(plan('nods=1'), { message: /Did you mean `nodes`/ });
  t.throws(plan('toString=1'), { message: /Unknown plan option "toString"/ });
  t.throws(plan('scheduler=fair'), { message: /ordered, random, priority/ });
});

/** The changes in a command that {@link reproduceCommand} printed. */
function changesOf(command: string): { seed: number; off: string[]; set: string[] } {
  const [seed, ...options] = command.replace(/^npm run verify -- simulator --seed /, '').split(' ');
  const off: string[] = [];
  const set: string[] = [];
  for (let index = 0; index < options.length; index += 2) {
    (options[index] === '--off' ? off : set).push(options[index + 1]!);
  }
  return { seed: Number(seed), off, set };
}

const overrides = fc.record(
  {
    nodes: fc.integer({ min: 3, max: 9 }),
    keys: fc.integer({ min: 1, max: 20 }),
    loss: fc.double({ min: 0, max: 1, noNaN: true }),
    scheduler: fc.constantFrom('ordered' as const, 'random' as const),
    lastWriterWins: fc.boolean(),
    faults: fc.subarray([...faultKinds]),
  },
  { requiredKeys: [] },
);

testProp(
  'sim: the printed command reproduces the same simulation plan [slow]',
  [fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }), overrides],
  (t, seed, fields) => {
    const plan = planOf(seed, { fields: { threads: 1, ...fields }, off: [], on: [] });
    const { seed: given, off, set } = changesOf(reproduceCommand(plan));
    t.deepEqual(planOf(given, parseChanges(off, set)), plan);
  },
);

test('sim: the reproduce command lists only the options that differ from those of the seed', (t) => {
  const drawn = [...Array(50).keys()].map((seed) => drawPlan(seed));
  const plan = drawn.find(({ faults }) => faults.length > 2 && faults.length < 10)!;
  const command = `npm run verify -- simulator --seed ${plan.seed}`;
  t.is(reproduceCommand(plan), command);
  const [first, second, ...others] = plan.faults;
  t.is(reproduceCommand({ ...plan, faults: others }), `${command} --off ${first},${second}`);
  t.is(reproduceCommand({ ...plan, faults: [] }), `${command} --off all`);
  t.is(
    reproduceCommand({ ...plan, nodes: 64, buggify: !plan.buggify }),
    `${command} --set nodes=64 --set buggify=${!plan.buggify}`,
  );
});

// ------------------------------------------------------------------------------------------- text

test('sim: output is word-wrapped, and details that do not fit are omitted', (t) => {
  const lines = wrapWords(new Array(40).fill('word'), '  ');
  t.true(lines.every((line) => line.startsWith('  word') && line.length <= 100));
  t.is(lines.join(' ').match(/word/g)?.length, 40);
  t.deepEqual(wrapWords([], ''), []);
  t.is(fitParts(['ab', 'cd', 'e'], 8), '  ab  cd');
  t.is(fitParts(['abcdefg'], 8), '');
});

test('sim: totals separate lost writes that violate a guarantee from permitted losses', (t) => {
  const tally = new RunTotals();
  const add = (isWithinModel: boolean, lostWrites: number, lostToLaterWriter: number) => {
    const report = reportOf(drawPlan(1, { isWithinModel }), { lostWrites, lostToLaterWriter });
    tally.add({ report, messages: 1000, busySeconds: 0.5 });
  };
  add(true, 0, 0);
  add(true, 5, 5);
  add(false, 7, 3);
  t.like(tally.summary(), {
    acknowledgedWrites: 30,
    lostWrites: 0,
    lostWritesNotPromised: { lastWriterWins: 5, beyondModel: 7 },
    messages: 3000,
    messagesPerSecond: 2000,
    simulatedSeconds: 7.5,
  });
  t.is(tally.summary().faults.crash, 6);
  add(true, 4, 3);
  t.like(tally.summary(), { lostWrites: 1, lostWritesNotPromised: { lastWriterWins: 8 } });
});

test('sim: the combined fingerprint of several runs does not depend on their order', (t) => {
  const fingerprintOf = (...seeds: number[]) => {
    const tally = new RunTotals();
    for (const seed of seeds) {
      tally.add({ report: reportOf(drawPlan(seed)), messages: 1, busySeconds: 1 });
    }
    return tally.fingerprint;
  };
  t.is(fingerprintOf(0xabc), '0000000000000abc');
  t.is(fingerprintOf(1, 2, 3), fingerprintOf(3, 1, 2));
  t.not(fingerprintOf(1, 2), fingerprintOf(1, 4));
});

// ----------------------------------------------------------------------------------------- sweeps

interface SweepCase {
  readonly seeds?: number;
  readonly from?: number;
  readonly jobs?: number;
  readonly lastWriterWins?: boolean;
  readonly changes?: typeof unchanged;
  readonly signal?: AbortSignal;
  readonly isJson?: boolean;
  readonly run: (plan: Plan, signal: AbortSignal) => SeedReport | Promise<SeedReport>;
}

async function runSweep(given: SweepCase) {
  const { run, isJson = true, signal = never, ...options } = given;
  const recorded = recordOutput(isJson);
  const plans: Plan[] = [];
  let [running, runningMax, closeCount] = [0, 0, 0];
  const openRunner = (): Runner => ({
    run: async (plan, runSignal) => {
      plans.push(plan);
      runningMax = Math.max(runningMax, ++running);
      try {
        await null;
        return { report: await run(plan, runSignal), messages: 1000, busySeconds: 0.25 };
      } finally {
        running--;
      }
    },
    close: async () => void closeCount++,
  });
  const defaults = { seeds: 10, from: 0, jobs: 3, changes: unchanged, lastWriterWins: false };
  let error: unknown = null;
  const status = await sweep(
    { ...defaults, ...options },
    { output: recorded.output, signal },
    openRunner,
  ).catch((reason) => {
    error = reason;
    return null;
  });
  return {
    ...recorded,
    status,
    error,
    plans,
    runningMax,
    closeCount,
    result: recorded.results[0]!,
  };
}

test.serial('sim: a sweep fails a seed that is blocked for an hour, and continues', async (t) => {
  mock.timers.enable({ apis: ['setInterval'] });
  t.teardown(() => mock.timers.reset());
  const { status, result } = await runSweep({
    seeds: 3,
    jobs: 1,
    run: (plan, signal) => {
      mock.timers.tick((plan.seed === 1 ? 61 : 59) * 60_000);
      if (signal.aborted) throw new Error('The task has been aborted');
      return reportOf(plan);
    },
  });
  t.is(status, ExitStatus.Failed);
  t.like(result, { seeds: 2, failures: 1, failed: [{ seed: 1 }] });
  t.regex(JSON.stringify(result), /within 3600000 ms of elapsed time/);
});

test('sim: a sweep runs every seed once, using all its threads', async (t) => {
  const { status, plans, runningMax, closeCount, result, lines } = await runSweep({
    from: 5,
    run: (plan) => reportOf(plan),
  });
  t.is(status, ExitStatus.Ok);
  t.deepEqual(
    plans,
    Array.from({ length: 10 }, (_, index) => drawPlan(5 + index)),
  );
  t.is(runningMax, 3);
  t.is(closeCount, 1);
  t.like(result, { seeds: 10, failures: 0, failed: [], neverSeen: [], acknowledgedWrites: 100 });
  t.is(lines[0], 'seeds     5 to 14, on 3 threads');
});

test('sim: a sweep reports each failed seed with its reproduce command and continues', async (t) => {
  const { status, result, remarks } = await runSweep({
    changes: parseChanges(['all'], []),
    run: (plan) => reportOf(plan, { violation: plan.seed % 4 === 3 ? lostWrite : null }),
  });
  t.is(status, ExitStatus.Failed);
  t.like(result, { seeds: 10, failures: 2 });
  const { failed } = result;
  t.deepEqual(
    failed.map(({ seed }) => seed),
    [3, 7],
  );
  t.deepEqual(failed[1], {
    seed: 7,
    checker: 'I1 lost write',
    message: 'b/k1: w7 is gone',
    step: 12,
    timeMs: 34.5,
    fingerprint: '0000000000000007',
    command: reproduceCommand({ ...drawPlan(7), faults: [] }),
  });
  t.deepEqual(remarks.slice(0, 8), [
    'FAIL  I1 lost write  seed 3  step 12  34.500 ms',
    '      b/k1: w7 is gone',
    '      | 1.000 ms  nemesis: crash, a',
    '      | Error: x',
    '      |     at y',
    '      fingerprint 0000000000000003',
    `      reproduce: ${reproduceCommand({ ...drawPlan(3), faults: [] })}`,
    'FAIL  I1 lost write  seed 7  step 12  34.500 ms',
  ]);
});

test('sim: a sweep prints the first five failures and counts all of them', async (t) => {
  const { remarks, result } = await runSweep({
    seeds: 30,
    run: (plan) => reportOf(plan, { violation: lostWrite }),
  });
  t.is(remarks.filter((line) => line.startsWith('FAIL')).length, 5);
  t.is(remarks.at(-1), 'and 25 more failures');
  t.is(result.failures, 30);
  t.is(result.failed.length, 30);
});

test('sim: a worker thread crash is reported as a failure of its seed', async (t) => {
  const { status, result } = await runSweep({
    run: (plan) => {
      if (plan.seed === 4) throw new Error('out of memory');
      return reportOf(plan);
    },
  });
  t.is(status, ExitStatus.Failed);
  t.like(result, { seeds: 9, failures: 1 });
  t.like(result.failed[0], {
    seed: 4,
    checker: 'simulator',
    message: 'out of memory',
  });
});

test('sim: an override that is invalid for a seed aborts the sweep and reports that seed', async (t) => {
  const { error, closeCount } = await runSweep({
    changes: parseChanges([], ['w=9']),
    run: (plan) => reportOf(plan),
  });
  t.true(error instanceof InputError);
  t.regex(
    (error as Error).message,
    /^The options do not fit the plan of seed 0: The write quorum w=9 is greater than the replication factor n=/,
  );
  t.is(closeCount, 1);
});

test('sim: an interrupted sweep reports its partial results', async (t) => {
  const controller = new AbortController();
  const { error, result, closeCount } = await runSweep({
    seeds: 1e6,
    signal: controller.signal,
    run: (plan) => {
      if (plan.seed === 20) controller.abort(new InterruptedError());
      return reportOf(plan);
    },
  });
  t.true(error instanceof InterruptedError);
  t.is(closeCount, 1);
  const { seeds } = result;
  t.true(seeds >= 20 && seeds < 30, `${seeds}`);
});

/** A run that loses writes only to later writers. */
function lastWriterLoses(plan: Plan): SeedReport {
  const lostToLaterWriter = plan.lastWriterWins ? 4 : 0;
  return reportOf(plan, { lostWrites: lostToLaterWriter, lostToLaterWriter });
}

test('sim: a last-writer-wins sweep runs each seed with and without siblings and compares lost writes', async (t) => {
  const { status, plans, result } = await runSweep({
    seeds: 6,
    lastWriterWins: true,
    changes: parseChanges(['clock-jump'], ['isWithinModel=true']),
    run: lastWriterLoses,
  });
  t.is(status, ExitStatus.Ok);
  t.is(plans.length, 12);
  for (const plan of plans) {
    t.deepEqual(plan, {
      ...drawPlan(plan.seed),
      isWithinModel: true,
      buckets: 1,
      lastWriterWins: plan.lastWriterWins,
      faults: faultKinds.filter(
        (kind) =>
          kind !== 'clock-jump' &&
          ((plan.lastWriterWins && kind === 'clock-skew') ||
            drawPlan(plan.seed).faults.includes(kind)),
      ),
    });
  }
  t.is(plans.filter(({ lastWriterWins }) => lastWriterWins).length, 6);
  t.like(result, {
    seeds: 6,
    acknowledgedWrites: 60,
    lostWrites: 0,
    lastWriterWins: { acknowledgedWrites: 60, lostWrites: 24 },
  });
  const { lines } = await runSweep({
    seeds: 6,
    lastWriterWins: true,
    changes: parseChanges([], ['isWithinModel=true']),
    isJson: false,
    run: lastWriterLoses,
  });
  t.true(lines.some((line) => /^ +siblings +last writer wins$/.test(line)));
  t.true(lines.some((line) => /^lost writes +0 +24$/.test(line)));
});

const [unseen] = requiredSometimes;

/** A run that reached all rare situations but one. */
function almostAllSeen(plan: Plan): SeedReport {
  const seen = requiredSometimes.map((id) => [id, id === unseen ? 0 : 1]);
  return reportOf(plan, { sometimes: Object.fromEntries(seen) });
}

test('sim: an unreached coverage condition fails only a full sweep without overrides [slow]', async (t) => {
  const small = await runSweep({ seeds: 10, run: almostAllSeen });
  t.is(small.status, ExitStatus.Ok);
  t.deepEqual(small.result.neverSeen, [unseen]);
  t.true(small.lines.some((line) => line.startsWith('Coverage: 1 rare condition did not occur ')));
  t.false(small.lines.includes(`  ${unseen}`));

  const full = await runSweep({ seeds: FULL_SWEEP_SEED_COUNT, run: almostAllSeen });
  t.is(full.status, ExitStatus.Failed);
  t.deepEqual(full.remarks, [
    'FAIL  coverage: no seed reached these rare conditions',
    `  ${unseen}`,
  ]);
  t.is(full.result.failures, 0);

  const changed = await runSweep({
    seeds: FULL_SWEEP_SEED_COUNT,
    changes: parseChanges(['loss'], []),
    run: almostAllSeen,
  });
  t.is(changed.status, ExitStatus.Ok);
});

// ---------------------------------------------------------------------------------------- replays

/** Runs in which a plan with at least two nodes and the fault `crash` fails. */
const brittle: SeedRunner = {
  runSeed: (plan) => {
    const isBad = plan.nodes >= 2 && plan.faults.includes('crash');
    return reportOf(plan, { violation: isBad ? lostWrite : null });
  },
  runSeedTwice: (plan) => brittle.runSeed(plan),
  runBulkSeed: async () => ({ violation: null, fingerprint: '', sometimes: {} }),
};

const brittlePlan = drawPlan(3, { nodes: 7, faults: ['loss', 'crash'] });

/** Runs a plan whose runs fail at these checks, one after the other. Each story is the stack of an error. */
async function runFailing(...checkers: (string | null)[]) {
  const runSeed = (plan: Plan) => {
    const checker = checkers.shift() ?? null;
    const story = [new Error('x').stack!];
    return reportOf(plan, {
      violation: checker === null ? null : { ...lostWrite, checker, story },
    });
  };
  return (await run(brittlePlan, { ...brittle, runSeed, runSeedTwice: runSeed })).report.violation;
}

test('sim: stack traces are collected only for failed assertions', async (t) => {
  t.deepEqual((await runFailing('I1 lost write', 'I1 lost write'))?.story, ['Error: x']);
  t.regex((await runFailing('assertion', 'assertion'))!.story[0]!, /\n +at /);
});

test('sim: a failed assertion is reported even if the rerun passes', async (t) => {
  t.is((await runFailing('assertion', null))?.checker, 'assertion');
});

test('sim: a violation in the bulk run fails the seed', async (t) => {
  const violation = { ...lostWrite, checker: BULK_CHECKER };
  const sometimes = { 'bulk: drop completes': 2, 'bulk: drop is interrupted by a crash': 3 };
  const engine = {
    ...brittle,
    runBulkSeed: async () => ({ violation, fingerprint: '', sometimes }),
  };
  for (const trace of [null, '']) {
    const { output, lines, results } = recordOutput(false);
    const options = {
      plan: { ...brittlePlan, faults: [] },
      trace,
      breakAtStep: null,
      shrink: true,
    };
    t.is(await replay(options, { output, signal: never }, engine), ExitStatus.Failed);
    t.like(results[0], { failure: { checker: BULK_CHECKER }, sometimes });
    t.true(lines.some((line) => /^drop calls completed, interrupted +2, 4$/.test(line)));
    t.regex(lines.at(-1)!, /--shrink does not support/);
  }
});

test('sim: replaying a seed prints its plan, statistics and failure', async (t) => {
  const { output, lines, remarks, results } = recordOutput(false);
  const options = { plan: brittlePlan, trace: null, breakAtStep: null, shrink: true };
  t.is(await replay(options, { output, signal: never }, brittle), ExitStatus.Failed);
  t.is(lines[0], 'seed 3');
  t.true(lines.some((line) => /^ {2}nodes=7 {2}threads=/.test(line)));
  t.true(lines.some((line) => /^acknowledged writes +10$/.test(line)));
  t.true(lines.includes('fingerprint 0000000000000003'));
  t.is(remarks[0], 'FAIL  I1 lost write  seed 3  step 12  34.500 ms');
  t.like(results[0], {
    plan: brittlePlan,
    fingerprint: '0000000000000003',
    failure: { seed: 3, checker: 'I1 lost write', command: reproduceCommand(brittlePlan) },
  });
});

test('sim: shrinking prints a command for the smallest failing plan', async (t) => {
  const { output, lines, results } = recordOutput(false);
  const options = { plan: brittlePlan, trace: null, breakAtStep: null, shrink: true };
  await replay(options, { output, signal: never }, brittle);
  const { command } = results[0]!.shrunk;
  t.true(lines.includes(`  ${command}`));
  const { seed, off, set } = changesOf(command);
  const smallest = planOf(seed, parseChanges(off, set));
  t.like(smallest, { nodes: 2, faults: ['crash'], keys: 1, sessions: 1, scheduler: 'ordered' });
  t.not(brittle.runSeed(smallest).violation, null);
});

test('sim: shrinking is skipped if the seed passes', async (t) => {
  const { output, lines, results } = recordOutput(false);
  const plan = { ...brittlePlan, faults: [] };
  const options = { plan, trace: null, breakAtStep: null, shrink: true };
  t.is(await replay(options, { output, signal: never }, brittle), ExitStatus.Ok);
  t.regex(lines.at(-1)!, /nothing to shrink/);
  t.false('shrunk' in results[0]!);
});

test('sim: interrupted shrinking reports the smallest failing plan so far', async (t) => {
  const controller = new AbortController();
  let count = 0;
  const engine: SeedRunner = {
    ...brittle,
    runSeed: (plan) => {
      if (++count === 8) controller.abort(new InterruptedError());
      return brittle.runSeed(plan);
    },
  };
  const { output, results } = recordOutput(true);
  const options = {
    plan: { ...brittlePlan, checkReplay: false },
    trace: null,
    breakAtStep: null,
    shrink: true,
  };
  await t.throwsAsync(replay(options, { output, signal: controller.signal }, engine), {
    instanceOf: InterruptedError,
  });
  t.like(results[0]?.shrunk, { tried: 7, checker: 'I1 lost write' });
  t.is(count, 8);
});
