/**
 * Tests invalid options of requests, buckets and repairs. See `test/helpers/cluster/bad-input.ts`.
 */
import test from 'ava';
import { type BucketOptions, Cluster, Counters, type ErrorCode, json } from '../../../lib/index.ts';
import {
  checkRows,
  createWorld,
  openSmallCluster,
  type Row,
  SECRET,
  wrong,
} from '../../helpers/cluster/bad-input.ts';

let cluster: Cluster;

test.before(async () => {
  cluster = await openSmallCluster();
});

test.after.always(() => cluster.close());

const revoked = Proxy.revocable({}, {});
revoked.revoke();

function badRequest(title: string, code: ErrorCode, message: RegExp, options: unknown): Row[] {
  return [
    {
      title: `get rejects ${title}`,
      code,
      message,
      act: ({ text, key }) => text.get(key, wrong(options)),
    },
    {
      title: `put rejects ${title}`,
      code,
      message,
      act: ({ text, key }) => text.put(key, SECRET, wrong(options)),
    },
    {
      title: `update rejects ${title}`,
      code,
      message,
      act: ({ text, key }) => text.update(key, () => SECRET, wrong(options)),
    },
    {
      title: `delete rejects ${title}`,
      code,
      message,
      act: ({ text, key }) => text.delete(key, wrong(options)),
    },
  ];
}

function badBucket(title: string, code: ErrorCode, message: RegExp, options: unknown): Row {
  return {
    title: `cluster.bucket rejects ${title}`,
    code,
    message,
    act: ({ cluster }) => cluster.bucket('b', wrong<BucketOptions<string>>(options)),
  };
}

const notCopies: readonly [shown: string, value: unknown][] = [
  ['0', 0],
  ['-1', -1],
  ['2.5', 2.5],
  ['NaN', Number.NaN],
  ['Infinity', Number.POSITIVE_INFINITY],
  ['2147483649', 2 ** 31 + 1],
  ['17', 17],
  ['"3"', '3'],
  ['null', null],
  ['3n', 3n],
  ['a symbol', Symbol('3')],
  ['an object', { valueOf: () => 3 }],
];

const throwing = {
  get timeoutMs() {
    throw new Error('got you');
  },
};
const trap = new Proxy(
  {},
  {
    ownKeys() {
      throw new Error('trapped');
    },
  },
);

