/**
 * Decides how the test command is started, and quotes arguments for the shells.
 *
 * Invariant: a command with arguments receives each of them unchanged, or is rejected. Only a
 * command that is a single string is interpreted by a shell.
 */
import fs from 'node:fs';
import path from 'node:path';
import { quote } from '../../core/errors.ts';
import { InputError } from '../../terminal/exit.ts';

/** The arguments of `spawn`. */
export interface Launch {
  readonly file: string;
  readonly args: readonly string[];
  readonly options: {
    readonly env: NodeJS.ProcessEnv;
    readonly shell?: boolean;
    readonly windowsVerbatimArguments?: boolean;
  };
}

/**
 * The environment variable that holds a literal percent sign. Inside quotes, cmd.exe has no escape
 * for that character, so arguments refer to this variable instead. This works because cmd.exe does
 * not expand a variable's value a second time.
 */
const PERCENT_VARIABLE = 'RINGLET_PERCENT';

/**
 * Returns the arguments of `spawn` that start a command on the given platform.
 * @throws {InputError} if cmd.exe would have to pass on a line break
 */
export function launchOf(
  command: readonly string[],
  env: NodeJS.ProcessEnv,
  platform = process.platform,
): Launch {
  const [program, ...args] = command as readonly [string, ...string[]];
  if (args.length === 0) return { file: program, args, options: { env, shell: true } };
  const found = platform === 'win32' ? findOnWindows(program, env) : null;
  if (found === null || /\.(?:exe|com)$/i.test(found)) {
    return { file: found ?? program, args, options: { env } };
  }
  // Only cmd.exe can run batch files, such as npm.cmd and the shims in node_modules/.bin.
  const multiline = args.find((arg) => /[\r\n]/.test(arg));
  if (multiline !== undefined) {
    throw new InputError(
      `Cannot pass the argument ${quote(multiline)} to ${found}, because cmd.exe does not support line breaks in arguments. Remove the line break, or run the program with \`node\`.`,
    );
  }
  const line = [found, ...args].map(quoteForCmd).join(' ').replaceAll('%', `%${PERCENT_VARIABLE}%`);
  return {
    file: variableOf(env, 'COMSPEC') ?? 'cmd.exe',
    // These options disable AutoRun commands and `!name!`, and remove only the outer quotes.
    args: ['/d', '/v:off', '/s', '/c', `"${line}"`],
    options: { env: { ...env, [PERCENT_VARIABLE]: '%' }, windowsVerbatimArguments: true },
  };
}

/** Formats a command as the user would type it in the platform's shell. */
export function formatCommand(command: readonly string[], platform = process.platform): string {
  return command.map(platform === 'win32' ? quoteForCmd : quoteForSh).join(' ');
}

export function quoteForSh(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/**
 * Quotes an argument for cmd.exe. A batch file parses its arguments a second time when it passes
 * them on. Doubling a quotation mark keeps `&`, `|` and `>` inside quotes in both passes, which
 * `\"` would not. The program's C runtime treats backslashes as escapes only before a quotation
 * mark, so only those are doubled.
 */
function quoteForCmd(word: string): string {
  if (/^[\w@+:./\\-]+$/.test(word)) return word;
  const escaped = word.replace(/\\+(?="|$)/g, '$&$&').replaceAll('"', '""');
  return `"${escaped}"`;
}

/**
 * Finds a program as cmd.exe does: in the current directory and then in PATH, with each extension
 * in PATHEXT.
 */
function findOnWindows(program: string, env: NodeJS.ProcessEnv): string | null {
  const listOf = (name: string, fallback: string) =>
    (variableOf(env, name) ?? fallback).replaceAll('"', '').split(';').filter(Boolean);
  const extensions = listOf('PATHEXT', '.COM;.EXE;.BAT;.CMD').map((one) => one.toLowerCase());
  // npm installs a POSIX shell script without an extension next to each batch file.
  const suffixes = extensions.includes(path.extname(program).toLowerCase()) ? [''] : extensions;
  const directories = /[\\/]/.test(program) ? ['.'] : ['.', ...listOf('PATH', '')];
  const candidates = directories.flatMap((directory) =>
    suffixes.map((suffix) => path.resolve(directory, program + suffix)),
  );
  return candidates.find((file) => fs.existsSync(file)) ?? null;
}

/** Windows ignores the case of variable names, but a copy of `process.env` does not. */
function variableOf(env: NodeJS.ProcessEnv, name: string): string | undefined {
  return Object.entries(env).find(([key]) => key.toUpperCase() === name)?.[1];
}
