/** The definition of a command, and the ways to read its arguments. */

import type { Items } from '../items.ts';
import { DATABASE_COUNT, keyName } from '../key-names.ts';
import type { Keyspace } from '../keyspace.ts';
import type { PubSub, Subscriber } from '../pub-sub.ts';
import { type Reply, ReplyError } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import type { Cursors } from '../scan-cursors.ts';
import type { ExpiryMs, StoredValue } from '../stored-value.ts';
import type { Caller } from '../task.ts';
import type { WatchedKeys } from '../watched-keys.ts';

interface CommandBase {
  /** Words of a request, the name included; negative if there may be more. */
  readonly arity: number;
}

/** A command on keys that it names. */
export interface KeyCommand extends CommandBase {
  readonly kind: 'read' | 'write';
  /** Where its keys are: the first, the last (negative: from the end), and how far each is from the next. */
  readonly keys: readonly [first: number, last: number, distance: number];
  /** May be called again with other items. @throws {ReplyError} and then it has changed nothing */
  readonly run: (request: Request, items: Items) => Reply;
  /**
   * The command treats each key for itself, and this makes one reply of theirs. Outside of `MULTI`
   * it is no single step.
   */
  readonly merge?: (replies: readonly Reply[]) => Reply;
  /**
   * The value that a request writes whatever its key holds; `null` if {@link run} has to look at the old
   * one. If nobody else writes the key, the value is stored without a call of `run`, and the reply is `OK`.
   * Otherwise, and within `MULTI`, `run` is called. It must do the same and reply `OK` too.
   */
  readonly overwrite?: (request: Request, nowMs: number) => StoredValue | null;
  /** The command concerns more than its keys: those of other databases, or who listens to a channel. */
  readonly reachesBeyondKeys?: true;
}

/** A command on all keys. */
export interface DatabaseCommand extends CommandBase {
  readonly kind: 'database';
  /** If it fails, some keys may have changed. */
  readonly isWrite: boolean;
  readonly run: (request: Request, context: DatabaseContext) => Promise<Reply> | Reply;
}

export interface DatabaseContext {
  readonly keyspace: Keyspace;
  readonly cursors: Cursors;
  readonly client: ClientState;
  /** The database that the client had chosen when it sent the command. */
  readonly database: number;
  readonly caller: Caller;
}

/** A command about the connection or the server. */
export interface ConnectionCommand extends CommandBase {
  readonly kind: 'connection';
  readonly run: (request: Request, client: ClientState) => Reply;
}

export type Command = KeyCommand | DatabaseCommand | ConnectionCommand;

/** The `keys` of a command that has none. */
export const NO_KEYS = [1, 0, 1] as const;

type KeyCommandOptions = Partial<Omit<KeyCommand, 'kind' | 'arity' | 'run'>>;

/** A command that only reads. Without `keys` it has one, its first argument. */
export function reading(
  arity: number,
  run: KeyCommand['run'],
  options?: KeyCommandOptions,
): KeyCommand {
  return { kind: 'read', arity, keys: [1, 1, 1], run, ...options };
}

/** A command that may change its keys. Without `keys` it has one, its first argument. */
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

/** A command whose other words decide what it is, such as `CLIENT LIST`. */
export interface CommandFamily extends CommandBase {
  readonly kind: 'family';
  /** @throws {ReplyError} if there is no such command */
  readonly find: (request: Request) => Command;
}

export type CommandTable<T extends Command | CommandFamily = Command | CommandFamily> = Readonly<
  Record<string, T>
>;

/** What a server has counted since it began, under the names that `INFO` has for it. */
export interface Totals {
  total_connections_received: number;
  total_commands_processed: number;
}

/** The state of a connection that commands read and change. */
export interface ClientState {
  readonly id: number;
  /** Such as `127.0.0.1:50000`. */
  readonly address: string;
  /** The server's address, as the client reaches it. */
  readonly localAddress: string;
  readonly beganMs: number;
  /** All clients of the server. */
  readonly all: Iterable<ClientState>;
  readonly totals: Totals;
  database: number;
  version: 2 | 3;
  name: Buffer;
  /** The last request, and when it came. */
  lastCommand: string;
  lastMs: number;
  /** Commands since `MULTI`; -1 outside of it. */
  queuedCount: number;
  /** No further request is read. */
  isClosing: boolean;
  /** The names of the keys of the last write. */
  writtenKeys: readonly string[];
  /** Another one after `UNWATCH`, `EXEC` and `DISCARD`. */
  watched: WatchedKeys;
  readonly pubSub: PubSub;
  readonly subscriber: Subscriber;
}

