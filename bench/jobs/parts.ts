/**
 * The parts and goals of the standard suite that compare the CPU time per job with a minimal job
 * queue on SQLite.
 */
import { formatCount, plural, round } from '../../lib/terminal/output.ts';
import type { Goal } from '../harness/goals.ts';
import type { MetricName, Settings } from '../harness/measurement.ts';
import { STEADY_AFTER } from '../harness/phase.ts';
import type { Part } from '../harness/suite.ts';
import type { CostOptions } from './cost.ts';

const PROCESS_COUNT = 4;
const IN_FLIGHT = 50;
/**
 * The two backlog sizes that `jobs.backlogRatio` compares. All other job results use the smaller
 * one.
 */
const FEW_JOBS = 100;
const MANY_JOBS = 100_000;

interface JobPart extends Part {
  /** The `--only` names that select this part. */
  readonly names: readonly 'jobs'[];
}

interface JobOptions {
  readonly seconds: number;
  readonly scaled: (count: number) => number;
  /** True to measure the built package, false for the sources. */
  readonly isBuilt: boolean;
}

export function jobParts({ seconds, scaled, isBuilt }: JobOptions): JobPart[] {
  const part = (
    store: CostOptions['store'],
    processes: number,
    waiting: number,
    phases: CostOptions['phases'],
  ): JobPart => ({
    names: ['jobs'],
    label: `jobs, ${store}, ${plural(processes, 'worker')}, ${formatCount(waiting)} waiting`,
    trial: {
      file: '../jobs/cost.ts',
      options: { store, isBuilt, processes, waiting, phases, seconds } satisfies CostOptions,
    },
  });
  // The high-concurrency phase runs first, because it warms up the JIT faster.
  const together = { inFlight: IN_FLIGHT, warmUpSeconds: seconds * STEADY_AFTER };
  const alone = { inFlight: 1, warmUpSeconds: seconds };
  // The SQLite queue needs only a short warm-up, because it has little JavaScript to compile.
  const brief = [together, alone].map((phase) => ({ ...phase, warmUpSeconds: seconds / 3 }));
  return [
    part('SQLite', 1, FEW_JOBS, brief),
    part('cluster', 1, FEW_JOBS, [together, alone]),
    part('cluster', 1, FEW_JOBS + scaled(MANY_JOBS - FEW_JOBS), [together]),
    part('SQLite', PROCESS_COUNT, FEW_JOBS, brief),
    part('cluster', PROCESS_COUNT, FEW_JOBS, [together, alone]),
  ];
}

/** The CPU time per job relative to the SQLite queue, for each worker concurrency. */
interface JobRatios {
  readonly inFlight1: number;
  readonly inFlight50: number;
}

export interface JobSummary {
  readonly processes1: JobRatios;
  readonly processes4: JobRatios;
  /**
   * The CPU time per job with a backlog of 100,000 relative to a backlog of 100, for one worker
   * with concurrency 50.
   */
  readonly backlogRatio: number;
}

/**
 * Summarizes the results of the job benchmarks.
 * @param value Looks up the median of a metric.
 */
export function summarizeJobs(
  value: (name: string, metric: MetricName, settings?: Settings) => number,
): JobSummary {
  const cpu = (store: string, processes: number, inFlight: number, waiting = FEW_JOBS) =>
    value('job', 'cpuMicros', { store, processes, inFlight, waiting });
  const ratio = (processes: number, inFlight: number) =>
    round(cpu('cluster', processes, inFlight) / cpu('SQLite', processes, inFlight), 3);
  const ratios = (processes: number) => ({
    inFlight1: ratio(processes, 1),
    inFlight50: ratio(processes, IN_FLIGHT),
  });
  const backlogRatio = cpu('cluster', 1, IN_FLIGHT, MANY_JOBS) / cpu('cluster', 1, IN_FLIGHT);
  return {
    processes1: ratios(1),
    processes4: ratios(PROCESS_COUNT),
    backlogRatio: round(backlogRatio, 3),
  };
}

const job = 'CPU time per job relative to SQLite';

export const jobGoals: readonly Goal[] = [
  { name: 'jobs.processes1.inFlight1', atMost: 2, what: `${job}, concurrency 1` },
  { name: 'jobs.processes1.inFlight50', atMost: 1, what: `${job}, concurrency 50` },
  { name: 'jobs.processes4.inFlight1', atMost: 2, what: `${job}, 4 processes with concurrency 1` },
  {
    name: 'jobs.processes4.inFlight50',
    atMost: 1,
    what: `${job}, 4 processes with concurrency 50`,
  },
  // The backlog should not affect the cost of a job. The margin of 20% allows for noise.
  {
    name: 'jobs.backlogRatio',
    atMost: 1.2,
    what: 'CPU time per job with a backlog of 100,000 relative to 100',
  },
];
