/** All REPL commands read their arguments in the same way, and reject those that they do not use. */
import path from 'node:path';
import { JobQueue } from '../../lib/adapters/jobs.ts';
import { parseCommand } from '../../lib/local-cluster/repl/repl.ts';
import { lineOfArguments } from '../../lib/terminal/shell-arguments.ts';
import { runBriefly } from '../helpers/command/command.ts';
import { openReplCluster } from '../helpers/command/repl-cluster.ts';
import test from '../helpers/runner/serial.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

/** A line for each command, with all the arguments that it takes. */
const COMPLETE_LINES = [
  ...['get k', 'delete k', 'keys k', 'watch k', 'use map m', 'maps', 'buckets', 'location a'],
  ...['quorum r=1', 'quorum default', 'jobs q dead', 'job q one', 'job-pause q', 'job-resume q'],
  ...['job-retry q state=dead', 'job-cancel q state=waiting', 'job-remove q state=dead'],
  ...['skew a -2s', 'block a b', 'unblock a b'],
  ...['kill a', 'restart a', 'wipe a', 'slow-disk a 1ms', 'partition a|b', 'isolate a', 'heal'],
  ...['link a b loss=1', 'freeze a', 'thaw a', 'join x weight=2', 'leave a', 'replace a x'],
  ...['remove a', 'weight a 2', 'rack a r', 'plan', 'preview', 'commit', 'discard', 'pause a 1'],
  ...['resume a 1', 'cancel a 1', 'ring watch', 'transfers', 'wait', 'status', 'replicas k'],
  ...['verify', 'repair', 'stats a', 'trace get k', 'sleep 1ms', 'converge 1s', 'help', 'quit'],
  ...['assert converged', 'assert siblings k 0', 'assert missing k', 'assert fails get k'],
  ...['assert up a', 'assert down a', 'corrupt a', 'events timeline', 'drop m'],
  ...['count k', 'count-group g', 'explain k', 'chaos kill for 1s', 'page'],
];

test('every REPL command rejects an extra word, unless it ends with a value', async (t) => {
  const { cluster, repl, rejects } = await openReplCluster(t, { nodes: 4 });
  await new JobQueue(cluster, 'q').add('task', { id: 'one' });
  const lines = [...COMPLETE_LINES, `backup '${path.join(quickFolder(t), 'backup')}'`];
  for (const line of lines) {
    for (const extra of ['extra', '--extra', 'extra=1']) {
      const message = /extra|Usage|Separate|Invalid quorum|Expected kinds/;
      await rejects(`${line} ${extra}`, message);
      await rejects(lineOfArguments([...line.split(' '), extra]), message);
    }
  }
  for (const line of ['quorum r=1 R=2', 'link a b loss=0 loss=1', 'join x rack=a rack=b']) {
    await rejects(line, /appears twice/);
  }
  t.regex((await repl.execute('job-remove q one extra')).error!, /"extra"/);
  const names = lines.map((line) => parseCommand(line).name);
  const untested = ((await repl.execute('help')).result as { usage: string }[]).filter(
    ({ usage }) =>
      !/VALUE|^force /.test(usage) && !names.some((name) => `${usage} `.startsWith(`${name} `)),
  );
  t.deepEqual(untested, []);
});

test('quotes around an argument do not change its meaning', (t) => {
  for (const line of [...COMPLETE_LINES, 'backup dir', 'job-retry q one two']) {
    // A quoted `state=…` is a job ID, and the name of a nested command is not an argument.
    if (/state=| get /.test(line)) continue;
    const parsed = parseCommand(line);
    for (const quoted of ['"$&"', "'$&'"]) {
      const rest = line.slice(parsed.name.length).replace(/\S+/g, quoted);
      t.deepEqual(parseCommand(parsed.name + rest), parsed);
    }
  }
});

test('assertions accept the keys and values that `set` accepts', async (t) => {
  const { cluster, run, rejects } = await openReplCluster(t, { nodes: 1 });
  for (const kind of ['bucket', 'map']) {
    await run(`use ${kind} "shop"`, 'set cart book');
    for (const key of ['"cart"', "'cart'"]) await rejects(`assert missing ${key}`, /"book"/);
    for (const key of ['"cart', "'cart'x"])
      await rejects(`assert missing ${key}`, /Invalid quotes/);
    for (const value of ['"x y"', "'x y'", 'x  y', '""', '{"a": 1}', '"5"']) {
      await run(`set "[draft]" ${value}`, `assert value "[draft]" ${value}`);
    }
    await rejects('assert value "[draft]" 5', /Assertion failed/);
  }
  await run(`set '["ann","order 7"]' tea`);
  t.is(await cluster.map('shop').get('[draft]'), '5');
  t.is(await cluster.map('shop').get(['ann', 'order 7']), 'tea');
  t.deepEqual(await run('keys "ca" # comment'), ['cart']);
});

test('a script fails if it leaves a plan uncommitted, unless it is a dry run', async (t) => {
  for (const [ending, status, stderr] of [
    ['preview\nwait', 1, /never committed/],
    ['quit\ncommit', 1, /never committed/],
    ['preview', 0, /never committed/],
    ['discard', 0, /^$/],
  ] as const) {
    const input = `plan\njoin b\n${ending}\n`;
    const result = await runBriefly(['start', '--nodes', '1', '--threads', '0'], { input });
    t.is(result.status, status, ending);
    t.regex(result.stderr, stderr);
  }
});

test('`#` after an unquoted key is part of the key, so no other key is deleted', async (t) => {
  const { run, rejects } = await openReplCluster(t, { nodes: 1 });
  for (const kind of ['bucket', 'map']) {
    await run(`use ${kind} shop`, 'set order kept', 'set "order #7" tea');
    t.deepEqual(await run('get order #7'), ['tea']);
    await rejects('assert missing order #7', /Unexpected argument "#7"/);
    await run('delete order #7', 'assert missing "order #7" # comment');
    t.deepEqual(await run('keys'), ['order']);
  }
  for (const command of ['keys', 'watch', 'replicas', 'job q', 'use map']) {
    t.is(parseCommand(`${command} order  #7 b`).words.at(-1), 'order  #7 b');
  }
});
