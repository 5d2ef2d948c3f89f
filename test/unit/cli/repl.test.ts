/** Tests the REPL of `ringlet start`: data commands, faults, statistics and help. */

import test from 'ava';
import type { ClusterEnvironment } from '../../../lib/cluster/cluster.ts';
import { Trace } from '../../../lib/cluster/trace.ts';
import type { Codec } from '../../../lib/core/base/codec.ts';
import { bytes, string } from '../../../lib/core/base/codecs.ts';
import { json } from '../../../lib/core/base/json.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import type { Screen } from '../../../lib/local-cluster/repl/command.ts';
import { mapEntries } from '../../../lib/local-cluster/repl/map-entries.ts';
import { createRepl } from '../../../lib/local-cluster/repl/repl.ts';
import { ClusterMap } from '../../../lib/maps/api/public/cluster-map.ts';
import { openItems } from '../../../lib/maps/sequencer/access/open-items.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import { openReplCluster } from '../../helpers/command/repl-cluster.ts';
import { createTarget, openEntries, openRepl } from '../../helpers/command/repl-target.ts';

test('REPL: `trace` prints the requests that a command sends', async (t) => {
  const run = openRepl();
  t.deepEqual(await run('trace get k'), [
    'client > a  get b/k      0.00 ms     +2.00  found, 2 of 2',
  ]);
  await t.throwsAsync(run('trace gte k'), { message: /Did you mean `get`/ });
  await t.throwsAsync(run('trace quit'), { message: '`quit` must be on a line of its own.' });
});

test('REPL: `put`, `get` and `delete` write, read and remove a key', async (t) => {
  const run = openRepl();
  t.deepEqual(await run('get k'), ['(nothing)']);
  t.deepEqual(await run('put k one  and two'), ['stored']);
  t.deepEqual(await run('get k'), ['one  and two']);
  t.deepEqual(await run('put k three'), ['stored']);
  t.deepEqual(await run('get k'), ['three']);
  t.deepEqual(await run('delete k'), ['deleted']);
  t.deepEqual(await run('get k'), ['(nothing)']);
});

test('REPL: keys with spaces can be quoted, in both buckets and maps', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 1 });
  const bucket = cluster.bucket('b', { codec: string });
  const map = cluster.map('m', { codec: bytes });
  for (const entries of [bucket, mapEntries(map)]) {
    const shell = openRepl({ entries });
    const run = (line: string) => cluster.settle(shell(line));
    t.deepEqual(await run('set "two words" x  y'), ['stored']);
    t.deepEqual(await run('get "two words"'), ['x  y']);
    t.deepEqual(await run("put 'two words' z"), ['stored']);
    t.deepEqual(await run('get "two words"'), ['z']);
    t.notDeepEqual(await run('keys "two w"'), ['(none)']);
    await run('set "say \\"hi\\"" x');
    t.deepEqual(await run(`get 'say "hi"'`), ['x']);
    await t.throwsAsync(run('set "two words"'), {
      message: 'Invalid arguments. Usage: set KEY VALUE',
    });
    await t.throwsAsync(run('get "two words" x'), {
      message: /^Unexpected argument "x".* Usage: get KEY$/,
    });
    await t.throwsAsync(run('get "two \\words"'), { message: /is not a valid JSON/ });
    await run('delete "two words"');
    t.deepEqual(await run('get "two words"'), ['(nothing)']);
  }
  // Scripts of earlier releases have written such keys.
  await cluster.settle(openRepl({ entries: bucket })(`set '"one"' "two words"`));
  t.is((await cluster.settle(bucket.get('"one"'))).value, '"two words"');
});

test('REPL: `stats` prints the node counters as a table', async (t) => {
  const run = openRepl();
  const rows = (await run('stats')).map((line) => line.split(/\s+/));
  t.deepEqual(rows, [
    ['id', 'a', 'b'],
    ['address', '0', '1'],
    ['state', 'running', 'running'],
    ['store.putCount', '7', '0'],
  ]);
  t.deepEqual((await run('stats a')).at(-1)?.split(/\s+/), ['store.putCount', '7']);
  t.deepEqual(await run('stats b'), ['b is down']);
});

