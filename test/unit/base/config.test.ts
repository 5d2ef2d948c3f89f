/** Options of a cluster: defaults, ranges, relations between options, misspelled names. */
import test from 'ava';
import { readOptions, show } from '../../../lib/core/base/check.ts';
import { nearestName } from '../../../lib/core/base/suggestion.ts';
import { defaultBackground } from '../../../lib/core/config/background.ts';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import type { Durability } from '../../../lib/core/config/durability.ts';
import { checkTimeout } from '../../../lib/core/config/durations.ts';
import { defaultLimits, type Limits } from '../../../lib/core/config/limits.ts';
import { defaultMemoryPlan } from '../../../lib/core/config/memory-plan.ts';
import { resolveReplication } from '../../../lib/core/config/replication.ts';
import { resolveConfig } from '../../../lib/core/config/resolve-config.ts';
import { type ErrorCode, isRingletError } from '../../../lib/core/errors.ts';
import type {
  BackupOptions,
  BucketOptions,
  ExportOptions,
  ImportOptions,
  MapOptions,
  RepairOptions,
  TraceOptions,
  VerifyOptions,
} from '../../../lib/index.ts';
import { smallLimits } from '../../helpers/store/small-limits.ts';

const environment = { coreCount: 4, randomSeed: 12345 };

function resolve(options: unknown = {}) {
  return resolveConfig(options as ClusterOptions, environment);
}

test('every option has a default', (t) => {
  t.deepEqual(resolve(), {
    dataDir: null,
    nodes: ['a', 'b', 'c', 'd', 'e'].map((id) => ({ id, weight: 1, rack: null })),
    threads: 1,
    partitions: 32,
    replication: { n: 3, r: 2, w: 2, pr: 0, pw: 0, dw: 2, strict: false },
    zoneLatencyMs: 0,
    location: null,
    durability: 'full',
    requestTimeoutMs: 5000,
    controlTimeoutMs: 20_000,
    lockTimeoutMs: 0,
    warmUpMs: 1000,
    flushOnClose: true,
    allowReplicationChange: false,
    create: true,
    shared: false,
    host: true,
    seed: 12345,
    restartNodes: true,
    readCache: true,
    readRepairSample: 0.01,
    hedgeAfterMs: -1,
    steward: 'auto',
    background: defaultBackground,
    limits: defaultLimits,
    memory: defaultMemoryPlan,
  });
});

test('explicit options override the defaults, and undefined options do not', (t) => {
  const given = {
    dataDir: 'data',
    nodes: [{ id: 'x', weight: 2, rack: 'r1' }, { id: 'y' }],
    threads: 2,
    partitions: 8,
    replication: { n: 2, r: 1, w: 2, pr: 1, pw: 0, dw: 1, strict: true },
    durability: 'memory',
    requestTimeoutMs: 0.5,
    controlTimeoutMs: 3_600_000,
    lockTimeoutMs: 1000,
    warmUpMs: 0,
    flushOnClose: false,
    allowReplicationChange: true,
    create: false,
    shared: true,
    host: false,
    seed: Number.MAX_SAFE_INTEGER,
    restartNodes: false,
    readCache: false,
    zoneLatencyMs: 0,
    location: 'x',
    readRepairSample: 0,
    hedgeAfterMs: 10,
    steward: 'off',
  };
  const parts = { background: { probeMs: 5 }, limits: { keyBytesMax: 65_536 } };
  t.deepEqual(resolve({ ...given, ...parts }), {
    ...given,
    memory: defaultMemoryPlan,
    nodes: [
      { id: 'x', weight: 2, rack: 'r1' },
      { id: 'y', weight: 1, rack: null },
    ],
    background: { ...defaultBackground, probeMs: 5 },
    limits: { ...defaultLimits, keyBytesMax: 65_536 },
  });
  const names = [...Object.keys(given), ...Object.keys(parts)];
  const absent = Object.fromEntries(names.map((name) => [name, undefined]));
  t.deepEqual(resolve(absent), resolve());
  t.deepEqual(resolve({ limits: { keyBytesMax: undefined } }), resolve());
});

/** Each option may come from a variable that was not set, such as `process.env.DATA_DIR`. */
type TakesUndefined<Options> = { readonly [Name in keyof Options]-?: undefined } extends Options
  ? true
  : false;

