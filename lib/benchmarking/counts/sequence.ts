/**
 * Runs the fixed sequence of `ringlet bench --counts` on a new cluster, and counts its work.
 *
 * The operations take turns in the order of their names. Each one runs equally often, so that a rare one is
 * checked as closely as the others, and has its own random numbers.
 *
 * Invariant: an operation's weight, position and existence affect the others only through the data it writes.
 */
import { Prng } from '../../core/base/prng.ts';
import {
  countWork,
  emptyWorkCounts,
  enableThreadCounts,
  logicalCounters,
  runUncounted,
  type WorkCounts,
} from '../../core/base/work-counts.ts';
import { isRingletError, quote } from '../../core/errors.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import type { BenchArguments } from '../options/arguments.ts';
import { operationLabel, sharesOf } from '../plan/descriptions.ts';
import { type BenchPlan, createPlan } from '../plan/plan.ts';
import { failureOf, Session } from '../run/session.ts';
import { withRingletTargets } from '../targets/ringlet.ts';
import { phaseJudge } from '../verdicts/judge-phase.ts';
import { checkLoadedRecords } from '../verdicts/validity.ts';
import { settleJobs, trackJobWorkers } from '../workloads/module/job-workers.ts';
import { loadWorkloadModules } from '../workloads/module/load.ts';
import type { Task } from '../workloads/task.ts';
import { type CountedRun, type CountName, type CountScope, totalsOf } from './counts.ts';
import { IndirectWork } from './indirect-work.ts';

/** The seed without `--seed`. It is not random, because the baseline depends on it. */
const DEFAULT_SEED = 1;

type Count = <Result>(counts: WorkCounts, work: () => Promise<Result>) => Promise<Result>;

/** Loads the workload. This replaces `Math.random` for the rest of the process. */
export function planSequence(given: BenchArguments, terminal: Terminal): Promise<BenchPlan> {
  if (given.workload !== undefined) trackJobWorkers();
  seedMathRandom(given.seed ?? DEFAULT_SEED, 'import');
  return createPlan(given, loadWorkloadModules, terminal.output, terminal.signal);
}

export function countSequence(
  plan: BenchPlan,
  given: BenchArguments,
  scope: CountScope,
  terminal: Terminal,
): Promise<CountedRun> {
  const { seed = DEFAULT_SEED } = given;
  // A YCSB workload makes only direct calls.
  const hasIndirectWork = scope === 'all' && plan.module !== null;
  if (hasIndirectWork) enableThreadCounts();
  return runUncounted(() =>
    withRingletTargets(plan, { ...given, seed }, terminal, async ([target]) => {
      const session = new Session(plan, target!, seed, terminal.signal, phaseJudge);
      const indirect = hasIndirectWork ? new IndirectWork(target!.ringlet!, terminal.signal) : null;
      const count: Count = indirect?.count.bind(indirect) ?? countWork;
      const run = await countSession(session, seed, count).catch(async (error: unknown) => {
        await session.close().catch(() => {});
        throw error;
      });
      await session.close();
      return { scope: plan.module === null ? 'all' : scope, ...run };
    }),
  );
}

async function countSession(
  session: Session,
  seed: number,
  count: Count,
): Promise<Omit<CountedRun, 'scope'>> {
  const { plan, target, signal } = session;
  const executions = plan.executions!;
  await checkLoadedRecords(session);
  const setup = emptyWorkCounts();
  seedMathRandom(seed, 'setup');
  await count(setup, () => session.prepare());
  await settleJobs(signal);

  const operations = [...sharesOf(plan).keys()].sort().map((kind) => ({
    name: operationLabel(plan, kind),
    nextTask: session.serialTasksOf(kind),
    totals: totalsOf({}),
    errorCodes: new Set<string>(),
  }));
  for (let round = 0; round < executions; round++) {
    for (const { name, nextTask, totals, errorCodes } of operations) {
      signal.throwIfAborted();
      seedMathRandom(seed, `${round} ${name}`);
      const { rowsWritten } = totals;
      const errorCode = await countTask(nextTask(), totals, count);
      if (errorCode !== null) errorCodes.add(errorCode);
      if (totals.rowsWritten > rowsWritten) await settleJobs(signal);
    }
  }

  const broken = operations.find(({ totals }) => totals.errors === executions);
  const brokenText =
    broken &&
    `The operation ${quote(broken.name)} failed every time (${[...broken.errorCodes].join(', ')}).`;
  const failure = failureOf([session]) ?? brokenText ?? (await session.verify());
  signal.throwIfAborted();
  return {
    settings: {
      records: plan.workload.insertCount,
      executions,
      seed,
      replicas: target.replication!.n,
    },
    setup: totalsOf(setup),
    operations: new Map(operations.map(({ name, totals }) => [name, totals])),
    failure,
  };
}

/** Runs a task and adds its work to `totals`. Resolves to the code of its error, or to `null`. */
async function countTask(
  task: Task,
  totals: Record<CountName, number>,
  count: Count,
): Promise<string | null> {
  const counts = emptyWorkCounts();
  try {
    const result = await count(counts, () => task.run());
    // The rows that a write returns must not hide that the operation's reads found nothing.
    const isNotFound =
      counts.rowsWritten === 0
        ? counts.calls > 0 && counts.rowsReturned === 0
        : task.work !== undefined && task.work.reads > 0 && task.work.items === 0;
    if (isNotFound || result?.isFound === false) totals.notFound += 1;
    return null;
  } catch (error) {
    if (!isRingletError(error)) throw error;
    totals.errors += 1;
    return error.code;
  } finally {
    for (const name of logicalCounters) totals[name] += counts[name];
  }
}

/** Makes `Math.random` repeatable, because a module calls application code that knows no other source. */
function seedMathRandom(seed: number, label: string): void {
  const random = new Prng(seed).split('Math.random').split(label);
  Math.random = () => random.float();
}