test('REPL: tab completion suggests commands and their arguments', (t) => {
  const { complete } = createRepl(createTarget());
  t.deepEqual(complete('re'), [
    ['restart ', 'replace ', 'remove ', 'resume ', 'replicas ', 'repair '],
    're',
  ]);
  t.deepEqual(complete('kill '), [['a ', 'b ', 'c ', 'd ', 'e '], '']);
  t.deepEqual(complete('link a b'), [['b '], 'b']);
  t.deepEqual(complete('trace pu'), [['put '], 'pu']);
  t.deepEqual(complete('qui'), [['quit '], 'qui']);
  t.deepEqual(
    complete('trace qui'),
    [[], 'qui'],
    'only request commands are completed after `trace`',
  );
  t.deepEqual(complete('ring w'), [['watch '], 'w']);
  t.deepEqual(complete('get k'), [[], 'k']);
  t.deepEqual(complete('fly '), [[], '']);
});

test('REPL: `verify` and `repair` report diverged and corrupt keys', async (t) => {
  const run = openRepl();
  const verified = await run('verify');
  t.regex(verified.join(' '), /keyCount includes .* internal records of maps/);
  t.deepEqual(
    verified.slice(0, 2).map((line) => line.split(/\s+/)),
    [
      ['keyCount', '3'],
      ['divergedCount', '0'],
    ],
  );
  const repaired = await run('repair');
  t.regex(repaired.join(), /isComplete +false/);
  const end = repaired.indexOf('');
  t.regex(repaired.slice(end).join(' '), /isComplete is true if/);
  t.deepEqual(repaired.slice(end - 3, end), [
    'corrupt, with no intact replica: b k18',
    'corrupt, with no intact replica: map orders ["ann","1"]',
    'and 2 more keys',
  ]);
});

test('REPL: `backup` accepts a directory name with spaces', async (t) => {
  const run = openRepl();
  t.deepEqual(await run('backup last monday'), ['Backed up to /data/last monday (8,192 bytes).']);
  await t.throwsAsync(run('backup'), { message: 'Invalid arguments. Usage: backup DIR' });
});

test('REPL: `set` replaces all siblings, and the next `put` uses its context', async (t) => {
  const entries = openEntries();
  const [one, other] = [openRepl({ entries }), openRepl({ entries })];
  await one('put k mine');
  await other('put k theirs');
  t.deepEqual(await one('set k ours now'), ['stored']);
  t.deepEqual(await other('get k'), ['ours now']);
  t.deepEqual(await one('put k next'), ['stored']);
  t.deepEqual(await other('get k'), ['next']);
});

test('REPL: `keys`, `buckets` and `maps` list names, and `keys` stops at 1,000', async (t) => {
  const run = openRepl();
  t.deepEqual(await run('keys'), ['(none)']);
  for (let index = 0; index <= 1000; index++) await run(`set k${1000 + index} v`);
  await run('set other v');
  t.deepEqual(await run('keys o'), ['other']);
  const listed = await run('keys k');
  t.deepEqual(listed.slice(998), [
    'k1998',
    'k1999',
    '(more keys not shown; use `keys PREFIX` to narrow the list)',
  ]);
  t.deepEqual(await run('buckets'), ['carts', 'entries']);
  t.deepEqual(await run('maps'), ['users']);
});

