/**
 * Runs one phase of a YCSB workload (load or run) on a bucket, and measures throughput and latency.
 */
import { setImmediate, setTimeout } from 'node:timers/promises';
import { runOperations } from '../../core/base/runner.ts';
import type { Timing } from '../../core/base/time.ts';
import { Latencies, type OperationSummary } from '../../terminal/latencies.ts';
import { round } from '../../terminal/output.ts';
import { showProgress } from '../../terminal/progress.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import type { CoreWorkload, Operation } from '../workload/core-workload.ts';
import type { WorkloadStore } from '../workload/store.ts';
import type { BenchPlan } from './plan.ts';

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

export interface RecordStore extends WorkloadStore<Uint8Array> {
  entries(range: { readonly gte: string; readonly limit: number }): AsyncIterable<unknown>;
}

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
  store: RecordStore,
  terminal: Terminal,
): Promise<PhaseReport> {
  const phase = { label: 'load', count: plan.workload.insertCount, next: () => source.nextLoad() };
  return runPhase({ ...plan, targetPerSecond: null }, phase, store, terminal);
}

/**
 * Runs YCSB's run phase, with as many operations as the plan specifies. `source` may have
 * operations left afterwards, which a later round of a comparison uses.
 */
export function runTransactions(
  plan: BenchPlan,
  source: CoreWorkload,
  store: RecordStore,
  terminal: Terminal,
): Promise<PhaseReport> {
  const { operationCount, secondsMax } = plan.workload;
  let takenCount = 0;
  const phase = {
    label: 'run',
    count: operationCount,
    secondsMax,
    next: () => (takenCount++ < operationCount ? source.nextOperation() : null),
    onInserted: (operation: Operation) => source.finishInsert(operation),
  };
  return runPhase(plan, phase, store, terminal);
}

interface Phase {
  readonly label: string;
  readonly count: number;
  readonly secondsMax?: number | null;
  next(): Operation | null;
  onInserted?(operation: Operation): void;
}

export async function runPhase(
  plan: Pick<BenchPlan, 'clients' | 'targetPerSecond' | 'isVersioned'>,
  phase: Phase,
  store: RecordStore,
  { signal }: Pick<Terminal, 'signal'>,
): Promise<PhaseReport> {
  const latencies = new Latencies();
  const executor = new OperationExecutor(store, plan.isVersioned);
  const startMs = performance.now();
  const endMs = startMs + (phase.secondsMax ?? Number.POSITIVE_INFINITY) * 1000;
  let doneCount = 0;
  using _progress = showProgress(phase.label, phase.count, () => doneCount);
  await runOperations<Operation>({
    clock: exactClock,
    clients: plan.clients,
    targetPerSecond: plan.targetPerSecond,
    next: () => phase.next(),
    perform: (operation) => executor.perform(operation),
    finish: (operation, latencyMs, error) => {
      doneCount += 1;
      latencies.record(operation.kind, latencyMs, error);
      if (operation.kind === 'INSERT') phase.onInserted?.(operation);
    },
    isStopped: () => signal.aborted || performance.now() >= endMs,
  });
  const seconds = (performance.now() - startMs) / 1000;
  return {
    seconds: round(seconds, 3),
    ...latencies.total(seconds),
    notFound: executor.notFoundCount,
    byOperation: latencies.byKind(seconds),
    errorsByCode: latencies.errorsByCode(),
  };
}

/** Executes the operations of a workload as requests to a bucket. */
class OperationExecutor {
  notFoundCount = 0;
  private readonly store: RecordStore;
  private readonly isVersioned: boolean;

  constructor(store: RecordStore, isVersioned: boolean) {
    this.store = store;
    this.isVersioned = isVersioned;
  }

  perform({ kind, key, value, scanLength }: Operation): Promise<unknown> {
    switch (kind) {
      case 'READ':
        return this.read(key);
      case 'INSERT':
        return this.store.put(key, value);
      case 'UPDATE':
        return this.isVersioned ? this.readAndWrite(key, value) : this.store.put(key, value);
      case 'SCAN':
        return this.scan(key, scanLength);
      case 'READ-MODIFY-WRITE':
        return this.readAndWrite(key, value);
    }
  }

  private async scan(gte: string, limit: number): Promise<void> {
    let count = 0;
    for await (const _ of this.store.entries({ gte, limit })) count++;
    if (count === 0) this.notFoundCount += 1;
  }

  private async read(key: string) {
    const entry = await this.store.get(key);
    if (entry.siblings.length === 0) this.notFoundCount += 1;
    return entry;
  }

  private async readAndWrite(key: string, value: Uint8Array): Promise<void> {
    const { context } = await this.read(key);
    await this.store.put(key, value, { context });
  }
}
