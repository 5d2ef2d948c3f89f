/** Rejects URLs and remote paths on the command line before a command reads or writes anything. */
import fs from 'node:fs';
import type { Command } from 'commander';
import { findRemoteProblem } from '../../workers/system/remote-path.ts';
import { quote } from '../core/errors.ts';
import { InputError } from './exit.ts';

/** @throws {InputError} if the name is a URL or a remote path */
export function checkLocalPath(name: string): void {
  const problem = findRemoteProblem(name);
  if (problem !== null) throw new InputError(`Cannot use ${quote(name)}: ${problem.join('. ')}`);
}

/** The options whose file is only read. */
const INPUT_OPTIONS: readonly string[] = ['timeline', 'test-file'];

/** Checks every argument and option of a command that its help shows as `dir` or `file`. */
export function checkPathArguments(command: Command): void {
  for (const [index, argument] of command.registeredArguments.entries()) {
    if (!/^(?:dir|file)$/.test(argument.name())) continue;
    checkValue(command.processedArgs[index], argument.name() === 'file');
  }
  for (const option of command.options) {
    if (!/[<[](?:dir|file)[>\]]/.test(option.flags)) continue;
    checkValue(
      command.getOptionValue(option.attributeName()),
      INPUT_OPTIONS.includes(option.name()),
    );
  }
}

/** @param isReadOnly True if the command never writes to an existing file, which may then have any name. */
function checkValue(value: unknown, isReadOnly: boolean): void {
  for (const name of [value].flat()) {
    if (typeof name === 'string' && !(isReadOnly && fs.existsSync(name))) checkLocalPath(name);
  }
}