checkRows(
  () => cluster,
  [
    ...notCopies.flatMap(([shown, value]) =>
      (['n', 'r', 'w', 'pr', 'pw'] as const).flatMap((name): Row[] => {
        const least = name.startsWith('p') ? 0 : 1;
        if (value === least) return [];
        const code = 'RINGLET_OPTION_N';
        const range = `from ${least} to 16`;
        const message = new RegExp(`${name}: got ${shown}, expected an integer ${range}`);
        const options = { [name]: value };
        const title = `${name} set to ${shown} (${typeof value})`;
        const ofRequest = name === 'n' ? [] : badRequest(title, code, message, options).slice(0, 2);
        return [...ofRequest, badBucket(title, code, message, { replication: options })];
      }),
    ),
    ...badRequest('a per-request N', 'RINGLET_OPTION_UNKNOWN', /Unknown .* option "n"/, { n: 1 }),
    ...badRequest('R greater than N', 'RINGLET_QUORUM_IMPOSSIBLE', /r=4 is greater than .* n=3/, {
      r: 4,
    }),
    ...badRequest('W greater than N', 'RINGLET_QUORUM_IMPOSSIBLE', /w=4 is greater than .* n=3/, {
      w: 4,
    }),
    ...badRequest('PR greater than R', 'RINGLET_QUORUM_IMPOSSIBLE', /pr=3 is greater than .* r=2/, {
      pr: 3,
    }),
    ...badRequest('PW greater than W', 'RINGLET_QUORUM_IMPOSSIBLE', /pw=2 is greater than .* w=1/, {
      w: 1,
      pw: 2,
    }),
    ...badRequest('a non-boolean strict option', 'RINGLET_OPTION_INVALID', /strict: got "half"/, {
      strict: 'half',
    }),
    ...([0, -1, Infinity, Number.NaN, 3_600_001, '5', null] as const).flatMap((timeoutMs) =>
      badRequest(
        `a timeoutMs of ${timeoutMs} (${typeof timeoutMs})`,
        'RINGLET_OPTION_DEADLINE',
        new RegExp(
          `timeoutMs: got ${JSON.stringify(timeoutMs)?.startsWith('"') ? '"5"' : timeoutMs},`,
        ),
        { timeoutMs },
      ),
    ),
    ...badRequest('a string as the signal', 'RINGLET_OPTION_INVALID', /signal: got "x"/, {
      signal: 'x',
    }),
    ...badRequest('a null signal', 'RINGLET_OPTION_INVALID', /signal: got null/, { signal: null }),
    ...badRequest(
      'an object that imitates an AbortSignal',
      'RINGLET_OPTION_INVALID',
      /signal: got an object/,
      {
        signal: { aborted: false, addEventListener: () => SECRET },
      },
    ),
    ...badRequest('a misspelled option', 'RINGLET_OPTION_UNKNOWN', /Did you mean `timeoutMs`/, {
      timeoutMS: 5,
    }),
    ...badRequest('an unknown option', 'RINGLET_OPTION_UNKNOWN', /"consistency"/, {
      consistency: 'all',
    }),
    ...badRequest('a very long option name', 'RINGLET_OPTION_UNKNOWN', /"x{60}…"/, {
      ['x'.repeat(1_000_000)]: 1,
    }),
    ...badRequest(
      'an option name with control characters',
      'RINGLET_OPTION_UNKNOWN',
      /"a\\u001b\\nb"/,
      {
        'a\x1b\nb': 1,
      },
    ),
    ...badRequest(
      'an option named __proto__',
      'RINGLET_OPTION_UNKNOWN',
      /"__proto__"/,
      JSON.parse('{"__proto__": {"n": 1}}'),
    ),
    ...badRequest(
      'null as its options',
      'RINGLET_OPTION_INVALID',
      /options: got null, expected a plain/,
      null,
    ),
    ...badRequest('a string as its options', 'RINGLET_OPTION_INVALID', /options: got "x"/, 'x'),
    ...badRequest(
      'an array as its options',
      'RINGLET_OPTION_INVALID',
      /options: got an array/,
      [1],
    ),
    ...badRequest(
      'a function as its options',
      'RINGLET_OPTION_INVALID',
      /options: got a function/,
      () => SECRET,
    ),
    ...badRequest(
      'a Map as its options',
      'RINGLET_OPTION_INVALID',
      /options: got an object \("Map"\)/,
      new Map(),
    ),
    ...badRequest(
      'options with a throwing getter',
      'RINGLET_OPTION_INVALID',
      /a getter threw: got you/,
      throwing,
    ),
    ...badRequest(
      'a throwing proxy as its options',
      'RINGLET_OPTION_INVALID',
      /a getter threw: trapped/,
      trap,
    ),
    ...badRequest(
      'a revoked proxy as its options',
      'RINGLET_OPTION_INVALID',
      /plain object/,
      revoked.proxy,
    ),
    {
      title: 'get rejects an unknown fanout',
      code: 'RINGLET_OPTION_INVALID',
      message: /fanout: got "some", expected 'quorum' or 'all'/,
      act: ({ text, key }) => text.get(key, { fanout: wrong('some') }),
    },
    {
      title: 'update rejects a fractional retry count',
      code: 'RINGLET_OPTION_INVALID',
      message: /retries: got 0.5, expected an integer from 0 to 1000/,
      act: ({ text, key }) => text.update(key, () => SECRET, { retries: 0.5 }),
    },
    {
      title: 'update rejects a non-boolean idempotent option',
      code: 'RINGLET_OPTION_INVALID',
      message: /idempotent: got "perhaps", expected true or false/,
      act: ({ text, key }) => text.update(key, () => SECRET, { idempotent: wrong('perhaps') }),
    },
    {
      title: 'put rejects context and ifContext together',
      code: 'RINGLET_OPTION_INVALID',
      message: /`context` and `ifContext` cannot be used together/,
      act: async ({ text, key }) => {
        const { context } = await text.get(key);
        return text.put(key, SECRET, { context, ifContext: context });
      },
    },
    {
      title: 'put rejects an ifContext from another key',
      code: 'RINGLET_CONTEXT_MISMATCH',
      message: /another key/,
      act: async ({ text, key }) =>
        text.put(key, SECRET, { ifContext: (await text.get('another')).context }),
    },
    {
      title: 'getMany rejects a single key instead of an array',
      code: 'RINGLET_OPTION_INVALID',
      message: /keys: got ".*", expected an array/,
      act: ({ text }) => text.getMany(wrong('k')),
    },
    {
      title: 'getMany rejects an undefined key',
      code: 'RINGLET_KEY_TYPE',
      message: /^keys\[1\]: Invalid key: got undefined/,
      act: ({ text, key }) => text.getMany([key, ...new Array(1)]),
    },
    {
      title: 'batch rejects a Map instead of an array',
      code: 'RINGLET_OPTION_INVALID',
      message: /operations: got an object \("Map"\), expected an array/,
      act: ({ text }) => text.batch(wrong(new Map([[SECRET, SECRET]]))),
    },
    {
      title: 'batch rejects more than 100,000 operations',
      code: 'RINGLET_OPTION_INVALID',
      message: /operations: got 100001, but one call accepts at most 100000/,
      act: ({ text }) => text.batch(new Array(100_001)),
    },
    {
      title: 'batch rejects a batch-wide context',
      code: 'RINGLET_OPTION_UNKNOWN',
      message: /Unknown batch option "context"/,
      act: ({ text }) => text.batch([], wrong({ context: '' })),
    },
    ...[0.5, Number.NaN, Number.POSITIVE_INFINITY, 2 ** 53].map(
      (amount): Row => ({
        title: `a counter rejects an increment of ${amount}`,
        code: 'RINGLET_OPTION_INVALID',
        message: new RegExp(`amount: got ${amount}, expected an integer`),
        act: ({ cluster }) => new Counters(cluster, 'counters').add('k', amount),
      }),
    ),
    {
      title: 'a counter rejects an increment that would overflow',
      code: 'RINGLET_OPTION_INVALID',
      message: /add\(\): the counter would exceed/,
      act: async ({ cluster }) => {
        const counters = new Counters(cluster, 'counters');
        await counters.add('far', Number.MAX_SAFE_INTEGER);
        return counters.add('far');
      },
    },
    ...[5, { a: 1 }, { a: [1] }, [[1, 0]]].flatMap((value, index) =>
      (['get', 'add'] as const).map(
        (name): Row => ({
          title: `Counters.${name} rejects a stored value that is not a counter (case ${index})`,
          code: 'RINGLET_VALUE_UNREADABLE',
          message: /codec "counter" cannot decode .* in bucket "counters"/,
          act: async ({ cluster, key }) => {
            await cluster.bucket('counters', { codec: json<unknown>() }).put(key, value);
            return new Counters(cluster, 'counters')[name](key);
          },
        }),
      ),
    ),
    {
      title: 'update rejects the context option',
      code: 'RINGLET_OPTION_UNKNOWN',
      message: /Unknown update option "context"/,
      act: ({ text, key }) => text.update(key, () => SECRET, wrong({ context: '' })),
    },
    badBucket('R greater than N', 'RINGLET_QUORUM_IMPOSSIBLE', /r=4 is greater than .* n=3/, {
      replication: { r: 4 },
    }),
    badBucket('PW greater than W', 'RINGLET_QUORUM_IMPOSSIBLE', /pw=3 is greater than .* w=2/, {
      replication: { pw: 3 },
    }),
    badBucket('null for strict', 'RINGLET_OPTION_INVALID', /strict: got null/, {
      replication: { strict: null },
    }),
    badBucket(
      'a number as the replication option',
      'RINGLET_OPTION_INVALID',
      /replication options: got 3/,
      {
        replication: 3,
      },
    ),
    {
      title: 'calling the Cluster constructor instead of Cluster.open is rejected',
      code: 'RINGLET_OPTION_INVALID',
      message: /`await Cluster\.open\(options\)`/,
      act: () => Reflect.construct(Cluster, [{ nodes: 3 }]),
    },
    badBucket(
      'an unknown option and lists the valid ones',
      'RINGLET_OPTION_UNKNOWN',
      /"merge"\. Valid names are: codec, rep/,
      {
        merge: () => SECRET,
      },
    ),
    badBucket('a misspelled option', 'RINGLET_OPTION_UNKNOWN', /Did you mean `resolve`/, {
      reslove: () => 1,
    }),
    badBucket('null as its options', 'RINGLET_OPTION_INVALID', /bucket options: got null/, null),
    badBucket('an uncalled codec factory', 'RINGLET_OPTION_INVALID', /codec: got a function/, {
      codec: json,
    }),
    badBucket('a string as the codec', 'RINGLET_OPTION_INVALID', /codec: got "json"/, {
      codec: 'json',
    }),
    badBucket('a null codec', 'RINGLET_OPTION_INVALID', /codec: got null/, { codec: null }),
    badBucket(
      'a resolver that is not a function',
      'RINGLET_OPTION_INVALID',
      /resolve: got "last"/,
      { resolve: 'last' },
    ),
    badBucket('a non-boolean lastWriterWins', 'RINGLET_OPTION_INVALID', /lastWriterWins: got 1/, {
      lastWriterWins: 1,
    }),
    ...[undefined, null, 5, '', '\ud800', {}, 'é'.repeat(33), 'x'.repeat(65)].map(
      (name, index): Row => ({
        title: `an invalid bucket name is rejected (case ${index})`,
        code: 'RINGLET_OPTION_INVALID',
        message: /bucket name: got .*, expected a string of 1 to 64 bytes/,
        act: ({ cluster }) => cluster.bucket(wrong(name)),
      }),
    ),
    ...[undefined, null, 0, '', 'A', 'd', 'aa', {}].map(
      (id, index): Row => ({
        title: `cluster.node rejects an unknown node ID (case ${index})`,
        code: 'RINGLET_NODE_UNKNOWN',
        message: /has no node/,
        act: ({ cluster }) => cluster.node(wrong(id)),
      }),
    ),
  ],
);

