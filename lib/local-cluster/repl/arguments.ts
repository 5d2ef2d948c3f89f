/**
 * Assigns the words of a REPL command to the parameters in its usage. The name of a parameter
 * determines how it is read, so a `KEY` or a `VALUE` has the same syntax in every command.
 *
 * Invariant: every word outside a comment is either passed to the command or rejected.
 */
import { show } from '../../core/base/check.ts';
import { InputError } from '../../terminal/exit.ts';
import type { Word, WordReader } from '../../terminal/words.ts';
import { usageError } from './command.ts';

/** The parameter that selects jobs. Its words reach the command as `id=…` or `state=…`. */
export const JOB_SELECTION = 'IDS|state=STATE';

type ReadParameter = (reader: WordReader, hasJsonKeys: boolean) => string[];

const readWord: ReadParameter = (reader) => [reader.next().text];

/**
 * The parameters that take arbitrary text, which may be empty or start with `#`. All other parameters
 * take nodes, numbers, durations or settings, whose syntax the command validates.
 */
const TEXT_PARAMETERS: Readonly<Record<string, ReadParameter>> = {
  KEY: (reader, hasJsonKeys) => [keyOf(reader.next(), hasJsonKeys)],
  PREFIX: readWord,
  INDEX: readWord,
  NAME: readWord,
  'map|bucket': readWord,
  QUEUE: readWord,
  ID: readWord,
  DIR: (reader) => [reader.path()],
  VALUE: (reader) => [reader.restAsText()],
  COMMAND: (reader) => [reader.restAsLine()],
  [JOB_SELECTION]: readJobSelection,
};

/** A `#` continues these parameters, because `delete order #7` must not delete the key `order`. */
const IDENTIFIERS: ReadonlySet<string> = new Set(['KEY', 'PREFIX', 'NAME', 'QUEUE', 'ID']);

/**
 * Reads the arguments of a command.
 * @param hasJsonKeys True if the selected collection is a map, which also accepts keys as JSON.
 * @throws {InputError} if an argument is missing or invalid, or if words remain
 */
export function readArguments(
  name: string,
  usage: string,
  reader: WordReader,
  hasJsonKeys: boolean,
): string[] {
  const hasWord = (): boolean => !reader.isAtEnd && !reader.isAtComment;
  const parameters = parametersOf(usage);
  const words = parameters.flatMap((parameter, index): string[] => {
    const isLast = index === parameters.length - 1;
    if (isLast && IDENTIFIERS.has(parameter) && reader.continuesWithHash) {
      if (name !== 'assert missing') return [reader.restAsText()];
      // If the rest was meant as a comment, this assertion would pass for the wrong key.
      reader.next();
      throw unexpectedArgument(name, usage, reader);
    }
    const readText = TEXT_PARAMETERS[parameter];
    if (readText !== undefined) return reader.isAtEnd ? [] : readText(reader, hasJsonKeys);
    if (!hasWord()) return [];
    const parts = [reader.next().text];
    // The last argument can have several words, as in `1m 30s`, `a,b | c` or `r=1 w=1`.
    while (isLast && hasWord()) parts.push(reader.next().text);
    if (parts.some((part) => part.trim() === '')) throw usageError(name, usage);
    return [parts.join(' ')];
  });
  if (words.length < parametersOf(usage.replace(/\[.*\]/, '')).length)
    throw usageError(name, usage);
  if (!hasWord()) return words;
  if (parameters.length === 0) throw usageError(name);
  throw unexpectedArgument(name, usage, reader);
}

function unexpectedArgument(name: string, usage: string, reader: WordReader): InputError {
  return new InputError(
    `Unexpected argument ${show(reader.next().text)}. Quote an argument that contains spaces. Usage: ${name} ${usage}`,
  );
}

/** Returns the parameters of a usage. All `name=value` settings together count as the last one. */
function parametersOf(usage: string): string[] {
  const names = usage.match(/[^\s[\]]+/g) ?? [];
  const settings = names.findIndex((name) => name.includes('='));
  return settings === -1 ? [...names] : names.slice(0, settings + 1);
}

/**
 * A map parses a key that starts like JSON. A double-quoted key such as `"[draft]"` therefore stays
 * in its JSON form, unless its quotes only protect the spaces of a key in a group.
 */
function keyOf({ text, quoted }: Word, hasJsonKeys: boolean): string {
  if (!hasJsonKeys || !quoted?.startsWith('"') || !/^[[{"]/.test(text)) return text;
  return /^\[(?:"|-?\d[\d.e+-]*,)/.test(text) && /\s/.test(quoted) ? text : JSON.stringify(text);
}

function readJobSelection(reader: WordReader): string[] {
  const words: string[] = [];
  while (!reader.isAtEnd) {
    const { text, quoted } = reader.next();
    words.push(quoted === null && text.startsWith('state=') ? text : `id=${text}`);
  }
  return words;
}
