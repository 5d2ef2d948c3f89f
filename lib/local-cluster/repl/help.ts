/** The output of the REPL's `help` command. */
import { Help } from 'commander';
import { HELP_COLUMNS } from '../../terminal/help-format.ts';
import type { CommandOutput, ReplCommands } from './command.ts';
import { unknownCommandError } from './parse.ts';

/**
 * The column in which descriptions begin. A usage that extends past it is printed on its own line.
 */
const ABOUT_COLUMN = 25;

const NOTES = [
  'Arguments in [brackets] are optional. Quote a key or name that contains spaces,',
  'as in `set "green tea" 2`. A VALUE is the rest of the line and needs no quotes.',
  'Double quotes enclose a JSON string, and single quotes enclose literal text.',
  'NODES, FROM, TO and OLD are a node, a zone, or a list such as a,b,zone-2. Press',
  'Tab to complete a command, a node or a zone.',
];

/**
 * Formats the list of REPL commands.
 * @param sections The commands, keyed by the heading under which they are listed.
 */
export function formatHelp(sections: Readonly<Record<string, ReplCommands>>): CommandOutput {
  const text = Object.entries(sections).flatMap(([heading, commands]) => [
    `${heading}:`,
    ...rowsOf(commands).flatMap(({ usage, about }) => formatRow(usage, about)),
    '',
  ]);
  return { text: [...text, ...NOTES], result: Object.values(sections).flatMap(rowsOf) };
}

/**
 * Describes one command, or all of its subcommands.
 * @throws {InputError} if the command is unknown
 */
export function formatCommandHelp(name: string, commands: ReplCommands): CommandOutput {
  const rows = rowsOf(commands).filter(({ usage }) => `${usage} `.startsWith(`${name} `));
  if (rows.length === 0) throw unknownCommandError(name, commands);
  return { text: rows.flatMap(({ usage, about }) => formatRow(usage, about)), result: rows };
}

function rowsOf(commands: ReplCommands): { usage: string; about: string }[] {
  return Object.entries(commands).map(([name, { usage = '', about }]) => ({
    usage: `${name} ${usage}`.trimEnd(),
    about,
  }));
}

function formatRow(usage: string, about: string): string[] {
  const term = `  ${usage}  `;
  const lines = new Help().boxWrap(about, HELP_COLUMNS - ABOUT_COLUMN).split('\n');
  const indent = (line: string) => ' '.repeat(ABOUT_COLUMN) + line;
  if (term.length > ABOUT_COLUMN) return [term.trimEnd(), ...lines.map(indent)];
  return [term.padEnd(ABOUT_COLUMN) + lines[0], ...lines.slice(1).map(indent)];
}
