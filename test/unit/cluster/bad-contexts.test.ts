/** Tests invalid context tokens and sessions. See `test/helpers/cluster/bad-input.ts`. */
import test from 'ava';
import { Session } from '../../../lib/client/session.ts';
import { bucketPrefix, nodeAddress, recordKey } from '../../../lib/core/base/address.ts';
import { createHashSeed, hashKey } from '../../../lib/core/base/hash.ts';
import { decodeContextToken, encodeContextToken } from '../../../lib/core/clock/context-token.ts';
import {
  createActorId,
  nodeOfActor,
  VECTOR_COUNT_MAX,
  type VersionVector,
} from '../../../lib/core/clock/version-vector.ts';
import type { Cluster, ErrorCode } from '../../../lib/index.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import {
  checkRows,
  createWorld,
  openSmallCluster,
  type Row,
  refused,
  SECRET,
  SIBLING_COUNT_MAX,
  type World,
  wrong,
} from '../../helpers/cluster/bad-input.ts';

let cluster: Cluster;

test.before(async () => {
  cluster = await openSmallCluster();
});

test.after.always(() => cluster.close());

function badContext(
  title: string,
  code: ErrorCode,
  message: RegExp,
  change: (context: string, world: World) => unknown,
): Row[] {
  const act = (send: (world: World, options: { context: string }) => unknown) => {
    return async (world: World) => {
      const { context } = await world.text.get(world.key);
      return send(world, { context: wrong(await change(context, world)) });
    };
  };
  return [
    {
      title: `put rejects a context that is ${title}`,
      code,
      message,
      act: act(({ text, key }, options) => text.put(key, SECRET, options)),
    },
    {
      title: `delete rejects a context that is ${title}`,
      code,
      message,
      act: act(({ text, key }, options) => text.delete(key, options)),
    },
  ];
}

/**
 * The same token with other counters and a valid checksum. Its coordinator is the node whose
 * counters they are.
 */
function forge(token: string, { cluster, key }: World, counter: (known: number) => number): string {
  const record = recordKey(bucketPrefix('b'), key);
  const keyHash = hashKey(record, createHashSeed(cluster.config.seed));
  const { vector } = decodeContextToken(token, keyHash, 16_384);
  const forged: VersionVector = vector.map((entry) => ({
    ...entry,
    counter: counter(entry.counter),
  }));
  const coordinator = nodeOfActor(forged[0]!.actor);
  return encodeContextToken({ vector: forged, preferred: wrong(coordinator), keyHash });
}

/** A token of writes by actors that never existed. */
function forgeActors({ cluster, key }: World): string {
  const keyHash = hashKey(recordKey(bucketPrefix('b'), key), createHashSeed(cluster.config.seed));
  const vector: VersionVector = Array.from({ length: VECTOR_COUNT_MAX }, (_, index) => ({
    actor: createActorId(9, index),
    counter: 1,
  }));
  return encodeContextToken({ vector, preferred: nodeAddress(0), keyHash });
}

async function contextElsewhere(key: string): Promise<string> {
  const other = SimulatedCluster.open({ seed: 99, nodes: 3 });
  return (await other.settle(other.bucket('b').get(key))).context;
}

const invalidContext = 'RINGLET_CONTEXT_INVALID';

checkRows(
  () => cluster,
  [
    ...badContext('null', invalidContext, /expected a string/, () => null),
    ...badContext('a number', invalidContext, /got number, expected a string/, () => 5),
    ...badContext('an object', invalidContext, /got object, expected a string/, () => ({
      context: SECRET,
    })),
    ...badContext('empty', invalidContext, /unexpected end of data/, () => ''),
    ...badContext('not base64url', invalidContext, /not base64url/, () => `${SECRET}!`),
    ...badContext('truncated by one character', invalidContext, /./, (context) =>
      context.slice(0, -1),
    ),
    ...badContext('truncated to eight characters', invalidContext, /./, (context) =>
      context.slice(0, 8),
    ),
    ...badContext(
      'followed by extra characters',
      invalidContext,
      /./,
      (context) => `${context}AAAA`,
    ),
    ...badContext('corrupted', invalidContext, /checksum/, (context) =>
      context.replace(/.{4}$/, (end) => (end === 'AAAA' ? 'BAAA' : 'AAAA')),
    ),
    ...badContext(
      'from another key',
      'RINGLET_CONTEXT_MISMATCH',
      /another key, bucket or cluster/,
      async (_, { text }) => (await text.get('another')).context,
    ),
    ...badContext(
      'from another bucket',
      'RINGLET_CONTEXT_MISMATCH',
      /another key, bucket or cluster/,
      async (_, { cluster, key }) => (await cluster.bucket('c').get(key)).context,
    ),
    ...badContext(
      'from another cluster',
      'RINGLET_CONTEXT_MISMATCH',
      /another key, bucket or cluster/,
      (_, { key }) => contextElsewhere(key),
    ),
    ...badContext(
      'over 16 KiB',
      'RINGLET_CONTEXT_TOO_LARGE',
      /16385 bytes long, but .* is 16384/,
      (context) => context.padEnd(16_385, 'A'),
    ),
    ...badContext(
      'forged to be one write ahead of its node',
      'RINGLET_CONTEXT_UNKNOWN_DOT',
      /an earlier write that the coordinator node has no record of/,
      (context, world) => forge(context, world, (known) => known + 1),
    ),
    ...badContext(
      'forged with a huge counter',
      'RINGLET_CONTEXT_UNKNOWN_DOT',
      /an earlier write that the coordinator node has no record of/,
      (context, world) => forge(context, world, () => Number.MAX_SAFE_INTEGER),
    ),
    ...badContext(
      'forged with the maximum number of nonexistent actors',
      'RINGLET_CONTEXT_UNKNOWN_DOT',
      /an earlier write that the coordinator node has no record of/,
      (_, world) => forgeActors(world),
    ),
  ],
);

