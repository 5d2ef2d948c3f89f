/**
 * Runs scenario scripts, which are data-driven tests in plain text. A block consists of command
 * lines, a `----` line, the expected output and a blank line. `#` starts a comment.
 *
 *     put k v coordinator=b
 *     ----
 *     put k v: stored by b [b1:1]
 *
 * Each cluster of a script must assert that it reaches its case, because expected output can be
 * rewritten without notice. `COMMAND => TEXT` asserts that the command prints the text, and
 * `reached PROBE` that a rare state has occurred.
 *
 * The commands are in `test/helpers/scenario/scenario-commands.ts`.
 *
 * Invariant: the result is the script itself with its output regenerated. A test compares the two
 * texts, and an update writes the new one.
 */
import { Scenario } from './scenario.ts';
import { assertPrinted } from './scenario-assertions.ts';
import { executeCommand } from './scenario-commands.ts';
import { NO_OUTPUT } from './scenario-words.ts';

/** The error for an invalid or failed script command. Its message starts with the file and line. */
export class ScriptError extends Error {
  override name = 'ScriptError';
}

const SEPARATOR = '----';

/** The limit for `repeat`, which keeps tests fast. */
const REPEAT_COUNT_MAX = 10_000;

interface Line {
  readonly number: number;
  readonly text: string;
}

/**
 * Runs a script.
 * @param file The script's name, for error messages.
 * @param scheduleSeed The seed of the random streams, which must not affect the output.
 * @returns the script with the actual output of its commands
 * @throws {ScriptError} if a command is invalid or fails, an expectation does not hold, or a node
 * fails unexpectedly
 */
export function runScript(file: string, text: string, scheduleSeed = 1): string {
  const scenario = new Scenario(scheduleSeed);
  const result: string[] = [];
  const lines = text.split('\n').map((line, index): Line => ({ number: index + 1, text: line }));
  const lastLine = lines.at(-1)!;
  while (lines.length > 0) {
    if (isProse(lines[0]!)) {
      result.push(lines.shift()!.text);
      continue;
    }
    const block = takeBlock(file, lines);
    const output = runBlock(file, scenario, block);
    result.push(...block.map((line) => line.text), SEPARATOR, ...output);
  }
  located(file, lastLine, () => scenario.end());
  return result.join('\n');
}

function isProse({ text }: Line): boolean {
  return text.trim() === '' || text.startsWith('#');
}

/** Removes the first block from `lines`, and returns its commands and the comments between them. */
function takeBlock(file: string, lines: Line[]): Line[] {
  const block: Line[] = [];
  for (;;) {
    const line = lines.shift();
    if (line === undefined || line.text.trim() === '') {
      throw new ScriptError(
        `${file}:${block[0]!.number}: a block of commands ends with ${SEPARATOR}`,
      );
    }
    if (line.text === SEPARATOR) break;
    block.push(line);
  }
  while (lines.length > 0 && lines[0]!.text.trim() !== '') lines.shift();
  return block;
}

/**
 * Runs a block. If its first command is `repeat COUNT`, the other commands are repeated, and only
 * the last iteration's output is kept.
 */
function runBlock(file: string, scenario: Scenario, block: readonly Line[]): string[] {
  const commands = block.filter((line) => !isProse(line));
  const count = repeatCount(file, commands[0]!);
  const rounds = count ?? 1;
  const repeated = count === null ? commands : commands.slice(1);
  let output: string[] = [];
  for (let round = 0; round < rounds; round++) {
    output = repeated.flatMap((line) => located(file, line, () => runLine(scenario, line)));
  }
  return output.length === 0 ? [NO_OUTPUT] : output;
}

/** Runs a command, checks the assertions that follow it, and returns its output. */
function runLine(scenario: Scenario, { text }: Line): string[] {
  const [command, ...assertions] = text.split(' => ');
  executeCommand(scenario, command!);
  const output = scenario.takeOutput();
  for (const expected of assertions) assertPrinted(scenario, output, expected);
  return output;
}

function repeatCount(file: string, line: Line): number | null {
  const [name, count, ...rest] = line.text.split(/\s+/);
  if (name !== 'repeat') return null;
  const rounds = Number(count);
  if (rest.length === 0 && Number.isInteger(rounds) && rounds >= 1 && rounds <= REPEAT_COUNT_MAX) {
    return rounds;
  }
  throw new ScriptError(`${file}:${line.number}: usage: repeat COUNT, at most ${REPEAT_COUNT_MAX}`);
}

function located<T>(file: string, { number }: Line, action: () => T): T {
  try {
    return action();
  } catch (cause) {
    const message = cause instanceof Error ? cause.message : String(cause);
    throw new ScriptError(`${file}:${number}: ${message}`, { cause });
  }
}
