/**
 * Reads a script of REPL commands from stdin, one command per line. Empty lines and lines that
 * begin with `#` are skipped.
 */
import { InputError } from '../exit.ts';
import { openText, type TextFormat, type TextInput, textOf, textProblemOf } from './text-input.ts';

interface ScriptLine {
  readonly text: string;
  /** The reason why the line is not valid text, or `null` if it is valid. */
  readonly problem: string | null;
}

export interface Script {
  /** The commands of the script, which can be iterated only once. */
  readonly commands: AsyncIterable<ScriptLine> | Iterable<ScriptLine>;
  close(): void;
}

const FORM: TextFormat = {
  what: 'the script',
  advice: 'Save the script as plain text.',
  // The limit allows a `put` of a value of the maximum size.
  lineBytesMax: 16 * 2 ** 20,
};

/** Opens stdin as a script. */
export async function openScript(): Promise<Script> {
  const input = await openText(undefined, FORM);
  return { commands: readCommands(input), close: () => input.close() };
}

/** Returns a script that consists of one command. */
export function scriptOf(text: string): Script {
  return { commands: [{ text, problem: null }], close() {} };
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
  // A file without commands is probably a mistake, whereas an empty pipe is allowed.
  if (commandCount === 0 && input.size !== null)
    throw new InputError('The script contains no commands. Write one REPL command per line.');
}
