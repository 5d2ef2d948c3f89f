/**
 * The worker thread for one mutant. It applies the source changes, and then runs seeds, a scenario
 * or a test until the bug is detected.
 */

import { parentPort, workerData } from 'node:worker_threads';
import { readText } from '../helpers/project/project-files.ts';
import type { Found, Hunt, HuntResult } from './hunt.ts';
import { installChanges } from './loader.ts';
import { runTest } from './run-test.ts';

const { changes, runs, scenario, powerCuts, test }: Hunt = workerData;

installChanges(changes);
const startedMs = performance.now();
const { found, seedCount } = await search();
const result: HuntResult = { found, seedCount, wallMs: performance.now() - startedMs };
parentPort!.postMessage(result);

async function search(): Promise<{ found: Found | null; seedCount: number }> {
  if (scenario !== null) return runScenario(scenario);
  if (powerCuts) return cutPower(powerCuts);
  if (test === null) return runAll();
  const message = runTest(test, changes);
  const found = message === null ? null : { seed: null, checker: 'test', message, step: 0 };
  return { found, seedCount: 0 };
}

async function runAll(): Promise<{ found: Found | null; seedCount: number }> {
  const { drawPlan, runSeed } = await import('../../lib/simulator.ts');
  const { runSeedTwice } = await import('../../lib/sim/swarm/determinism.ts');
  const { runBulkSeed } = await import('../../lib/sim/bulk/run-bulk-seed.ts');
  for (const [index, { seed, plan, isTwice, isBulk }] of runs.entries()) {
    const run = isBulk ? runBulkSeed : isTwice ? runSeedTwice : runSeed;
    // A mutant runs with zones only if its plan asks for them.
    const { violation } = await run(drawPlan(seed, { zones: 0, ...plan }));
    if (violation === null) continue;
    const { checker, message, step } = violation;
    return { found: { seed, checker, message, step }, seedCount: index + 1 };
  }
  return { found: null, seedCount: runs.length };
}

async function cutPower(
  durability: 'full' | 'normal',
): Promise<{ found: Found | null; seedCount: number }> {
  const { losePowerOften } = await import('../helpers/store/power-losses.ts');
  for (const [index, { seed }] of runs.entries()) {
    const ends: (() => void)[] = [];
    const t = { teardown: (work: () => void) => ends.push(work) };
    const problem = await losePowerOften(t, seed, durability).catch(String);
    for (const end of ends.toReversed()) end();
    if (problem === null) continue;
    const found = { seed: null, checker: 'power-cut', message: problem, step: 0 };
    return { found, seedCount: index + 1 };
  }
  return { found: null, seedCount: runs.length };
}

async function runScenario(name: string): Promise<{ found: Found | null; seedCount: number }> {
  const { runScript, ScriptError } = await import('../helpers/scenario/scenario-script.ts');
  const file = `test/scenario/${name}.txt`;
  const written = readText(file).split('\n');
  let now: readonly string[];
  try {
    now = runScript(file, written.join('\n')).split('\n');
  } catch (error) {
    // Other tests show that the unmodified code completes the script, so the mutant caused this
    // error.
    if (!(error instanceof ScriptError)) throw error;
    const found = { seed: null, checker: `scenario ${name}`, message: error.message, step: 0 };
    return { found, seedCount: 0 };
  }
  const line = now.findIndex((text, index) => text !== written[index]);
  if (line === -1) return { found: null, seedCount: 0 };
  const found = { seed: null, checker: `scenario ${name}`, message: now[line]!, step: line + 1 };
  return { found, seedCount: 0 };
}
