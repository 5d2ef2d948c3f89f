/**
 * The worker thread for one mutant. It applies the source changes, and then runs seeds or a
 * scenario until the bug is detected.
 */

import '../together/quick-modules.js';
import { parentPort, workerData } from 'node:worker_threads';
import { installChanges } from '../../bench/harness/source-changes.ts';
import { readText } from '../helpers/project/project-files.ts';
import type { Found, Hunt, HuntResult, HuntRun } from './hunt.ts';
import { invariantOf } from './mutant.ts';

const { changes, runs, checkers, scenario, powerCuts }: Hunt = workerData;

installChanges(changes);
const startedMs = performance.now();
const result: HuntResult = { ...(await search()), wallMs: performance.now() - startedMs };
parentPort!.postMessage(result);

async function search(): Promise<Omit<HuntResult, 'wallMs'>> {
  if (scenario !== null) return { findings: await runScenario(scenario), seedCount: 0 };
  const findings: Found[] = [];
  let seedCount = 0;
  for (const run of runs) {
    seedCount++;
    findings.push(...(await (powerCuts ? cutPower(run, powerCuts) : simulate(run))));
    if (findings.some(({ checker }) => checkers.includes(invariantOf(checker)))) break;
  }
  return { findings, seedCount };
}

function findingsOf(checker: string, message: string | null, step = 0): Found[] {
  return message === null ? [] : [{ seed: null, checker, message, step }];
}

async function simulate(run: HuntRun): Promise<Found[]> {
  const { violation } = await (run.hostPlan === undefined ? runInWorld(run) : runOnHost(run));
  if (violation === null) return [];
  const { checker, message, step } = violation;
  return [{ seed: run.seed, checker, message, step }];
}

async function runInWorld({ seed, plan, isTwice, bulkInvariants }: HuntRun) {
  const { drawPlan } = await import('../../lib/simulator/model-host/plan/draw-plan.ts');
  const { runSeed } = await import('../simulator/swarm/run-seed.ts');
  const { runSeedTwice } = await import('../simulator/swarm/determinism.ts');
  const { runBulkSeed } = await import('../simulator/bulk/run-bulk-seed.ts');
  const run = isTwice ? runSeedTwice : runSeed;
  // A mutant runs with zones only if its plan asks for them.
  const drawn = drawPlan(seed, { zones: 0, ...plan });
  return bulkInvariants ? runBulkSeed(drawn, {}, bulkInvariants) : run(drawn);
}

async function runOnHost({ seed, hostPlan, bulkInvariants }: HuntRun) {
  const { runHostSeed } = await import('../helpers/real-host/run-host-seed.ts');
  return runHostSeed(seed, { plan: hostPlan! }, bulkInvariants!);
}

async function cutPower({ seed }: HuntRun, durability: 'full' | 'normal'): Promise<Found[]> {
  const { losePowerOften } = await import('../helpers/store/power-losses.ts');
  const ends: (() => void)[] = [];
  const t = { teardown: (work: () => void) => ends.push(work) };
  const problem = await losePowerOften(t, seed, durability).catch(String);
  for (const end of ends.toReversed()) end();
  return findingsOf('power-cut', problem);
}

async function runScenario(name: string): Promise<Found[]> {
  const { runScript, ScriptError } = await import('../helpers/scenario/scenario-script.ts');
  const file = `test/scenario/${name}.txt`;
  const written = readText(file).split('\n');
  try {
    const now = runScript(file, written.join('\n')).split('\n');
    const line = now.findIndex((text, index) => text !== written[index]);
    return findingsOf(`scenario ${name}`, now[line] ?? null, line + 1);
  } catch (error) {
    if (!(error instanceof ScriptError)) throw error;
    return findingsOf(`scenario ${name}`, error.message);
  }
}