test('the types allow undefined for all options', (t) => {
  const allowed: readonly [
    TakesUndefined<ClusterOptions>,
    TakesUndefined<NonNullable<ClusterOptions['replication']>>,
    TakesUndefined<NonNullable<ClusterOptions['limits']>>,
    TakesUndefined<NonNullable<ClusterOptions['background']>>,
    TakesUndefined<MapOptions<string>>,
    TakesUndefined<BucketOptions<string>>,
    TakesUndefined<BackupOptions>,
    TakesUndefined<ExportOptions>,
    TakesUndefined<ImportOptions>,
    TakesUndefined<RepairOptions>,
    TakesUndefined<TraceOptions>,
    TakesUndefined<VerifyOptions>,
  ] = [true, true, true, true, true, true, true, true, true, true, true, true];
  t.false((allowed as readonly boolean[]).includes(false));
});

const derived: readonly [title: string, options: ClusterOptions, expected: object][] = [
  ['there is one node', { nodes: 1 }, { threads: 1, replication: { n: 1, r: 1, w: 1 } }],
  ['there are two nodes', { nodes: 2 }, { threads: 1, replication: { n: 2, r: 2, w: 2 } }],
  ['only N is set', { replication: { n: 1 } }, { replication: { n: 1, r: 1, w: 1 } }],
  [
    'only N is set, above its default',
    { replication: { n: 5 } },
    { replication: { n: 5, r: 3, w: 3 } },
  ],
  ['only R is set', { replication: { r: 3 } }, { replication: { n: 3, r: 3, w: 2 } }],
  ['only PW is set', { replication: { pw: 2 } }, { replication: { w: 2, pr: 0, pw: 2 } }],
  ['only DW is set', { replication: { dw: 1 } }, { replication: { w: 2, dw: 1 } }],
  ['W is set above its default', { replication: { w: 3 } }, { replication: { w: 3, dw: 3 } }],
  ['only strict is set', { replication: { strict: true } }, { replication: { pr: 0, pw: 0 } }],
];

for (const [title, options, expected] of derived) {
  test(`the remaining replication settings are derived when ${title}`, (t) => {
    t.like(resolve(options), expected);
  });
}

test('the default thread count grows with the node count, up to the number of cores', (t) => {
  const threads = (coreCount: number, nodes: number, durability: Durability = 'full') =>
    resolveConfig({ nodes, durability }, { coreCount, randomSeed: 0 }).threads;
  t.is(threads(64, 5), 1);
  t.is(threads(64, 9), 2);
  t.is(threads(64, 1000), 8);
  t.is(threads(2, 100), 2);
  t.is(threads(64, 5, 'memory'), 2);
  t.is(threads(64, 1, 'memory'), 1);
  t.is(threads(1, 5, 'memory'), 1);
  t.is(threads(0, 3), 1);
});

test('default node IDs are a to z, followed by n26, n27 and so on', (t) => {
  const ids = resolve({ nodes: 1024 }).nodes.map(({ id }) => id);
  t.deepEqual([ids[0], ids[25], ids[26], ids[1023]], ['a', 'z', 'n26', 'n1023']);
  t.is(new Set(ids).size, 1024);
});

test('a configuration is deeply frozen and does not change with the options that it was made from', (t) => {
  const nodes = [{ id: 'a' }, { id: 'b', weight: 2 }];
  const options = { nodes, limits: { keyBytesMax: 10 } };
  for (const config of [resolve(), resolve(options)]) {
    const { nodes, replication, limits, background } = config;
    const parts = [config, nodes, ...nodes, replication, limits, background];
    for (const part of parts) t.true(Object.isFrozen(part));
  }
  const config = resolve(options);
  nodes[0]!.id = 'changed';
  options.limits.keyBytesMax = 20;
  t.is(config.nodes[0]?.id, 'a');
  t.is(config.limits.keyBytesMax, 10);
});

