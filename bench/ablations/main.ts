/**
 * `npm run bench -- ablations`: switches off the fast paths of maps one at a time, and reports what that costs. Each
 * run has its own process, and the two sides alternate.
 */
import path from 'node:path';
import { Argument, Command, Option } from 'commander';
import { integer, JSON_DESCRIPTION } from '../../lib/terminal/options.ts';
import { createOutput } from '../../lib/terminal/output.ts';
import { runCommand } from '../harness/command.ts';
import { median } from '../harness/measurement.ts';
import { runProgram } from '../harness/run-program.ts';
import { type Change, changedEnvironment } from '../harness/source-changes.ts';
import { ablations } from './catalog.ts';
import type { Figures } from './trial-process.ts';
import type { Trial } from './workloads.ts';

interface AblationArguments {
  readonly rounds: number;
  readonly smoke?: boolean;
  readonly json?: boolean;
}

const SMOKE_SCALE = 1 / 100;

const help = `
Each figure is the median without the fast path, divided by the median with it.
"failed" counts the failed calls with the fast path, and then without it.`;

async function measure(
  trial: Trial,
  scale: number,
  changes: readonly Change[],
  signal: AbortSignal,
): Promise<Figures> {
  const program = path.join(import.meta.dirname, 'trial-process.ts');
  const changed = changedEnvironment(changes);
  // The threads of the nodes do not inherit preloaded modules.
  const env = { ...changed, RINGLET_NODE_OPTIONS: changed.NODE_OPTIONS };
  const args = [JSON.stringify([trial, scale])];
  const { status, stdout, stderr } = await runProgram(program, args, { env, signal });
  if (status !== 0) throw new Error(`The trial exited with ${status}: ${stderr}`);
  return JSON.parse(stdout);
}

async function runAblations(
  names: readonly string[],
  given: AblationArguments,
  signal: AbortSignal,
): Promise<void> {
  const output = createOutput(given.json === true);
  const print = ([name, trial, ...cells]: string[]) =>
    output.say(
      name!.padEnd(20) + trial!.padEnd(28) + cells.map((cell) => cell.padStart(8)).join(''),
    );
  const scale = given.smoke ? SMOKE_SCALE : 1;
  const rows = [];
  print(['switched off', 'trial', 'CPU', 'elapsed', 'memory', 'failed']);
  for (const name of names.length > 0 ? names : Object.keys(ablations)) {
    const { changes, trials } = ablations[name]!;
    for (const trial of trials) {
      const [on, off]: [Figures[], Figures[]] = [[], []];
      for (let round = 0; round < given.rounds; round++) {
        on.push(await measure(trial, scale, [], signal));
        off.push(await measure(trial, scale, changes, signal));
      }
      const ratios = (['cpuMs', 'elapsedMs', 'peakMiB'] as const).map(
        (figure) => median(off.map((run) => run[figure])) / median(on.map((run) => run[figure])),
      );
      const failed = [on, off].map((runs) => median(runs.map((run) => run.failedCount))).join(', ');
      rows.push({ name, trial, on, off });
      print([name, trial.join(', '), ...ratios.map((ratio) => ratio.toFixed(2)), failed]);
    }
  }
  output.result({ rows });
}

await runCommand((signal) =>
  new Command('npm run bench -- ablations')
    .description('Measure what each fast path of maps saves, by switching it off.')
    .addArgument(
      new Argument('[names...]', 'the fast paths (default: all)').choices(Object.keys(ablations)),
    )
    .option('--rounds <count>', 'runs of each side', integer(1, 100), 3)
    .addOption(new Option('--smoke', 'make only a few calls').hideHelp())
    .option('--json', JSON_DESCRIPTION)
    .addHelpText('after', help)
    .action((names: string[], given: AblationArguments) => runAblations(names, given, signal)),
);
