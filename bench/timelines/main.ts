/** Runs `ringlet bench` with the options and events of the scenario that the first argument names. */
import path from 'node:path';
import { Command } from 'commander';
import { round } from '../../lib/terminal/output.ts';
import { positive, readArguments } from '../harness/command.ts';
import { OWN_CHECKOUT } from '../harness/package.ts';
import { runNode } from '../harness/subcommands.ts';
import { scenarios } from './catalog.ts';

interface TimelineArguments {
  readonly phase: number;
  readonly checkout?: string;
}

const [name] = process.argv.splice(2, 1);
const { description, options, phaseSeconds, phaseCount, events } = scenarios[name!]!;

function argumentsFor(phase: number): string[] {
  const timeOf = (phases: number) => `${round(phases * phase, 3)}s`;
  return [
    ...`-P workloada -p requestdistribution=uniform ${options}`.split(' '),
    ...['--duration', timeOf(phaseCount)],
    ...events.flatMap(([time, ...commands]) =>
      commands.flatMap((command) => ['--at', `${timeOf(time)} ${command}`]),
    ),
  ];
}

const quoted = argumentsFor(phaseSeconds).map((word) => (word.includes(' ') ? `"${word}"` : word));
const command = new Command(`npm run bench -- ${name}`)
  .description(`Run a timeline to ${description}.`)
  .argument('[overrides...]', 'options of `ringlet bench`, such as --records, --compare or --out')
  .option('--phase <seconds>', 'length of a phase of the timeline', positive(3600), phaseSeconds)
  .option('--checkout <dir>', 'measure another checkout instead of this one')
  .allowUnknownOption()
  .addHelpText('after', `\nBy default, this runs:\n  ringlet bench ${quoted.join(' ')}`);
const { phase, checkout = OWN_CHECKOUT } = readArguments<TimelineArguments>(command);
const program = path.resolve(checkout, 'lib/cli/main.ts');
process.exitCode = runNode([program, 'bench', ...argumentsFor(phase), ...command.args]);
