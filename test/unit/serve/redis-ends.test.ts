/** Tests how Redis commands affect the expiry time of a key. */
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import type {
  ConnectionCommand,
  KeyCommand,
} from '../../../lib/emulators/redis/commands/command.ts';
import { findCommand } from '../../../lib/emulators/redis/commands/command-table.ts';
import { MissingItems, Snapshot } from '../../../lib/emulators/redis/items.ts';
import { PubSub } from '../../../lib/emulators/redis/pub-sub.ts';
import { type Reply, ReplyError, type ReplySet } from '../../../lib/emulators/redis/reply.ts';

const END_MS = 5000;

const requestOf = (text: string) => text.split(' ').map((word) => Buffer.from(word));

/** Runs commands on a new key `k`, and returns its expiry time in a database, or -1 for none. */
function endAfter(commands: readonly string[], database = 0): unknown {
  const settings = {
    nowMs: 1000,
    valueBytesMax: 1_000_000,
    ids: [],
    pubSub: new PubSub(),
  };
  const values = new Map<string, undefined>();
  const decide = () => {
    const snapshot = new Snapshot({ ...settings, random: new Prng(1) }, values);
    return snapshot.all(
      [...commands, 'pexpiretime k'].map((text, index) => () => {
        const request = requestOf(text);
        const command = findCommand(request[0]!.toString(), request) as KeyCommand;
        return command.run(request, snapshot.in(index === commands.length ? database : 0));
      }),
    );
  };
  let replies: readonly Reply[] | undefined;
  // Each round discovers more items to read, such as the parts of a large hash.
  for (let round = 0; round < 20 && replies === undefined; round++) {
    try {
      replies = decide();
    } catch (error) {
      if (!(error instanceof MissingItems)) throw error;
      for (const name of error.names) values.set(name, undefined);
    }
  }
  const problem = replies!.find((reply) => reply instanceof ReplyError);
  if (problem !== undefined) throw problem;
  return replies!.at(-1);
}

const string = 'set k 1';
const hash = 'hset k f 1 e 1';
const sortedSet = 'zadd k 1 a 2 b';
const fieldsOf = (count: number) => Array.from({ length: count }, (_, index) => `f${index}`);
const withFields = (count: number) => `hset k ${fieldsOf(count).join(' 1 ')} 1`;
const largeHash = withFields(130);
/** A key that is renamed or copied keeps its expiry time. */
const travels = [
  'rename k other, rename other k',
  'renamenx k other, renamenx other k',
  'copy k other, del k, copy other k',
  'copy k other, unlink k, rename other k',
];

const keeping: Readonly<Record<string, readonly string[]>> = {
  [string]: [
    'append k 0',
    'incr k',
    'decr k',
    'incrby k 5',
    'decrby k 5',
    'incrbyfloat k 0.5',
    'setrange k 1 x',
    'setbit k 7 0',
    'set k 2 keepttl',
    'setnx k 2',
    'getex k',
    'bitfield k set u8 0 1',
    'bitfield k incrby u8 0 1',
    'msetnx k 2',
    'set k 2 nx',
    'eval return(redis.call("incr",KEYS[1])) 1 k',
    ...travels,
  ],
  [hash]: [
    'hset k g 2',
    'hmset k g 2',
    'hsetnx k g 2',
    'hincrby k f 1',
    'hincrbyfloat k f 0.5',
    'hdel k nothing',
    'hdel k f',
    largeHash,
    ...travels,
  ],
  [largeHash]: [
    'hset k g 2',
    'hincrby k f1 1',
    withFields(600),
    `hdel k ${fieldsOf(129).join(' ')}`,
    ...travels,
  ],
  [sortedSet]: [
    'zadd k 3 c',
    'zadd k incr 3 a',
    'zincrby k 1 a',
    'zrem k a',
    'zremrangebyscore k 1 1',
    'zremrangebyrank k 0 0',
    'zpopmin k',
    'zpopmax k',
    ...travels,
  ],
};

const replacing: typeof keeping = {
  [string]: [
    'set k 2',
    'getset k 2',
    'mset k 2',
    'bitop not k k',
    'persist k',
    'getex k persist',
    'getdel k, incr k',
    'set other 1, rename other k',
    'set other 1, copy other k replace',
  ],
  [hash]: ['set k 2', 'persist k', 'hdel k f e, hset k f 1'],
  [largeHash]: ['set k 2', 'persist k'],
  [sortedSet]: ['set k 2', 'persist k', 'zrem k a b, zadd k 1 a'],
};

const ending: typeof keeping = {
  [string]: ['setex k 8 2', 'psetex k 8000 2', 'set k 2 ex 8', 'getex k ex 8', 'expire k 8'],
  [largeHash]: ['pexpire k 8000', 'expireat k 9', 'pexpireat k 9000'],
  [sortedSet]: ['expire k 8'],
};

for (const [what, table, endMs] of [
  ['modifies a value in place keeps the TTL', keeping, END_MS],
  ['replaces or persists a key clears the TTL', replacing, -1],
  ['sets an expiry time replaces the old TTL', ending, 9000],
] as const) {
  test(`Redis: a command that ${what}`, (t) => {
    for (const [creation, cases] of Object.entries(table)) {
      for (const commands of cases) {
        const found = endAfter([creation, `pexpireat k ${END_MS}`, ...commands.split(', ')]);
        t.is(found, endMs, `${creation.slice(0, 20)}, ${commands.slice(0, 60)}`);
      }
    }
  });
}

test('Redis: MOVE and COPY to another database keep the TTL', (t) => {
  const end = `pexpireat k ${END_MS}`;
  for (const command of ['move k 1', 'copy k k db 1']) {
    for (const creation of [string, largeHash, sortedSet]) {
      t.is(endAfter([creation, end, command], 1), END_MS, command);
    }
  }
});

test('Redis: the TTL tests cover every command that writes a key', (t) => {
  const cases = [keeping, replacing, ending].flatMap((table) => Object.values(table).flat());
  const tried = cases.flatMap((commands) => commands.split(', ')).map((text) => text.split(' ')[0]);
  const list = requestOf('command');
  const described = (findCommand('command', list) as ConnectionCommand).run(list, {} as never);
  const writing = (described as [Buffer, number, ReplySet][])
    .filter(([, , flags]) => flags.items.includes('write'))
    .map(([name]) => String(name));
  // Messages have no key, and `move` has a test of its own.
  t.deepEqual(
    writing.filter((name) => !tried.includes(name)),
    ['publish', 'spublish', 'move'],
  );
});
