/**
 * Compares Lua scripts in Ringlet and in Redis. Error messages and the length of an array with holes may
 * differ.
 */
import { createHash } from 'node:crypto';
import test from 'ava';
import fc from 'fast-check';
import { Redis } from 'ioredis';
import '../../helpers/runner/same-cases.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { ask, hasRedis, openRealRedis } from '../../helpers/serve/real-redis.ts';
import { openRedis } from '../../helpers/serve/redis-fixture.ts';

const RUN_COUNT = 200;

const literal = fc.constantFrom(
  ...['1', '-3', '2.5', '10', '1e15', '0.1', '0x10', "''", "'a'", "'10'", "'a b,c'", "'%d+'"],
  ...['true', 'false', 'nil', 'a', 'b', 'KEYS[1]', 'ARGV[1]', 'ARGV[2]', 'n', '#KEYS'],
  '{[3]=n}',
);
const binary = fc.constantFrom(
  ...['+', '-', '*', '/', '%', '^', '..', '==', '~=', '<', '<=', '>', '>=', 'and', 'or'],
);
const calls = fc.constantFrom<readonly [string, number]>(
  ['tostring', 1],
  ['tonumber', 1],
  ['type', 1],
  ['math.floor', 1],
  ['math.abs', 1],
  ['math.max', 2],
  ['math.fmod', 2],
  ['string.len', 1],
  ['string.upper', 1],
  ['string.reverse', 1],
  ['string.byte', 2],
  ['string.sub', 3],
  ['string.find', 2],
  ['string.match', 2],
  ['string.gsub', 3],
  ['select', 3],
  ['try', 2],
  ['cjson.encode', 1],
  ['assert', 2],
  ["string.format('%s|%5.1f|%03d',", 3],
  ["redis.call('get',KEYS[1])..", 1],
  ['add', 1],
  ["redis.call('set',KEYS[1],", 1],
  ["ask('zadd',KEYS[3],", 2],
  ["redis.call('zincrby',KEYS[3],'0.1',", 1],
  ["redis.call('zscore',KEYS[3],", 1],
  ["#ask('zrange',KEYS[3],0,", 1],
);

interface Parts {
  expression: string;
  statement: string;
}

const { expression, statement } = fc.letrec<Parts>((tie) => {
  const inner = tie('expression');
  const several = fc.array(inner, { minLength: 3, maxLength: 3 });
  const block = fc.array(tie('statement'), { maxLength: 3 }).map((lines) => lines.join(' '));
  return {
    expression: fc.oneof(
      { depthSize: 'small', withCrossShrink: true },
      literal,
      fc.tuple(inner, binary, inner).map(([a, sign, b]) => `(${a} ${sign} ${b})`),
      fc.tuple(fc.constantFrom('not ', '1-'), inner).map(([sign, a]) => `(${sign}${a})`),
      fc.tuple(calls, several).map(([[name, count], given]) => {
        const list = given.slice(0, count).join(', ');
        if (name.endsWith('..')) return `(${name}${list})`;
        return name.endsWith(',') ? `${name}${list})` : `${name}(${list})`;
      }),
      inner.map((value) => `(function(...) return ... end)(${value}, 7)`),
    ),
    statement: fc.oneof(
      { depthSize: 'small', withCrossShrink: true },
      fc
        .tuple(fc.constantFrom('a', 'b', 'local a', 'local b'), inner)
        .map(([to, value]) => `${to} = ${value};`),
      inner.map((value) => `t[#t + 1] = tostring(${value});`),
      fc
        .tuple(inner, block, block)
        .map(([test, yes, no]) => `if ${test} then ${yes} else ${no} end`),
      block.map((body) => `for i = 1, 3 do n = n + i; ${body} end`),
      block.map((body) => `while n < 20 do n = n + 7; ${body} end`),
      block.map((body) => `repeat n = n + 1; ${body} until n > 5`),
      block.map((body) => `for _, v in ipairs({4, 5}) do n = n + v; ${body} end`),
      block.map((body) => `pcall(function() ${body} end);`),
    ),
  };
});

