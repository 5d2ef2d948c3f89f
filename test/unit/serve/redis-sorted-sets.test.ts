/** Tests the stored form of Redis sorted sets, and how many of their members a command decodes. */
import { mock } from 'node:test';
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { KeyCommand } from '../../../lib/emulators/redis/commands/command.ts';
import { findCommand } from '../../../lib/emulators/redis/commands/command-table.ts';
import { Snapshot } from '../../../lib/emulators/redis/items.ts';
import { keyName } from '../../../lib/emulators/redis/key-names.ts';
import { PubSub } from '../../../lib/emulators/redis/pub-sub.ts';
import {
  decodeFields,
  encodeFields,
  NO_EXPIRY,
} from '../../../lib/emulators/redis/stored-value.ts';

type Members = readonly (readonly [name: string, score: number])[];

const KEY = Buffer.from('k');

/** Encodes members in the given order, as releases up to 0.11.0 did. */
function encode(members: Members): Uint8Array {
  return encodeFields(
    members.map(([name, score]) => {
      const bytes = Buffer.alloc(8);
      bytes.writeDoubleBE(score);
      return [name, bytes];
    }),
  );
}

function decode(bytes: Uint8Array): Members {
  return [...decodeFields(bytes)].map(([name, score]) => [name, Buffer.from(score).readDoubleBE()]);
}

/** Runs a command on the key `k`, and returns its reply and the value that is stored afterward. */
function run(bytes: Uint8Array, text: string) {
  const settings = {
    nowMs: 0,
    valueBytesMax: 1e6,
    ids: [],
    pubSub: new PubSub(),
    random: new Prng(1),
  };
  const values = new Map([[keyName(0, KEY), { bytes, endMs: NO_EXPIRY, isSorted: true as const }]]);
  const items = new Snapshot(settings, values).in(0);
  const request = text.split(' ').map((word) => Buffer.from(word, 'latin1'));
  const reply = (findCommand(request[0]!.toString(), request) as KeyCommand).run(request, items);
  return { reply, stored: items.get(KEY)!.bytes };
}

const reads = [
  'zrange k 0 4 withscores',
  'zrevrange k 0 2',
  'zrangebyscore k 1 2 limit 1 2',
  'zcount k (1 2',
  'zrank k ab',
  'zmscore k a b none',
  'zcard k',
];
const writes = [
  'zadd k 1 aa 5 b',
  'zincrby k 1 a',
  'zrem k ab',
  'zpopmin k 2',
  'zremrangebyrank k 1 2',
];

test('a sorted set that an earlier release has stored in any order is read and changed correctly', (t) => {
  const members: Members = [
    ['z', -Infinity],
    ['a', 1],
    ['ab', 1],
    ['\xff', 1],
    ['b', 2],
  ];
  const sorted = encode(members);
  const orders = [members.toReversed()];
  // Each swap of two neighbors violates the order in a different way.
  for (let at = 1; at < members.length; at++)
    orders.push(members.with(at - 1, members[at]!).with(at, members[at - 1]!));
  for (const order of orders) {
    const names = members.map(([name]) => Buffer.from(name, 'latin1'));
    t.deepEqual(run(encode(order), 'zrange k 0 -1').reply, names);
    for (const text of reads)
      t.deepEqual(run(encode(order), text).reply, run(sorted, text).reply, text);
    for (const text of writes) t.deepEqual(run(encode(order), text), run(sorted, text), text);
  }
});

test('a changed sorted set is stored as fields in the order of their scores and names', (t) => {
  const { stored } = run(
    encode([
      ['c', 3],
      ['a', 1],
      ['b', 2],
    ]),
    'zadd k 3 bb 0 b 4 a 1 d',
  );
  t.deepEqual(decode(stored), [
    ['b', 0],
    ['d', 1],
    ['bb', 3],
    ['c', 3],
    ['a', 4],
  ]);
});

test('a command decodes few members of a large sorted set', (t) => {
  const members = Array.from(
    { length: 5000 },
    (_, at) => [`member ${1e4 + at}`, 2 + (at >> 4)] as const,
  );
  const bytes = encode([['a', 1], ['ab', 1], ['b', 2], ...members]);
  for (const text of [...reads, ...writes]) {
    const decoding = mock.method(Buffer.prototype, 'toString');
    try {
      run(bytes, text);
    } finally {
      decoding.mock.restore();
    }
    t.true(decoding.mock.callCount() < 100, `${text}: ${decoding.mock.callCount()} strings`);
  }
});
