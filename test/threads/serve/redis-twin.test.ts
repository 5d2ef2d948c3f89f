/**
 * Differential tests: Ringlet and a real Redis must send byte-identical replies. They are skipped without
 * `redis-server`. Timing-dependent cases are excluded: keys that expire during the test, and `EXPIRE` with
 * `GT` or `LT`.
 */
import { createHash } from 'node:crypto';
import test, { type ExecutionContext } from 'ava';
import fc from 'fast-check';
import '../../helpers/runner/same-cases.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { ask, askInTurns, hasRedis, openRealRedis } from '../../helpers/serve/real-redis.ts';
import { openRedis } from '../../helpers/serve/redis-fixture.ts';

const RUN_COUNT = 150;

const key = fc.constantFrom('a', 'b', '');
const value = fc.constantFrom('1', '-5', 'x', '', '01', '1.5', '9223372036854775807', 'a\r\nb');
const number = fc.constantFrom(
  '0',
  '-1',
  '+1',
  ' 1',
  'x',
  '100',
  '9223372036854775807',
  '-9223372036854775808',
);
const seconds = fc.constantFrom('1000', '-1', '0', 'x', '5000000000', '9223372036854775807');
const setOption = fc.constantFrom('NX', 'xx', 'GET', 'KEEPTTL', 'EX', 'EXAT', '5000000000', 'zz');
const expireOption = fc.constantFrom('NX', 'XX', 'xx', 'zz');

const several = (words: fc.Arbitrary<string>, maxLength = 3) => fc.array(words, { maxLength });

function request(name: string, ...words: fc.Arbitrary<string | string[]>[]) {
  return fc.tuple(...words).map((found) => [name, ...found.flat()]);
}

const position = fc.constantFrom('0', '1', '3', '-1', '-2', '-9', '99', '9999999999', 'x');
/** Only integers, because the last digits of other floats depend on the CPU on which Redis runs. */
const wholeFloats = ['.5e1', '-2.50E1', '3.', '1e3', '-0.0', '+1', '0x10', '-0x.8p3'];
const float = fc.constantFrom(...wholeFloats, 'x', '.', ' 1', '1e', '0x', 'inf', '-Infinity');
const field = fc.constantFrom('f', 'g', 'h\r\n');

const scanOption = fc.constantFrom('MATCH', 'f*', 'COUNT', '5', 'TYPE');
const randomOption = fc.constantFrom('WITHVALUES', 'zz');

const hashRequest = fc.oneof(
  request('HSET', key, field, value, several(fc.oneof(field, value), 4)),
  request('HMSET', key, field, value, several(field, 2)),
  request('HSETNX', key, field, value),
  request('HGET', key, field),
  request('HMGET', key, field, several(field)),
  request('HGETALL', key),
  request('HKEYS', key),
  request('HVALS', key),
  request('HLEN', key),
  request('HEXISTS', key, field),
  request('HSTRLEN', key, field),
  request('HDEL', key, field, several(field)),
  request('HINCRBY', key, field, number),
  request('HINCRBYFLOAT', key, field, float),
  request('HSCAN', key, fc.constantFrom('0', 'x'), several(scanOption)),
  request('HRANDFIELD', key, fc.constantFrom('5', '0', 'x'), several(randomOption, 2)),
);

const score = fc.constantFrom(
  '0',
  '1',
  '-2',
  '2.5',
  '+inf',
  '-inf',
  'x',
  '1e3',
  '.1',
  '1e-9',
  '3.3e21',
);
const bound = fc.constantFrom('0', '(1', '-inf', '+inf', '2.5', 'x', '(');
const addOption = fc.constantFrom('NX', 'xx', 'GT', 'LT', 'CH', 'INCR');
const rangeOption = fc.constantFrom('WITHSCORES', 'LIMIT', '0', '1', 'BYSCORE', 'REV', 'zz');

/** Redis uses a different encoding for a sorted set of this size. */
const manyMembers = Array.from({ length: 130 }, (_, index) => [String(index / 7), `m${index}`]);