test.serial(
  'inherited options are ignored, so prototype pollution cannot affect a request',
  async (t) => {
    const { text } = createWorld(cluster, '');
    const options = Object.assign(Object.create({ n: 99, timeoutMs: -1, context: SECRET }), {
      w: 3,
    });
    await text.put('heir', 'x', options);
    t.is((await text.get('heir', Object.create({ fanout: SECRET }))).value, 'x');
  },
);

function badRepair(title: string, code: ErrorCode, message: RegExp, options: unknown): Row {
  return {
    title: `repair rejects ${title}`,
    code,
    message,
    act: ({ cluster }) => cluster.repair(wrong(options)),
  };
}

checkRows(
  () => cluster,
  [
    ...badRequest('a string as the session', 'RINGLET_OPTION_INVALID', /session: got "x"/, {
      session: 'x',
    }),
    ...badRequest('a null session', 'RINGLET_OPTION_INVALID', /session: got null/, {
      session: null,
    }),
    badRepair('a string as its options', 'RINGLET_OPTION_INVALID', /repair options: got "x"/, 'x'),
    badRepair('a misspelled option', 'RINGLET_OPTION_UNKNOWN', /Did you mean `partition`/, {
      partitions: 1,
    }),
    badRepair(
      'an out-of-range partition',
      'RINGLET_OPTION_INVALID',
      /partition: got 32, .* 0 to 31/,
      {
        partition: 32,
      },
    ),
    badRepair('a fractional partition number', 'RINGLET_OPTION_INVALID', /partition: got 0\.5/, {
      partition: 0.5,
    }),
    badRepair('an empty bucket name', 'RINGLET_OPTION_INVALID', /bucket name: got ""/, {
      bucket: '',
    }),
    badRepair('a timeout of 0', 'RINGLET_OPTION_DEADLINE', /timeoutMs: got 0/, { timeoutMs: 0 }),
    badRepair('a string as the signal', 'RINGLET_OPTION_INVALID', /signal: got "x"/, {
      signal: 'x',
    }),
    badRepair(
      'an onProgress that is not a function',
      'RINGLET_OPTION_INVALID',
      /onProgress: got 5/,
      { onProgress: 5 },
    ),
  ],
);
