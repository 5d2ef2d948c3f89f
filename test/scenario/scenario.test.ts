/**
 * Runs every script in the subdirectories, and compares the output of its commands with the
 * expected output in the script. The first line of a script is a comment that titles its test.
 * Each script also runs with other random streams, which must not change its output.
 * After an intended change, `npx ava test/scenario/scenario.test.ts -- --rewrite` updates the
 * expected output. Review the diff.
 */
import fs from 'node:fs';
import test from 'ava';
import { runScript } from '../helpers/scenario/scenario-script.ts';

const folder = new URL('.', import.meta.url);
const shouldRewrite = process.argv.includes('--rewrite');

const names = fs
  .readdirSync(folder, { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.txt'))
  .map((file) => file.slice(0, -'.txt'.length).replaceAll('\\', '/'))
  .sort();

/** These scripts simulate so many steps that they take seconds. */
const slowNames = ['deletes/writers-long-gone', 'load/restart-hot-key'];

for (const name of names) {
  const file = new URL(`${name}.txt`, folder);
  const written = fs.readFileSync(file, 'utf8');
  const summary = /^# (.+)\.\r?\n/.exec(written)?.[1];
  test(`${name}: ${summary}${slowNames.includes(name) ? ' [slow]' : ''}`, (t) => {
    t.truthy(
      summary,
      'the first line must be a comment that says what is tested, and ends with a period',
    );
    const now = runScript(`test/scenario/${name}.txt`, written);
    if (shouldRewrite) fs.writeFileSync(file, now);
    else t.is(now, written, 'the output has changed; if that is intended, run with --rewrite');
    t.is(runScript(`test/scenario/${name}.txt`, now, 2), now, 'the output depends on chance');
  });
}

/** A script with one block after the one that opens the cluster; its first command is on line 5. */
function scriptOf(...commands: string[]): string {
  return ['cluster nodes=3 => ok', '----', 'ok', '', ...commands, '----', ''].join('\n');
}

test('scenario runner: rewriting the expected output of a script is idempotent', (t) => {
  const once = runScript('s.txt', scriptOf('put k v coordinator=b', 'quiet', 'show k'));
  t.regex(once, /^put k v: stored by b \[b1:1]\nc a b {2}\{b1:1="v" \| \[b1:1]\}$/m);
  t.is(runScript('s.txt', once), once);
});

test('scenario runner: a rewrite replaces the expected output, and keeps comments and blank lines', (t) => {
  const script =
    '# one\ncluster nodes=1 => ok\n----\nold\nlines\n\n# two\n\nnodes\n# three\n----\nold\n';
  const expected =
    '# one\ncluster nodes=1 => ok\n----\nok\n\n# two\n\nnodes\n# three\n----\na up\n';
  t.is(runScript('s.txt', script), expected);
});

test('scenario runner: `repeat` prints only its last iteration', (t) => {
  const script = scriptOf('repeat 3', 'put k v coordinator=a', 'show k');
  t.regex(runScript('s.txt', script), /----\nput k v: .*\n.*a1:3="v" a1:2="v" a1:1="v".*\n$/);
});

const wrong: readonly (readonly [command: string, message: string])[] = [
  ['ptu k v', 'unknown command `ptu`. Did you mean `put`?'],
  ['toString', 'unknown command `toString`'],
  ['crash', 'usage: crash NODES'],
  ['show k l', 'usage: show KEY'],
  ['put k v contxt=x', 'unknown option `contxt`. Did you mean `context`? Usage: put KEY VALUE'],
  ['put k v context=x', 'there is no context x'],
  ['put k v w=4', 'The write quorum w=4 is greater than the replication factor n=3'],
  ['crash d', 'there is no node d'],
  ['restart a', 'a is up: crash it first'],
  ['rot a k', 'a has no record of k'],
  ['run 5', 'got 5, expected a time such as 5ms, 2s, 1h'],
  ['repeat x run 1ms', 'usage: repeat COUNT'],
  ['drop ReplicaPit a -> b', 'Unknown message kind "ReplicaPit". Did you mean `ReplicaPut`?'],
  ['block a b', 'usage: block NODES -> NODES'],
  ['counters hedgeCoutn', 'there is no counter hedgeCoutn. Did you mean `hedgeCount`?'],
  ['cluster nodse=3', 'Unknown option "nodse". Did you mean `nodes`?'],
  ['expect k = v', 'c holds (nothing), not v'],
  ['nodes => a down', 'expected `a down`, but the command printed:\na up'],
  ['nodes => a u', 'expected `a u`'],
  ['nodes => ok', 'expected `ok`'],
  ['reached handoff: a hint is dropped', 'the script has not reached "handoff: a hint is dropped"'],
  ['until nothing', 'the script has not reached "nothing"'],
  ['put k v q=2', 'unknown option `q`'],
  ['put k v pw=3', 'The primary write quorum pw=3 is greater than the write quorum w=2'],
  ['rot-hint a k', 'a has no hint of k'],
  ['wipe-row a k', 'a is up: crash it first'],
  ['flood 3 delete k', 'expected put or get'],
  ['repair', 'usage: repair KEY'],
  ['cluster probems=3', 'Unknown option "probems"'],
  ['start put k', 'expected put KEY VALUE, delete KEY or get KEY [all]'],
];

for (const [command, message] of wrong) {
  test(`scenario runner: the failing command \`${command}\` is reported with its line and the reason`, (t) => {
    const error = t.throws(() => runScript('s.txt', scriptOf(command)), { name: 'ScriptError' });
    t.true(error?.message.startsWith(`s.txt:5: ${message}`), error?.message);
  });
}

test('scenario runner: a script fails if it ends with a request in flight', (t) => {
  const script = scriptOf('start put k v', 'run 0ms', 'start put k v');
  t.throws(() => runScript('s.txt', script), { message: 's.txt:9: requests still in flight: 1' });
});

test('scenario runner: a cluster that does not assert its case is rejected', (t) => {
  const script = scriptOf('cluster nodes=1', 'get k');
  t.throws(() => runScript('s.txt', script), { message: /must assert that it reaches its case/ });
});

test('scenario runner: a command block without its terminator is rejected', (t) => {
  const script = 'cluster nodes=1\n\n----\n';
  t.throws(() => runScript('s.txt', script), {
    message: /^s\.txt:1: a block of commands ends with/,
  });
});