const sortedRequest = fc.oneof(
  request('ZADD', key, fc.constant(manyMembers.flat())),
  request('ZRANGE', key, fc.constant(['0', '-1', 'WITHSCORES'])),
  request('ZADD', key, several(addOption, 2), score, field, several(fc.oneof(score, field), 3)),
  request('ZINCRBY', key, score, field),
  request('ZREM', key, field, several(field)),
  request('ZCARD', key),
  request('ZSCORE', key, field),
  request('ZMSCORE', key, field, several(field)),
  request('ZCOUNT', key, bound, bound),
  request('ZRANK', key, field),
  request('ZREVRANK', key, field),
  request(
    'ZRANGE',
    key,
    fc.oneof(position, bound),
    fc.oneof(position, bound),
    several(rangeOption),
  ),
  request('ZREVRANGE', key, position, position, several(rangeOption, 1)),
  request('ZRANGEBYSCORE', key, bound, bound, several(rangeOption)),
  request('ZREVRANGEBYSCORE', key, bound, bound, several(rangeOption)),
  request('ZREMRANGEBYSCORE', key, bound, bound),
  request('ZREMRANGEBYRANK', key, position, position),
  request('ZPOPMIN', key, several(position, 1)),
  request('ZPOPMAX', key, several(position, 1)),
);

const scripts = [
  "return redis.call('incr', KEYS[1])",
  "return {redis.pcall('get', KEYS[1]), redis.call('exists', KEYS[1])}",
  "return redis.call('zincrby', KEYS[1], ARGV[1], 'f')",
  "return redis.call('zrange', KEYS[1], 0, -1, 'withscores')",
  "redis.call('zadd', KEYS[1], 1, 'a', 0.7, 'b') return redis.call('zpopmin', KEYS[1])",
  "redis.call('set', KEYS[1], 1) return redis.call('hget', KEYS[1], 'f')",
  'return',
  'return +',
];
const script = fc.constantFrom(...scripts);
/**
 * Ringlet caches the script of an `EVAL` immediately, and Redis only when it runs, so `SCRIPT LOAD` uses
 * distinct scripts.
 */
const loadedScript = script.map((text) => `${text} `);
const digest = loadedScript.map((text) => createHash('sha1').update(text).digest('hex'));
const scriptRequest = fc.oneof(
  request('EVAL', script, fc.constant('1'), key, fc.oneof(score, value)),
  request('EVALSHA', digest, fc.constant('1'), key, fc.oneof(score, value)),
  request('EVAL_RO', script, fc.constantFrom('0', '1', '-1', '9', 'x'), key, value),
);

const bit = fc.constantFrom('0', '1', '2', 'x');
const unit = fc.constantFrom('BIT', 'byte', 'zz');
const database = fc.constantFrom('0', '1', '15', '16', '-1', 'x');

const bitType = fc.constantFrom('u1', 'i8', 'u8', 'i5', 'u63', 'i64', 'u64', 'x');
const bitOffset = fc.constantFrom('0', '3', '#1', '#2', '33', '-1', '#x');
const overflow = fc.constantFrom('WRAP', 'sat', 'FAIL', 'zz');
/** The minimum integer is excluded, because it overflows in Redis. */
const operand = fc.constantFrom('0', '1', '-1', '-100', '200', '9223372036854775807', 'x');
const bitOperations = fc
  .array(
    fc.oneof(
      { arbitrary: request('GET', bitType, bitOffset), weight: 3 },
      { arbitrary: request('set', bitType, bitOffset, operand), weight: 3 },
      { arbitrary: request('INCRBY', bitType, bitOffset, operand), weight: 3 },
      { arbitrary: request('OVERFLOW', overflow), weight: 2 },
      { arbitrary: request('GET', bitType), weight: 1 },
    ),
    { maxLength: 4 },
  )
  .map((operations) => operations.flat());

const bitRequest = fc.oneof(
  request('BITFIELD', key, bitOperations),
  request('BITFIELD_RO', key, bitOperations),
  request('SETBIT', key, fc.constantFrom('0', '7', '33', '-1', '4294967296', 'x'), bit),
  request('GETBIT', key, fc.constantFrom('0', '7', '33', '4294967295', 'x')),
  request('BITCOUNT', key),
  request('BITCOUNT', key, position, several(position, 1), several(unit, 1)),
  request('BITPOS', key, bit, several(position, 2), several(unit, 1)),
  request('BITOP', fc.constantFrom('AND', 'or', 'XOR', 'NOT', 'zz'), key, key, several(key, 2)),
);