test('REPL: in a map, `put` does not overwrite a value that the session has not read', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 1 });
  const own = Reflect.get(cluster.bucket('b'), 'environment') as ClusterEnvironment;
  const environment = { ...own, items: openItems(own) };
  const map = new ClusterMap('m', { codec: bytes }, environment);
  const [one, other] = [0, 1].map(() => openRepl({ entries: mapEntries(map) }));
  const run = (shell: typeof one, line: string) => cluster.settle(shell!(line));
  t.deepEqual(await run(one, 'put k mine'), ['stored']);
  await t.throwsAsync(run(other, 'put k theirs'), { message: /this session has not read/ });
  t.deepEqual(await run(other, 'get k'), ['mine']);
  await t.throwsAsync(run(one, 'set ["ann","order 1"] tea'), { message: /is not a valid JSON/ });
  t.deepEqual(await run(one, 'put k next'), ['stored']);
  await t.throwsAsync(run(other, 'put k theirs'), { code: 'RINGLET_CONTEXT_STALE' });
  t.deepEqual(await run(one, 'get k'), ['next']);
});

test('REPL: values round-trip between the REPL and applications that use the JSON or string codec', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 1 });
  const own = Reflect.get(cluster.bucket('b'), 'environment') as ClusterEnvironment;
  const environment = { ...own, items: openItems(own) };
  const openMap = <T>(name: string, codec: Codec<T>) =>
    new ClusterMap(name, { codec }, environment);
  const run = openRepl({ entries: mapEntries(openMap('m', bytes)) });
  const values: [typed: string, value: unknown][] = [
    ['hello', 'hello'],
    ['4 minutes', '4 minutes'],
    ['{"cups":2}', { cups: 2 }],
    ['5', 5],
    ['"5"', '5'],
    ['null', null],
    ['{no json', '{no json'],
  ];
  const map = openMap('m', json());
  for (const [typed, value] of values) {
    await cluster.settle(run(`set k ${typed}`));
    t.deepEqual(await cluster.settle(map.get('k')), value);
    t.deepEqual(await cluster.settle(run('get k')), [typed]);
  }

  // A program with another codec wrote first.
  const notes = openMap('notes', string);
  await cluster.settle(notes.set('first', 'plain text'));
  const write = openRepl({ entries: mapEntries(openMap('notes', bytes)) });
  t.deepEqual(await cluster.settle(write('get first')), ['plain text']);
  await cluster.settle(write('set second more text'));
  t.is(await cluster.settle(notes.get('second')), 'more text');
});

test('REPL: a write during an outage does not make later writes use the wrong codec', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 3 });
  const notes = cluster.map('notes', { codec: string });
  await cluster.settle(notes.set('first', 'plain text'));
  const entries = mapEntries(cluster.map('notes', { codec: bytes, location: 'a' }));
  await cluster.network.partition([['a']]);
  await t.throwsAsync(cluster.settle(entries.set('k', 'lost')), { code: 'RINGLET_UNAVAILABLE' });
  await cluster.network.heal();
  await cluster.runUntilQuiet();
  await cluster.settle(entries.set('k', 'more text'));
  t.is(await cluster.settle(notes.get('k')), 'more text');
});

test('REPL: a write of plain text fails if the codec is unknown, unless it is forced', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 1 });
  const map = cluster.map('unscanned', { codec: bytes });
  map.values = () => {
    throw new RingletError('RINGLET_TIMEOUT', 'A partition is unavailable');
  };
  const run = openRepl({
    entries: mapEntries(map),
    open: (_, { isForced }) => mapEntries(map, undefined, isForced),
  });
  const stored = () => cluster.settle(cluster.map('unscanned', { codec: string }).get('k'));
  const unknown = { code: 'RINGLET_UNAVAILABLE', message: /codec .* is unknown.*`force`/ };
  await t.throwsAsync(cluster.settle(run('set k tea')), unknown);
  t.is(await stored(), undefined);
  await cluster.settle(run('set k "tea"'));
  t.is(await stored(), '"tea"');
  await cluster.settle(run('force set k tea'));
  t.is(await stored(), 'tea');
  // The value that is replaced now shows the codec.
  await cluster.settle(run('set k milk'));
  t.is(await stored(), 'milk');
  await t.throwsAsync(cluster.settle(run('set other tea')), unknown);
});

