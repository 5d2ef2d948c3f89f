/**
 * Runs one phase of a YCSB workload (load, warm-up or run) on a store, and measures throughput and latency.
 */
import { addAbortListener } from 'node:events';
import { runOperations } from '../../core/base/runner.ts';
import { Latencies, type OperationSummary } from '../../terminal/latencies.ts';
import { round } from '../../terminal/output.ts';
import { type Terminal, untilInterrupted } from '../../terminal/with-cluster.ts';
import type { BenchPlan } from '../plan.ts';
import { type BenchStore, StoreError } from '../targets/store.ts';
import type { CoreWorkload, Operation } from '../workload/core-workload.ts';
import { createEventLoopPause, exactClock, timerClock } from './pacing.ts';
import { type PhaseCounts, showPhaseProgress } from './phase-progress.ts';

/**
 * The time for which a closed-loop client waits after an error. Without it, operations that fail
 * immediately would far outnumber the others and would take CPU time from the nodes.
 */
const ERROR_DELAY_MS = 10;

/**
 * How long after the time limit an open loop still starts operations that were due before it. A
 * short delay at the very end therefore does not count as falling behind.
 */
const CATCH_UP_MS = 100;

/** How long an interrupted phase waits for the operations in flight. */
const DRAIN_MS = 1000;

/** The results of the load phase or the run phase. */
export interface PhaseReport extends OperationSummary {
  readonly seconds: number;
  /** The number of reads and scans that found no record. */
  readonly notFound: number;
  /**
   * The number of operations that an open loop had scheduled but not started when the phase ended.
   * They are not part of `operations` or of the latencies.
   */
  readonly notStarted: number;
  /**
   * The user and system CPU time of all threads of this process, including the load generator, in
   * microseconds per completed operation. It is `null` if no operation completed.
   */
  readonly cpuMicrosPerOperation: number | null;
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
    next: () => source.drawOperation(),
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
  const phase = {
    label: 'run',
    count: operationCount,
    secondsMax,
    next: () => source.drawOperation(),
    onInserted: (operation: Operation) => source.finishInsert(operation),
    observer,
  };
  return runPhase(plan, phase, store, terminal);
}

interface Phase {
  readonly label: string;
  /** The maximum number of operations, which may be infinite. */
  readonly count: number;
  readonly secondsMax?: number | null;
  readonly observer?: PhaseObserver;
  next(): Operation | null;
  onInserted?(operation: Operation): void;
}

/** Runs a phase. If the command is interrupted, it resolves to the results so far. */
export async function runPhase(
  { clients, targetPerSecond }: Pick<BenchPlan, 'clients' | 'targetPerSecond'>,
  phase: Phase,
  store: BenchStore,
  { signal }: Pick<Terminal, 'signal'>,
): Promise<PhaseReport> {
  const latencies = new Latencies();
  const counts: PhaseCounts = { succeeded: 0, failed: 0 };
  const secondsMax = phase.secondsMax ?? Number.POSITIVE_INFINITY;
  const isOpenLoop = targetPerSecond !== null;
  const countMax = isOpenLoop
    ? Math.min(phase.count, Math.ceil(round(secondsMax * targetPerSecond, 6)))
    : phase.count;
  let startedCount = 0;
  let notFoundCount = 0;
  let isReported = false;
  using _progress = showPhaseProgress(phase, counts);
  const startCpu = process.cpuUsage();
  const startMs = performance.now();
  const endMs = startMs + secondsMax * 1000 + (isOpenLoop ? CATCH_UP_MS : 0);
  let interruptedMs = signal.aborted ? startMs : Number.POSITIVE_INFINITY;
  using _listener = addAbortListener(signal, () => {
    interruptedMs = Math.min(interruptedMs, performance.now());
  });
  const running = runOperations<Operation>({
    clock: isOpenLoop ? exactClock : timerClock,
    clients,
    targetPerSecond,
    errorDelayMs: ERROR_DELAY_MS,
    pause: createEventLoopPause(),
    next: () => phase.next(),
    perform: async (operation) => {
      startedCount += 1;
      if (!(await perform(store, operation))) notFoundCount += 1;
    },
    finish: (operation, latencyMs, error) => {
      if (isReported) return;
      counts[error === null ? 'succeeded' : 'failed'] += 1;
      if (error instanceof StoreError) {
        latencies.recordOutcome(operation.kind, latencyMs, error.code);
      } else latencies.record(operation.kind, latencyMs, error);
      if (operation.kind === 'INSERT') phase.onInserted?.(operation);
      phase.observer?.onFinished?.(operation, latencyMs, error);
    },
    isStopped: () => startedCount >= countMax || signal.aborted || performance.now() >= endMs,
  });
  await untilInterrupted(running, signal, DRAIN_MS).catch((error: unknown) => {
    if (!signal.aborted || error !== signal.reason) throw error;
  });
  isReported = true;
  const seconds = (performance.now() - startMs) / 1000;
  const { user, system } = process.cpuUsage(startCpu);
  const total = latencies.total(seconds);
  const scheduledSeconds = (interruptedMs - CATCH_UP_MS - startMs) / 1000;
  const dueCount = isOpenLoop
    ? Math.min(countMax, Math.floor(scheduledSeconds * targetPerSecond))
    : 0;
  return {
    seconds: round(seconds, 3),
    ...total,
    notFound: notFoundCount,
    notStarted: Math.max(0, dueCount - startedCount),
    cpuMicrosPerOperation:
      total.operations === 0 ? null : round((user + system) / total.operations, 1),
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
