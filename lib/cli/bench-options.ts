/**
 * The options of `ringlet bench`, and those that `ringlet sim` has for a benchmark's module. Every command loads this file, so it must not import the
 * benchmark's implementation.
 */
import { Command, InvalidArgumentError, Option } from 'commander';
import type { ComparedSetting, OptionName } from '../benchmarking/options/arguments.ts';
import { benchDefaults, parseSeconds } from '../benchmarking/options/defaults.ts';
import { parseSlo } from '../benchmarking/options/objective.ts';
import { durationSeconds } from '../terminal/duration.ts';
import { addClusterOptions, addValue, integer } from '../terminal/options.ts';
import { parseComparison } from './bench-compare.ts';

/** The defaults of `ringlet sim --workload`. Few records make operations collide, and a low rate keeps a seed short. */
export const simDefaults = {
  seeds: 100,
  seconds: 20,
  clients: 4,
  target: 40,
  records: 10,
  shrinkSeconds: 120,
} as const;

/** Returns a parser for percentages. The sign is required, because `0.1` could mean 0.1% or 10%. */
function percentage(max: number): (text: string) => number {
  return (text) => {
    const percent = text === '0' ? 0 : Number(/^(\d*\.?\d+) ?%$/.exec(text)?.[1]);
    if (percent <= max) return percent / 100;
    throw new InvalidArgumentError(
      `Expected a percentage from 0% to ${max}%, such as 0.5% or 20%.`,
    );
  };
}

function speedFactor(text: string): number {
  const factor = Number(/^(\d*\.?\d+)x?$/i.exec(text)?.[1]);
  if (factor >= 0.001 && factor <= 1e6) return factor;
  throw new InvalidArgumentError('Expected a factor from 0.001 to 1000000, such as 10 or 0.5.');
}

/** Rejects the next option as the name of the file, as in `--counts --accept`. */
function countsFile(text: string): string {
  if (!text.startsWith('--')) return text;
  throw new InvalidArgumentError('Expected the name of a file, such as counts.json.');
}

/** Returns an option that applies to the measured run. */
function runOption(flags: string, description: string): Option {
  return new Option(flags, description).conflicts('loadOnly');
}

/** The options that have no meaning in the serial run of `--counts`, which also needs an empty cluster. */
const timedOptions: OptionName[] = [
  ...(['duration', 'warmup', 'clients', 'target', 'arrivals', 'nodeCapacity'] as const),
  ...([
    'compare',
    'against',
    'slo',
    'everyPhase',
    'at',
    'timeline',
    'maxErrors',
    'maxStale',
  ] as const),
  ...(['requests', 'speed', 'columns', 'simulated'] as const),
  ...(['baseline', 'saveBaseline', 'threshold', 'failOnInconclusive', 'out', 'data'] as const),
];

