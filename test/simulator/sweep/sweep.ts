/**
 * The option `--seeds` of the suite runs many seeds on a pool of threads, and reports the results.
 *
 * Invariant: the result of a seed depends neither on the number of threads nor on the thread that
 * runs it.
 */
import { Piscina } from 'piscina';
import { inParallel } from '../../../lib/core/base/parallel.ts';
import { messageOf } from '../../../lib/core/errors.ts';
import { RunTimeouts } from '../../../lib/search/run-timeouts.ts';
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { ExitStatus, InputError } from '../../../lib/terminal/exit.ts';
import {
  formatCount,
  formatTable,
  type Output,
  plural,
  round,
} from '../../../lib/terminal/output.ts';
import { showProgress } from '../../../lib/terminal/progress.ts';
import type { Terminal } from '../../../lib/terminal/with-cluster.ts';
import { threadOptions } from '../../../workers/system/node-options.ts';
import {
  type PlanChanges,
  planOf,
  withLastWriterWins,
  withSiblings,
} from '../plan/plan-changes.ts';
import { FULL_SWEEP_SEED_COUNT, requiredSometimes } from '../swarm/sometimes.ts';
import {
  failureOf,
  LOST_IN_VIOLATION,
  LOST_TO_LATER_WRITER,
  RunTotals,
  remarkFailure,
  type SeedFailure,
  sayFaults,
} from './report.ts';
import type { RunResult } from './worker.ts';

interface SeedSweepOptions {
  /** The number of seeds. */
  readonly seeds: number;
  /** The first seed. */
  readonly from: number;
  /** The number of threads. */
  readonly jobs: number;
  readonly changes: PlanChanges;
  /** True to run every seed twice, once with siblings and once with last-writer-wins. */
  readonly lastWriterWins: boolean;
}

/**
 * A run normally takes seconds. It counts as a failure after ten minutes of CPU time or an hour of
 * elapsed time. The simulator itself detects a run that waits forever in virtual time.
 */
const runLimits = { cpuMsMax: 600_000, elapsedMsMax: 3_600_000 };

/**
 * The maximum number of failures that are printed in detail, and the maximum number that `--json`
 * lists.
 */
const FAILURES_DESCRIBED = 5;
const FAILURES_LISTED = 1000;

/** One run of the sweep, and the totals to which its result is added. */
interface SweepRun {
  readonly plan: Plan;
  readonly totals: RunTotals;
}

export interface Runner {
  /**
   * Runs one plan.
   * @throws if the run's thread dies, or if the signal aborts, which stops the run immediately
   */
  run(plan: Plan, signal: AbortSignal): Promise<RunResult>;
  close(): Promise<void>;
}

export async function sweep(
  options: SeedSweepOptions,
  { output, signal }: Terminal,
  openRunner: (jobs: number) => Runner = openThreads,
): Promise<ExitStatus> {
  const outcome = new SweepOutcome(options);
  const last = options.from + options.seeds - 1;
  output.say(`seeds     ${options.from} to ${last}, on ${plural(options.jobs, 'thread')}`);
  const startMs = performance.now();
  const runner = openRunner(options.jobs);
  await runAll(options, outcome, runner, signal).finally(() => runner.close());
  const wallSeconds = (performance.now() - startMs) / 1000;
  report(outcome, wallSeconds, output);
  signal.throwIfAborted();
  return outcome.hasFailed ? ExitStatus.Failed : ExitStatus.Ok;
}

/** The results of all runs so far. */
class SweepOutcome {
  readonly main = new RunTotals();
  /** The totals of the last-writer-wins runs, or `null` without `--last-writer-wins`. */
  readonly lastWriterWins: RunTotals | null;
  failureCount = 0;
  readonly failures: { readonly failure: SeedFailure; readonly story: readonly string[] }[] = [];
  private readonly isUnchanged: boolean;

  constructor({ lastWriterWins, changes }: SeedSweepOptions) {
    this.lastWriterWins = lastWriterWins ? new RunTotals() : null;
    this.isUnchanged = Object.keys(changes.fields).length === 0 && changes.off.length === 0;
  }

  add({ plan, totals }: SweepRun, result: RunResult): void {
    totals.add(result);
    const { violation, fingerprint } = result.report;
    if (violation !== null) this.fail(failureOf(plan, violation, fingerprint), violation.story);
  }

