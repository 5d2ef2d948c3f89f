/**
 * Counts all work that an operation of a workload module causes in its thread. This includes HTTP routes,
 * job handlers, watch loops and calls that the operation does not await.
 *
 * Invariant: the next operation starts only when the application has no call in flight and no job that is
 * due, unless it has once stayed busy for longer than the time limit.
 */
import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import {
  countThreadWork,
  currentMeter,
  runUncounted,
  type WorkCounts,
} from '../../core/base/work-counts.ts';
import { Cluster } from '../../index.ts';
import { apiOf, interceptMethod } from '../workloads/module/calls.ts';
import { settleJobs } from '../workloads/module/job-workers.ts';

const WAIT_MS_MAX = 5000;

export class IndirectWork {
  private readonly signal: AbortSignal;
  private pendingCount = 0;
  private isAlwaysBusy = false;

  /** Instruments the API for the rest of the process. */
  constructor(cluster: Cluster, signal: AbortSignal) {
    this.signal = signal;
    for (const [prototype, methods] of apiOf(cluster)) {
      for (const name of Object.keys(methods)) this.instrument(prototype, name);
    }
    this.instrument(Cluster.prototype, 'snapshot');
  }

  /** Runs a function, waits for the work that it has caused, and adds all of it to `counts`. */
  count<Result>(counts: WorkCounts, work: () => Promise<Result>): Promise<Result> {
    return countThreadWork(counts, () => work().finally(() => this.settle()));
  }

  private async settle(): Promise<void> {
    const { signal } = this;
    const { counts } = currentMeter()!;
    const endMs = performance.now() + WAIT_MS_MAX;
    while (!signal.aborted) {
      const before = JSON.stringify(counts);
      const wasIdle = this.pendingCount === 0;
      if (counts.rowsWritten > 0) await runUncounted(() => settleJobs(signal));
      await setImmediate();
      await sleep(1);
      if (wasIdle && JSON.stringify(counts) === before) return;
      this.isAlwaysBusy ||= performance.now() > endMs;
      if (this.isAlwaysBusy) return;
    }
  }

  private instrument(prototype: object, name: string): void {
    const track = <Result>(call: Promise<Result>): Promise<Result> => {
      this.pendingCount++;
      return call.finally(() => this.pendingCount--);
    };
    interceptMethod(prototype, name, (_, call) => {
      const returned = call();
      if (currentMeter() === undefined) return returned;
      if ('then' in returned) return track(returned);
      if (typeof returned.next !== 'function') return returned;
      const next = returned.next.bind(returned);
      returned.next = () => track(next());
      return returned;
    });
  }
}
