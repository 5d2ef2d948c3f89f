/**
 * The types that define a Redis command, and the helpers that create commands and find their keys.
 */
import type { Items } from '../items.ts';
import { keyName } from '../key-names.ts';
import type { Keyspace } from '../keyspace.ts';
import type { PubSub, Subscriber } from '../pub-sub.ts';
import { type Reply, ReplyError } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import type { Cursors } from '../scan-cursors.ts';
import type { StoredValue } from '../stored-value.ts';
import type { Caller } from '../task.ts';
import type { WatchedKeys } from '../watched-keys.ts';
import { wordOf } from './arguments.ts';

interface CommandBase {
  /** The number of arguments, including the command name. A negative arity is a minimum. */
  readonly arity: number;
}

/** A command that accesses the keys named in its arguments. */
export interface KeyCommand extends CommandBase {
  readonly kind: 'read' | 'write';
  /**
   * The positions of the key arguments: the first, the last (negative counts from the end), and the
   * step between them.
   */
  readonly keys: readonly [first: number, last: number, distance: number];
  /**
   * Executes the command on a snapshot. It may be called again with a newer snapshot.
   * @throws {ReplyError} before it has changed anything
   */
  readonly run: (request: Request, items: Items) => Reply;
  /**
   * Combines the replies to the parts of a request, which lets a request that is too large for one
   * transaction run in parts. A read-only command that has it must not use expiry times or fields.
   */
  readonly merge?: (replies: readonly Reply[]) => Reply;
  /**
   * A fast path for blind writes, which do not depend on the old value. It returns the value to
   * store, or `null` if the request needs the old value.
   *
   * The fast path applies outside `MULTI`, when no other write to the key is in flight. The value
   * is then stored directly, and the reply is `OK`. In all other cases {@link run} is called, so
   * both must have the same effect and reply.
   */
  readonly overwrite?: (request: Request, nowMs: number) => StoredValue | null;
  /**
   * True if the command affects more than its key arguments, such as another database or a
   * channel's subscribers.
   */
  readonly reachesBeyondKeys?: true;
}

/** A command that may access the whole keyspace, and therefore runs alone on its connection. */
export interface DatabaseCommand extends CommandBase {
  readonly kind: 'database';
  /** True if the command modifies keys. If it fails, some keys may already have changed. */
  readonly isWrite: boolean;
  readonly run: (request: Request, context: DatabaseContext) => Promise<Reply> | Reply;
}

export interface DatabaseContext {
  readonly keyspace: Keyspace;
  readonly cursors: Cursors;
  readonly client: ClientState;
  /** The database that was selected when the client sent the command. */
  readonly database: number;
  readonly caller: Caller;
}

/** A command that concerns only the connection or the server, and replies synchronously. */
export interface ConnectionCommand extends CommandBase {
  readonly kind: 'connection';
  readonly run: (request: Request, client: ClientState) => Reply;
}

export type Command = KeyCommand | DatabaseCommand | ConnectionCommand;

/** The `keys` value of a command without key arguments. */
export const NO_KEYS = [1, 0, 1] as const;

type KeyCommandOptions = Partial<Omit<KeyCommand, 'kind' | 'arity' | 'run'>>;

/** Defines a read-only command. By default, its first argument is its only key. */
export function reading(
  arity: number,
  run: KeyCommand['run'],
  options?: KeyCommandOptions,
): KeyCommand {
  return { kind: 'read', arity, keys: [1, 1, 1], run, ...options };
}

/** Defines a command that may modify its keys. By default, its first argument is its only key. */
export function writing(
  arity: number,
  run: KeyCommand['run'],
  options?: KeyCommandOptions,
): KeyCommand {
  return { kind: 'write', arity, keys: [1, 1, 1], run, ...options };
}

export function onDatabase(
  arity: number,
  run: DatabaseCommand['run'],
  isWrite = false,
): DatabaseCommand {
  return { kind: 'database', isWrite, arity, run };
}

export function onConnection(arity: number, run: ConnectionCommand['run']): ConnectionCommand {
  return { kind: 'connection', arity, run };
}

/** A command whose arguments select the implementation, such as `CLIENT` with its subcommands. */
export interface CommandFamily extends CommandBase {
  readonly kind: 'family';
  /**
   * Returns the implementation for a request.
   * @throws {ReplyError} if the subcommand is unknown
   */
  readonly find: (request: Request) => Command;
}

export type CommandTable<T extends Command | CommandFamily = Command | CommandFamily> = Readonly<
  Record<string, T>
>;

/** The server's counters since startup, under their names in `INFO`. */
export interface Totals {
  total_connections_received: number;
  total_commands_processed: number;
}

