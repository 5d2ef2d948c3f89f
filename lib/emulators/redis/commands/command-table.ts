/**
 * The table of all Redis commands, and `COMMAND`, which describes them to clients.
 *
 * Each command replies as Redis does, and most are atomic. The exceptions, whose intermediate
 * states other clients can see, are `MSET` and `DEL` with more than 256 keys, `FLUSHALL`, and a
 * `MULTI` that has more than 100 keys or a command on the whole keyspace.
 */

import { type Reply, ReplyError, ReplyMap, ReplySet } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import { bitCommands } from './bit-commands.ts';
import {
  type Command,
  type CommandFamily,
  type CommandTable,
  type ConnectionCommand,
  checkArity,
  NO_KEYS,
  onConnection,
  subcommands,
} from './command.ts';
import { connectionCommands } from './connection-commands.ts';
import { databaseCommands } from './database-commands.ts';
import { hashCommands } from './hash-commands.ts';
import { info } from './info.ts';
import { keyCommands } from './key-commands.ts';
import { pubSubCommands } from './pub-sub-commands.ts';
import { scriptCommands } from './script-commands.ts';
import { sortedSetCommands } from './sorted-set-commands.ts';
import { stringCommands } from './string-commands.ts';

/**
 * Returns a command's entry in the reply to `COMMAND`: its name, arity, flags and key positions.
 */
function describe(name: string): Reply {
  const command = commands.get(name);
  if (command === undefined) return null;
  const keys = 'keys' in command && command.keys !== NO_KEYS ? command.keys : [0, 0, 0];
  const flags = {
    read: ['readonly'],
    write: ['write'],
    database: [],
    connection: ['fast'],
    family: [],
  };
  const none = new ReplySet([]);
  const shown = new ReplySet(flags[command.kind]);
  return [Buffer.from(name), command.arity, shown, ...keys, none, none, none, none];
}

const names = () => [...commands.keys()];

function about(arity: number, run: (names: readonly string[]) => Reply): ConnectionCommand {
  return onConnection(arity, ([, , ...rest]) =>
    run(rest.map((name) => name.toString('latin1').toLowerCase())),
  );
}

const all = about(1, () => names().map(describe));

const parts = subcommands('command', {
  info: about(-2, (wanted) => (wanted.length === 0 ? names() : wanted).map(describe)),
  count: about(2, () => names().length),
  list: about(-2, () => names().map((name) => Buffer.from(name))),
  // `COMMAND DOCS` is empty, because the Redis documentation applies.
  docs: about(-2, () => new ReplyMap([])),
});

const command: CommandFamily = {
  ...parts,
  arity: -1,
  find: (request) => (request.length === 1 ? all : parts.find(request)),
};

const tables: readonly CommandTable[] = [
  scriptCommands(findCommand),
  connectionCommands,
  { command, info },
  stringCommands,
  bitCommands,
  pubSubCommands,
  hashCommands,
  sortedSetCommands,
  keyCommands,
  databaseCommands,
];

const commands: ReadonlyMap<string, Command | CommandFamily> = new Map(
  tables.flatMap(Object.entries<Command | CommandFamily>),
);

/**
 * Looks up a command by name and checks its arity.
 * @throws {ReplyError}
 */
export function findCommand(name: string, request: Request): Command {
  const command = commands.get(name);
  if (command === undefined) throw unknownCommand(request);
  checkArity(name, command, request);
  return command.kind === 'family' ? command.find(request) : command;
}

/** Empties the script cache, as `SCRIPT FLUSH` does. */
export function forgetScripts(): void {
  const request = ['script', 'flush'].map((word) => Buffer.from(word));
  (findCommand('script', request) as ConnectionCommand).run(request, undefined as never);
}

function unknownCommand([name, ...args]: Request): ReplyError {
  const shown = args.slice(0, 8).map((argument) => `'${argument.toString().slice(0, 32)}' `);
  return new ReplyError(
    `ERR unknown command '${name!.toString().slice(0, 128)}', with args beginning with: ${shown.join('')}`,
  );
}
