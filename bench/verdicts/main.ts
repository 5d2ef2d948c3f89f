/**
 * `npm run bench -- verdicts`: measures how often the baseline check is right. Runs are saved and
 * reused, so that other tolerances can be evaluated without measuring again.
 */
import fs from 'node:fs';
import path from 'node:path';
import { Command, Option } from 'commander';
import {
  compareWithBaseline,
  describeCheck,
  hasFailed,
  isInconclusive,
  labelOf,
} from '../../lib/benchmarking/engine/baseline/check.ts';
import { type Baseline, readBaseline } from '../../lib/benchmarking/engine/baseline/file.ts';
import { ExitStatus } from '../../lib/terminal/exit.ts';
import { integer } from '../../lib/terminal/options.ts';
import { formatTable } from '../../lib/terminal/output.ts';
import { readArguments } from '../harness/command.ts';
import { runProgram } from '../harness/run-program.ts';
import { type Change, changeDescriptions } from './changes.ts';

const UNCHANGED_PER_ROUND = 4;
const FALSE_ALARM_SHARE_MAX = 1 / 20;
const allChanges = Object.keys(changeDescriptions) as Change[];

const given = readArguments<{ results: string; rounds: number; flags: string; only?: Change[] }>(
  new Command('npm run bench -- verdicts')
    .description(
      'Check that --baseline passes 19 of 20 unchanged runs, and fails every run with a regression. An inconclusive check counts as neither. Use a quiet machine.',
    )
    .requiredOption('--results <directory>', 'save the runs here, and reuse those that exist')
    .option(
      '--rounds <count>',
      `rounds of ${UNCHANGED_PER_ROUND} unchanged runs and one run of each regression`,
      integer(1, 100),
      5,
    )
    .addOption(new Option('--only <changes...>', 'check only these changes').choices(allChanges))
    .option('--flags <text>', 'options for ringlet bench', '--warmup 5s --duration 5s')
    .addHelpText(
      'after',
      `\nChanges:\n${allChanges.map((name) => `  ${name.padEnd(12)}${changeDescriptions[name]}`).join('\n')}`,
    ),
);
const changes = given.only ?? allChanges;
const regressions = changes.filter((change) => change !== 'unchanged');

// Runs with other flags must not be mistaken for these.
const directory = path.join(given.results, given.flags.replace(/\W+/g, '-').replace(/^-/, ''));

async function runOf(name: string, change: Change, baseline?: Baseline): Promise<Baseline> {
  const file = path.join(directory, `${name}.json`);
  if (fs.existsSync(file)) return readBaseline(file);
  const main = path.join(import.meta.dirname, '../../lib/cli/main.ts');
  const args = [
    'bench',
    ...['--workload', path.join(import.meta.dirname, 'workload.ts'), '--save-baseline', file],
    ...`--records 1000 --seed 1 ${given.flags}`.trim().split(/\s+/),
  ];
  const env = {
    RINGLET_VERDICTS_CHANGE: change,
    RINGLET_VERDICTS_BASELINE: JSON.stringify(
      Object.fromEntries(baseline?.metrics.map(({ name, value }) => [name, value]) ?? []),
    ),
  };
  const { status, stderr } = await runProgram(main, args, { env });
  process.stderr.write(stderr);
  if (status !== 0) throw new Error(`The run ${name} exited with ${status}.`);
  return readBaseline(file);
}

const baseline = await runOf('baseline', 'unchanged');
const checks: { change: Change; run: Baseline; outcome: string }[] = [];
for (let round = 1; round <= given.rounds; round++) {
  // The unchanged runs alternate with the others, so that they sample the machine at different times.
  const order = regressions.map((change): [Change, string] => [change, `${round}-${change}`]);
  for (let index = UNCHANGED_PER_ROUND; index > 0 && changes.includes('unchanged'); index--) {
    const position = Math.floor(((index - 1) * regressions.length) / UNCHANGED_PER_ROUND);
    order.splice(position, 0, ['unchanged', `${round}-unchanged-${index}`]);
  }
  for (const [change, name] of order) {
    const run = await runOf(name, change, baseline);
    const check = compareWithBaseline(baseline, run.metrics);
    console.log(`${name}: ${describeCheck(check).headline}`);
    checks.push({ change, run, outcome: check.outcome });
  }
}

const countOf = (change: string, outcome: string): number =>
  checks.filter((one) => one.change === change && one.outcome === outcome).length;
const outcomes = ['passed', 'inconclusive', 'failed'];
const rows = changes.map((change) => [
  change,
  ...outcomes.map((outcome) => String(countOf(change, outcome))),
]);
console.log(`\n${formatTable([['change', ...outcomes], ...rows]).join('\n')}`);

const unchanged = checks.filter(({ change }) => change === 'unchanged').map(({ run }) => run);
const pairs = unchanged.flatMap((before) =>
  unchanged
    .filter((after) => after !== before)
    .map((after) => compareWithBaseline(before, after.metrics)),
);
const pairsWith = (outcome: string): number =>
  pairs.filter((one) => one.outcome === outcome).length;
console.log(
  `\nWith each unchanged run as the baseline of the others, ${pairsWith('failed')} of ${pairs.length} checks failed, and ${pairsWith('inconclusive')} were inconclusive.`,
);
const alarms = Map.groupBy(
  pairs.flatMap(({ metrics }) => metrics.filter((one) => hasFailed(one) || isInconclusive(one))),
  (one) => `${labelOf(one)}: ${one.verdict}`,
);
for (const [cause, all] of alarms) console.log(`  ${cause} in ${all.length}`);

const isReliable =
  unchanged.length - countOf('unchanged', 'passed') <= FALSE_ALARM_SHARE_MAX * unchanged.length &&
  regressions.every((change) => countOf(change, 'failed') === given.rounds);
process.exitCode = isReliable ? ExitStatus.Ok : ExitStatus.Failed;
