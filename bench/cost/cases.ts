/**
 * The cases of the cost benchmark. A case is a workload with its parameters and, for some, a goal.
 * Every case uses a cluster with the default options, except for the durability and sharing.
 */
import type { WorkloadName } from './workloads/catalog.ts';

/** The parameters that determine what each side of a case does. */
export interface Parameters {
  readonly workload: WorkloadName;
  readonly durability: 'full' | 'normal';
  /** The number of processes that share the store. */
  readonly processes: number;
  /** The number of concurrent operations. For jobs, this number applies to each process. */
  readonly inFlight: number;
  /** The amount of data: the number of visitors or waiting jobs. */
  readonly size: number;
}

export interface Case extends Parameters {
  readonly title: string;
  readonly group: (typeof groups)[number];
  /** The number of operations before the warm measurement. The first quarter is the cold one. */
  readonly warmUpCount: number;
  /** The number of operations that a side performs in each warm turn. */
  readonly countPerTurn: number;
  /** The highest acceptable warm CPU time, relative to the baseline. */
  readonly goal?: number;
  /** If set, the baseline is Ringlet with this amount of data instead of SQLite. */
  readonly baselineSize?: number;
}

export const groups = ['web', 'jobs'] as const;

const single = { durability: 'full', processes: 1, inFlight: 1 } as const;
const web = {
  ...single,
  group: 'web',
  workload: 'web',
  inFlight: 8,
  size: 500,
  warmUpCount: 4000,
  countPerTurn: 1000,
} as const;
const job = {
  ...single,
  group: 'jobs',
  workload: 'job',
  size: 100,
  warmUpCount: 4000,
  countPerTurn: 150,
} as const;
const manyJobs = { ...job, inFlight: 50, warmUpCount: 8000, countPerTurn: 500 } as const;

const definitions = {
  'web-normal': {
    ...web,
    title: 'Web request, durability `normal`',
    durability: 'normal',
    goal: 1.5,
  },
  'web-full': { ...web, title: 'Web request, durability `full`', goal: 1.7 },
  'web-shared': {
    ...web,
    title: 'Web request, two processes, durability `normal`',
    durability: 'normal',
    processes: 2,
    goal: 2.5,
  },
  'web-shared-full': {
    ...web,
    title: 'Web request, two processes, durability `full`',
    processes: 2,
  },
  'job-1': { ...job, title: 'Job, one at a time', goal: 5 },
  'job-50': { ...manyJobs, title: 'Job, 50 at a time', goal: 1.7 },
  'job-shared-1': { ...job, title: 'Job, four processes, each one at a time', processes: 4 },
  'job-shared-50': {
    ...manyJobs,
    title: 'Job, four processes, each 50 at a time',
    processes: 4,
    countPerTurn: 1000,
  },
  // The backlog should not affect the cost of a job. The margin of 20% allows for noise.
  'job-backlog': {
    ...manyJobs,
    title: 'Job with a backlog of 100,000',
    size: 100_000,
    baselineSize: job.size,
    goal: 1.2,
  },
} as const satisfies Readonly<Record<string, Case>>;

export type CaseName = keyof typeof definitions;
export const cases: Readonly<Record<CaseName, Case>> = definitions;
export const caseNames = Object.keys(cases) as readonly CaseName[];

/** Returns a case with fewer operations and less data. Such a case is only a smoke test. */
export function scaleCase(given: Case, scale: number): Case {
  const scaled = (count: number, min: number) => Math.max(min, Math.ceil(count * scale));
  return {
    ...given,
    size: scaled(given.size, 4),
    warmUpCount: scaled(given.warmUpCount, 1),
    countPerTurn: scaled(given.countPerTurn, 1),
  };
}
