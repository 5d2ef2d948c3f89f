/** Splits a REPL input line into a command and its arguments, according to the command's usage. */

import { shorten } from '../../core/base/check.ts';
import { suggestion } from '../../core/base/suggestion.ts';
import { DISK_DELAY_MS_MAX } from '../../core/config/disk-delay.ts';
import { parseDurationMs } from '../../terminal/duration.ts';
import { InputError } from '../../terminal/exit.ts';
import { type ReplCommands, usageError } from './command.ts';

/** The words of a usage string that stand for the ID of an existing node. */
export const NODE_PLACEHOLDERS: readonly string[] = ['NODE', 'FROM', 'TO', 'OLD'];

/** The words of a usage string that stand for the ID of a node that the command adds. */
const NEW_NODE_PLACEHOLDERS: readonly string[] = ['ID', 'NEW'];

export interface ParsedCommand {
  readonly name: string;
  /** The arguments. The last one contains the rest of the line. */
  readonly words: readonly string[];
  /** The IDs of the nodes that must exist when the command runs. */
  readonly nodeIds: readonly string[];
  /** The IDs of the nodes that `join` or `replace` adds. */
  readonly newNodeIds: readonly string[];
}

/**
 * Parses one input line.
 * @throws {InputError} if the command is unknown or has the wrong number of arguments
 */
export function parseLine(line: string, commands: ReplCommands): ParsedCommand {
  const [, name = '', rest = ''] = /^(\S*)\s*(.*)$/s.exec(line.trim()) ?? [];
  const command = Object.hasOwn(commands, name) ? commands[name] : undefined;
  if (command === undefined) {
    const advice = suggestion(name, Object.keys(commands)) || 'Type `help` to list the commands.';
    throw new InputError(`Unknown command \`${name}\`. ${advice}`);
  }
  const { usage = '' } = command;
  const countMax = countWords(usage);
  const quoted = /^\[?(?:KEY|PREFIX)\b/.test(usage) ? readQuoted(rest) : null;
  const words =
    quoted === null
      ? splitWords(rest, countMax)
      : [quoted.key, ...splitWords(quoted.rest, countMax - 1)];
  if (words.length < countWords(usage.replace(/\[.*\]/, '')) || words.length > countMax) {
    throw usageError(name, usage);
  }
  const placeholders = usage.replace(/[[\]]/g, '').split(' ');
  const wordsAt = (wanted: readonly string[]): string[] =>
    words.filter((_, index) => wanted.includes(placeholders[index]!));
  return {
    name,
    words,
    nodeIds: name === 'partition' ? parseGroups(words[0]!).flat() : wordsAt(NODE_PLACEHOLDERS),
    newNodeIds: name === 'join' || name === 'replace' ? wordsAt(NEW_NODE_PLACEHOLDERS) : [],
  };
}

/**
 * Parses the argument of `partition`, such as `a,b|c`, into groups of node IDs.
 * @throws {InputError} if nodes are separated by spaces
 */
export function parseGroups(text: string): string[][] {
  const groups = text.split('|').map((group) => group.split(',').map((id) => id.trim()));
  if (groups.flat().some((id) => /\s/.test(id))) {
    throw new InputError(
      'Separate the nodes of a group with commas and the groups with `|`, as in `partition a,b|c`.',
    );
  }
  return groups;
}

/**
 * Parses the delay of `slow-disk` into milliseconds, which are also the unit of a plain number.
 * @throws {InputError} if the text is not a duration, or exceeds the limit
 */
export function parseDiskDelay(text: string): number {
  const delayMs = parseDurationMs(text, 'ms');
  if (delayMs <= DISK_DELAY_MS_MAX) return delayMs;
  throw new InputError(
    `Invalid delay ${JSON.stringify(shorten(text))}. Use a duration of at most ${DISK_DELAY_MS_MAX / 1000}s, such as 200ms, or 0 to remove the delay.`,
  );
}

/**
 * Counts the arguments in a usage string. All `name=value` settings together count as the last
 * argument.
 */
function countWords(usage: string): number {
  const words = usage.split(' ').filter((word) => word !== '');
  const settings = words.findIndex((word) => word.includes('='));
  return settings === -1 ? words.length : settings + 1;
}

/**
 * Reads a quoted key that contains whitespace from the start of `text`. Double quotes enclose a
 * JSON string, and single quotes enclose literal text. A key without whitespace keeps its quotes,
 * because a bucket can have such keys and a map parses them as JSON.
 * @returns `null` if the text does not begin with such a key
 * @throws {InputError} if an escape sequence is invalid
 */
function readQuoted(text: string): { readonly key: string; readonly rest: string } | null {
  const [, word = '', rest = ''] = /^("(?:[^"\\]|\\.)*"|'[^']*')(?:\s+(.*))?$/s.exec(text) ?? [];
  if (!/\s/.test(word)) return null;
  if (word.startsWith("'")) return { key: word.slice(1, -1), rest };
  try {
    return { key: JSON.parse(word) as string, rest };
  } catch {
    throw new InputError(
      `The key ${word} is not a valid JSON string. Fix its escapes, or use single quotes to pass it literally.`,
    );
  }
}

/** Splits a text into at most `max` words. The last word takes the rest of the text. */
function splitWords(text: string, max: number): string[] {
  const words = text.split(/\s+/).filter((word) => word !== '');
  if (words.length <= max || max === 0) return words;
  const pattern = new RegExp(`^((?:\\S+\\s+){${max - 1}})(.*)$`, 's');
  const last = pattern.exec(text)![2]!;
  return [...words.slice(0, max - 1), last];
}
