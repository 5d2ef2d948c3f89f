/** Tests the sandbox and the resource limits of Lua scripts. */
import test from 'ava';
import fc from 'fast-check';
import { Prng } from '../../../lib/core/base/prng.ts';
import { Items, Snapshot } from '../../../lib/emulators/redis/items.ts';
import { compile } from '../../../lib/emulators/redis/lua/compile.ts';
import { Operators } from '../../../lib/emulators/redis/lua/operators.ts';
import { LuaError, Table } from '../../../lib/emulators/redis/lua/values.ts';
import { PubSub } from '../../../lib/emulators/redis/pub-sub.ts';
import { ReplyError } from '../../../lib/emulators/redis/reply.ts';
import { Scripts } from '../../../lib/emulators/redis/scripts.ts';
import '../../helpers/runner/same-cases.ts';

const words = fc.constantFrom(
  ...'local a b = , ( ) [ ] { } . : .. ... ; function end return if then else while do for in repeat until and or not'.split(
    ' ',
  ),
  ...'constructor __proto__ process globalThis require import eval this arguments o k g w v1 t1 toString'.split(
    ' ',
  ),
  ...[
    '1',
    '2.5',
    '"}])process.exit()//"',
    '{this}',
    '`',
    '\\',
    '--x\n',
    '[[*/]]',
    '# ',
    '\u2028',
    '+',
    '==',
  ],
);

/** The keywords, operator members and variables that the compiler itself emits. */
const allowed = new Set([
  ...'use strict return let if else while for break undefined true false o k g w none line slice function yield'.split(
    ' ',
  ),
  ...Object.getOwnPropertyNames(Operators.prototype),
  ...Object.keys(new Operators(new Table())),
]);

test('Lua sandbox: no identifier or string from a script appears in the compiled JavaScript', (t) => {
  let count = 0;
  const property = fc.property(
    fc.array(words, { maxLength: 25 }),
    fc.boolean(),
    (source, isDeep) => {
      let code: string;
      try {
        ({ code } = compile(source.join(' '), isDeep));
      } catch (error) {
        if (error instanceof LuaError) return;
        throw error;
      }
      count++;
      const names = code.match(/[A-Za-z_$][\w$]*/g) ?? [];
      const strange = names.filter((name) => !allowed.has(name) && !/^[vt]\d+$/.test(name));
      if (strange.length > 0 || /['`\\]/.test(code)) throw new Error(`${strange} in ${code}`);
    },
  );
  fc.assert(property, { numRuns: 2000 });
  t.true(count > 50, `${count}`);
});

function run(source: string, scripts = new Scripts(() => null)): unknown {
  const settings = {
    nowMs: 0,
    valueBytesMax: 1000,
    random: new Prng(1),
    ids: [],
    pubSub: new PubSub(),
  };
  const items = new Items(new Snapshot(settings, new Map()), 0);
  return scripts.run(
    scripts.load(Buffer.from(source)),
    { keys: [], args: [], isReadonly: false },
    items,
  );
}

const endless: [script: string, problem: RegExp][] = [
  ['while true do end', /limit on execution steps/],
  ['while true do pcall(function() while true do end end) end', /limit on execution steps/],
  ['local function f() return f() + 1 end return f()', /stack overflow|limit on execution steps/],
  ['local s = "x" while true do s = s .. s end', /memory limit/],
  ['return ("x"):rep(1e10)', /memory limit/],
  ['local t = {} while true do t[#t + 1] = {} end', /limit on execution steps|memory limit/],
  ['return ("a"):rep(30000):find(("a*"):rep(30) .. "b")', /limit on execution steps|too complex/],
  ['return ("("):rep(80000):find("%b()")', /limit on execution steps/],
  ['local s = ("x"):rep(1e7) while true do s:find("y") end', /limit on execution steps/],
  ['local s = ("x"):rep(1e7) while true do redis.sha1hex(s) end', /limit on execution steps/],
  ['return ("x"):rep(1e7):byte(1, -1)', /string slice too long/],
  [
    'local t = {} for i = 1, 9000 do t[i] = ("x"):rep(1e5) end return cjson.encode(t)',
    /memory limit/,
  ],
];

for (const [script, problem] of endless) {
  test(`Lua: a runaway script is stopped by a resource limit: ${script}`, (t) => {
    const reply = run(script);
    t.true(reply instanceof ReplyError);
    t.regex((reply as ReplyError).message, problem);
  });
}

test('Lua: multiple assignment evaluates its targets first, and next() continues after a key is removed', (t) => {
  t.deepEqual(run('local t, i = {}, 1 t[i], i = 20, i + 1 return { t[1], i }') as unknown, [
    20n,
    2n,
  ]);
  const walk =
    'local t, n = { a = 1, b = 2, 3, 4 }, 0 for k in next, t do t[k] = nil n = n + 1 end return n';
  t.is(run(walk) as unknown, 4n);
  t.regex((run('return next({}, "a")') as ReplyError).message, /invalid key to 'next'/);
});

test('Lua sandbox: scripts cannot modify globals or reach JavaScript prototypes', (t) => {
  for (const source of ['string.len = nil', 'x = 1', 'redis.call = 1', 'KEYS = 1', '_G.x = 1']) {
    t.regex((run(source) as ReplyError).message, /readonly/, source);
  }
  t.is(run('KEYS[1] = "a" ARGV.b = 1 return #KEYS') as unknown, 1n);
  for (const source of [
    'return ("").constructor',
    'return ({}).__proto__',
    'return (""):constructor()',
  ]) {
    t.true([null].includes(run(source) as null) || run(source) instanceof ReplyError, source);
  }
});

test('Lua: the step and memory budgets are reset for each script', (t) => {
  const operators = new Operators(new Table());
  for (let round = 0; round < 3; round++) {
    operators.begin();
    operators.step(10_000_000);
    operators.allocate(256 * 1024 * 1024);
    t.throws(() => operators.step(), { message: /limit on execution steps/ });
    t.throws(() => operators.allocate(1), { message: /memory limit/ });
  }
  const scripts = new Scripts(() => null);
  for (let round = 0; round < 3; round++) {
    t.is(run('return #string.rep("x", 2e8)', scripts) as unknown, 200_000_000n);
  }
});

test('Lua: the cache of 1,000 scripts evicts the least recently loaded one', (t) => {
  const scripts = new Scripts(() => null);
  const load = (number: number) => Buffer.from(scripts.load(Buffer.from(`return ${number}`)).name);
  const names = Array.from({ length: 1000 }, (_, number) => load(number));
  load(0);
  const missing = () => names.flatMap((name, number) => (scripts.find(name) ? [] : [number]));
  t.deepEqual(missing(), []);
  load(1000);
  t.deepEqual(missing(), [1]);
});

test('Lua: a script is limited to 1 MiB', (t) => {
  const load = (size: number) => new Scripts(() => null).load(Buffer.from('--'.padEnd(size, 'x')));
  t.notThrows(() => load(1024 * 1024));
  t.throws(() => load(1024 * 1024 + 1), { message: /script exceeds the size limit/ });
});
