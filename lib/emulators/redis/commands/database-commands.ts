/**
 * The Redis commands on a whole database, such as `KEYS` and `FLUSHDB`, together with `WAIT` and
 * `WATCH`.
 */

import { hostTime } from '../../../../workers/system/host-time.ts';
import { type Reply, ReplyError } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import { readInteger, wordOf } from './arguments.ts';
import {
  type CommandTable,
  type DatabaseCommand,
  type DatabaseContext,
  namesOf,
  onDatabase,
  syntaxError,
} from './command.ts';
import { literalStart } from './glob.ts';
import { boundsOf, holdKey, matches, runScan } from './scan.ts';

/** The number of keys from which `RANDOMKEY` picks one. */
const RANDOM_KEY_COUNT = 1000;

/**
 * The maximum number of times that `WAIT` polls the replicas. Replicas that still lag after that
 * are unreachable.
 */
const WAIT_POLL_COUNT = 100;

async function runKeys([, argument]: Request, context: DatabaseContext): Promise<Reply> {
  const { keyspace, database, caller } = context;
  const pattern = argument!.toString('latin1');
  const found: Buffer[] = [];
  for await (const key of keyspace.keys(database, boundsOf(literalStart(pattern)), caller)) {
    if (!matches(pattern, key)) continue;
    holdKey(caller, key);
    found.push(key);
  }
  return found;
}

/** Implements `RANDOMKEY`. It picks from the first keys only, to avoid a full scan. */
async function runRandomkey(_: Request, context: DatabaseContext): Promise<Reply> {
  const { keyspace, database, caller } = context;
  const keys: Buffer[] = [];
  const options = { limit: RANDOM_KEY_COUNT };
  for await (const key of keyspace.keys(database, options, caller)) keys.push(key);
  return keys.length === 0 ? null : keyspace.random.pick(keys);
}

/**
 * Implements `WAIT`, which polls until enough additional replicas have the client's last write.
 * Each poll triggers read repair, so no delay is needed between polls.
 */
async function runWait([, wanted, timeout]: Request, context: DatabaseContext): Promise<Reply> {
  const { keyspace, client } = context;
  const [count, timeoutMs] = [readInteger(wanted!), readInteger(timeout!)];
  if (timeoutMs < 0n) throw new ReplyError('ERR timeout is negative');
  const { writtenKeys } = client;
  const endMs = timeoutMs === 0n ? Number.POSITIVE_INFINITY : hostTime.wallMs + Number(timeoutMs);
  for (let poll = 1; ; poll++) {
    const found = await keyspace.replicaCount(writtenKeys);
    if (found >= count || poll === WAIT_POLL_COUNT || hostTime.wallMs >= endMs) return found;
  }
}

async function runWatch(request: Request, context: DatabaseContext): Promise<Reply> {
  const { keyspace, client, database } = context;
  const names = namesOf({ keys: [1, -1, 1] }, request, database, keyspace);
  await client.watched.add(keyspace, names);
  return 'OK';
}

/** Defines `FLUSHDB` or `FLUSHALL`. */
function removal(isOfAll: boolean): DatabaseCommand {
  const run: DatabaseCommand['run'] = async ([, ...options], { keyspace, cursors, database }) => {
    const isKnown = options.length === 0 || /^(?:A?SYNC)$/.test(wordOf(options[0]!));
    if (!isKnown || options.length > 1) throw syntaxError();
    await keyspace.clear(isOfAll ? undefined : database);
    cursors.dropPages();
    return 'OK';
  };
  return onDatabase(-1, run, true);
}

export const databaseCommands: CommandTable<DatabaseCommand> = {
  scan: onDatabase(-2, runScan),
  dbsize: onDatabase(1, (_, { keyspace, database }) => keyspace.count(database)),
  keys: onDatabase(2, runKeys),
  randomkey: onDatabase(1, runRandomkey),
  wait: onDatabase(3, runWait),
  watch: onDatabase(-2, runWatch),
  flushall: removal(true),
  flushdb: removal(false),
  swapdb: onDatabase(3, async () => {
    throw new ReplyError(
      'ERR SWAPDB is not supported by Ringlet. Use MOVE or COPY for each key, or switch databases with SELECT',
    );
  }),
};
