/**
 * Runs one phase of a YCSB workload (load, warm-up or run) on a store, and measures throughput and latency.
 */
import { setImmediate, setTimeout } from 'node:timers/promises';
import { runOperations } from '../../core/base/runner.ts';
import type { Timing } from '../../core/base/time.ts';
import { Latencies, type OperationSummary } from '../../terminal/latencies.ts';
import { round } from '../../terminal/output.ts';
import { showProgress } from '../../terminal/progress.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import type { CoreWorkload, Operation } from '../workload/core-workload.ts';
import type { BenchPlan } from './plan.ts';
import { type BenchStore, StoreError } from './store.ts';

/** The time by which a Node.js timer can fire late. */
const TIMER_MS = 2;

/**
 * A clock that polls at the end of each sleep, so that it wakes on time. With timers alone, every
 * latency of an open-loop run would be up to a millisecond too high.
 */
const exactClock: Timing = {
  get nowMs() {
    return performance.now();
  },
  async sleep(durationMs) {
    const endMs = performance.now() + durationMs;
    for (let left = durationMs; left > 0; left = endMs - performance.now()) {
      await (left > TIMER_MS ? setTimeout(left - TIMER_MS) : setImmediate());
    }
  },
};

/** The results of the load phase or the run phase. */
export interface PhaseReport extends OperationSummary {
  readonly seconds: number;
  /** The number of reads and scans that found no record. */
  readonly notFound: number;
  readonly byOperation: Record<string, OperationSummary>;
  readonly errorsByCode: Record<string, number>;
}

/** Loads the records as fast as possible, because `--target` applies only to the run phase. */
export function runLoad(
  plan: BenchPlan,
  source: CoreWorkload,
  store: BenchStore,
  terminal: Pick<Terminal, 'signal'>,
): Promise<PhaseReport> {
  const phase = { label: 'load', count: plan.workload.insertCount, next: () => source.nextLoad() };
  return runPhase({ ...plan, targetPerSecond: null }, phase, store, terminal);
}

/**
 * Runs the workload for `plan.warmupSeconds`, so that the JIT compiler and the caches are warm when
 * the measurement starts.
 * @returns the results of the warm-up, or `null` if the plan has none
 */
export async function runWarmup(
  plan: BenchPlan,
  source: CoreWorkload,
  store: BenchStore,
  terminal: Pick<Terminal, 'signal'>,
): Promise<PhaseReport | null> {
  if (plan.warmupSeconds === 0) return null;
  const phase = {
    label: 'warm-up',
    count: Number.POSITIVE_INFINITY,
    secondsMax: plan.warmupSeconds,
    next: () => source.nextOperation(),
    onInserted: (operation: Operation) => source.finishInsert(operation),
  };
  return runPhase(plan, phase, store, terminal);
}

export interface PhaseObserver {
  /** Called when an operation completes, with its error or `null`. */
  onFinished?(operation: Operation, latencyMs: number, error: unknown): void;
}

/**
 * Runs YCSB's run phase until the plan's operation count or time limit is reached, or the command is
 * interrupted. A later call with the same `source` continues its sequence of operations.
 */
export function runTransactions(
  plan: BenchPlan,
  source: CoreWorkload,
  store: BenchStore,
  terminal: Pick<Terminal, 'signal'>,
  observer: PhaseObserver = {},
): Promise<PhaseReport> {
  const { operationCount, secondsMax } = plan.workload;
  let takenCount = 0;
  const phase = {
    label: 'run',
    count: operationCount,
    secondsMax,
    next: () => (takenCount++ < operationCount ? source.nextOperation() : null),
    onInserted: (operation: Operation) => source.finishInsert(operation),
    observer,
  };
  return runPhase(plan, phase, store, terminal);
}

interface Phase {
  readonly label: string;
  readonly count: number;
  readonly secondsMax?: number | null;
  readonly observer?: PhaseObserver;
  next(): Operation | null;
  onInserted?(operation: Operation): void;
}

export async function runPhase(
  plan: Pick<BenchPlan, 'clients' | 'targetPerSecond'>,
  phase: Phase,
  store: BenchStore,
  { signal }: Pick<Terminal, 'signal'>,
): Promise<PhaseReport> {
  const latencies = new Latencies();
  const startMs = performance.now();
  const endMs = startMs + (phase.secondsMax ?? Number.POSITIVE_INFINITY) * 1000;
  let doneCount = 0;
  let notFoundCount = 0;
  using _progress = showProgress(phase.label, phase.count, () => doneCount);
  await runOperations<Operation>({
    clock: exactClock,
    clients: plan.clients,
    targetPerSecond: plan.targetPerSecond,
    next: () => phase.next(),
    perform: async (operation) => {
      if (!(await perform(store, operation))) notFoundCount += 1;
    },
    finish: (operation, latencyMs, error) => {
      doneCount += 1;
      if (error instanceof StoreError)
        latencies.recordOutcome(operation.kind, latencyMs, error.code);
      else latencies.record(operation.kind, latencyMs, error);
      if (operation.kind === 'INSERT') phase.onInserted?.(operation);
      phase.observer?.onFinished?.(operation, latencyMs, error);
    },
    isStopped: () => signal.aborted || performance.now() >= endMs,
  });
  const seconds = (performance.now() - startMs) / 1000;
  return {
    seconds: round(seconds, 3),
    ...latencies.total(seconds),
    notFound: notFoundCount,
    byOperation: latencies.byKind(seconds),
    errorsByCode: latencies.errorsByCode(),
  };
}

/** Performs an operation, and returns false if it tried to read a record but found none. */
async function perform(
  store: BenchStore,
  { kind, key, value, scanLength }: Operation,
): Promise<boolean> {
  switch (kind) {
    case 'READ':
      return (await store.read(key)) !== undefined;
    case 'INSERT':
      await store.insert(key, value);
      return true;
    case 'UPDATE':
      await store.update(key, value);
      return true;
    case 'SCAN':
      return (await store.scan(key, scanLength)) > 0;
    case 'READ-MODIFY-WRITE':
      return store.readModifyWrite(key, value);
  }
}
