/**
 * The option `--seed` of the suite runs one seed, and optionally prints its trace, stops at a step, or shrinks
 * a failing plan.
 *
 * The simulation runs on the main thread, so that a debugger or profiler attached to the process
 * sees it.
 */

import { setImmediate } from 'node:timers/promises';
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { joinObservers } from '../../../lib/simulator/model-host/world/observers.ts';
import { createTraceFilter, MessageTrace } from '../../../lib/simulator/model-host/world/trace.ts';
import type { World } from '../../../lib/simulator.ts';
import { ExitStatus, restoreDefaultSignalHandling } from '../../../lib/terminal/exit.ts';
import { formatCount, formatTable, type Output, plural } from '../../../lib/terminal/output.ts';
import { showProgress } from '../../../lib/terminal/progress.ts';
import type { Terminal } from '../../../lib/terminal/with-cluster.ts';
import { isBulkChecker } from '../bulk/run-bulk-seed.ts';
import { reproduceCommand } from '../plan/plan-changes.ts';
import type { RunHooks, SeedReport } from '../swarm/run-seed.ts';
import { type RunPlan, type ShrinkProgress, shrinking } from '../swarm/shrink.ts';
import { failureOf, RunTotals, remarkFailure, sayFaults, wrapWords } from './report.ts';
import run, { type RunResult, type SeedRunner, seedRunner, withBulkRun } from './worker.ts';
import { describeWorld, RecentKeys } from './world-dump.ts';

interface ReplayOptions {
  readonly plan: Plan;
  /** The filter for the printed trace, or `null` to print no trace. */
  readonly trace: string | null;
  /** The step before which the run stops, or `null` to run to the end. */
  readonly breakAtStep: number | null;
  /** True to search for a smaller plan that fails in the same way. */
  readonly shrink: boolean;
}

/** The maximum number of runs in the search for a smaller plan. */
const SHRINK_RUNS_MAX = 400;

export async function replay(
  options: ReplayOptions,
  terminal: Terminal,
  engine: SeedRunner = seedRunner,
): Promise<ExitStatus> {
  const { plan, trace, breakAtStep, shrink } = options;
  const { output, signal } = terminal;
  signal.throwIfAborted();
  // Shrinking yields between runs, so it can handle Ctrl-C gracefully. A single run is synchronous,
  // so Ctrl-C must kill the process.
  if (!shrink) restoreDefaultSignalHandling();
  output.say(`seed ${plan.seed}`);
  for (const line of wrapWords(settingsOf(plan), '  ')) output.say(line);
  output.say();
  const isPlain = trace === null && breakAtStep === null;
  const result = await (isPlain ? run(plan, engine) : runObserved(options, engine, output));
  const { report } = result;
  const totals = new RunTotals();
  totals.add(result);
  sayReport(totals, report, output);
  const shrunk = shrink ? await shrinkPlan(report, engine, terminal) : null;
  output.result({
    plan,
    steps: report.stepCount,
    ...totals.summary(),
    sometimes: report.sometimes,
    failure: failureIn(report),
    ...(shrunk === null ? {} : { shrunk: shrunkSummary(shrunk) }),
  });
  signal.throwIfAborted();
  return report.violation === null ? ExitStatus.Ok : ExitStatus.Failed;
}

/** Formats the fields of a plan in the syntax of `--set`. */
function settingsOf(plan: Plan): string[] {
  return Object.entries(plan)
    .filter(([name]) => name !== 'seed')
    .map(([name, value]) => `${name}=${value}`);
}

