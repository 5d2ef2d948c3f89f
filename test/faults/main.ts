/** The command line of the fault suites. It exits with status 1 if the suite finds a problem. */
import { enableCompileCache } from 'node:module';
import path from 'node:path';
import { Command } from 'commander';
import { integer } from '../../lib/terminal/options.ts';
import { suites } from './suites.ts';
import { type RunOptions, runSuite, type Suite } from './supervisor/suite.ts';

// Without a compile cache, module loading dominates each round. `ava.config.js` uses the same one.
process.env.NODE_COMPILE_CACHE ??= path.join(
  import.meta.dirname,
  '../../node_modules/.cache/compile',
);
enableCompileCache();
// Signals must lead to a normal exit, because exit handlers kill the processes and remove the disks.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));

const [name, ...words] = process.argv.slice(2);
const [, description, file] = suites.find((row) => row[0] === name)!;
const { suite } = (await import(file)) as { suite: Suite };
const natural = integer(0, 2 ** 32 - 1);
const command = new Command(`npm run verify -- ${name}`)
  .description(description)
  .option('--rounds <count>', 'the number of rounds', integer(1, 1e6), suite.rounds)
  .option('--seed <number>', 'determines the faults and the workload', natural, Date.now() % 1e9)
  .option('--keep', 'keep the data directory and the acknowledgment log of a run that passes')
  .option('--verbose', 'also print the timelines of the rounds that pass');
if (suite.roundsPerCluster !== undefined) {
  command.option('--first <round>', 'skip the clusters before that of this round', natural, 0);
}
suite.flags?.(command);
const options = command.parse(words, { from: 'user' }).opts<RunOptions>();

const skipReason = suite.skipReason?.();
if (skipReason) {
  console.log(`skipped: ${skipReason}`);
} else {
  const report = await runSuite(suite, options, console.log);
  report.printSummary();
  process.exitCode = report.problems.length === 0 ? 0 : 1;
}
