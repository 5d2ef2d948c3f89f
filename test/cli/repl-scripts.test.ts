/** The REPL commands for scripts: `sleep`, `converge` and the assertions. */
import test from 'ava';
import { string } from '../../lib/index.ts';
import { createRepl } from '../../lib/local-cluster/repl/repl.ts';
import { runCommand } from '../helpers/command/command.ts';
import { openReplCluster } from '../helpers/command/repl-cluster.ts';
import { createTarget, openRepl } from '../helpers/command/repl-target.ts';

test.serial('a failed REPL assertion prints the expected and the actual state', async (t) => {
  const { cluster, run, rejects } = await openReplCluster(t, { nodes: 3 });
  await run('use bucket carts');
  const fails = (line: string, text: string) =>
    rejects(line, `Assertion failed: expected ${text}.`);
  await fails('assert value k x', '"k" to have the value "x", but it has no value');
  await run('assert missing "a b"', 'put "a b" c  d', 'assert value "a b" c  d', 'put k x');
  await fails('assert value k y', '"k" to have the value "y", but it has the value "x"');
  await fails('assert missing k', '"k" to have no value, but it has the value "x"');
  await fails('assert siblings k 2', '"k" to have 2 siblings, but it has the value "x"');
  await cluster.bucket('carts', { codec: string }).put('k', 'y');
  for (const value of ['x', 'y']) await rejects(`assert value k ${value}`, /it has 2 siblings: "/);
  await run('assert siblings k 2', 'put k z', 'assert siblings k 2');
  await fails('assert fails get k', '`get k` to fail, but it succeeded');
  await run('kill a', 'freeze b');
  await fails('assert up a,b,c', 'a, b, c to be running, but a is down, b is frozen');
  await fails('assert down a,b', 'a, b to be down, but b is frozen');
  await run('thaw b');
  await rejects('assert missing k x', /Usage: assert missing KEY/);
  await rejects('assert valeu k x', /Usage: assert converged\|value\|/);
});

test.serial('`assert fails` passes for an outage, but not for an invalid command', async (t) => {
  const { run, rejects } = await openReplCluster(t, { nodes: 3 });
  await run('kill a,b,c', 'assert fails put k v', 'assert fails trace get k');
  await t.throwsAsync(run('assert missing k'), { name: 'RingletError' });
  for (const line of [
    ...['ptu k v', 'put k', 'kill z', 'link a b los=1', 'quorum w=9', 'sleep soon', 'quit'],
    ...['trace gte k', 'assert siblings k two', 'assert fails ptu k v', 'join A'],
  ]) {
    await rejects(`assert fails ${line}`, /the command could not be run/);
  }
});

test.serial(
  '`converge` fails while there are down or frozen nodes, pending hints or membership changes',
  async (t) => {
    const { cluster, run, rejects } = await openReplCluster(t, { nodes: 4 });
    const remains = async (message: RegExp) => {
      await rejects('converge 200ms', message);
      await rejects('assert converged', message);
    };
    await run('assert converged', 'kill a,b,c,d');
    await remains(/Node a is down.*Node d is down/);
    await run('restart a,b,c,d', 'converge', 'freeze b');
    await remains(/Node b is frozen/);
    const bucket = cluster.bucket('entries', { codec: string });
    const [cut, coordinator] = cluster.preferenceList(bucket, 'k');
    await run('thaw b', `isolate ${cut}`);
    await bucket.put('k', 'v', { coordinator, w: 3 });
    await remains(/Pending hints for .*1 key whose replicas differ.*Network partition/);
    await run('heal', 'converge', 'assert converged', 'link d a,b,c loss=1', 'weight a 2');
    await remains(/Ring change: adjust a/);
  },
);

test.serial('`converge` does not wait for background anti-entropy', async (t) => {
  const { cluster, run, rejects } = await openReplCluster(t, {
    nodes: 3,
    background: { antiEntropyMs: 3_600_000 },
  });
  await run('converge', 'isolate c');
  const bucket = cluster.bucket('entries', { codec: string, replication: { strict: true } });
  await bucket.put('k', 'v', { coordinator: 'a' });
  // The coordinator forgets that c has missed the write.
  await run('restart a');
  await rejects('assert converged', /1 key whose replicas differ/);
  await run('heal', 'converge 30s');
  t.is((await cluster.verify()).divergedCount, 0);
});

test("the REPL's `sleep` can be interrupted, and rejects invalid durations", async (t) => {
  const interrupt = new AbortController();
  const sleeping = createRepl(createTarget(), null, interrupt.signal).execute('sleep 1h');
  interrupt.abort();
  await t.throwsAsync(sleeping, { name: 'AbortError' });
  const run = openRepl({ screen: { show: async () => false, clear() {} } });
  t.deepEqual(await run('sleep 1h'), ['stopped waiting']);
  for (const text of ['-1', 'soon', '30d', 'Infinity']) {
    await t.throwsAsync(run(`sleep ${text}`), { message: /^Invalid duration/ });
  }
});

test('a comment can follow a command, but keys and values keep their #', async (t) => {
  const log: string[] = [];
  const run = openRepl({ log });
  for (const line of ['heal # one', 'kill a # two', 'link a b loss=1 # three']) await run(line);
  t.deepEqual(log, ['heal', 'kill a', 'a>b {"loss":1}']);
  await run('put #k v # text');
  t.deepEqual(await run('get #k'), ['v # text']);
});

test.serial('in a client process, a failed assertion and Ctrl-C set the exit status', async (t) => {
  const { cluster, run } = await openReplCluster(t, { nodes: 3, zones: 3, shared: true });
  const args = ['start', '--data', cluster.dataDir];
  const failed = await runCommand(args, {
    input: 'put k x\nassert value k y\nconverge\nkill zone-1\nquit # done\nkill b\n',
  });
  t.is(failed.status, 1);
  t.regex(failed.stderr, /^assert value k y: Assertion failed: .*"y".*"x"\..*\n$/);
  const interrupted = await runCommand(args, {
    input: 'heal\nsleep 1h\nkill b\n',
    signalAfter: { text: 'network healed', signal: 'SIGINT' },
  });
  t.is(interrupted.status, 130);
  await run('assert down a', 'assert up b');
});

test('a script depends on the commands that change its session, and on unknown ones', async (t) => {
  const repl = createRepl(createTarget());
  for (const line of [
    'use',
    'use map',
    'trace use a b',
    'usr map a',
    'quorum r=9',
    'location x',
    'plan x',
  ])
    t.true(repl.isPrerequisite(line), line);
  for (const line of ['get', 'kill z', 'assert valeu k', 'assert fails nonsense', 'trace get k'])
    t.false(repl.isPrerequisite(line), line);
  await t.throwsAsync(repl.execute('use map'), { message: /name is missing/ });
});
