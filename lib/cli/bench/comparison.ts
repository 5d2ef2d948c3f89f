/**
 * Measures several contestants in interleaved rounds, for `ringlet bench --compare` and `--against`.
 *
 * In each round, every contestant runs the same workload for a short time, so changes in the
 * machine's load affect all contestants alike. Every other round reverses the order, so that the
 * background work left by one contestant does not always slow down the same successor.
 *
 * Invariant: the results contain only rounds that every contestant has completed.
 */

import { asSentence, messageOf } from '../../core/errors.ts';
import { plural, round } from '../../terminal/output.ts';
import { showProgress } from '../../terminal/progress.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import { CoreWorkload } from '../workload/core-workload.ts';
import type { Contestant } from './contestant.ts';
import { figuresOf, type Measure, type SettingFigures } from './figures.ts';
import { type PhaseReport, runLoad, runTransactions, runWarmup } from './phase.ts';
import type { BenchPlan } from './plan.ts';

export const ROUND_COUNT = 21;

export interface Comparison {
  /** The statistics of each contestant. The list is empty if no round was completed. */
  readonly settings: readonly SettingFigures[];
  readonly measure: Measure;
  /** The number of completed rounds. It is below {@link ROUND_COUNT} if the results are partial. */
  readonly roundCount: number;
  /** The shortest total time for which a contestant was measured. */
  readonly seconds: number;
  /** A sentence that says which contestant failed and why, or `null` if none did. */
  readonly failure: string | null;
}

/**
 * Loads the records into each contestant, warms it up, and measures the rounds. The plan's duration,
 * warm-up and operation count apply to each contestant. If the command is interrupted or a
 * contestant fails, the result covers the rounds so far. The caller closes the contestants.
 * @param contestants The sides to compare. The first is the baseline.
 * @param seed The seed of the workload, which is the same for all contestants.
 */
export async function compareContestants(
  plan: BenchPlan,
  contestants: readonly Contestant[],
  seed: number,
  terminal: Pick<Terminal, 'signal'>,
): Promise<Comparison> {
  const signal = AbortSignal.any([
    terminal.signal,
    ...contestants.flatMap(({ failed }) => failed ?? []),
  ]);
  const rounds: PhaseReport[][] = [];
  let failure: string | null = null;
  try {
    await runRounds(plan, contestants, seed, signal, (reports) => rounds.push(reports));
  } catch (error) {
    const stopped = contestants.find(({ failed }) => failed?.aborted && failed.reason === error);
    if (error instanceof LoadError) failure = error.message;
    else if (stopped) failure = asSentence(`${stopped.label} failed: ${messageOf(error)}`);
    else if (error !== terminal.signal.reason) throw error;
  }
  const measure = plan.targetPerSecond === null ? 'opsPerSecond' : 'p50';
  const byContestant = contestants.map((_, index) => rounds.map((reports) => reports[index]!));
  const settings = rounds.length === 0 ? [] : figuresOf(contestants, byContestant, measure);
  const totals = byContestant.map((own) => own.reduce((sum, { seconds }) => sum + seconds, 0));
  const seconds = round(Math.min(...totals), 1);
  return { settings, measure, roundCount: rounds.length, seconds, failure };
}

/** The error for a contestant that did not store all records, and so cannot be compared fairly. */
class LoadError extends Error {}

async function runRounds(
  plan: BenchPlan,
  contestants: readonly Contestant[],
  seed: number,
  signal: AbortSignal,
  onRound: (reports: PhaseReport[]) => void,
): Promise<void> {
  const round = planRound(plan);
  const entries = contestants.map((contestant, index) => {
    return { contestant, index, source: new CoreWorkload(plan.workload, seed) };
  });
  for (const { contestant, source } of entries) {
    if (contestant.isLoaded !== true) await load(plan, source, contestant, signal);
  }
  let doneCount = 0;
  using _progress = showProgress('compare', (ROUND_COUNT + 1) * entries.length, () => doneCount);
  for (const { contestant, source } of entries) {
    // Without a warm-up period, one discarded round warms up the JIT compiler.
    const run = plan.warmupSeconds > 0 ? runWarmup : runTransactions;
    await run(round, source, contestant.store, { signal });
    signal.throwIfAborted();
    doneCount++;
  }
  for (let number = 0; number < ROUND_COUNT; number++) {
    const reports: PhaseReport[] = [];
    for (const { contestant, index, source } of number % 2 === 0 ? entries.toReversed() : entries) {
      const report = await runTransactions(round, source, contestant.store, { signal });
      signal.throwIfAborted();
      // A server's CPU time is not visible here, and an open loop spends CPU time polling its clock.
      const hasCpuTime = contestant.isInProcess && plan.targetPerSecond === null;
      reports[index] = hasCpuTime ? report : { ...report, cpuMicrosPerOperation: null };
      doneCount++;
    }
    onRound(reports);
  }
}

async function load(
  plan: BenchPlan,
  source: CoreWorkload,
  { label, store }: Contestant,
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