/** The name of the command, as tables and errors have it. */
export function nameOf([name]: Request): string {
  return name!.toString('latin1', 0, 64).toLowerCase();
}

/** The names of the keys in a request. @throws {ReplyError} if the cluster cannot have such a key */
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
 * Splits a request that treats each key for itself into requests of this many keys.
 *
 * @returns `null` if it is not complete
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

/** The reply to `TYPE`. */
export function typeOf({ isHash, isSorted }: StoredValue): 'string' | 'hash' | 'zset' {
  return isHash ? 'hash' : isSorted ? 'zset' : 'string';
}

export function syntaxError(): ReplyError {
  return new ReplyError('ERR syntax error');
}

export function wrongArity(name: string): ReplyError {
  return new ReplyError(`ERR wrong number of arguments for '${name}' command`);
}

/** Commands by their second word; `HELP` lists them. @param name Of all of them. */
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

/** An argument as a word of a command, such as an option: in capitals. */
export function wordOf(argument: Buffer): string {
  return argument.toString('latin1', 0, 64).toUpperCase();
}

/** Reads the number of a database. @throws {ReplyError} */
export function readDatabase(argument: Buffer): number {
  const database = readInteger(argument);
  if (database >= 0n && database < DATABASE_COUNT) return Number(database);
  throw new ReplyError('ERR DB index is out of range');
}

const INTEGER_MIN = -(2n ** 63n);
const INTEGER_MAX = 2n ** 63n - 1n;

export function isInteger(value: bigint): boolean {
  return INTEGER_MIN <= value && value <= INTEGER_MAX;
}

/** Reads a number of 64 bits in the only spelling that Redis accepts. @throws {ReplyError} */
export function readInteger(argument: Uint8Array): bigint {
  const text = argument.length > 20 ? '' : Buffer.from(argument).toString('latin1');
  const value = /^(?:0|-?[1-9]\d*)$/.test(text) ? BigInt(text) : INTEGER_MAX + 1n;
  if (isInteger(value)) return value;
  throw new ReplyError('ERR value is not an integer or out of range');
}

/** Longest string that a command may make. The limit of the cluster is usually lower. */
const STRING_BYTES_MAX = 16 * 1024 * 1024;

/** A copy of a string, with zeros after it up to this length. @throws {ReplyError} if that is too long */
export function grown(present: Uint8Array, length: number): Buffer {
  if (length > STRING_BYTES_MAX) {
    throw new ReplyError('ERR string exceeds maximum allowed size (proto-max-bulk-len)');
  }
  const bytes = Buffer.alloc(Math.max(present.length, length));
  bytes.set(present);
  return bytes;
}

/** How a command says when a value ends: the unit, and whether it counts from now. */
export const timeUnits: Readonly<
  Record<string, { readonly ms: number; readonly isRelative: boolean }>
> = {
  EX: { ms: 1000, isRelative: true },
  PX: { ms: 1, isRelative: true },
  EXAT: { ms: 1000, isRelative: false },
  PXAT: { ms: 1, isRelative: false },
};

/** Reads when a value ends. @throws {ReplyError} */
export function readExpiry(
  argument: Buffer,
  unit: string,
  nowMs: number,
  command: string,
): ExpiryMs {
  const { ms, isRelative } = timeUnits[unit]!;
  const value = readInteger(argument) * BigInt(ms);
  const endMs = value + (isRelative ? BigInt(nowMs) : 0n);
  if (isInteger(value) && isInteger(endMs)) {
    return endMs > Number.MAX_SAFE_INTEGER ? endMs : Number(endMs);
  }
  throw invalidExpiry(command);
}

export function invalidExpiry(command: string): ReplyError {
  return new ReplyError(`ERR invalid expire time in '${command}' command`);
}
