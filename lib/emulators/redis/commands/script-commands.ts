/**
 * The Redis scripting commands `EVAL`, `EVALSHA` and `SCRIPT`, and the dispatch of the commands
 * that scripts call.
 */
import type { Items } from '../items.ts';
import { keyIn } from '../key-names.ts';
import { type Reply, ReplyError } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import { type RunCommand, type Script, Scripts } from '../scripts.ts';
import { readInteger } from './arguments.ts';
import {
  type Command,
  type CommandFamily,
  type CommandTable,
  NO_KEYS,
  nameOf,
  namesOf,
  onConnection,
  reading,
  subcommands,
  writing,
} from './command.ts';

/** The connection commands that scripts may call. */
const harmless = ['time', 'ping', 'echo'];

type FindCommand = (name: string, request: Request) => Command;

export function scriptCommands(findCommand: FindCommand): CommandTable {
  const scripts = new Scripts(runCommand(findCommand));
  const evaluation = (find: (given: Buffer) => Script, mustRead: boolean): CommandFamily => ({
    kind: 'family',
    arity: -3,
    find([, given, count, ...rest]) {
      try {
        const keyCount = readInteger(count!);
        if (keyCount < 0n) throw new ReplyError("ERR Number of keys can't be negative");
        if (keyCount > rest.length) {
          throw new ReplyError("ERR Number of keys can't be greater than number of args");
        }
        const script = find(given!);
        if (mustRead && script.effect === 'writes') {
          throw new ReplyError('ERR Can not execute a script with write flag using *_ro command.');
        }
        const isReadonly = mustRead || script.effect === 'reads';
        const keys = rest.slice(0, Number(keyCount));
        const call = { keys, args: rest.slice(keys.length), isReadonly };
        const run = (_: Request, items: Items) => scripts.run(script, call, items);
        const keySpec = { keys: [3, 2 + keys.length, 1] } as const;
        if (isReadonly) return reading(-3, run, keySpec);
        // A script without keys can still publish messages, so it is marked as having effects
        // beyond its keys.
        return writing(
          -3,
          run,
          keys.length === 0 ? { ...keySpec, reachesBeyondKeys: true } : keySpec,
        );
      } catch (error) {
        // An error from preparing the script is thrown only when the command executes, so that
        // inside `MULTI` it fails this command and not the whole transaction.
        const fail = () => {
          throw error;
        };
        return reading(-3, fail, { keys: NO_KEYS });
      }
    },
  });
  const loaded = (source: Buffer) => scripts.load(source);
  const known = (name: Buffer) => {
    const script = scripts.find(name);
    if (script !== undefined) return script;
    throw new ReplyError('NOSCRIPT No matching script. Please use EVAL.');
  };
  return {
    eval: evaluation(loaded, false),
    eval_ro: evaluation(loaded, true),
    evalsha: evaluation(known, false),
    evalsha_ro: evaluation(known, true),
    script: subcommands('script', {
      load: onConnection(3, ([, , script]) => Buffer.from(scripts.load(script!).name)),
      exists: onConnection(-3, ([, , ...names]) =>
        names.map((name) => (scripts.find(name) === undefined ? 0 : 1)),
      ),
      flush: onConnection(-2, () => {
        scripts.clear();
        return 'OK';
      }),
      kill: onConnection(2, () => {
        throw new ReplyError('NOTBUSY No scripts in execution right now.');
      }),
    }),
  };
}

/** Wraps the command lookup with the shorter error messages that Redis gives to scripts. */
function findFor(findCommand: FindCommand): FindCommand {
  return (name, request) => {
    try {
      return findCommand(name, request);
    } catch (error) {
      const isUnknown = /^ERR unknown command/.test((error as Error).message);
      throw new ReplyError(
        isUnknown
          ? 'ERR Unknown Redis command called from script'
          : 'ERR Wrong number of args calling Redis command from script',
      );
    }
  };
}

function runCommand(findCommand: FindCommand): RunCommand {
  const find = findFor(findCommand);
  return (request, items, { keys, isReadonly }) => {
    const name = nameOf(request);
    const command = find(name, request);
    const isAllowed = command.kind === 'connection' && harmless.includes(name);
    if (isAllowed) return command.run(request, undefined as never);
    if ((command.kind !== 'read' && command.kind !== 'write') || name.startsWith('eval')) {
      throw new ReplyError('ERR This Redis command is not allowed from script');
    }
    if (isReadonly && command.kind === 'write') {
      throw new ReplyError('ERR Write commands are not allowed from read-only scripts.');
    }
    const limits = { keyBytesMax: Number.POSITIVE_INFINITY };
    for (const key of namesOf(command, request, items.database, limits).map(keyIn)) {
      if (keys.some((declared) => declared.equals(key))) continue;
      throw new ReplyError(
        `ERR the script did not declare the key '${key.toString()}' in KEYS. Pass every key that it accesses in KEYS`,
      );
    }
    const [reply] = items.snapshot.all([() => command.run(request, items)]) as [Reply];
    if (reply instanceof ReplyError) throw reply;
    return reply;
  };
}