test('REPL: `drop` rejects the maps of the DynamoDB server', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 1 });
  const map = cluster.map('dynamodb tables', { codec: bytes });
  const run = openRepl({ open: () => mapEntries(map) });
  await t.throwsAsync(cluster.settle(run('drop "dynamodb tables"')), { message: /DeleteTable/ });
});

test('REPL: `drop` deletes the named map, can be repeated, and rejects a bucket', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 1 });
  await cluster.settle(cluster.map('old', { indexes: { a: 'a' } }).set('k', { a: 1 }));
  const run = openRepl({
    open: ({ name }) => mapEntries(cluster.map(name, { codec: bytes })),
  });
  await t.throwsAsync(run('drop'), { message: /drop NAME/ });
  t.deepEqual(await cluster.settle(run('drop old')), ['dropped map old (items: 1, indexes: 1)']);
  t.deepEqual(await cluster.settle(run('drop old')), [
    'nothing to drop: map old has no items or indexes',
  ]);
  await t.throwsAsync(cluster.settle(run('drop carts')), { message: /only maps can be dropped/ });
});

test('REPL: counts keys, groups and index queries, and `find-values` prints values', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 1 });
  const indexes = { at: 'at', email: { fields: 'email', unique: true } };
  const day = '2026-01-31T00:00:00.000Z';
  await cluster.settle(
    cluster.map('users', { indexes }).setMany([
      ['ann', { email: 'a', at: new Date(day) }],
      ['bob', { email: 'b', at: day }],
      [['the admins', 'eve'], { email: 'e' }],
    ]),
  );
  const repl = openRepl({ entries: mapEntries(cluster.map('users', { codec: bytes })) });
  const run = (line: string) => cluster.settle(repl(line));
  const counts = {
    count: '3',
    'count b': '1',
    'count-group "the admins"': '1',
    'count-group nobody': '0',
    'count-index email': '3',
    'count-index email a': '1',
    [`count-index at ${day}`]: '2',
  };
  for (const [line, count] of Object.entries(counts)) t.deepEqual(await run(line), [count], line);
  t.deepEqual(await run('find-values email'), [
    `ann {"email":"a","at":"${day}"}`,
    `bob {"email":"b","at":"${day}"}`,
    '["the\\u0020admins","eve"] {"email":"e"}',
  ]);
  t.deepEqual(await run('find-values email x'), ['(none)']);
  await t.throwsAsync(run('set joe {"email":"a"}'), {
    code: 'RINGLET_UNIQUE_VIOLATION',
    message: /same "email" as item "ann"/,
  });
  t.regex((await run('assert fails set joe {"email":"a"}'))[0]!, /^ok, it failed/);
  for (const line of ['count-group a', 'count-index email', 'find-values email'])
    await t.throwsAsync(openRepl()(line), { message: /^Buckets have no (groups|indexes)/ });
});

test('REPL: an empty result has a hint if its argument was probably misunderstood', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 1 });
  const orders = cluster.map('orders', { indexes: { st: ['status', 'total'] } });
  await cluster.settle(orders.set('o1', { status: 'open', total: 30 }));
  await cluster.settle(orders.set('o2', { status: 'on hold', total: 30 }));
  const entries = mapEntries(cluster.map('orders', { codec: bytes }));
  const repl = createRepl(createTarget({ entries }));
  const hintOf = async (line: string) => (await cluster.settle(repl.execute(line))).hint ?? '';
  t.regex(await hintOf('count st'), /use `count-index`/);
  for (const command of ['find', 'find-values', 'count-index']) {
    for (const value of ['open 30', `'["open",30]'`])
      t.regex(await hintOf(`${command} st ${value}`), /JSON array/);
    for (const value of ['["open",30]', '["open", 31]', 'paid', 'on hold'])
      t.is(await hintOf(`${command} st ${value}`), '');
  }
  t.is(await hintOf('count x'), '');
});