const invalid = 'RINGLET_OPTION_INVALID';
const bad: readonly [options: object, code: ErrorCode, message: RegExp][] = [
  [{ nodes: 0 }, invalid, /nodes: got 0, expected an integer from 1 to 1024/],
  [{ nodes: 1025 }, invalid, /nodes: got 1025/],
  [{ nodes: 2.5 }, invalid, /nodes: got 2\.5/],
  [{ nodes: '3' }, invalid, /nodes: got "3", expected a number or an array of 1 to 1024 nodes/],
  [{ nodes: [] }, invalid, /nodes: got an array/],
  [{ nodes: null }, invalid, /nodes: got null/],
  [{ nodes: ['a'] }, invalid, /nodes: got "a", expected an object such as { id: "a" }/],
  [{ nodes: [{ id: 'a', weight: 0 }] }, invalid, /weight: got 0, .* from 0\.01 to 100/],
  [{ nodes: [{ id: 'a', weight: 101 }] }, invalid, /weight: got 101/],
  [{ nodes: [{ id: 'a', weight: '1' }] }, invalid, /weight: got "1"/],
  [{ nodes: [{ id: 'a', wieght: 1 }] }, 'RINGLET_OPTION_UNKNOWN', /Did you mean `weight`/],
  [{ nodes: [{ id: 'A' }] }, 'RINGLET_NODE_ID', /node ID: got "A", expected 1 to 63 lowercase/],
  [{ nodes: [{ id: 'a' }, { id: 'a' }] }, 'RINGLET_NODE_ID', /"a" appears twice/],
  [{ threads: -1 }, invalid, /threads: got -1, expected an integer from 0 to 64/],
  [{ shared: 1 }, invalid, /shared: got 1/],
  [{ threads: 65 }, invalid, /threads: got 65/],
  [{ threads: 6 }, invalid, /threads: got 6, .* more worker threads than nodes\. .* at most 5,/],
  [{ partitions: 4 }, 'RINGLET_RING_SIZE', /partitions: got 4, .* a power of two from 8 to 65536/],
  [{ partitions: 24 }, 'RINGLET_RING_SIZE', /partitions: got 24/],
  [{ partitions: 131_072 }, 'RINGLET_RING_SIZE', /partitions: got 131072/],
  [{ replication: 3 }, invalid, /replication options: got 3/],
  [{ replication: { n: 0 } }, 'RINGLET_OPTION_N', /n: got 0/],
  [{ replication: { n: 17 } }, 'RINGLET_OPTION_N', /n: got 17/],
  [{ replication: { r: 1.5 } }, 'RINGLET_OPTION_N', /r: got 1\.5/],
  [{ replication: { r: 4 } }, 'RINGLET_QUORUM_IMPOSSIBLE', /r=4 is greater than .* n=3/],
  [{ replication: { w: 4 } }, 'RINGLET_QUORUM_IMPOSSIBLE', /w=4 is greater than .* n=3/],
  [{ replication: { n: 9, w: 6 } }, 'RINGLET_QUORUM_IMPOSSIBLE', /r=3 and w=6 .* nodes is 5/],
  [{ replication: { pr: -1 } }, 'RINGLET_OPTION_N', /pr: got -1, .* from 0 to 16/],
  [{ replication: { pw: '1' } }, 'RINGLET_OPTION_N', /pw: got "1"/],
  [{ replication: { pr: 3 } }, 'RINGLET_QUORUM_IMPOSSIBLE', /pr=3 is greater than .* r=2/],
  [{ replication: { w: 1, pw: 2 } }, 'RINGLET_QUORUM_IMPOSSIBLE', /pw=2 is greater than .* w=1/],
  [{ replication: { dw: 3 } }, 'RINGLET_QUORUM_IMPOSSIBLE', /dw=3 is greater than .* w=2/],
  [{ replication: { dw: 0 } }, 'RINGLET_OPTION_N', /dw: got 0/],
  [{ replication: { strict: 1 } }, invalid, /strict: got 1, expected true or false/],
  [{ replication: { q: 4 } }, 'RINGLET_OPTION_UNKNOWN', /Unknown replication option "q"/],
  [{ durability: 'none' }, invalid, /durability: got "none", expected one of full, normal, memory/],
  [{ requestTimeoutMs: 0 }, 'RINGLET_OPTION_DEADLINE', /requestTimeoutMs: got 0/],
  [{ requestTimeoutMs: 3_600_001 }, 'RINGLET_OPTION_DEADLINE', /milliseconds .* at most 3600000/],
  [{ warmUpMs: -1 }, 'RINGLET_OPTION_INVALID', /warmUpMs: got -1/],
  [{ lockTimeoutMs: -1 }, 'RINGLET_OPTION_INVALID', /lockTimeoutMs: got -1/],
  [{ controlTimeoutMs: '1' }, 'RINGLET_OPTION_DEADLINE', /controlTimeoutMs: got "1"/],
  [{ seed: -1 }, invalid, /seed: got -1/],
  [{ seed: 2 ** 53 }, invalid, /seed: got 9007199254740992/],
  [{ seed: '0xff' }, invalid, /seed: got "0xff"/],
  [{ readCache: 0 }, invalid, /readCache: got 0, expected true or false/],
  [{ flushOnClose: 'no' }, invalid, /flushOnClose: got "no", expected true or false/],
  [{ restartNodes: 'no' }, invalid, /restartNodes: got "no", expected true or false/],
  [{ readRepairSample: 1.1 }, invalid, /readRepairSample: got 1\.1, .* from 0 to 1/],
  [{ readRepairSample: Number.NaN }, invalid, /readRepairSample: got NaN/],
  [{ hedgeAfterMs: 0 }, invalid, /hedgeAfterMs: got 0, expected 'auto' or a number from 0\.1/],
  [{ hedgeAfterMs: 'never' }, invalid, /hedgeAfterMs: got "never"/],
  [{ dataDir: null }, invalid, /dataDir: got null, expected a path/],
  [{ background: 5 }, invalid, /background options: got 5/],
  [{ background: { probeMs: 0 } }, invalid, /background\.probeMs: got 0, expected a number from 1/],
  [{ background: { probe: 1 } }, 'RINGLET_OPTION_UNKNOWN', /Did you mean `probeMs`/],
  [{ limits: 5 }, invalid, /limits: got 5/],
  [{ limits: { keyBytesMax: 65_537 } }, invalid, /limits\.keyBytesMax: .* from 1 to 65536/],
  [{ limits: { valueBytesMax: 2 ** 30 + 1 } }, invalid, /limits\.valueBytesMax: got 1073741825/],
  [{ limits: { threadHeapBytesMax: 2 ** 20 } }, invalid, /limits\.threadHeapBytesMax: .*33554432/],
  [{ limits: { bufferCount: 1 } }, 'RINGLET_OPTION_UNKNOWN', /Did you mean `bufferCountMax`/],
  [{ durabilty: 'full' }, 'RINGLET_OPTION_UNKNOWN', /"durabilty"\. Did you mean `durability`/],
  [{ dir: './data' }, 'RINGLET_OPTION_UNKNOWN', /"dir"\. Did you mean `dataDir`/],
  ['./data' as never, 'RINGLET_OPTION_INVALID', /pass its path as `\{ dataDir: path \}`/],
  [{ timeout: 5 }, 'RINGLET_OPTION_UNKNOWN', /"timeout"\. Did you mean `requestTimeoutMs`/],
  [{ color: 2 }, 'RINGLET_OPTION_UNKNOWN', /^Unknown option "color"\. Valid names are: dataDir, /],
];

