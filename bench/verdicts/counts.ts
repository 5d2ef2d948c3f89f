/** `npm run bench -- count-verdicts`: measures how often the check of `ringlet bench --counts` is right. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Command, Option } from 'commander';
import type { CountChange } from '../../lib/benchmarking/engine/counts/changes.ts';
import { ExitStatus } from '../../lib/terminal/exit.ts';
import { integer } from '../../lib/terminal/options.ts';
import { formatTable } from '../../lib/terminal/output.ts';
import { addCheckout, readArguments } from '../harness/command.ts';
import { runProgram } from '../harness/run-program.ts';
import {
  CHANGES_VARIABLE,
  type CountChangeName,
  improvements,
  regressions,
} from './count-changes.ts';

const expectations = { ...regressions, ...improvements };
const allChanges = Object.keys(expectations) as CountChangeName[];

const given = readArguments<{
  unchanged: number;
  changed: number;
  flags: string;
  checkout?: string;
  only?: CountChangeName[];
}>(
  new Command('npm run bench -- count-verdicts')
    .description(
      'Check that --counts passes every unchanged run and improvement, and fails every regression for the right reason. The machine may be busy.',
    )
    .option('--unchanged <count>', 'checks of unchanged code', integer(0, 1000), 50)
    .option('--changed <count>', 'checks of each change', integer(0, 100), 5)
    .addOption(new Option('--only <changes...>', 'check only these changes').choices(allChanges))
    .option(
      '--checkout <directory>',
      'run the build of this checkout, which starts faster than the sources',
      (directory: string) => addCheckout(directory)[0]!,
    )
    .option('--flags <text>', 'options for ringlet bench', '--records 200 --executions 20'),
);

const main =
  given.checkout === undefined
    ? path.join(import.meta.dirname, '../../lib/cli/main.ts')
    : path.join(given.checkout, 'dist/lib/cli/main.js');
const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-verdicts-'));
process.once('exit', () => fs.rmSync(directory, { recursive: true, force: true }));

async function runGate(
  change: string,
  ...flags: string[]
): Promise<{ outcome: string; changes: CountChange[] }> {
  const args = [
    ...['bench', '--json', ...flags],
    ...['--workload', path.join(import.meta.dirname, 'count-workload.ts')],
    ...['--counts', path.join(directory, 'counts.json'), ...(given.flags.match(/\S+/g) ?? [])],
  ];
  // Without the cache, most of a check's time goes to compiling the sources.
  const NODE_COMPILE_CACHE = process.env.NODE_COMPILE_CACHE ?? path.join(directory, 'compiled');
  const env = { NODE_COMPILE_CACHE, [CHANGES_VARIABLE]: change };
  const startMs = performance.now();
  const { stdout, stderr } = await runProgram(main, args, { env });
  if (stdout === '') throw new Error(`The check of "${change}" did not finish: ${stderr}`);
  const result = JSON.parse(stdout);
  const seconds = (performance.now() - startMs) / 1000;
  console.log(`${change} (${seconds.toFixed(1)} s): ${result.summary}`);
  return result;
}

async function isCheckRight(change: CountChangeName | 'unchanged'): Promise<boolean> {
  const { outcome, changes } = await runGate(change);
  if (change === 'unchanged') return outcome === 'passed' && changes.length === 0;
  const [operation, counter, verdict] = expectations[change];
  return (
    outcome === (change in regressions ? 'failed' : 'passed') &&
    changes.some(
      (one) => one.operation === operation && one.counter === counter && one.verdict === verdict,
    )
  );
}

if ((await runGate('baseline', '--accept')).outcome !== 'saved') process.exit(ExitStatus.Failed);
const tallies = [];
for (const change of ['unchanged', ...(given.only ?? allChanges)] as const) {
  const length = change === 'unchanged' ? given.unchanged : given.changed;
  let rightCount = 0;
  for (let index = 0; index < length; index++) if (await isCheckRight(change)) rightCount += 1;
  tallies.push({ change, length, rightCount });
}
const rows = tallies.map(({ change, length, rightCount }) => [
  change,
  change in regressions ? 'failed' : 'passed',
  `${rightCount} of ${length}`,
]);
console.log(`\n${formatTable([['change', 'expected', 'right'], ...rows]).join('\n')}`);
const isReliable = tallies.every(({ length, rightCount }) => rightCount === length);
process.exitCode = isReliable ? ExitStatus.Ok : ExitStatus.Failed;