/** Runs a plan with observers that print the trace and stop at the requested step. */
async function runObserved(
  { plan, trace, breakAtStep }: ReplayOptions,
  engine: SeedRunner,
  output: Output,
): Promise<RunResult> {
  // With --json, the trace goes to stderr, because stdout is reserved for the result.
  const write = output.isJson ? output.remark : output.say;
  const lines = new MessageTrace({ write, filter: createTraceFilter(trace ?? '') });
  const keys = new RecentKeys();
  const worlds: World[] = [];
  const startMs = performance.now();
  const hooks: RunHooks = {
    ...(breakAtStep === null ? {} : { breakAtStep }),
    observer: joinObservers([...(trace === null ? [] : [lines.observer]), keys.observer]),
    onWorld: (world) => {
      worlds.push(world);
      lines.follow(world);
    },
    ...(trace === null ? {} : { trace: (line) => lines.log(line) }),
  };
  const main = engine.runSeed(plan, hooks);
  const busySeconds = (performance.now() - startMs) / 1000;
  const report = breakAtStep === null ? await withBulkRun(main, engine, hooks) : main;
  if (trace !== null) write('');
  if (breakAtStep !== null) breakAt(breakAtStep, worlds.at(-1), keys, write);
  return { report, messages: report.messageCount, busySeconds };
}

/** Prints the state of the simulated world and breaks into the debugger, if one is attached. */
function breakAt(
  step: number,
  world: World | undefined,
  keys: RecentKeys,
  write: (line: string) => void,
): void {
  if (world === undefined || world.stepCount + 1 < step) {
    write(`The simulation finished before it reached step ${step}.`);
    write('');
    return;
  }
  write(`State before step ${step}, at ${world.nowMs.toFixed(3)} ms`);
  for (const line of describeWorld(world, keys.list())) write(line);
  write('');
  // biome-ignore lint/suspicious/noDebugger: what --break-at-step is for.
  debugger;
}

function sayReport(totals: RunTotals, report: SeedReport, output: Output): void {
  const rows = [...totals.rows(), ['steps', formatCount(report.stepCount)]];
  for (const line of formatTable(rows)) output.say(line);
  output.say();
  sayFaults(totals, output);
  output.say(`fingerprint ${report.fingerprint}`);
  const failure = failureIn(report);
  if (failure !== null) remarkFailure(failure, report.violation?.story ?? [], output);
}

function failureIn({ plan, violation, fingerprint }: SeedReport) {
  return violation === null ? null : failureOf(plan, violation, fingerprint);
}

/**
 * Searches for the smallest plan that still fails, and prints it.
 * @returns `null` if there is nothing to shrink
 */
async function shrinkPlan(
  { plan, violation }: SeedReport,
  { runSeed, runSeedTwice }: SeedRunner,
  { output, signal }: Terminal,
): Promise<ShrinkProgress | null> {
  if (violation === null) {
    output.say('The simulation passed, so there is nothing to shrink.');
    return null;
  }
  if (isBulkChecker(violation.checker)) {
    output.say('The failure is in the bulk run, which --shrink does not support.');
    return null;
  }
  // Invariant I16 (determinism) compares two runs of a plan. The search runs each plan twice only
  // if that invariant failed.
  const isCompared = violation.checker.startsWith('I16');
  const runPlan: RunPlan = (candidate) =>
    (isCompared ? runSeedTwice(candidate) : runSeed(candidate)).violation;
  let shrunk: ShrinkProgress = { plan, violation, tried: 0 };
  using _progress = showProgress('shrink', SHRINK_RUNS_MAX, () => shrunk.tried);
  for (const next of shrinking(plan, runPlan, SHRINK_RUNS_MAX)) {
    shrunk = next;
    await setImmediate();
    if (signal.aborted) break;
  }
  output.say();
  output.say(`Smallest failing plan found in ${plural(shrunk.tried, 'run')}:`);
  output.say(`  ${reproduceCommand(shrunk.plan)}`);
  if (shrunk.violation !== null) {
    const { checker, message, step, timeMs } = shrunk.violation;
    output.say(`  ${checker}, step ${formatCount(step)}, ${timeMs.toFixed(3)} ms: ${message}`);
  }
  return shrunk;
}

function shrunkSummary({ plan, violation, tried }: ShrinkProgress) {
  const { checker, message, step, timeMs } = violation ?? {};
  return { checker, message, step, timeMs, tried, command: reproduceCommand(plan) };
}