test.serial(
  'RINGLET_TOO_MANY_SIBLINGS: a blind write is rejected at the sibling limit',
  async (t) => {
    const { text } = createWorld(cluster, '');
    const values = Array.from({ length: SIBLING_COUNT_MAX }, (_, index) => `${SECRET} ${index}`);
    for (const value of values) await text.put('crowd', value);
    const before = await text.get('crowd');
    t.deepEqual([...before.siblings].sort(), values);
    await refused(t, {
      code: 'RINGLET_TOO_MANY_SIBLINGS',
      message: /maximum number of siblings/,
      act: () => text.put('crowd', SECRET),
    });
    await refused(t, {
      code: 'RINGLET_CONFLICT',
      message: /4 siblings/,
      act: () => before.value,
    });
    const after = await text.get('crowd', { fanout: 'all' });
    t.deepEqual(after.siblings, before.siblings);
    await text.put('crowd', 'one', { context: after.context });
    t.is((await text.get('crowd')).value, 'one');
  },
);

/** The token of a session of one key. */
async function sessionToken({ cluster, text, key }: World): Promise<string> {
  const session = cluster.session();
  await text.get(key, { session });
  return session.token;
}

function badToken(title: string, message: RegExp, spoil: (token: string) => unknown): Row {
  return {
    title: `cluster.session rejects a token that is ${title}`,
    code: 'RINGLET_SESSION_INVALID',
    message,
    act: async (world) => world.cluster.session(wrong(spoil(await sessionToken(world)))),
  };
}

checkRows(
  () => cluster,
  [
    badToken('a number', /token: got number, expected a string/, () => 5),
    badToken('null', /token: got object, expected a string/, () => null),
    badToken('empty', /corrupt \(unexpected end of data\)/, () => ''),
    badToken('not base64url', /not base64url/, () => `${SECRET}!`),
    badToken('truncated', /corrupt|not base64url/, (token) => token.slice(0, -3)),
    badToken('corrupted', /corrupt \(wrong checksum\)/, (token) => {
      const middle = token.length >> 1;
      return `${token.slice(0, middle)}${token[middle] === 'A' ? 'B' : 'A'}${token.slice(middle + 1)}`;
    }),
    badToken('too long', /is 1000000 bytes long, but the limit is/, () => 'A'.repeat(1_000_000)),
    {
      title: 'a session token from another cluster is rejected',
      code: 'RINGLET_SESSION_INVALID',
      message: /another cluster/,
      act: async ({ cluster }) => {
        const other = SimulatedCluster.open({ seed: 5 }).world.ring;
        const { limits } = cluster.config;
        cluster.session(new Session({ ring: other, limits }).token);
      },
    },
    {
      title: 'a session object from another cluster is rejected',
      code: 'RINGLET_SESSION_INVALID',
      message: /another cluster/,
      act: ({ cluster, text, key }) => {
        const { ring } = SimulatedCluster.open({ seed: 5 }).world;
        return text.get(key, { session: new Session({ ring, limits: cluster.config.limits }) });
      },
    },
    {
      title: 'a session rejects keys beyond its limit',
      code: 'RINGLET_SESSION_FULL',
      message: /already tracks 2 keys, and .* is 2/,
      act: async ({ cluster, text, key }) => {
        const session = cluster.session();
        await text.put(`${key} 1`, 'x', { session });
        await text.put(`${key} 2`, 'x', { session });
        await text.get(key, { session });
      },
    },
    {
      title: 'a session rejects a write to a key with unread siblings',
      code: 'RINGLET_CONFLICT',
      message: /Read the key with this session/,
      act: async ({ cluster, text, key }) => {
        const session = cluster.session();
        await text.put(`${key} blind`, 'x');
        await text.put(`${key} blind`, 'y', { session });
        await text.put(`${key} blind`, 'z', { session });
      },
    },
  ],
);
