/** The options of a benchmark, and the combinations of them that have no meaning. */
import { resolve } from 'node:path';
import { InputError } from '../../terminal/exit.ts';
import type { ClusterArguments } from '../../terminal/options.ts';
import { ALL_ZONES } from './locations.ts';
import type { Objective } from './objective.ts';

/** Poisson arrivals are random, like those of independent users. Uniform ones are evenly spaced. In bursts, all
 * clients start at the same instant, which provokes races. */
export type Arrivals = 'poisson' | 'uniform' | 'bursts';

/** The options of `ringlet bench`, as parsed by Commander. */
export interface BenchArguments extends ClusterArguments {
  /** Property files or names of built-in workloads. Later entries override earlier ones. */
  readonly properties: readonly string[];
  /** Single properties in the form `name=value`, which override the property files. */
  readonly property: readonly string[];
  /** The duration of the measured run, in seconds. */
  readonly duration?: number | undefined;
  /** The duration of the warm-up, in seconds. */
  readonly warmup?: number | undefined;
  readonly records?: number | undefined;
  readonly api?: 'bucket' | 'map';
  readonly clients?: number;
  readonly target?: number;
  readonly arrivals?: Arrivals;
  /** True if the load phase runs, which is the case unless `--no-load` is given. */
  readonly load: boolean;
  readonly loadOnly?: boolean;
  readonly disposable?: boolean;
  readonly versioned?: boolean;
  readonly strict?: boolean;
  readonly compare?: readonly ComparedSetting[];
  /** The other stores to compare with: `sqlite`, or the URLs of servers. */
  readonly against?: readonly string[];
  /** The latency objectives for which to find the highest rate. */
  readonly slo?: readonly Objective[];
  readonly everyPhase?: boolean;
  /** The events of a timeline, such as `10s kill b`. */
  readonly at?: readonly string[];
  /** The path of a file with more events. */
  readonly timeline?: string;
  /** The path of a workload module, which replaces the YCSB workload. */
  readonly workload?: string;
  /** The path of a file of recorded requests, which replaces the YCSB workload. */
  readonly requests?: string;
  readonly speed?: number;
  readonly columns?: string;
  readonly simulated?: boolean;
  /** False if `--no-cache` is given. */
  readonly cache?: boolean;
  /** The modeled limit of each node, in operations per second. */
  readonly nodeCapacity?: number;
  /** The path of the counts to compare with, or with `accept`, to save. */
  readonly counts?: string;
  readonly accept?: boolean;
  readonly executions?: number;
  /** The path of a saved result to compare with. */
  readonly baseline?: string;
  readonly saveBaseline?: string;
  readonly failOnInconclusive?: boolean;
  /** The smallest slowdown that is a regression. Like the next two limits, it is a fraction. */
  readonly threshold?: number;
  readonly maxErrors?: number;
  readonly maxStale?: number;
  /** The path of the HTML report. */
  readonly out?: string;
}

export type OptionName = keyof BenchArguments;

/** The options of one side of a comparison. The command's flags supply those that it omits. */
export interface ComparedSetting extends Partial<BenchArguments> {
  /** Each option as the user wrote it, such as `memory-budget=256MiB`. */
  readonly texts?: Readonly<Partial<Record<OptionName, string>>>;
}

/** @throws {InputError} if options contradict each other */
export function checkArguments(given: BenchArguments): void {
  const { workload, requests, against, out, saveBaseline } = given;
  const hasYcsbOptions =
    given.properties.length + given.property.length > 0 || given.api === 'map' || given.versioned;
  const rules: [isViolated: boolean | undefined, message: string][] = [
    [
      given.api === 'map' && given.versioned,
      '--versioned applies only to buckets, because a map has no siblings. Remove --versioned or --api map.',
    ],
    [
      !given.load && given.data === undefined,
      '--no-load needs --data. Pass a data directory that an earlier run has loaded, for example with --load-only.',
    ],
    [
      given.compare?.length === 1 && !against,
      '--compare needs at least two settings, such as "3,1,1 3,2,2". To benchmark a single setting, use its flag, such as --replication. To compare it with the defaults, add the setting "default".',
    ],
    [
      given.everyPhase && (given.slo === undefined || (given.at ?? given.timeline) === undefined),
      '--every-phase needs --slo, and the events of --at or --timeline, which divide a run into phases.',
    ],
    [
      given.simulated && against !== undefined,
      '--simulated cannot be used with --against, because other stores run only in real time. Remove one of them.',
    ],
    [
      given.simulated && ((given.data ?? given.threads) !== undefined || given.loadOnly),
      '--simulated cannot be used with --data, --load-only or --threads, because a simulated cluster has neither files nor threads. Remove those options.',
    ],
    [
      requests === undefined && (given.speed ?? given.columns) !== undefined,
      '--speed and --columns need --requests. Add a file of recorded requests.',
    ],
    [
      requests !== undefined &&
        (given.properties.length + given.property.length > 0 ||
          (workload ?? given.records) !== undefined),
      '--requests cannot be used with -P, -p, --records or --workload, because the file is the workload. Remove those options.',
    ],
    [
      requests !== undefined && (given.target ?? given.arrivals) !== undefined,
      '--requests cannot be used with --target or --arrivals, because requests start at their recorded times. Use --speed to change the rate.',
    ],
    [
      against && given.nodeCapacity !== undefined,
      '--node-capacity cannot be used with --against, because it would limit only Ringlet. Remove one of them.',
    ],
    [
      against && workload !== undefined,
      "--workload cannot be used with --against, because a workload module calls Ringlet's API. Remove one of them.",
    ],
    [
      workload !== undefined && hasYcsbOptions,
      '--workload cannot be used with -P, -p, --api or --versioned, which describe a YCSB workload. Remove those options.',
    ],
    [
      workload !== undefined && given.location === ALL_ZONES,
      '--location all cannot be used with --workload, because a module opens its own maps and buckets. Name one zone, or give them a `location` in the module.',
    ],
    [
      (given.accept ?? given.executions) !== undefined && given.counts === undefined,
      '--accept and --executions need --counts. Add the name of a baseline, as in --counts counts.json.',
    ],
    [
      given.threshold !== undefined && given.baseline === undefined,
      '--threshold needs --baseline. Pass a result that --save-baseline has saved.',
    ],
    [
      given.failOnInconclusive && (given.baseline ?? saveBaseline) === undefined,
      '--fail-on-inconclusive needs --baseline or --save-baseline. Add one of them.',
    ],
    [
      out !== undefined && saveBaseline !== undefined && resolve(out) === resolve(saveBaseline),
      '--out and --save-baseline name the same file. Give each its own file.',
    ],
  ];
  for (const [isViolated, message] of rules) if (isViolated) throw new InputError(message);
}