const stringRequest = fc.oneof(
  request('GET', key),
  request('SET', key, value),
  request('set', key, value, several(setOption)),
  request('SET', key, value, fc.constant('EX'), seconds),
  request('SET', key, value, fc.constant('EXAT'), fc.constantFrom('5000000000', '0', 'x')),
  request('SETNX', key, value),
  request('SETEX', key, seconds, value),
  request('GETSET', key, value),
  request('GETDEL', key),
  request('GETEX', key, several(fc.constantFrom('EX', 'EXAT', 'PERSIST', '5000000000', '0', 'zz'))),
  request('APPEND', key, value),
  request('STRLEN', key),
  request('INCR', key),
  request('DECR', key),
  request('INCRBY', key, number),
  request('DECRBY', key, number),
  request('MGET', several(key)),
  request('MSET', several(key, 5)),
  request('DEL', several(key)),
  request('UNLINK', several(key)),
  request('EXISTS', several(key)),
  request('TYPE', key),
  request('TTL', key),
  request('PERSIST', key),
  request('EXPIRE', key, seconds, several(expireOption, 2)),
  request('EXPIREAT', key, seconds, several(expireOption, 2)),
  request('PEXPIREAT', key, seconds),
  request('SETRANGE', key, position, value),
  request('GETRANGE', key, position, position),
  request('INCRBYFLOAT', key, float),
  request('RENAME', key, key),
  request('RENAMENX', key, key),
  request('COPY', key, key, several(fc.constantFrom('REPLACE', 'DB', '1', '16'))),
  request('MOVE', key, database),
  request('TOUCH', several(key)),
  request('MSETNX', several(key, 4)),
  request('EXPIRETIME', key),
  request('PEXPIRETIME', key),
  request(
    'SET',
    key,
    value,
    fc.constant('PXAT'),
    fc.constantFrom('5000000000500', '9007199254740993'),
  ),
  request('OBJECT', fc.constantFrom('ENCODING', 'zz'), several(key, 2)),
  request('PING', several(value, 2)),
  request('NOSUCH', several(value)),
);

const keyRequest = fc.oneof(
  { arbitrary: stringRequest, weight: 3 },
  { arbitrary: hashRequest, weight: 1 },
  { arbitrary: sortedRequest, weight: 1 },
  { arbitrary: bitRequest, weight: 1 },
  { arbitrary: scriptRequest, weight: 1 },
);

const databaseRequest = fc.oneof(
  request('KEYS', fc.constantFrom('a', '[a]', 'x*')),
  request('DBSIZE'),
  request('FLUSHALL'),
  request('FLUSHDB'),
  request('SELECT', database),
  request('INFO', fc.constant('keyspace')),
  request('SCAN', fc.constantFrom('0', 'x'), fc.constant('COUNT'), fc.constantFrom('0', 'x')),
);

/** More keys than Ringlet writes atomically. */
const manyKeys = Array.from({ length: 120 }, (_, index) => `k${index}`);
const manyRequest = fc.oneof(
  request('MSET', fc.constant(manyKeys.flatMap((name) => [name, name]))),
  request('MSET', fc.constant(manyKeys.slice(1).flatMap((name) => [name, 'x', name]))),
  request('MGET', key, fc.constant(manyKeys), key),
  request('EXISTS', fc.constant(manyKeys), key),
  request('DEL', fc.constant(manyKeys.slice(5))),
);

const otherRequest = fc.oneof(
  databaseRequest,
  request('EXEC'),
  request('DISCARD'),
  request('ECHO', value),
  request('SCRIPT', fc.constant('EXISTS'), several(digest)),
  request('SCRIPT', fc.constantFrom('LOAD', 'zz'), several(loadedScript, 1)),
  request('SCRIPT', fc.constant('FLUSH')),
  request('CLIENT', fc.constantFrom('GETNAME', 'NOSUCH', 'SETNAME')),
  request('CLIENT', fc.constant('SETNAME'), fc.constantFrom('me', 'you and me')),
  request('HELLO', fc.constantFrom('2', '3', '4', 'x')),
  request('CONFIG', fc.constant('GET'), fc.constantFrom('save', 'nothing')),
);

const transaction = fc
  .tuple(
    fc.array(
      fc.oneof(
        { arbitrary: keyRequest, weight: 8 },
        { arbitrary: databaseRequest, weight: 1 },
        { arbitrary: manyRequest, weight: 1 },
        { arbitrary: request('SCRIPT', fc.constant('LOAD'), loadedScript), weight: 1 },
      ),
      { maxLength: 5 },
    ),
    fc.constantFrom('EXEC', 'DISCARD'),
  )
  .map(([requests, end]) => [['MULTI'], ...requests, [end]]);

