/**
 * Measures the CPU time per job, summed over all threads of all worker processes that share one
 * data directory.
 */
import type { ChildProcess } from 'node:child_process';
import { round } from '../../lib/terminal/output.ts';
import { ask, closeChildren, startChild } from '../harness/children.ts';
import type { Measurement } from '../harness/measurement.ts';
import { startMeter } from '../harness/meter.ts';
import { runAsTrial } from '../harness/trial.ts';
import type { Order, Work, WorkerSetup } from './worker-process.ts';

interface Phase {
  /** The concurrency of each worker. */
  readonly inFlight: number;
  readonly warmUpSeconds: number;
}

export interface CostOptions extends Omit<WorkerSetup, 'isShared'> {
  readonly processes: number;
  /** The size of the backlog: the number of waiting jobs, excluding those that are running. */
  readonly waiting: number;
  /** The phases to measure. Each phase uses a separate queue. */
  readonly phases: readonly Phase[];
  /** The duration of each measured phase. */
  readonly seconds: number;
}

await runAsTrial(async (options: CostOptions) => {
  const { store, isBuilt, processes, waiting, phases } = options;
  const file = new URL('./worker-process.ts', import.meta.url);
  const setup: WorkerSetup = { store, isBuilt, isShared: processes > 1 };
  const workers: ChildProcess[] = [];
  while (workers.length < processes) {
    workers.push(await startChild(file, setup));
  }
  const measurements: Measurement[] = [];
  for (const phase of phases) {
    const settings = { store, durability: 'full', processes, inFlight: phase.inFlight, waiting };
    measurements.push({ name: 'job', settings, figures: await measure(workers, phase, options) });
  }
  await closeChildren(workers);
  return measurements;
});

async function measure(
  workers: readonly ChildProcess[],
  { inFlight: concurrency, warmUpSeconds }: Phase,
  options: CostOptions,
): Promise<Measurement['figures']> {
  const queue = `${concurrency} at a time`;
  const count = options.waiting + workers.length * concurrency;
  await ask(workers[0]!, { kind: 'fill', queue, count } satisfies Order);
  // A very short phase may end before any job completes, so it is repeated with twice the duration.
  for (let { seconds } = options; ; seconds *= 2) {
    const meter = startMeter(workers.map(({ pid }) => pid!));
    const order = { kind: 'work', queue, concurrency, warmUpSeconds, seconds } satisfies Order;
    const works = await Promise.all(workers.map((worker) => ask<Work>(worker, order)));
    const { othersShare } = meter();
    const sumOf = (name: keyof Work) => works.reduce((sum, work) => sum + work[name], 0);
    const jobCount = sumOf('jobCount');
    if (jobCount === 0) continue;
    return {
      opsPerSecond: Math.round(jobCount / Math.max(...works.map((work) => work.seconds))),
      cpuMicros: round((sumOf('cpuSeconds') * 1e6) / jobCount, 1),
      ...(!Number.isNaN(othersShare) && { othersShare }),
    };
  }
}
