/** `npm run verify -- NAME`: runs one suite or sweep with the caller's options. */
import { listSubcommands, runNode } from '../bench/harness/subcommands.ts';
import { programs } from './checks/programs.ts';

const usage = `Usage: npm run verify -- NAME [options]

Run one suite or sweep. Most list their options with NAME --help.

${listSubcommands(programs)}`;

const [name = '--help', ...options] = process.argv.slice(2);
const check = programs.get(name);
if (check !== undefined) {
  process.exitCode = runNode([...check.program, ...options]);
} else if (name === '--help' || name === '-h') {
  console.log(usage);
} else {
  console.error(`There is no check "${name}".\n\n${usage}`);
  process.exitCode = 2;
}
