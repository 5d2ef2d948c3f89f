/**
 * The options of `ringlet bench`. Every command loads this file, so it must not import the
 * benchmark's implementation.
 */
import { type Command, Option } from 'commander';
import { parseComparison } from '../../bench/comparison/compared-settings.ts';
import { benchDefaults, parseSeconds } from '../../bench/defaults.ts';
import { parseSlo } from '../../bench/slo/objective.ts';
import { durationSeconds } from '../../terminal/duration.ts';
import { addValue, integer } from '../../terminal/options.ts';

const NOT_WITH_TIMELINE = ['loadOnly', 'compare', 'against', 'slo'];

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
    .addOption(
      new Option(
        '--duration <time>',
        `how long to measure, such as 30s or 5m (default: ${benchDefaults.durationSeconds}s, unless a property sets the length)`,
      )
        .argParser(durationSeconds('1ms', '1000h'))
        .conflicts('loadOnly'),
    )
    .addOption(
      new Option(
        '--warmup <time>',
        `how long to run the workload before measuring (default: ${benchDefaults.warmupSeconds}s, or 0 for a run with an operationcount)`,
      )
        .argParser(parseSeconds)
        .conflicts('loadOnly'),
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
      "number of concurrent operations (default: the workload's threadcount, or 64)",
      integer(1, 65_536),
    )
    .option(
      '--target <rate>',
      'start operations at this fixed rate, in ops/s (default: as fast as possible)',
      integer(1, 1e9),
    )
    .option('--no-load', 'skip the load phase and use the records that are already in --data')
    .addOption(new Option('--load-only', 'run only the load phase').conflicts(['compare', 'out']))
    .option(
      '--versioned',
      'keep concurrent writes as siblings instead of using last-writer-wins; each update then reads the record first',
    )
    .addOption(
      new Option(
        '--compare <settings...>',
        'benchmark several settings in alternating rounds, such as "3,1,1 3,2,2" or "nodes=3 nodes=9"; the first is the baseline',
      ).argParser(parseComparison),
    )
    .addOption(
      new Option(
        '--against <target>',
        'also run the workload on "sqlite", a Redis URL or a DynamoDB endpoint, in alternating rounds; repeatable',
      )
        .argParser(addValue)
        .conflicts('loadOnly'),
    )
    .addOption(
      new Option(
        '--slo <objective>',
        'find the highest rate that meets a latency objective, such as "p99.9<300ms" or "p50<2ms,p99<20ms"',
      )
        .argParser(parseSlo)
        .conflicts(['target', 'loadOnly', 'compare', 'against', 'at', 'timeline']),
    )
    .addOption(
      new Option(
        '--at <event>',
        'run a REPL command during the run, such as "10s kill b"; repeatable',
      )
        .argParser(addValue)
        .conflicts(NOT_WITH_TIMELINE),
    )
    .addOption(
      new Option(
        '--timeline <file>',
        'read events like those of --at from a file, one per line',
      ).conflicts(NOT_WITH_TIMELINE),
    )
    .option('--out <file>', 'also write an HTML report with charts');
}
