/**
 * The command interpreter of the REPL. It looks up the command of an input line, validates the
 * arguments and runs it. Reading from the terminal is left to `lib/local-cluster/repl/session.ts`.
 */
import { isRingletError, messageOf } from '../../core/errors.ts';
import { topologyOf } from '../../faults/topology.ts';
import type { RingTransition } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import { argumentsOfLine } from '../../terminal/shell-arguments.ts';
import { assertCommands } from './assert-commands.ts';
import { chaosCommand } from './chaos-command.ts';
import { clientCommands } from './client-commands.ts';
import type {
  CommandOutput,
  Quorums,
  ReplCommand,
  ReplCommands,
  ReplTarget,
  Screen,
} from './command.ts';
import { usageError } from './command.ts';
import { type Completion, completeLine } from './completion.ts';
import { ConvergenceCheck } from './convergence.ts';
import { entryCommands } from './entry-commands.ts';
import { corruptCommand, eventsCommand } from './event-commands.ts';
import { explainCommand } from './explain-command.ts';
import { faultCommands } from './fault-commands.ts';
import { formatCommandHelp, formatHelp } from './help.ts';
import { jobCommands } from './job-commands.ts';
import { type ParsedCommand, parseLine, splitCommand, topLevelNames } from './parse.ts';
import { planCommands } from './plan-commands.ts';
import { replicasCommand } from './replicas-command.ts';
import { changeCommands } from './ring-commands.ts';
import { Selection } from './selection.ts';
import { statusCommand } from './status-command.ts';
import { viewCommands } from './view-commands.ts';
import { waitCommands } from './wait-commands.ts';

/** The commands that change what the later commands of a session do. */
const SESSION_COMMANDS: readonly string[] = ['use', 'location', 'quorum', 'plan'];

export interface OpenPlan {
  readonly changeCount: number;
  /** True if the latest command previewed the plan or tried to commit it, so it was not forgotten. */
  readonly isReviewed: boolean;
}

export interface Repl {
  /** The plan whose changes are waiting for `commit`, or `null` if there are no such changes. */
  readonly openPlan: OpenPlan | null;
  /** The prompt, which names the current map or bucket, and the location if there is one. */
  readonly prompt: string;
  /** The settings that `quorum` has changed. */
  readonly quorums: Quorums;
  /**
   * Runs one input line.
   * @throws {InputError} if the command is unknown or its arguments are invalid
   * @throws {RingletError} if the cluster rejects or fails the operation
   * @throws {CheckError} if an assertion fails or `converge` times out
   */
  execute(line: string): Promise<CommandOutput>;
  /**
   * Parses one input line without running it.
   * @throws {InputError} if the command is unknown or has the wrong number of arguments
   */
  parse(line: string): ParsedCommand;
  /**
   * True if later commands would act on the wrong map, nodes or plan after this line has failed. An
   * unknown command counts too, because it may be a misspelled `use`.
   */
  isPrerequisite(line: string): boolean;
  /**
   * Completes the last word of a line for readline. Returns the candidates, each with a trailing
   * space, and that word.
   */
  complete(line: string): Completion;
}

/**
 * Creates a REPL interpreter for a cluster. It remembers the context of each key that was read, for
 * the next `put`.
 * @param screen The live view for `transfers`, `wait` and `ring watch`. Without one, these commands
 * print their output once.
 * @param signal Interrupts `sleep` and `converge`.
 */