/** The connection state that commands can read and modify. */
export interface ClientState {
  readonly id: number;
  /** The client's address, such as `127.0.0.1:50000`. */
  readonly address: string;
  /** The server address that the client connected to. */
  readonly localAddress: string;
  readonly beganMs: number;
  /** All clients that are connected to the server. */
  readonly all: Iterable<ClientState>;
  readonly totals: Totals;
  database: number;
  version: 2 | 3;
  name: Buffer;
  /** The name of the client's most recent command, which arrived at `lastMs`. */
  lastCommand: string;
  lastMs: number;
  /** The number of commands queued since `MULTI`, or -1 outside a transaction. */
  queuedCount: number;
  /** True if the connection is closing, so no further requests are read. */
  isClosing: boolean;
  /** The key names of the client's most recent write, for `WAIT`. */
  writtenKeys: readonly string[];
  /** The watched keys. `UNWATCH`, `EXEC` and `DISCARD` replace this object with an empty one. */
  watched: WatchedKeys;
  readonly pubSub: PubSub;
  readonly subscriber: Subscriber;
}

/**
 * Returns a request's command name in lowercase, as the command table and error messages use it.
 */
export function nameOf([name]: Request): string {
  return name!.toString('latin1', 0, 64).toLowerCase();
}

/**
 * Returns the internal names of a request's keys, each of which is the database number followed by
 * the key.
 * @throws {ReplyError} if a key exceeds the cluster's size limit
 */
export function namesOf(
  { keys: [first, last, distance] }: Pick<KeyCommand, 'keys'>,
  request: Request,
  database: number,
  { keyBytesMax }: Pick<Keyspace, 'keyBytesMax'>,
): string[] {
  const end = last < 0 ? request.length + last : last;
  const names: string[] = [];
  for (let index = first; index <= end; index += distance) {
    const key = request[index]!;
    if (key.length > keyBytesMax) {
      throw new ReplyError(
        `ERR key is too large: ${key.length} bytes, but the limit is ${keyBytesMax}`,
      );
    }
    names.push(keyName(database, key));
  }
  return names;
}

/**
 * Splits a request whose keys are independent into requests of at most `keyCount` keys.
 * @returns `null` if the last key is missing its value
 */
export function partsOf(command: KeyCommand, request: Request, keyCount: number): Request[] | null {
  const [first, , distance] = command.keys;
  if (command.merge === undefined) return [request];
  if ((request.length - first) % distance !== 0) return null;
  const parts: Request[] = [];
  for (let start = first; start < request.length; start += keyCount * distance) {
    parts.push([request[0]!, ...request.slice(start, start + keyCount * distance)]);
  }
  return parts;
}

/** Returns a value's type as `TYPE` reports it. */
export function typeOf({ isHash, isSorted }: StoredValue): 'string' | 'hash' | 'zset' {
  return isHash ? 'hash' : isSorted ? 'zset' : 'string';
}

export function syntaxError(): ReplyError {
  return new ReplyError('ERR syntax error');
}

export function wrongArity(name: string): ReplyError {
  return new ReplyError(`ERR wrong number of arguments for '${name}' command`);
}

/**
 * Defines a command with subcommands, which its first argument selects. A `HELP` subcommand is
 * added.
 * @param name The name of the parent command.
 */
export function subcommands(name: string, others: CommandTable<Command>): CommandFamily {
  const start = `${name.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`;
  const help = onConnection(2, () => [
    start,
    ...Object.keys(table).map((word) => word.toUpperCase()),
  ]);
  const table: CommandTable<Command> = { ...others, help };
  const find = (request: Request): Command => {
    const given = request[1]!;
    const word = wordOf(given).toLowerCase();
    if (!Object.hasOwn(table, word)) {
      const shown = given.toString().slice(0, 128);
      throw new ReplyError(`ERR unknown subcommand '${shown}'. Try ${name.toUpperCase()} HELP.`);
    }
    const command = table[word]!;
    checkArity(`${name}|${word}`, command, request);
    return command;
  };
  return { kind: 'family', arity: -2, find };
}

/** @throws {ReplyError} */
export function checkArity(name: string, { arity }: CommandBase, { length }: Request): void {
  if (arity < 0 ? length < -arity : length !== arity) throw wrongArity(name);
}

/**
 * The maximum size of a string that a command may create. The cluster's value limit is usually
 * lower.
 */
const STRING_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Returns a copy of a string, padded with zeros to at least this length.
 * @throws {ReplyError} if the length exceeds the limit
 */
export function grown(present: Uint8Array, length: number): Buffer {
  if (length > STRING_BYTES_MAX) {
    throw new ReplyError('ERR string exceeds maximum allowed size (proto-max-bulk-len)');
  }
  const bytes = Buffer.alloc(Math.max(present.length, length));
  bytes.set(present);
  return bytes;
}