const script = fc
  .tuple(fc.array(statement, { maxLength: 5 }), fc.array(expression, { maxLength: 3 }))
  .map(([lines, values]) => {
    const start = `local a, b, n, t = 1, "x", 0, {}
      local function ask(...)
        local found = redis.pcall(...)
        return type(found) == 'table' and found.err and 'refused' or found
      end
      local function add(value) return ask('incrby', KEYS[2], value) end
      local function try(...) return (pcall(...)) end`;
    return `${start} ${lines.join(' ')} return {n, t, ${values.join(', ')}}`;
  });

/**
 * Normalizes error messages, the addresses of tables and functions, and -0, whose sign Lua drops in
 * constants.
 */
function comparable(text: string): string {
  return text
    .replaceAll(/^-[A-Z].*$/gm, '-error')
    .replaceAll(/-0(?![\d.])/g, '0')
    .replaceAll(/^\$\d+/gm, '$')
    .replaceAll(/\$\r\n(table|function): .*/g, '$1');
}

const testWithRedis = needing('redis-server', hasRedis, test);

testWithRedis('random Lua scripts have the same results and effects as in Redis', async (t) => {
  const socket = await openRealRedis(t);
  const { port } = await openRedis(t, { nodes: 1 });
  const property = fc.asyncProperty(script, async (source) => {
    const requests = [
      ['FLUSHALL'],
      ['EVAL', source, '3', 'k', 'other', 'sorted', '5', 'y'],
      ['MGET', 'k', 'other'],
      ['ZRANGE', 'sorted', '0', '-1', 'WITHSCORES'],
      ['QUIT'],
    ];
    const [expected, found] = await Promise.all([ask(socket, requests), ask(port, requests)]);
    if (comparable(found) === comparable(expected)) return;
    throw new Error(`Redis: ${JSON.stringify(expected)}\nRinglet: ${JSON.stringify(found)}`);
  });
  await t.notThrowsAsync(fc.assert(property, { numRuns: RUN_COUNT, includeErrorInReport: true }));
});

const recursion = 'local function f(n) if n == 0 then return 0 end';
/** Scripts, with what ioredis returns for them. */
const known: readonly (readonly [source: string, result: unknown])[] = [
  ["return {string.find('f(x)', '%(')}", [2, 2]],
  ["return {string.find('f(x)', '%b()')}", [2, 4]],
  ["return {string.find('f(x)', '[(]()')}", [2, 2, 3]],
  // `pcall` converts the error of `redis.call`, and any table of that shape, to a string.
  [
    "local ok, e = pcall(redis.call, 'INCR', KEYS[1]) return {type(e), e:find('integer')}",
    ['string', 21, 27],
  ],
  ['local ok, e = pcall(redis.call) return type(e)', 'string'],
  ["local ok, e = pcall(error, {err = 'MY x'}) return e", 'MY x'],
  ['local ok, e = pcall(error, {code = 5}) return e.code', 5],
  ["return redis.pcall('INCR', KEYS[1]).err", 'ERR value is not an integer or out of range'],
  [
    'return {1, cjson.null, type(cjson.null), cjson.decode("[null]")[1] == cjson.null}',
    [1, null, 'userdata', 1],
  ],
  ['return cjson.encode({cjson.null, {a = cjson.null}})', '[null,{"a":null}]'],
  [`return cjson.decode('["a\t\\\\u00e9\\\\n", 0x10, 01]')`, ['a\té\n', 16, 1]],
  [`return cjson.decode('{"10": 1, "__proto__": [true, {}]}')['__proto__'][1]`, 1],
  [`${recursion} return 1 + f(n - 1) end return f(10000)`, 10_000],
  [`${recursion} return f(n - 1) end return f(100000)`, 0],
  [
    `local t = {} function t:f(n) return n == 0 and 0 or 1 + self:f(n - 1) end return t:f(9000)`,
    9000,
  ],
  [`${recursion} return 1 + f(n - 1) end return {pcall(f, 9000)}`, [1, 9000]],
  [`${recursion} return 1 + f(n - 1) end return {(pcall(f, 1e6))}`, [null]],
  // A script that is rerun with a larger stack does not apply its writes twice.
  [
    `redis.call('HINCRBY', KEYS[2], 'a', 1) ${recursion} return 1 + f(n - 1) end f(9000) return redis.call('HGET', KEYS[2], 'a')`,
    '1',
  ],
  [
    `return {tostring(123456789012345), tostring(0.1), tostring(1e14), string.format('%.1e %.0f', 1.25, 0.5)}`,
    ['1.2345678901234e+14', '0.1', '1e+14', '1.2e+00 0'],
  ],
  ['return table.foreach({a = 3}, function(key, value) return key .. value end)', 'a3'],
  [
    'return table.foreachi({4, 5}, function(index, value) if index == 2 then return value end end)',
    5,
  ],
  ['return {math.mod(-7, 3), math.frexp(8), (select(2, math.frexp(8)))}', [-1, 0, 4]],
  ["local s = '' for word in string.gfind('a b', '%a') do s = s .. word end return s", 'ab'],
  ["return {rawget(_G, 'x') == nil, _G.KEYS == KEYS}", [1, 1]],
  [
    "redis.setresp(3) return {redis.call('HGETALL', KEYS[3]).map.a, redis.call('GET', KEYS[2]) == nil}",
    ['1', 1],
  ],
  ["redis.setresp(3) return redis.call('ZRANGE', KEYS[4], 0, -1, 'WITHSCORES')", [['m', '1.5']]],
  [
    "return {{double = 1.5}, {map = {a = 1}}, {set = {b = true}}, {big_number = '12'}}",
    ['1.5', ['a', 1], ['b'], '12'],
  ],
];

