/**
 * Measures several targets in interleaved rounds, for `ringlet bench --compare` and `--against`.
 *
 * In each round, every target runs the same workload for a short time, so changes in the
 * machine's load affect all targets alike. Every other round reverses the order, so that the
 * background work left by one target does not always slow down the same successor.
 *
 * Invariant: the results contain only rounds that every target has completed.
 */

import { asSentence, messageOf } from '../../core/errors.ts';
import { plural, round } from '../../terminal/output.ts';
import { showProgress } from '../../terminal/progress.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import type { BenchPlan } from '../plan.ts';
import { type PhaseReport, runLoad, runTransactions, runWarmup } from '../run/phase.ts';
import type { Target } from '../targets/target.ts';
import { CoreWorkload } from '../workload/core-workload.ts';
import { figuresOf, type Measure, type SettingFigures } from './figures.ts';

export const ROUND_COUNT = 21;

export interface Comparison {
  /** The statistics of each target. The list is empty if no round was completed. */
  readonly settings: readonly SettingFigures[];
  readonly measure: Measure;
  /** The number of completed rounds. It is below {@link ROUND_COUNT} if the results are partial. */
  readonly roundCount: number;
  /** The shortest total time for which a target was measured. */
  readonly seconds: number;
  /** A sentence that says which target failed and why, or `null` if none did. */
  readonly failure: string | null;
}

/**
 * Loads the records into each target, warms it up, and measures the rounds. The plan's duration,
 * warm-up and operation count apply to each target. If the command is interrupted or a
 * target fails, the result covers the rounds so far. The caller closes the targets.
 * @param targets The sides to compare. The first is the baseline.
 * @param seed The seed of the workload, which is the same for all targets.
 */
export async function compareTargets(
  plan: BenchPlan,
  targets: readonly Target[],
  seed: number,
  terminal: Pick<Terminal, 'signal'>,
): Promise<Comparison> {
  const signal = AbortSignal.any([
    terminal.signal,
    ...targets.flatMap(({ failed }) => failed ?? []),
  ]);
  const rounds: PhaseReport[][] = [];
  let failure: string | null = null;
  try {
    await runRounds(plan, targets, seed, signal, (reports) => rounds.push(reports));
  } catch (error) {
    const stopped = targets.find(({ failed }) => failed?.aborted && failed.reason === error);
    if (error instanceof LoadError) failure = error.message;
    else if (stopped) failure = asSentence(`${stopped.label} failed: ${messageOf(error)}`);
    else if (error !== terminal.signal.reason) throw error;
  }
  const measure = plan.targetPerSecond === null ? 'opsPerSecond' : 'p50';
  const byTarget = targets.map((_, index) => rounds.map((reports) => reports[index]!));
  const settings = rounds.length === 0 ? [] : figuresOf(targets, byTarget, measure);
  const totals = byTarget.map((own) => own.reduce((sum, { seconds }) => sum + seconds, 0));
  const seconds = round(Math.min(...totals), 1);
  return { settings, measure, roundCount: rounds.length, seconds, failure };
}

/** The error for a target that did not store all records, and so cannot be compared fairly. */
class LoadError extends Error {}

async function runRounds(
  plan: BenchPlan,
  targets: readonly Target[],
  seed: number,
  signal: AbortSignal,
  onRound: (reports: PhaseReport[]) => void,
): Promise<void> {
  const round = planRound(plan);
  const entries = targets.map((target, index) => {
    return { target, index, source: new CoreWorkload(plan.workload, seed) };
  });
  for (const { target, source } of entries) {
    if (target.isLoaded !== true) await load(plan, source, target, signal);
  }
  let doneCount = 0;
  using _progress = showProgress('compare', (ROUND_COUNT + 1) * entries.length, () => doneCount);
  for (const { target, source } of entries) {
    // Without a warm-up period, one discarded round warms up the JIT compiler.
    const run = plan.warmupSeconds > 0 ? runWarmup : runTransactions;
    await run(round, source, target.store, { signal });
    signal.throwIfAborted();
    doneCount++;
  }
  for (let number = 0; number < ROUND_COUNT; number++) {
    const reports: PhaseReport[] = [];
    for (const { target, index, source } of number % 2 === 0 ? entries.toReversed() : entries) {
      const report = await runTransactions(round, source, target.store, { signal });
      signal.throwIfAborted();
      // A server's CPU time is not visible here, and an open loop spends CPU time polling its clock.
      const hasCpuTime = target.isInProcess && plan.targetPerSecond === null;
      reports[index] = hasCpuTime ? report : { ...report, cpuMicrosPerOperation: null };
      doneCount++;
    }
    onRound(reports);
  }
}

async function load(
  plan: BenchPlan,
  source: CoreWorkload,
  { label, store }: Target,
  signal: AbortSignal,
): Promise<void> {
  const { errors, errorsByCode } = await runLoad(plan, source, store, { signal });
  signal.throwIfAborted();
  if (errors === 0) return;
  const codes = Object.keys(errorsByCode).join(', ');
  throw new LoadError(
    `${label} failed to load ${plural(errors, 'record')} (${codes}). Try fewer or smaller records, or fewer --clients.`,
  );
}

/**
 * Returns the benchmark plan for one round of a comparison. The operation count and the time limit
 * are divided evenly among the rounds.
 */
function planRound(plan: BenchPlan): BenchPlan {
  const { operationCount, secondsMax } = plan.workload;
  const workload = {
    ...plan.workload,
    operationCount: Math.ceil(operationCount / ROUND_COUNT),
    secondsMax: secondsMax === null ? null : secondsMax / ROUND_COUNT,
  };
  return { ...plan, workload };
}
