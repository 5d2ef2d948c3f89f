/**
 * The Redis commands that concern the connection or the server. They reply synchronously, without
 * accessing the cluster.
 */

import { hostTime } from '../../../../workers/system/host-time.ts';
import { DATABASE_COUNT } from '../key-names.ts';
import { isSubscribed } from '../pub-sub.ts';
import { type Reply, ReplyError, ReplyMap, ReplyText } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import { WatchedKeys } from '../watched-keys.ts';
import { readDatabase, readInteger, wordOf } from './arguments.ts';
import {
  type ClientState,
  type CommandFamily,
  type CommandTable,
  type ConnectionCommand,
  onConnection,
  subcommands,
  syntaxError,
  wrongArity,
} from './command.ts';
import { matchesGlob } from './glob.ts';

/**
 * The Redis version that the server reports, from which clients infer its features. The commands
 * follow that version's documentation.
 */
export const REDIS_VERSION = '7.0.15';

/** The settings that `CONFIG GET` returns. They are read-only. */
const settings: Readonly<Record<string, string>> = {
  appendonly: 'no',
  databases: String(DATABASE_COUNT),
  maxmemory: '0',
  'maxmemory-policy': 'noeviction',
  save: '',
};

function runHello([, version, ...options]: Request, client: ClientState): Reply {
  const wanted = version === undefined ? String(client.version) : version.toString('latin1');
  if (!/^\d+$/.test(wanted)) {
    throw new ReplyError('ERR Protocol version is not an integer or out of range');
  }
  if (wanted !== '2' && wanted !== '3')
    throw new ReplyError('NOPROTO unsupported protocol version');
  let { name } = client;
  for (let index = 0; index < options.length; index++) {
    const word = wordOf(options[index]!);
    // Any user name and password are accepted.
    if (word === 'AUTH' && index + 2 < options.length) index += 2;
    else if (word === 'SETNAME' && index + 1 < options.length) name = checkName(options[++index]!);
    else throw new ReplyError(`ERR Syntax error in HELLO option '${options[index]!.toString()}'`);
  }
  client.name = name;
  client.version = wanted === '3' ? 3 : 2;
  return new ReplyMap([
    ['server', Buffer.from('redis')],
    ['version', Buffer.from(REDIS_VERSION)],
    ['proto', client.version],
    ['id', client.id],
    ['mode', Buffer.from('standalone')],
    ['role', Buffer.from('master')],
    ['modules', []],
  ]);
}

/** @throws {ReplyError} */
function checkName(name: Buffer): Buffer {
  if (/^[!-~]*$/.test(name.toString('latin1'))) return name;
  throw new ReplyError('ERR Client names cannot contain spaces, newlines or special characters.');
}

/** Formats a client's line in `CLIENT LIST`. */
function describe(client: ClientState): string {
  const nowMs = hostTime.wallMs;
  const secondsSince = (ms: number) => Math.max(0, Math.floor((nowMs - ms) / 1000));
  const fields = {
    id: client.id,
    addr: client.address,
    laddr: client.localAddress,
    name: client.name.toString('latin1'),
    age: secondsSince(client.beganMs),
    idle: secondsSince(client.lastMs),
    flags: client.queuedCount < 0 ? 'N' : 'x',
    db: client.database,
    multi: client.queuedCount,
    cmd: client.lastCommand,
    user: 'default',
    resp: client.version,
  };
  const texts = Object.entries(fields).map(([name, value]) => `${name}=${value}`);
  return `${texts.join(' ')}\n`;
}

const clientTypes = ['NORMAL', 'MASTER', 'REPLICA', 'SLAVE', 'PUBSUB'];

function runClientList([, , option, ...values]: Request, client: ClientState): Reply {
  let found = [...client.all];
  const word = option === undefined ? '' : wordOf(option);
  if (word === 'TYPE' && values.length === 1) {
    const type = wordOf(values[0]!);
    if (!clientTypes.includes(type)) {
      throw new ReplyError(`ERR Unknown client type '${values[0]!.toString().slice(0, 128)}'`);
    }
    if (type !== 'NORMAL') found = [];
  } else if (word === 'ID' && values.length > 0) {
    const ids = new Set(values.map((value) => Number(readInteger(value))));
    found = found.filter(({ id }) => ids.has(id));
  } else if (option !== undefined) throw syntaxError();
  return new ReplyText(found.map(describe).join(''));
}

const clientFamily = subcommands('client', {
  id: onConnection(2, (_, client) => client.id),
  getname: onConnection(2, (_, { name }) => (name.length === 0 ? null : name)),
  setname: onConnection(3, ([, , name], client) => {
    client.name = checkName(name!);
    return 'OK';
  }),
  setinfo: onConnection(4, () => 'OK'),
  list: onConnection(-2, runClientList),
  info: onConnection(2, (_, client) => new ReplyText(describe(client))),
});

function runConfigGet([, , ...patterns]: Request): Reply {
  const wanted = patterns.map((pattern) => pattern.toString('latin1').toLowerCase());
  const found = Object.entries(settings).filter(([name]) =>
    wanted.some((pattern) => matchesGlob(pattern, name)),
  );
  return new ReplyMap(found.map(([name, value]) => [name, Buffer.from(value)]));
}

/**
 * Implements `TIME`, which returns the Unix time in seconds and the microseconds within that
 * second.
 */
function runTime(): Reply {
  const nowMs = hostTime.wallMs;
  const parts = [Math.floor(nowMs / 1000), (nowMs % 1000) * 1000];
  return parts.map((part) => Buffer.from(String(part)));
}

export const connectionCommands: CommandTable<ConnectionCommand | CommandFamily> = {
  ping: onConnection(-1, ([, message, ...rest], client) => {
    if (rest.length > 0) throw wrongArity('ping');
    // `client` is undefined when a script calls `PING`.
    if (client?.version === 2 && isSubscribed(client.subscriber))
      return [Buffer.from('pong'), message ?? Buffer.alloc(0)];
    return message ?? 'PONG';
  }),
  echo: onConnection(2, ([, message]) => message!),
  hello: onConnection(-1, runHello),
  auth: onConnection(-2, ({ length }) => {
    if (length > 3) throw syntaxError();
    return 'OK';
  }),
  select: onConnection(2, ([, index], client) => {
    client.database = readDatabase(index!);
    return 'OK';
  }),
  unwatch: onConnection(1, (_, client) => {
    client.watched = new WatchedKeys();
    return 'OK';
  }),
  time: onConnection(1, runTime),
  client: clientFamily,
  config: subcommands('config', { get: onConnection(-3, runConfigGet) }),
  quit: onConnection(-1, (_, client) => {
    client.isClosing = true;
    return 'OK';
  }),
};
