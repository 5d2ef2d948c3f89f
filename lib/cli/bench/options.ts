/**
 * The options of `ringlet bench`. Every command loads this file, so it must not import the
 * benchmark's implementation.
 */
import { type Command, Option } from 'commander';
import { addValue, integer, parseComparison } from '../../terminal/options.ts';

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
        '--compare <n,r,w...>',
        'benchmark several replication settings, such as "3,1,1 3,2,2", in alternating rounds; the first is the baseline',
      )
        .argParser(parseComparison)
        .conflicts('replication'),
    )
    .option('--out <file>', 'also write an HTML report with charts');
}