const conversation = fc
  .array(
    fc.oneof(
      { arbitrary: keyRequest.map((found) => [found]), weight: 4 },
      { arbitrary: otherRequest.map((found) => [found]), weight: 1 },
      { arbitrary: transaction, weight: 1 },
    ),
    { maxLength: 15 },
  )
  .chain((parts) =>
    fc
      .constantFrom('2', '3')
      .map((version) => [
        ...[['HELLO', version], ['FLUSHALL'], ['SCRIPT', 'FLUSH']],
        ...parts.flat(),
        ['QUIT'],
      ]),
  );

/**
 * In Redis, `OBJECT ENCODING` differs for a string that was modified in place. Ringlet always reports the
 * encoding of a newly written string.
 */
const CHANGES_IN_PLACE = /^(APPEND|SETRANGE|SETBIT|BITFIELD|BITOP|INCRBYFLOAT)$/i;

/** Each server counts its own connections. Redis names subcommands in one of its errors. */
const withoutIds = (text: string) =>
  text.replaceAll(/(\$2\r\nid\r\n):\d+/g, '$1:1').replaceAll(/(execute '\w+)\|\w+/g, '$1');

/** Returns the replies, with the permitted differences normalized. */
async function answersOf(address: number | string, requests: readonly string[][]): Promise<string> {
  const text = await ask(address, requests);
  const sameIds = withoutIds(text);
  const sameEncodings = requests.some(([name]) => CHANGES_IN_PLACE.test(name!))
    ? sameIds.replaceAll(/^\$\d\r\n(int|embstr|raw)\r$/gm, '$6\r\nstring\r')
    : sameIds;
  // Redis rounds sums of this length in a CPU-dependent way.
  const sameSums = sameEncodings.replaceAll(/^(-?\d{18})\d+\r$/gm, '$1\r');
  // Each server reads its own clock, so relative expiry times differ by milliseconds. They start with 1 to 3,
  // or with 6 for the longest TTL. Absolute expiry times start with 5.
  const sameEnds = sameSums.replaceAll(/^(:[1-36]\d{9})\d{3}(?=\r$)/gm, '$1');
  return sameEnds.replaceAll(/[$=]\d+(\r\n(?:txt:)?# Keyspace)|(avg_ttl)=\d+/g, '$1$2');
}

const testWithRedis = needing('redis-server', hasRedis, test);

testWithRedis('random command sequences get the same replies as from a real Redis', async (t) => {
  const socket = await openRealRedis(t);
  const { port } = await openRedis(t);
  const property = fc.asyncProperty(conversation, async (requests) => {
    const compare = () => Promise.all([answersOf(socket, requests), answersOf(port, requests)]);
    let [expected, found] = await compare();
    // Retry once, because `TTL` differs if a second boundary falls between the two replies.
    if (found !== expected) [expected, found] = await compare();
    if (found === expected) return;
    throw new Error(`Redis: ${JSON.stringify(expected)}\nRinglet: ${JSON.stringify(found)}`);
  });
  const emptyString = [['FLUSHALL'], ['MSET', 'a', ''], ['BITPOS', 'a', '0'], ['QUIT']];
  const longestTime = [['SET', 'a', '', 'EX', '5000000000'], ['PEXPIRETIME', 'a'], ['QUIT']];
  const shortString = [['SETBIT', 'a', '0', '0'], ['OBJECT', 'ENCODING', 'a'], ['QUIT']];
  const members = ['ZADD', 'z', '1', 'a', '2', 'b', '3', 'c'];
  const popped = [['HELLO', '3'], members, ['ZPOPMIN', 'z', '1'], ['ZPOPMAX', 'z'], ['QUIT']];
  const examples: [string[][]][] = [[emptyString], [longestTime], [shortString], [popped]];
  const options = { numRuns: RUN_COUNT, includeErrorInReport: true, examples };
  await t.notThrowsAsync(fc.assert(property, options));
});

/** Many of these names are prefixes of others, or share their last bytes. */
const member = fc
  .tuple(
    fc.constantFrom('', '\0', '\xff', 'a', 'ab'),
    fc.nat(11),
    fc.constantFrom('', '@example.com'),
  )
  .map(([start, count, end]) => `${start}${'b'.repeat(count)}${end}`);
const tiedScore = fc.oneof(
  fc.integer({ min: -6, max: 6 }).map(String),
  fc.constantFrom('0.5', '+inf', '-inf'),
);
const tiedBound = fc.tuple(fc.constantFrom('', '('), tiedScore).map((parts) => parts.join(''));
const rank = fc.integer({ min: -70, max: 70 }).map(String);
const scoredMembers = fc
  .array(fc.tuple(tiedScore, member), { minLength: 1, maxLength: 40, size: 'max' })
  .map((pairs) => pairs.flat());
const rangeLimit = fc.oneof(fc.constant<string[]>([]), fc.tuple(fc.constant('LIMIT'), rank, rank));

/** Returns a request for the sorted set `z`. */
const onSet = (name: string, ...words: fc.Arbitrary<string | string[]>[]) =>
  request(name, fc.constant('z'), ...words);

const largeSetRequest = fc.oneof(
  { arbitrary: onSet('ZADD', several(addOption, 1), scoredMembers), weight: 4 },
  onSet('ZINCRBY', tiedScore, member),
  onSet('ZREM', member, several(member, 10)),
  onSet('ZMSCORE', member, several(member, 10)),
  onSet('ZRANK', member),
  onSet('ZREVRANK', member),
  onSet('ZCOUNT', tiedBound, tiedBound),
  onSet('ZRANGE', rank, rank, several(fc.constantFrom('REV', 'WITHSCORES'), 1)),
  onSet('ZRANGEBYSCORE', tiedBound, tiedBound, rangeLimit),
  onSet('ZREVRANGEBYSCORE', tiedBound, tiedBound, rangeLimit),
  onSet('ZREMRANGEBYSCORE', tiedBound, tiedBound),
  onSet('ZREMRANGEBYRANK', rank, rank),
  onSet('ZPOPMIN', fc.nat(5).map(String)),
  onSet('ZPOPMAX', fc.nat(5).map(String)),
);

testWithRedis(
  'a sorted set with many equal scores gets the same replies as from a real Redis',
  async (t) => {
    const socket = await openRealRedis(t);
    const { port } = await openRedis(t, { nodes: 1 });
    const commands = fc.array(largeSetRequest, { maxLength: 100, size: 'max' });
    const property = fc.asyncProperty(commands, async (found) => {
      const requests = [['DEL', 'z'], ...found, ['ZRANGE', 'z', '0', '-1', 'WITHSCORES'], ['QUIT']];
      const [expected, own] = await Promise.all([ask(socket, requests), ask(port, requests)]);
      if (own !== expected)
        throw new Error(`Redis: ${JSON.stringify(expected)}\nRinglet: ${JSON.stringify(own)}`);
    });
    await t.notThrowsAsync(
      fc.assert(property, { numRuns: RUN_COUNT / 2, includeErrorInReport: true }),
    );
  },
);

const channels = several(fc.constantFrom('a', 'b', 'news'), 2);
/** No channel matches two patterns, because Redis would deliver the messages in hash table order. */
const patterns = several(fc.constantFrom('a', '[b]', 'n?ws'), 2);
const publishingScript = fc.constantFrom(
  "return redis.call('PUBLISH', KEYS[1] or ARGV[1], 'x')",
  "return {redis.call('SPUBLISH', 'a', 'y'), redis.call('PUBLISH', 'a', 'x'), redis.call('PUBLISH', 'b', '')}",
  "redis.call('PUBLISH', 'news', 'x') return redis.call('SET', KEYS[1], 'x')",
  "redis.call('PUBLISH', 'news', 'x') return redis.call('HGET', KEYS[1], 'x')",
);
const channelRequest = fc.oneof(
  request('SUBSCRIBE', channels),
  request('PSUBSCRIBE', patterns),
  // Without arguments, Redis unsubscribes in hash table order.
  request('UNSUBSCRIBE', fc.constantFrom('a', 'b'), channels),
  request('PUNSUBSCRIBE', patterns),
  request('SSUBSCRIBE', channels),
  request('SUNSUBSCRIBE', fc.constantFrom('a', 'b'), channels),
  request('PUBLISH', fc.constantFrom('a', 'b', 'news'), value),
  request('SPUBLISH', fc.constantFrom('a', 'b', 'news'), value),
  request('EVAL', publishingScript, fc.constantFrom('0', '1'), fc.constantFrom('a', 'b', 'news')),
  request('PUBSUB', fc.constantFrom('NUMPAT', 'NUMSUB', 'SHARDNUMSUB', 'zz'), channels),
  request('PUBSUB', fc.constantFrom('CHANNELS', 'SHARDCHANNELS'), fc.constantFrom('a', 'n*')),
  request('HELLO', fc.constantFrom('2', '3')),
  request('GET', key),
);
const turnOf = (requests: fc.Arbitrary<string[][]>) => fc.record({ from: fc.nat(1), requests });
const turns = fc.array(turnOf(channelRequest.map((found) => [found])), { maxLength: 15 });

type Turns = Parameters<typeof askInTurns>[1];

/** Checks that both servers send the same data to two clients. */
async function compareTurns(
  t: ExecutionContext,
  given: fc.Arbitrary<Turns>,
  examples: readonly Turns[],
): Promise<void> {
  const socket = await openRealRedis(t);
  const { port } = await openRedis(t, { nodes: 1 });
  const property = fc.asyncProperty(given, async (found) => {
    const answers = await Promise.all([askInTurns(socket, found), askInTurns(port, found)]);
    const [expected, own] = answers.map((texts) => JSON.stringify(texts.map(withoutIds)));
    if (own !== expected) throw new Error(`Redis: ${expected}\nRinglet: ${own}`);
  });
  const options = { numRuns: RUN_COUNT / 2, includeErrorInReport: true };
  await t.notThrowsAsync(
    fc.assert(property, { ...options, examples: examples.map((example) => [example]) }),
  );
}

testWithRedis('pub/sub: two clients receive the same messages as from a real Redis', (t) => {
  // A message that a script publishes precedes the script's reply, although the reply to `PING` is
  // available immediately.
  const publish = ['EVAL', "return redis.call('PUBLISH', KEYS[1], 'x')", '1', 'a'];
  const requests = [['HELLO', '3'], ['SUBSCRIBE', 'a'], publish, ['PUBLISH', 'a', 'y']];
  return compareTurns(t, turns, [requests.map((found) => ({ from: 0, requests: [found] }))]);
});

const watchedKey = fc.constantFrom('a', 'b', 'large');
/** The values differ, because Ringlet may treat a key that is rewritten with the same value as unchanged. */
const newValue = fc.nat().map(String);
const watchedChange = fc.oneof(
  request('SET', fc.constantFrom('a', 'b'), newValue),
  request('INCR', fc.constantFrom('a', 'b')),
  request('HSET', fc.constant('large'), fc.constantFrom('f1', 'f299'), newValue),
  request('HDEL', fc.constant('large'), fc.constantFrom('f2', 'none')),
  request('GET', watchedKey),
  request('EXPIRE', watchedKey, fc.constantFrom('1000', '2000')),
  request('RENAMENX', watchedKey, watchedKey),
  request('SELECT', fc.constantFrom('0', '1')),
  request('EVAL', fc.constant("return redis.call('INCR', KEYS[1])"), fc.constant('1'), watchedKey),
);
const watching = fc.oneof(
  request('WATCH', fc.array(watchedKey, { minLength: 1, maxLength: 3 })),
  request('UNWATCH'),
);
const watchedTransaction = fc
  .tuple(
    fc.array(fc.oneof(watchedChange, watching, request('DBSIZE')), { maxLength: 4 }),
    fc.constantFrom('EXEC', 'EXEC', 'EXEC', 'DISCARD'),
  )
  .map(([requests, end]) => [['MULTI'], ...requests, [end]]);
const watchTurn = turnOf(
  fc.oneof(
    { arbitrary: watching.map((found) => [found]), weight: 3 },
    { arbitrary: watchedChange.map((found) => [found]), weight: 3 },
    { arbitrary: watchedTransaction, weight: 3 },
    {
      arbitrary: fc.tuple(watching, watchedTransaction).map(([first, rest]) => [first, ...rest]),
      weight: 1,
    },
  ),
);
const largeHash = Array.from({ length: 300 }, (_, index) => [`f${index}`, '']).flat();
const watchedStart = [['FLUSHALL'], ['MSET', 'a', '1', 'b', '1'], ['HSET', 'large', ...largeHash]];
const watchTurns = fc
  .tuple(
    fc.array(watchTurn, { maxLength: 8 }),
    // Keys are deleted only once, because a key that is missing again counts as unchanged.
    turnOf(fc.constantFrom([['FLUSHALL']], [['FLUSHDB']], [['DEL', 'a', 'none']])),
    fc.array(watchTurn, { maxLength: 8 }),
  )
  .map(
    ([before, removal, after]): Turns => [
      { from: 0, requests: watchedStart },
      ...before,
      removal,
      ...after,
    ],
  );

testWithRedis('WATCH aborts the same transactions as in a real Redis', (t) =>
  compareTurns(t, watchTurns, []),
);
