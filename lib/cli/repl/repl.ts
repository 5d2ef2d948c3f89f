/**
 * The command interpreter of the REPL. It looks up the command of an input line, validates the
 * arguments and runs it. Reading from the terminal is left to `lib/cli/start.ts`.
 */
import { isRingletError, messageOf } from '../../core/errors.ts';
import type { RingTransition } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import type {
  CommandOutput,
  ReplCommand,
  ReplCommands,
  ReplTarget,
  Screen,
  Selection,
} from './command.ts';
import { entryCommands } from './entry-commands.ts';
import { faultCommands } from './fault-commands.ts';
import { formatHelp } from './help.ts';
import { jobCommands } from './job-commands.ts';
import { NODE_PLACEHOLDERS, type ParsedCommand, parseLine } from './parse.ts';
import { planCommands } from './plan-commands.ts';
import { replicasCommand } from './replicas-command.ts';
import { changeCommands, freezeCommands } from './ring-commands.ts';
import { statusCommand } from './status-command.ts';
import { viewCommands } from './view-commands.ts';

export interface Repl {
  /** The prompt, which names the current map or bucket. */
  readonly prompt: string;
  /**
   * Runs one input line.
   * @throws {InputError} if the command is unknown or its arguments are invalid
   * @throws {RingletError} if the cluster rejects or fails the operation
   */
  execute(line: string): Promise<CommandOutput>;
  /**
   * Parses one input line without running it.
   * @throws {InputError} if the command is unknown or has the wrong number of arguments
   */
  parse(line: string): ParsedCommand;
  /**
   * Completes the last word of a line for readline. Returns the candidates, each with a trailing
   * space, and that word.
   */
  complete(line: string): [candidates: string[], word: string];
}

/**
 * Creates a REPL interpreter for a cluster. It remembers the context of each key that was read, for
 * the next `put`.
 * @param screen The live view for `transfers`, `wait` and `ring watch`. Without one, these commands
 * print their output once.
 */
export function createRepl(target: ReplTarget, screen: Screen | null = null): Repl {
  let committed: RingTransition | null = null;
  /**
   * Returns the latest ring change that this session started, or else the one that the cluster
   * reports as in progress.
   */
  const lastChange = () => committed ?? target.transition();
  const trace: ReplCommand = {
    usage: 'COMMAND',
    about: 'run set, get, put or delete, and show the requests that it sends between nodes',
    async run(line) {
      const trace = await target.trace(() => repl.execute(line!));
      // If the command sent no request, there is no trace to show, so its own output or error is
      // passed on.
      if (trace.spans.length === 0) return trace.result;
      const [text, result] = [String(trace).split('\n'), trace.spans];
      try {
        // Reading `trace.result` throws if the traced command failed.
        void trace.result;
        return { text, result };
      } catch (error) {
        return { text: [...text, messageOf(error)], result, error: messageOf(error) };
      }
    },
  };
  const help: ReplCommand = {
    about: 'show this list',
    run: async () => formatHelp(sections),
  };
  // A plain `quit` never reaches the interpreter. This entry exists for `help`, tab completion and
  // `trace quit`.
  const quit: ReplCommand = {
    about: 'close the cluster and exit',
    run: () => Promise.reject(new InputError('`quit` must be on a line of its own.')),
  };
  const selection: Selection = { collection: target.collection };
  const sections: Record<string, ReplCommands> = {
    'Read and write': entryCommands(target, screen, selection),
    'Job queues': jobCommands(target),
    'Fault injection': { ...faultCommands(target), ...freezeCommands(target) },
    'Add and remove nodes (ring changes)': planCommands(target, (change) => {
      committed = change;
      // A blocked change continues once its cause is fixed, and then needs a new handle.
      change.done.catch((error: unknown) => {
        if (committed === change && !isRingletError(error, 'RINGLET_RING_CHANGE')) committed = null;
      });
    }),
    'Monitor and control ring changes': changeCommands(target, screen, lastChange),
    'Diagnostics and maintenance': {
      status: statusCommand(target),
      replicas: replicasCommand(target, selection),
      ...viewCommands(target),
      trace,
    },
    Session: { help, quit },
  };
  const commands: ReplCommands = Object.assign({}, ...Object.values(sections));
  const names = Object.keys(commands);
  const repl: Repl = {
    get prompt() {
      return `${selection.collection.kind} ${selection.collection.name}> `;
    },
    complete(line) {
      const [name = '', ...words] = line.trimStart().split(/\s+/);
      const last = words.at(-1) ?? name;
      const { usage = '' } =
        words.length > 0 && Object.hasOwn(commands, name) ? commands[name]! : {};
      const isCommand = words.length === 0 || (usage === 'COMMAND' && words.length === 1);
      const known = isCommand
        ? names.filter((word) => words.length === 0 || word !== 'quit')
        : wordsFor(usage, words.length, target.nodeIds);
      return [known.filter((word) => word.startsWith(last)).map((word) => `${word} `), last];
    },
    parse: (line) => parseLine(line, commands),
    async execute(line) {
      const { name, words } = parseLine(line, commands);
      return commands[name]!.run(...words);
    },
  };
  return repl;
}

/**
 * Checks the command name and the number of arguments of a line, without a cluster. The caller can
 * then check the node IDs in the result.
 * @throws {InputError} if the command is unknown or has the wrong number of arguments
 */
export function parseCommand(line: string): ParsedCommand {
  // Commands use their target only when they run, so parsing needs none.
  return createRepl({} as ReplTarget).parse(line);
}

/**
 * Returns the completion candidates for an argument, according to the command's usage string.
 * Argument positions start at 1.
 */
function wordsFor(usage: string, position: number, nodeIds: readonly string[]): readonly string[] {
  const word = usage.split(' ')[position - 1]?.replace(/[[\]]/g, '') ?? '';
  if (NODE_PLACEHOLDERS.includes(word)) return nodeIds;
  return /^[a-z]+$/.test(word) ? [word] : [];
}
