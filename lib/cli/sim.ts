/** `ringlet sim`: validates the options, and searches for a failure of a user's module under simulated faults. */
import { availableParallelism } from 'node:os';
import type { BenchArguments } from '../benchmarking/options/arguments.ts';
import { checkReportFile } from '../benchmarking/report/file.ts';
import { type ExitStatus, InputError } from '../terminal/exit.ts';
import type { Terminal } from '../terminal/with-cluster.ts';
import { simDefaults } from './bench-options.ts';
import { checkLastSeed, checkSeedOptions } from './seed-options.ts';

/** The options of `ringlet sim`, as parsed by Commander. */
export interface SimArguments
  extends Partial<Pick<BenchArguments, (typeof workloadOptions)[number]>> {
  readonly workload?: string;
  readonly seeds?: number;
  readonly from?: number;
  readonly jobs?: number;
  readonly seed?: number;
  readonly shrink?: boolean;
  readonly shrinkTime?: number;
  readonly json?: boolean;
}

const workloadOptions = [
  ...(['at', 'timeline', 'duration', 'clients', 'target', 'records', 'out'] as const),
  ...(['nodes', 'replication', 'durability', 'zones', 'zoneLatency'] as const),
] as const;

export async function sim(
  module: string | undefined,
  given: SimArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  if (module !== undefined && given.workload !== undefined)
    throw new InputError('Pass the module either as an argument or with --workload, not both.');
  const workload = module ?? given.workload;
  if (workload === undefined)
    throw new InputError('Name the module to test, as in `ringlet sim app.mts`.');
  checkSeedOptions(given, ['from', 'jobs']);
  const { seed, out, timeline, target, at = [], jobs = availableParallelism() } = given;
  const { seeds = seed === undefined ? simDefaults.seeds : 1, from = seed ?? 0 } = given;
  checkLastSeed(from, seeds);
  if (out !== undefined)
    checkReportFile(out, '# npx ringlet sim ', 'the timeline of an earlier failure');
  const { readTimeline } = await import('../benchmarking/plan/events.ts');
  const events = (await readTimeline({ at, ...(timeline !== undefined && { timeline }) })) ?? [];
  const hasRate = events.some(({ rate, atSeconds }) => rate !== undefined && atSeconds === 0);
  const own = workloadOptions.filter(
    (name) => !['timeline', 'target', 'out'].includes(name) && given[name] !== undefined,
  );
  const run = {
    ...{
      workload,
      properties: [],
      property: [],
      load: true,
      simulated: true,
      warmup: 0,
      arrivals: 'bursts',
    },
    ...{ records: simDefaults.records, clients: simDefaults.clients, durability: 'full' },
    ...(events.length === 0 && { duration: simDefaults.seconds }),
    ...Object.fromEntries(own.map((name) => [name, given[name]])),
    at: [
      ...(hasRate ? [] : [`0s rate ${target ?? simDefaults.target}`]),
      ...(events.length === 0
        ? ['0s chaos']
        : events.map((one) => `${one.atSeconds}s ${one.command}`)),
    ],
  } as BenchArguments;
  const { searchWorkload } = await import('../search/workload-search.ts');
  const shrinks = given.shrink ?? (seed === undefined || given.shrinkTime !== undefined);
  const shrinkSeconds = shrinks ? (given.shrinkTime ?? simDefaults.shrinkSeconds) : 0;
  return searchWorkload(
    { given: run, seeds, from, jobs: Math.min(jobs, seeds), shrinkSeconds, out },
    terminal,
  );
}