/** Adds the options of `ringlet bench`, except for the cluster options. */
export function addBenchOptions(command: Command): Command {
  return command
    .option(
      '-P, --properties <workload>',
      'built-in workload (see below) or YCSB property file; repeatable (default: 95% reads, 5% updates)',
      addValue,
      [],
    )
    .option('-p, --property <name=value>', 'set one workload property; repeatable', addValue, [])
    .option(
      '--workload <file>',
      'run your own workload, a TypeScript or JavaScript module, instead of YCSB',
    )
    .option(
      '--requests <file>',
      'replay the requests in a CSV file at their recorded times, instead of YCSB',
    )
    .option(
      '--speed <factor>',
      'replay --requests this many times as fast (default: 1)',
      speedFactor,
    )
    .option(
      '--columns <list>',
      'name the columns and operations of --requests, as in "key=lbn,read=28,write=2a"',
    )
    .option(
      '--simulated',
      'run in virtual time on modeled machines, so that every run gives the same figures',
    )
    .addOption(
      runOption(
        '--duration <time>',
        `how long to measure, such as 30s or 5m (default: ${benchDefaults.durationSeconds}s, unless a property sets the length)`,
      ).argParser(durationSeconds('1ms', '1000h')),
    )
    .addOption(
      runOption(
        '--warmup <time>',
        `how long to run the workload before measuring (default: ${benchDefaults.warmupSeconds}s; ${benchDefaults.simulatedWarmupSeconds}s with --simulated; 0 with --requests or an operationcount)`,
      ).argParser(parseSeconds),
    )
    .option(
      '--records <count>',
      `number of records to load (default: the recordcount property, or ${benchDefaults.records})`,
      integer(1, 2 ** 31),
    )
    .addOption(
      new Option(
        '--api <kind>',
        'run the workload on an eventually consistent bucket or on a linearizable map',
      )
        .choices(['bucket', 'map'])
        .default('bucket'),
    )
    .option(
      '--clients <count>',
      "number of concurrent operations (default: the workload's threadcount, or else 64 or, at a given rate, as many as fit in memory)",
      integer(1, 65_536),
    )
    .option(
      '--target <rate>',
      'start operations at this rate, in ops/s (default: as fast as possible)',
      integer(1, 1e9),
    )
    .addOption(
      runOption(
        '--arrivals <kind>',
        'start the operations of --target or --slo at random times, evenly spaced, or in bursts of --clients; the default is poisson with --slo or --node-capacity, and otherwise uniform',
      ).choices(['poisson', 'uniform', 'bursts']),
    )
    .option('--no-cache', 'turn the read cache off, so that every read reaches the nodes')
    .addOption(
      runOption(
        '--node-capacity <rate>',
        'model each node as a separate machine that reads or writes this many replicas per second; implies --no-cache',
      ).argParser(integer(10, 1e6)),
    )
    .option('--no-load', 'skip the load phase and use the records that are already in --data')
    .addOption(new Option('--load-only', 'run only the load phase').conflicts(['compare', 'out']))
    .option('--disposable', 'measure --data itself instead of a copy, which may destroy its data')
    .option(
      '--strict',
      'use strict quorums for buckets, in which fallback nodes do not count (default: sloppy quorums)',
    )
    .option(
      '--location <zone|node>',
      'place the clients in one zone or at a node; "all" spreads them over all zones, and "none" lets them reach every node directly (default: all)',
    )
    .option(
      '--versioned',
      'keep concurrent writes as siblings instead of using last-writer-wins; each update then reads the record first',
    )
    .addOption(
      new Option(
        '--compare <settings...>',
        'benchmark several settings in alternating rounds, such as "3,1,1 3,2,2" or "api=bucket api=map"; each is compared with the first',
      ).argParser((text, earlier?: readonly ComparedSetting[]) =>
        parseComparison(command.options, text, earlier),
      ),
    )
    .addOption(
      runOption(
        '--against <target>',
        'also run the workload on "sqlite", a Redis URL or a DynamoDB endpoint, in alternating rounds; repeatable',
      ).argParser(addValue),
    )
    .addOption(
      runOption(
        '--slo <objective>',
        'find the highest rate that meets a latency objective, such as "p99.9<300ms" or "read:p99<5ms,update:p99<20ms"; with --target, check that rate',
      ).argParser(parseSlo),
    )
    .addOption(
      runOption('--every-phase', 'fail if any phase between the events of a timeline misses --slo'),
    )
    .addOption(
      runOption(
        '--at <event>',
        'inject a fault or change the rate during the run, as in "10s kill b" or "20s rate 5000 over 30s"; repeatable',
      ).argParser(addValue),
    )
    .addOption(
      runOption('--timeline <file>', 'read events like those of --at from a file, one per line'),
    )
    .addOption(
      runOption(
        '--max-errors <percent>',
        'fail if a larger share of the operations fails, such as 0.1%',
      ).argParser(percentage(100)),
    )
    .addOption(
      runOption(
        '--max-stale <percent>',
        'fail if a larger share of the reads is stale, such as 0%',
      ).argParser(percentage(100)),
    )
    .addOption(
      runOption(
        '--counts <file>',
        'count the work of a fixed sequence of operations instead of timing them, and fail if it exceeds the counts in this file',
      )
        .argParser(countsFile)
        .conflicts(timedOptions),
    )
    .option('--accept', 'create or replace the file of --counts')
    .option(
      '--executions <count>',
      `how often each operation runs with --counts (default: ${benchDefaults.executions})`,
      integer(1, 10_000),
    )
    .addOption(
      runOption('--save-baseline <file>', 'save the results as JSON, for a later --baseline'),
    )
    .addOption(
      runOption(
        '--baseline <file>',
        'compare with saved results, and fail if this run is slower, uses more CPU time, does clearly more work or has more errors',
      ),
    )
    .option(
      '--threshold <percent>',
      `the slowdown that --baseline tolerates, even without noise (default: ${100 * benchDefaults.threshold}%, or ${100 * benchDefaults.simulatedThreshold}% with --simulated)`,
      percentage(1000),
    )
    .option(
      '--fail-on-inconclusive',
      'also fail if the check of --baseline is inconclusive, or if a run with --save-baseline is too noisy or too short for a conclusive one',
    )
    .option('--out <file>', 'also write an HTML report with charts');
}

/** Adds the options of `ringlet sim --workload`. They have no default values, so that other modes can reject them. */
export function addModuleSearchOptions(command: Command): void {
  const { seconds, clients, target, records } = simDefaults;
  command
    .optionsGroup('Options of each run:')
    .option('--out <file>', 'write the timeline of the first failure to a file')
    .option(
      '--at <event>',
      'an event as for `ringlet bench`; repeatable (default: "0s chaos")',
      addValue,
    )
    .option('--timeline <file>', 'read such events from a file')
    .option(
      '--duration <time>',
      `virtual length of each run (default: ${seconds}s, or until 10s after the last event)`,
      durationSeconds('1ms', '1h'),
    )
    .option(
      '--clients <count>',
      `number of operations that start at the same instant (default: ${clients})`,
      integer(1, 65_536),
    )
    .option('--target <rate>', `operations per second (default: ${target})`, integer(1, 1e6))
    .option(
      '--records <count>',
      `number of records that the module loads (default: ${records})`,
      integer(1, 2 ** 31),
    );
  command.option(
    '--shrink-time <time>',
    `CPU time after which shrinking stops, or 0 not to shrink (default: ${simDefaults.shrinkSeconds}s)`,
    durationSeconds('0', '1h'),
  );
  const shared = ['nodes', 'replication', 'durability', 'zones', 'zoneLatency'];
  for (const option of addClusterOptions(new Command()).options) {
    if (shared.includes(option.attributeName())) command.addOption(option.default(undefined));
  }
}