for (const [index, [options, code, message]] of bad.entries()) {
  test(`invalid cluster options are rejected (case ${index}): ${JSON.stringify(options)}`, (t) => {
    const error = t.throws(() => resolve(options), { code, message });
    t.true(isRingletError(error) && error.definite);
  });
}

const misplaced: readonly [options: object, suggested: string][] = [
  [{ maxValueBytes: 1 }, '`limits.valueBytesMax`'],
  [{ valueBytesMax: 1 }, '`limits.valueBytesMax`'],
  [{ gossipMs: 1 }, '`background.gossipMs`'],
  [{ w: 1 }, '`replication.w`'],
  [{ consistency: 'strong' }, '`replication`'],
  [{ quorum: 2 }, '`replication`'],
  [{ limits: { maxValueBytes: 1 } }, '`valueBytesMax`'],
  [{ limits: { gossipMs: 1 } }, '`background.gossipMs`'],
  [{ background: { requestTimeoutMs: 1 } }, 'the top-level option `requestTimeoutMs`'],
];

for (const [options, suggested] of misplaced) {
  test(`the error for the unknown option in ${JSON.stringify(options)} suggests ${suggested}`, (t) => {
    const { message } = t.throws(() => resolve(options), { code: 'RINGLET_OPTION_UNKNOWN' });
    t.true(message.endsWith(`. Did you mean ${suggested}?`), message);
  });
}

