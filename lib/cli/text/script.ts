/** Reads commands for the prompt from a file or a pipe, one per line. Empty lines and lines that begin with # are skipped. */
import { InputError } from '../../terminal/exit.ts';
import { openText, type TextForm, type TextInput, textOf, textProblemOf } from './text-input.ts';

interface ScriptLine {
  readonly text: string;
  /** Why the line cannot be read as text. `null`: it can. */
  readonly problem: string | null;
}

export interface Script {
  /** Can be read only once. */
  readonly commands: AsyncIterable<ScriptLine>;
  close(): void;
}

const FORM: TextForm = {
  what: 'the script',
  remedy: 'Save the script as plain text.',
  // Enough for a `put` of the largest value.
  lineBytesMax: 16 * 2 ** 20,
};

/** Opens stdin as a script. @throws {InputError} if it is not text */
export async function openScript(): Promise<Script> {
  const input = await openText(undefined, FORM);
  return { commands: readCommands(input), close: () => input.close() };
}

async function* readCommands(input: TextInput): AsyncGenerator<ScriptLine> {
  let number = 0;
  let commandCount = 0;
  for await (const lines of input.lines) {
    for (const line of lines) {
      number += 1;
      const text = textOf(line).trim();
      if (text === '' || text.startsWith('#')) continue;
      commandCount += 1;
      const problem = textProblemOf(line);
      yield { text, problem: problem === null ? null : `Line ${number} ${problem}.` };
    }
  }
  // A file without commands is a mistake. A pipe may be empty.
  if (commandCount === 0 && input.size !== null)
    throw new InputError('The script contains no commands. Write one REPL command per line.');
}