test('REPL: `count` counts the keys of a bucket, and `find-values` limits its output', async (t) => {
  const { cluster, run } = await openReplCluster(t, { nodes: 1, threads: 0, durability: 'memory' });
  t.deepEqual(await run('set a 1', 'set ab 2', 'set b 3', 'count a'), ['2']);
  const photos = cluster.map('photos', { indexes: { n: 'n' } });
  for (let n = 0; n < 7; n++) await photos.set(`k${n}`, { n, data: 'x'.repeat(800_000) });
  const lines = await run('use map photos', 'find-values n');
  t.deepEqual(lines.slice(5), ['(more items not shown)']);
});

test('REPL: `find` queries a secondary index, and `watch` prints changes', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 3, nodes: 1 });
  const jobs = cluster.map<{ state: string | number }>('jobs', { indexes: { state: 'state' } });
  await cluster.settle(
    jobs.setMany([
      ['a', { state: 'open' }],
      ['b', { state: 7 }],
    ]),
  );
  const run = openRepl({ entries: mapEntries(cluster.map('jobs', { codec: bytes })) });
  t.deepEqual(await cluster.settle(run('find state open')), ['a']);
  t.deepEqual(await cluster.settle(run('find state 7')), ['b']);
  t.deepEqual(await cluster.settle(run('find state')), ['b', 'a']);
  t.deepEqual(await cluster.settle(run('find state done')), ['(none)']);
  await t.throwsAsync(openRepl()('find state'), {
    message: 'Buckets have no indexes. Switch to a map with `use map NAME`.',
  });

  const shown: (readonly string[])[] = [];
  const screen: Screen = {
    async show(lines) {
      shown.push(lines);
      if (shown.length === 1) {
        await cluster.settle(jobs.set('c', { state: 'open' }));
        await cluster.settle(jobs.delete('a'));
      }
      await cluster.run(10);
      return shown.length < 3;
    },
    clear() {},
  };
  const entries = mapEntries(cluster.map('jobs', { codec: bytes }));
  const seen = ['c {"state":"open"}', 'a (deleted)'];
  t.deepEqual(await openRepl({ entries, screen })('watch'), seen);
  t.deepEqual(shown[0], ['(no changes yet)']);
  await t.throwsAsync(openRepl({ entries })('watch'), {
    message: /^`watch` needs an interactive terminal/,
  });
});

test('REPL: `use` switches to another map or bucket', async (t) => {
  const log: string[] = [];
  const run = openRepl({ log });
  t.deepEqual(await run('put k one'), ['stored']);
  t.deepEqual(await run('use users'), ['map users']);
  t.deepEqual(await run('get k'), ['(nothing)']);
  t.deepEqual(await run('use carts'), ['bucket carts']);
  t.deepEqual(await run('use map carts'), ['map carts (empty)']);
  t.deepEqual(await run('use teas'), ['map teas (empty)']);
  t.deepEqual(log, ['open map users', 'open bucket carts', 'open map carts', 'open map teas']);
  await t.throwsAsync(run('use my teas'), {
    message: 'Invalid arguments. Usage: use [map|bucket] NAME',
  });
});

test('REPL: `put` without a preceding read creates a sibling', async (t) => {
  const entries = openEntries();
  const [one, other] = [openRepl({ entries }), openRepl({ entries })];
  await one('put k mine');
  t.deepEqual(await other('put k theirs'), [
    'stored; the key also has concurrent values (siblings), which `get` shows',
  ]);
  t.deepEqual(await one('get k'), ['mine', 'theirs']);
  t.deepEqual(await one('put k both'), ['stored']);
  t.deepEqual(await other('get k'), ['both']);
});

test('REPL: fault commands partition the network, configure links, and kill, wipe and restart nodes', async (t) => {
  const log: string[] = [];
  const run = openRepl({ log });
  await run('partition a,b|c, d,e');
  await run('heal');
  await run('kill a');
  await run('wipe a');
  await run('restart a');
  await run('link a b latencyMs=40 loss=0.5 ordered=true');
  t.deepEqual(log, [
    'cut ab|cde',
    'heal',
    'kill a',
    'wipe a',
    'restart a',
    'a>b {"latencyMs":40,"loss":0.5,"ordered":true}',
  ]);
  t.deepEqual((await run('status')).slice(0, 2), ['a  running', 'b  down']);
});

