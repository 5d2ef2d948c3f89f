/** Tab completion in the REPL, which is derived from the usage strings of the commands. */
import type { ReplCommands } from './command.ts';
import { splitCommand, subcommandsOf, topLevelNames } from './parse.ts';

/** The words of a usage string that stand for existing nodes or zones. */
const NODE_PLACEHOLDERS: readonly string[] = ['NODE', 'NODES', 'FROM', 'TO', 'OLD'];

export type Completion = [candidates: string[], word: string];

/**
 * Completes the last word of a line, or the last name of a list.
 * @param nodeNames The node IDs and zone names of the cluster.
 */
export function completeLine(
  line: string,
  commands: ReplCommands,
  nodeNames: readonly string[],
): Completion {
  const last = line.split(/\s/).at(-1)!;
  const { name, rest } = splitCommand(line.slice(0, line.length - last.length), commands);
  if (name === '') return matching(topLevelNames(commands), last);
  if (!Object.hasOwn(commands, name)) {
    return matching(rest === '' ? subcommandsOf(name, commands) : [], last);
  }
  const { usage = '' } = commands[name]!;
  if (usage === 'COMMAND') {
    const { quit: _, ...nested } = commands;
    return completeLine(`${rest} ${last}`, nested, nodeNames);
  }
  const lastName = last.split(/[,|]/).at(-1)!;
  if (name === 'partition') return matching(nodeNames, lastName);
  const position = rest === '' ? 0 : rest.split(/\s+/).length;
  const choices = (usage.split(' ')[position] ?? '').replace(/[[\]]/g, '').split('|');
  const keywords = choices.filter((choice) => /^[a-z]+$/.test(choice));
  return choices.some((choice) => NODE_PLACEHOLDERS.includes(choice))
    ? matching([...nodeNames, ...keywords], lastName)
    : matching(keywords, last);
}

function matching(known: readonly string[], start: string): Completion {
  return [known.filter((word) => word.startsWith(start)).map((word) => `${word} `), start];
}