test('every limit must be a positive integer, except those that 0 disables', (t) => {
  const mayBeNone = ['sharedBytesMax', 'clientHeldCountMax'] as const;
  for (const name of mayBeNone) t.is(resolve({ limits: { [name]: 0 } }).limits[name], 0);
  for (const name of Object.keys(defaultLimits) as (keyof Limits)[]) {
    const tooSmall = mayBeNone.some((other) => other === name) ? [] : [0];
    for (const value of [...tooSmall, -1, 1.5, Number.NaN, '1', null, 2 ** 53]) {
      const error = t.throws(() => resolve({ limits: { [name]: value } }), { code: invalid });
      t.true(error?.message.startsWith(`Invalid limits.${name}: got `), error?.message);
    }
  }
});

test('the smallLimits test preset passes validation', (t) => {
  t.deepEqual(resolve({ limits: smallLimits }).limits, smallLimits);
});

test('a request inherits the replication settings that it does not override', (t) => {
  const defaults = { n: 5, r: 3, w: 4, pr: 2, pw: 0, dw: 4, strict: false };
  t.deepEqual(resolveReplication({}, defaults), defaults);
  t.deepEqual(resolveReplication({ r: 1 }, defaults), { ...defaults, r: 1, pr: 1 });
  t.deepEqual(resolveReplication({ n: 2 }, defaults), { ...defaults, n: 2, r: 2, w: 2, dw: 2 });
  t.deepEqual(resolveReplication({ n: undefined, w: 1 }, defaults), { ...defaults, w: 1, dw: 1 });
  const oneSynced = { ...defaults, dw: 1 };
  t.deepEqual(resolveReplication({ w: 5 }, oneSynced), { ...oneSynced, w: 5 });
  const own = { pr: 3, pw: 4, strict: true };
  t.deepEqual(resolveReplication(own, defaults), { ...defaults, ...own });
});

test('a timeout can be any positive number of milliseconds up to one hour', (t) => {
  for (const timeoutMs of [Number.MIN_VALUE, 0.1, 1, 3_600_000]) {
    t.is(checkTimeout('timeoutMs', timeoutMs), timeoutMs);
  }
});

const known = { first: true, second: true } as const;
interface Known {
  readonly first?: unknown;
  readonly second?: unknown;
}

test('options are read once, without inherited properties', (t) => {
  let readCount = 0;
  const options = {
    get first() {
      return ++readCount;
    },
  };
  const own = readOptions<Known>('option', options, known);
  t.deepEqual([own.first, own.first, readCount], [1, 1, 1]);
  t.deepEqual({ ...readOptions<Known>('option', Object.create({ third: 1 }), known) }, {});
  t.notThrows(() => readOptions<Known>('option', Object.create(null), known));
});

const names: readonly [name: string, near: string | null][] = [
  ['durabilty', 'durability'],
  ['DURABILITY', 'durability'],
  ['thread', 'threads'],
  ['sed', 'seed'],
  ['x', null],
  ['', null],
  ['quorum', null],
  ['durability'.repeat(100), null],
];

for (const [name, near] of names) {
  test(`the spelling suggestion for ${show(name)} is ${near}`, (t) => {
    t.is(nearestName(name, ['durability', 'threads', 'seed', 'n']), near);
  });
}

const shown: readonly [value: unknown, text: string][] = [
  ['a\n"b"', '"a\\n\\"b\\""'],
  ['x'.repeat(61), `"${'x'.repeat(60)}…"`],
  [1n, '1n'],
  [10n ** 100n, `1${'0'.repeat(59)}…`],
  [-0.5, '-0.5'],
  [undefined, 'undefined'],
  [null, 'null'],
  [[1], 'an array'],
  [{ a: 1 }, 'an object'],
  [new Date(0), 'an object ("Date")'],
  [() => 'source', 'a function'],
  [Symbol('description'), 'a symbol'],
];

for (const [value, text] of shown) {
  test(`an error message formats an invalid value as ${text}`, (t) => {
    t.is(show(value), text);
  });
}

test('the default partition count grows with the node count and can be overridden', (t) => {
  const countFor = (nodes: number) => resolve({ nodes }).partitions;
  t.deepEqual([1, 8, 9, 16, 17, 33, 64].map(countFor), [32, 32, 64, 64, 128, 256, 256]);
  t.deepEqual([65, 270, 1024].map(countFor), [512, 2048, 4096]);
  t.is(resolve({ nodes: 3, partitions: 8 }).partitions, 8);
});
