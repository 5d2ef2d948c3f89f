/** Rejects URLs and remote paths on the command line before a command reads or writes anything. */
import type { Command } from 'commander';
import { findRemoteProblem } from '../../workers/system/remote-path.ts';
import { quote } from '../core/errors.ts';
import { InputError } from './exit.ts';

/** @throws {InputError} if the name is a URL or a remote path */
export function checkLocalPath(name: string): void {
  const problem = findRemoteProblem(name);
  if (problem !== null) throw new InputError(`Cannot use ${quote(name)}: ${problem.join('. ')}`);
}

/** Checks every argument and option of a command that its help shows as `dir` or `file`. */
export function checkPathArguments(command: Command): void {
  const values: unknown[] = [
    ...command.registeredArguments.map((argument, index) =>
      /^(?:dir|file)$/.test(argument.name()) ? command.processedArgs[index] : undefined,
    ),
    ...command.options
      .filter(({ flags }) => /[<[](?:dir|file)[>\]]/.test(flags))
      .map((option) => command.getOptionValue(option.attributeName())),
  ];
  for (const value of values.flat()) if (typeof value === 'string') checkLocalPath(value);
}