  fail(failure: SeedFailure, story: readonly string[]): void {
    this.failureCount += 1;
    if (this.failures.length < FAILURES_LISTED) this.failures.push({ failure, story });
  }

  /** The number of times that each rare condition (a `sometimes` label) was reached. */
  get sometimes(): Map<string, number> {
    const counts = new Map(requiredSometimes.map((id) => [id, 0]));
    for (const totals of [this.main, this.lastWriterWins]) {
      for (const [id, count] of totals?.sometimes ?? []) {
        counts.set(id, (counts.get(id) ?? 0) + count);
      }
    }
    return new Map([...counts].sort(([a], [b]) => (a < b ? -1 : 1)));
  }

  /** The rare conditions that a full sweep must reach, but that no run has reached. */
  get neverSeen(): string[] {
    const { sometimes } = this;
    return requiredSometimes.filter((id) => sometimes.get(id) === 0);
  }

  /**
   * True if the sweep is required to reach every rare condition (`sometimes` label). That applies
   * if it ran enough seeds and used neither `--off` nor `--set`.
   */
  get isFull(): boolean {
    return this.isUnchanged && this.main.seeds >= FULL_SWEEP_SEED_COUNT;
  }

  get hasFailed(): boolean {
    return this.failureCount > 0 || (this.isFull && this.neverSeen.length > 0);
  }
}

/** Runs all seeds. If the signal aborts, it returns early without an error. */
async function runAll(
  options: SeedSweepOptions,
  outcome: SweepOutcome,
  runner: Runner,
  signal: AbortSignal,
): Promise<void> {
  const runCount = options.seeds * (options.lastWriterWins ? 2 : 1);
  const timeouts = new RunTimeouts(runLimits);
  let doneCount = 0;
  using _progress = showProgress(
    'sim',
    runCount,
    () => doneCount,
    () => detailsOf(outcome),
  );
  // Concurrency is limited to the number of threads. Further runs would only wait in the pool's
  // queue, and that wait would count toward their time.
  await inParallel(runsOf(options, outcome, signal), options.jobs, async (run) => {
    using timeout = timeouts.start();
    await runOne(runner, run, outcome, signal, timeout.signal);
    if (!signal.aborted) doneCount += 1;
  });
}

function* runsOf(
  { seeds, from, changes }: SeedSweepOptions,
  outcome: SweepOutcome,
  signal: AbortSignal,
): Generator<SweepRun, void> {
  for (let seed = from; seed < from + seeds && !signal.aborted; seed++) {
    if (outcome.lastWriterWins === null) {
      yield { plan: checkedPlan(seed, changes), totals: outcome.main };
    } else {
      yield { plan: checkedPlan(seed, withSiblings(changes)), totals: outcome.main };
      const plan = checkedPlan(seed, withLastWriterWins(changes));
      yield { plan, totals: outcome.lastWriterWins };
    }
  }
}

/**
 * Returns the plan of a seed with the user's changes applied.
 * @throws {InputError} if the changes are invalid for this seed. The message names the seed,
 * because they may be valid for others.
 */
function checkedPlan(seed: number, changes: PlanChanges): Plan {
  try {
    return planOf(seed, changes);
  } catch (error) {
    throw new InputError(`The options do not fit the plan of seed ${seed}: ${messageOf(error)}`);
  }
}

async function runOne(
  runner: Runner,
  run: SweepRun,
  outcome: SweepOutcome,
  signal: AbortSignal,
  limit: AbortSignal,
): Promise<void> {
  try {
    outcome.add(run, await runner.run(run.plan, AbortSignal.any([signal, limit])));
  } catch (error) {
    if (signal.aborted) return;
    // A run returns the violations that it finds, so an exception means a timeout or a bug in the
    // simulator itself.
    const message = messageOf(limit.aborted ? limit.reason : error);
    const violation = { checker: 'simulator', message, step: 0, timeMs: 0, story: [] };
    outcome.fail(failureOf(run.plan, violation, ''), []);
  }
}