export function createRepl(
  target: ReplTarget,
  screen: Screen | null = null,
  signal: AbortSignal = new AbortController().signal,
): Repl {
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
      // The scans that detect a map's codec and key type are not part of the command, and would fill its trace.
      const { name, words } = repl.parse(line!);
      if (['set', 'put', 'get', 'delete'].includes(name) && words[0] !== undefined)
        await selection.entries.prepare?.(words[0], name === 'set' || name === 'put');
      const trace = await target.trace(await prepare(line!));
      // If the command sent no request, there is no trace to show, so its own output or error is
      // passed on.
      if (trace.spans.length === 0) return trace.result;
      const [text, result] = [String(trace).split('\n'), trace.spans];
      try {
        // Reading `trace.result` throws if the traced command failed. The text then ends with the error.
        const { error } = trace.result;
        return error === undefined ? { text, result } : { text: [...text, error], result, error };
      } catch (error) {
        return { text, result, error: messageOf(error) };
      }
    },
  };
  const force: ReplCommand = {
    usage: 'COMMAND',
    about: 'run set or put even if the key or value is unlike those that the map or bucket has',
    async run(line) {
      const { name, words } = parseLine(line!, commands, selection.collection.kind === 'map');
      if (name !== 'set' && name !== 'put') throw usageError('force', 'set|put KEY VALUE');
      await target.checkCommand?.(selection.collection, name, words, true);
      return selection.forced(() => commands[name]!.run(...words));
    },
  };
  const help: ReplCommand = {
    usage: '[COMMAND_NAME]',
    about: 'list all commands, or describe one',
    run: async (name) =>
      name === undefined ? formatHelp(sections) : formatCommandHelp(name, commands),
  };
  // A plain `quit` never reaches the interpreter. This entry exists for `help`, tab completion and
  // `trace quit`.
  const quit: ReplCommand = {
    about: 'close the cluster and exit',
    run: () => Promise.reject(new InputError('`quit` must be on a line of its own.')),
  };
  const selection = new Selection(target);
  const check = new ConvergenceCheck(target, lastChange);
  const planner = planCommands(target, (change) => {
    committed = change;
    // A blocked change continues once its cause is fixed, and then needs a new handle.
    change.done.catch((error: unknown) => {
      if (committed === change && !isRingletError(error, 'RINGLET_RING_CHANGE')) committed = null;
    });
  });
  let lastName = '';
  const sections: Record<string, ReplCommands> = {
    'Read and write': {
      ...entryCommands(target, screen, selection),
      force,
      ...clientCommands(target, selection),
    },
    'Job queues': jobCommands(target, selection),
    'Fault injection': {
      ...faultCommands(target),
      corrupt: corruptCommand(target),
      chaos: chaosCommand(target, screen, signal),
    },
    'Add and remove nodes (ring changes)': planner.commands,
    'Monitor and control ring changes': changeCommands(target, screen, lastChange),
    'Diagnostics and maintenance': {
      status: statusCommand(target),
      events: eventsCommand(target),
      replicas: replicasCommand(target, selection),
      explain: explainCommand(target, selection),
      ...viewCommands(target),
      trace,
    },
    Scripts: {
      ...waitCommands(target, check, screen, signal),
      ...assertCommands({
        target,
        selection,
        check,
        signal,
        execute: (line) => repl.execute(line),
      }),
    },
    Session: { help, quit },
  };
  const commands: ReplCommands = Object.assign({}, ...Object.values(sections));
  /** Parses and checks a line, and returns the function that runs it. A trace covers only that. */
  const prepare = async (line: string): Promise<() => Promise<CommandOutput>> => {
    const { name, words } = parseLine(line, commands, selection.collection.kind === 'map');
    lastName = name;
    await target.checkCommand?.(selection.collection, name, words);
    return async () => commands[name]!.run(...words);
  };
  const repl: Repl = {
    get prompt() {
      const { kind, name } = selection.collection;
      const { location } = selection.settings;
      return `${kind} ${name}${location === null ? '' : ` @${location}`}> `;
    },
    get openPlan() {
      const changeCount = planner.countPlanned();
      const isReviewed = ['preview', 'plan', 'commit'].includes(lastName);
      return changeCount === null || changeCount === 0 ? null : { changeCount, isReviewed };
    },
    get quorums() {
      return selection.settings.quorums;
    },
    complete: (line) => completeLine(line, commands, topologyOf(target).names),
    parse: (line) => parseLine(line, commands),
    isPrerequisite(line) {
      const { name, rest } = splitCommand(argumentsOfLine(line)?.join(' ') ?? line, commands);
      if (name === 'trace') return repl.isPrerequisite(rest);
      const isKnown = topLevelNames(commands).includes(name.split(' ')[0]!);
      return !isKnown || SESSION_COMMANDS.includes(name) || planner.countPlanned() !== null;
    },
    execute: async (line) => (await prepare(line))(),
  };
  return repl;
}

/**
 * Checks the command name and the number of arguments of a line, without a cluster.
 * @throws {InputError} if the command is unknown or has the wrong number of arguments
 */
export function parseCommand(line: string): ParsedCommand {
  // Commands use their target only when they run, so parsing needs none.
  return createRepl({} as ReplTarget).parse(line);
}
