/** The main commands work together on one data directory. Each command also has a test file of its own. */
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { runBriefly } from '../helpers/command/command.ts';
import { FollowerProcess } from '../helpers/follow/follower-process.ts';
import test from '../helpers/runner/serial.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

async function ringlet(t: ExecutionContext, args: string[], input = ''): Promise<string> {
  const { status, stdout, stderr } = await runBriefly(args, { input });
  t.is(status, 0, `ringlet ${args.join(' ')}\n${stdout}${stderr}`);
  return stdout;
}

test('an item from the REPL survives an export, an import, both kinds of backup and a restore', async (t) => {
  const parent = quickFolder(t);
  const at = (name: string) => path.join(parent, name);
  const repl = (name: string, line: string) =>
    ringlet(t, ['start', '--data', at(name), '--threads', '0', '--map', 'teas'], line);

  await repl('data', 'set green sencha');
  await ringlet(t, ['export', at('data'), at('all.jsonl')]);
  await ringlet(t, ['import', at('imported'), at('all.jsonl')]);
  const follower = new FollowerProcess(at('imported'), at('continuous'), '--keep', '1');
  t.teardown(() => follower.end('SIGKILL'));
  await follower.next('saved');
  t.is(await follower.end('SIGTERM'), 0);
  await ringlet(t, ['restore', at('continuous'), at('restored')]);
  await ringlet(t, ['recover', at('restored')]);
  await ringlet(t, ['backup', at('restored'), at('backup')]);
  t.regex(await ringlet(t, ['inspect', at('backup')]), /teas/);
  t.regex(await repl('backup', 'get green'), /^sencha$/m);
});

test('a benchmark runs the requested number of operations', async (t) => {
  const args = 'bench --records 20 -p operationcount=50 --threads 0 --json'.split(' ');
  t.like(JSON.parse(await ringlet(t, args)), { operations: 50, errors: 0 });
});