test('REPL: an invalid command prints a suggestion or its usage', async (t) => {
  const run = openRepl();
  await t.throwsAsync(run('gte k'), { message: /Did you mean `get`/ });
  await t.throwsAsync(run('rm k'), { message: /Did you mean `delete`/ });
  await t.throwsAsync(run('ls'), { message: 'Unknown command `ls`. Did you mean `keys`?' });
  await t.throwsAsync(run('retry-job q a'), { message: /Did you mean `job-retry`/ });
  await t.throwsAsync(run('constructor'), {
    message: 'Unknown command `constructor`. Type `help` to list the commands.',
  });
  await t.throwsAsync(run('put k'), { message: 'Invalid arguments. Usage: put KEY VALUE' });
  await t.throwsAsync(run('heal now'), { message: 'Invalid arguments. Usage: heal' });
  await t.throwsAsync(run('quit now'), { message: 'Invalid arguments. Usage: quit' });
  await t.throwsAsync(run('link a b fast'), { message: /latencyMs=40/ });
  t.true((await run('help')).some((text) => text.startsWith('  partition a,b|c,d ')));
});

test('REPL: help describes a single command with its subcommands', async (t) => {
  const shell = createRepl(createTarget());
  const usagesOf = async (line: string) =>
    ((await shell.execute(line)).result as { usage: string }[]).map(({ usage }) => usage);
  const assertions = (await usagesOf('help')).filter((usage) => usage.startsWith('assert '));
  t.deepEqual(await usagesOf('help assert'), assertions);
  t.deepEqual(await usagesOf('help assert value'), ['assert value KEY VALUE']);
  t.is((await usagesOf('help job')).length, 1);
  t.deepEqual(await usagesOf('help # a comment'), await usagesOf('help'));
  await t.throwsAsync(usagesOf('help asert'), { message: /^Unknown command `asert`.*assert/ });
});

test('REPL: help lists every command within 80 columns', async (t) => {
  const shell = createRepl(createTarget());
  const { text, result } = await shell.execute('help');
  for (const line of text) t.true(line.length <= 80, line);
  const [names] = shell.complete('');
  const listed = (result as { usage: string }[]).map(({ usage }) => `${usage.split(' ')[0]} `);
  t.deepEqual([...new Set(listed)], names);
  for (const name of names)
    t.true(
      text.some((line) => line.startsWith(`  ${name}`)),
      name,
    );
});

test('REPL: the JSON results of `partition`, `heal` and `link` stay backward compatible', async (t) => {
  const { execute } = createRepl(createTarget());
  t.is((await execute('partition a|b')).result, 'network partitioned');
  t.is((await execute('heal')).result, 'network healed');
  t.deepEqual(await execute('link a b loss=0.5'), {
    text: ['The link from a to b now has loss=0.5. Use `heal` to reset it.'],
    result: 'set',
  });
});

test('REPL: `partition` explains its separators', async (t) => {
  const log: string[] = [];
  await t.throwsAsync(openRepl({ log })('partition a b'), {
    message: /with commas and the groups with `\|`, as in `partition a,b\|c`/,
  });
  t.deepEqual(log, []);
});

test('REPL: `trace` prints the error of a failed request below the tree', async (t) => {
  const target = createTarget();
  const { spans } = await target.trace(async () => {});
  const failed = new Trace<never>(
    { status: 'rejected', reason: new Error('No quorum.') },
    spans,
    0,
  );
  const { execute } = createRepl({ ...target, trace: async () => failed });
  t.deepEqual(await execute('trace set k 1'), {
    text: [String(failed).split('\n')[0], 'The function failed: No quorum.'],
    error: 'No quorum.',
    result: spans,
  });
});