/** Returns the counters that the progress bar displays. */
function detailsOf({ main, failureCount }: SweepOutcome): string[] {
  return [
    plural(failureCount, 'failure'),
    `${formatCount(main.simulatedMs / 1000)} s simulated`,
    plural(main.messages, 'message'),
    plural(main.acknowledgedWrites, 'write'),
    ...main.faultCounts(),
  ];
}

function report(outcome: SweepOutcome, wallSeconds: number, output: Output): void {
  const { main, lastWriterWins, failureCount } = outcome;
  const failures = outcome.failures.toSorted((a, b) => a.failure.seed - b.failure.seed);
  output.say();
  for (const line of formatTable(rowsOf(outcome, wallSeconds))) output.say(line);
  output.say();
  sayFaults(main, output);
  output.say();
  reportNeverSeen(outcome, output);
  if (failureCount === 0) {
    output.say(
      'Every guarantee held: no write covered by a guarantee was lost, and all replicas converged.',
    );
  }
  for (const { failure, story } of failures.slice(0, FAILURES_DESCRIBED)) {
    remarkFailure(failure, story, output);
  }
  if (failureCount > FAILURES_DESCRIBED) {
    output.remark(`and ${plural(failureCount - FAILURES_DESCRIBED, 'more failure')}`);
  }
  output.result({
    seeds: main.seeds,
    failures: failureCount,
    ...main.summary(),
    wallSeconds: round(wallSeconds, 3),
    ...(lastWriterWins === null ? {} : { lastWriterWins: lastWriterWinsSummary(lastWriterWins) }),
    sometimes: Object.fromEntries(outcome.sometimes),
    neverSeen: outcome.neverSeen,
    failed: failures.map(({ failure }) => failure),
  });
}

function rowsOf({ main, lastWriterWins, failureCount }: SweepOutcome, wallSeconds: number) {
  const rows: string[][] = [
    ['seeds', formatCount(main.seeds)],
    ['failures', formatCount(failureCount)],
    ['elapsed time (s)', wallSeconds.toFixed(1)],
  ];
  if (lastWriterWins === null) return [...rows, ...main.rows()];
  // The table compares the runs that keep siblings with the last-writer-wins runs. One row shows
  // the lost writes of both, and that count should be zero for the runs that keep siblings.
  const others = new Map(lastWriterWins.rows());
  others.set(LOST_IN_VIOLATION, others.get(LOST_TO_LATER_WRITER)!);
  const compared = main.rows().filter(([name]) => name !== LOST_TO_LATER_WRITER);
  // Losing a write to last-writer-wins violates no guarantee, so the row that shows the lost writes
  // of both modes gets a neutral label.
  const labelOf = (name: string) => (name === LOST_IN_VIOLATION ? 'lost writes' : name);
  return [
    ['', 'siblings', 'last writer wins'],
    ...rows,
    ...compared.map(([name, value]) => [labelOf(name), value, others.get(name)!]),
  ];
}

function reportNeverSeen({ neverSeen, isFull }: SweepOutcome, output: Output): void {
  if (neverSeen.length === 0) return;
  if (!isFull) {
    output.say(
      `Coverage: ${plural(neverSeen.length, 'rare condition')} did not occur (listed as neverSeen with --json). Reaching all of them takes about ${formatCount(FULL_SWEEP_SEED_COUNT)} seeds.`,
    );
    return;
  }
  output.remark('FAIL  coverage: no seed reached these rare conditions');
  for (const id of neverSeen) output.remark(`  ${id}`);
}

/**
 * Returns the JSON summary of the last-writer-wins runs, whose `lostWrites` counts the writes that
 * lost to a later one.
 */
function lastWriterWinsSummary(totals: RunTotals) {
  const { lostWritesNotPromised, ...summary } = totals.summary();
  return {
    ...summary,
    lostWrites: lostWritesNotPromised.lastWriterWins,
    lostWritesNotPromised: { beyondModel: lostWritesNotPromised.beyondModel },
  };
}

function openThreads(jobs: number): Runner {
  const pool: Piscina<Plan, RunResult> = new Piscina({
    filename: new URL('./worker.ts', import.meta.url).href,
    ...threadOptions(),
    minThreads: jobs,
    maxThreads: jobs,
    atomics: 'disabled',
  });
  return {
    run: (plan, signal) => pool.run(plan, { signal }),
    close: () => pool.destroy(),
  };
}