test('Lua edge cases in patterns, cjson, recursion and RESP3 give the same results as in Redis', async (t) => {
  const { port } = await openRedis(t, { nodes: 1 });
  const clients = [new Redis(port)];
  if (hasRedis) clients.push(new Redis(await openRealRedis(t)));
  t.teardown(() => {
    for (const redis of clients) redis.disconnect();
  });
  for (const redis of clients) {
    for (const [source, result] of known) {
      await redis.flushall();
      await redis.multi().set('text', 'x').hset('hash', 'a', 1).zadd('sorted', 1.5, 'm').exec();
      t.deepEqual(await redis.eval(source, 4, 'text', 'free', 'hash', 'sorted'), result, source);
    }
  }
});

test('EVALSHA finds a script that was loaded earlier in the same transaction', async (t) => {
  const redis = new Redis((await openRedis(t, { nodes: 1 })).port);
  t.teardown(() => redis.disconnect());
  const source = 'return ARGV[1]';
  const name = createHash('sha1').update(source).digest('hex');
  const replies = await redis.multi().script('LOAD', source).evalsha(name, 0, 'x').exec();
  t.deepEqual(replies, [
    [null, name],
    [null, 'x'],
  ]);
});

testWithRedis(
  'Lua library functions distinguish nil from a missing argument, as in Redis',
  async (t) => {
    const socket = await openRealRedis(t);
    const { port } = await openRedis(t, { nodes: 1 });
    const calls = [
      ...['', ', nil', ', 4, nil', ', 2, nil', ', 0, 7', ', 1, 2, 3'].map(
        (rest) => `table.insert, t${rest}`,
      ),
      ...['table.remove, t, 9', 'table.sort, {}, false', 'table.foreach, {}'],
      ...['rawget, t', 'rawset, t, 1', 'rawequal, nil', 'setmetatable, t', 'getmetatable'],
      ...['math.random, nil', 'math.random, 1, nil', 'xpcall, error, nil'],
      ...[
        'redis.sha1hex',
        'redis.sha1hex, nil',
        'redis.sha1hex, 1/3',
        "string.gsub, 'aa', 'a', 'b', 1.5",
      ],
    ];
    for (const call of calls) {
      const source = `local t = {'a', 'b', 'c'}
      local function show(ok, ...) return ok and select('#', ...) .. tostring((...)) or 'error' end
      local shown = show(pcall(${call}))
      for i = 0, 5 do shown = shown .. ' ' .. tostring(t[i]) end
      return shown`;
      const requests = [['EVAL', source, '0'], ['QUIT']];
      t.is(await ask(port, requests), await ask(socket, requests), call);
    }
  },
);
