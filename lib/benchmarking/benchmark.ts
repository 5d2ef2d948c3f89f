/**
 * The entry point of the benchmark engine. A run is a workload, a target, a load and an optional
 * timeline. A comparison repeats runs on several targets, and an SLO search repeats them at several
 * rates.
 *
 * The stages are the directories `options`, `plan`, `workloads`, `targets`, `run`, `verdicts` and `report`,
 * and none of them imports a later one. This file and `modes` connect them.
 *
 * Invariant: the options, the files and the baseline are checked before any record is loaded.
 */
import type { ExitStatus } from '../terminal/exit.ts';
import type { Output } from '../terminal/output.ts';
import type { Terminal } from '../terminal/with-cluster.ts';
import { runComparison } from './modes/comparison-run.ts';
import { runSlo } from './modes/run-slo.ts';
import { runOnce } from './modes/single-run.ts';
import { runTimelines } from './modes/timeline-run.ts';
import type { BenchArguments } from './options/arguments.ts';
import { benchDefaults } from './options/defaults.ts';
import { type BenchPlan, commandsOf, createPlan } from './plan/plan.ts';
import { announce } from './report/conditions.ts';
import { checkReportFile } from './report/file.ts';
import { publish, type Setup } from './report/publish.ts';
import type { Results } from './report/results.ts';
import { createSessions, type Session } from './run/session.ts';
import { withDrawnEvents } from './run/timeline/chaos-events.ts';
import { checkTimeline } from './run/timeline/validation.ts';
import { withTargets } from './targets/with-targets.ts';
import { environmentOf } from './verdicts/baseline/environment.ts';
import { checkBaselineTarget, readBaseline } from './verdicts/baseline/file.ts';
import { inheritOptions } from './verdicts/baseline/inherited-options.ts';
import { allSettingsOf, checkSameSettings } from './verdicts/baseline/settings.ts';
import { phaseJudge } from './verdicts/judge-phase.ts';
import { checkLoadedRecords } from './verdicts/validity.ts';
import { simulation } from './workloads/current-simulation.ts';
import { loadWorkloadModules } from './workloads/module/load.ts';

/** Runs a benchmark whose targets are open, and whose records are not loaded yet. */
export type Work = (setup: Setup, terminal: Terminal) => Promise<ExitStatus>;

const measureAndPublish: Work = async (setup, terminal) =>
  publish(setup, await runMode(setup.plan, setup.sessions, terminal.output), terminal);

/** @param work Replaces the measurement and the report, for a caller that only needs the outcome of a run. */
export async function runBenchmark(
  given: BenchArguments,
  terminal: Terminal,
  work: Work = measureAndPublish,
): Promise<ExitStatus> {
  if (!given.simulated) return run(given, terminal, work);
  const { seed = benchDefaults.simulatedSeed } = given;
  const { Simulation } = await import('./workloads/simulation/simulation.ts');
  return new Simulation(seed).run(terminal.signal, (signal) =>
    run({ ...given, seed }, { ...terminal, signal }, work),
  );
}

async function run(options: BenchArguments, terminal: Terminal, work: Work): Promise<ExitStatus> {
  const { output, signal } = terminal;
  const baseline = options.baseline === undefined ? null : await readBaseline(options.baseline);
  const given = baseline === null ? options : inheritOptions(options, baseline);
  const plan = await createPlan(given, loadWorkloadModules, output, signal);
  if (given.out !== undefined) checkReportFile(given.out);
  if (given.saveBaseline !== undefined) checkBaselineTarget(given.saveBaseline);
  await simulation?.begin();
  return withTargets(plan, given, terminal, async (targets) => {
    const { config } = targets[0]!.ringlet!;
    const settings = allSettingsOf(plan, given, targets);
    const environment = environmentOf(targets);
    if (baseline !== null) checkSameSettings(baseline, settings);
    const hasOwnLength = (given.duration ?? given.requests) !== undefined;
    for (const { plan: side, ringlet } of targets) {
      if (side === undefined || ringlet === undefined) continue;
      side.events = withDrawnEvents(side, ringlet, hasOwnLength);
      if (commandsOf(side).length > 0) await checkTimeline(side, ringlet);
    }
    announce(plan, config, targets, output);
    const sessions = createSessions(plan, targets, config.seed, signal, phaseJudge);
    for (const session of sessions) await checkLoadedRecords(session);
    const closeAll = () => Promise.allSettled(sessions.map((session) => session.close()));
    let status: ExitStatus;
    try {
      status = await work(
        { plan, given, config, settings, environment, sessions, baseline },
        terminal,
      );
    } catch (error) {
      await closeAll();
      throw error;
    }
    const failure = (await closeAll()).find((result) => result.status === 'rejected');
    if (failure !== undefined) throw failure.reason;
    return status;
  });
}

function runMode(plan: BenchPlan, sessions: readonly Session[], output: Output): Promise<Results> {
  const isSearch = plan.objectives !== null && plan.targetPerSecond === null;
  if (plan.events !== null && !isSearch) return runTimelines(plan, sessions, output);
  if (plan.objectives !== null) return runSlo(sessions, output);
  return sessions.length > 1
    ? runComparison(plan, sessions, output)
    : runOnce(sessions[0]!, output);
}
