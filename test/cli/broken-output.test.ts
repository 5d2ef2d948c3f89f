/** Commands whose stdout or stderr cannot be written, and the order of what `serve` announces. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import test from 'ava';
import { commandLine, runCommand } from '../helpers/command/command.ts';
import { within } from '../helpers/runner/ask-until.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

const start = ['start', '--nodes', '1'];
const serve = ['serve', '--memory', '--port', '0', '--redis-port', '0'];

function spawnCommand(args: readonly string[]) {
  const [program, ...words] = commandLine(args);
  return spawn(program!, words);
}

test.serial('a command continues when the reader of stderr is gone', async (t) => {
  const child = spawnCommand(start);
  child.stderr.destroy();
  child.stdin.end('kill nobody\nset tea green\nget tea\n');
  t.regex(await text(child.stdout), /green/);
});

test.serial('a server continues when the reader of stdout is gone', async (t) => {
  const child = spawnCommand([...serve, '--page']);
  const exited = once(child, 'exit');
  t.teardown(async () => {
    child.kill();
    await exited;
  });
  child.stdout.destroy();
  const [line] = await within(once(createInterface(child.stderr), 'line'), () => 'no web UI');
  const url = /http:\S+/.exec(line)![0];
  for (let count = 0; count < 3; count++) t.regex(await (await fetch(url)).text(), /Ringlet/);
  t.is(child.exitCode, null);
});

test.serial('output that cannot be written is reported in one line, with status 1', async (t) => {
  const file = `${quickFolder(t)}/read-only`;
  fs.writeFileSync(file, '');
  // With --json, the only write follows the end of the command's work.
  for (const args of [start, [...start, '--json']]) {
    const stdout = fs.openSync(file, 'r');
    const [program, ...words] = commandLine(args);
    const child = spawn(program!, words, { stdio: ['ignore', stdout, 'pipe'] });
    fs.closeSync(stdout);
    const [stderr, [status]] = await Promise.all([text(child.stderr!), once(child, 'exit')]);
    t.regex(stderr, /^ringlet: Cannot write to stdout: E[A-Z]+: [^\n]*\n$/);
    t.is(status, 1);
  }
});

test.serial('serve announces no address if the port of its web UI is in use', async (t) => {
  const other = createServer().listen(0, '127.0.0.1');
  t.teardown(() => other.close());
  await once(other, 'listening');
  const { port } = other.address() as AddressInfo;
  const { status, stdout, stderr } = await runCommand([...serve, '--page', String(port)]);
  t.deepEqual([status, stdout], [2, '']);
  t.regex(stderr, /The web UI cannot listen on port \d+ \(EADDRINUSE\)/);
});

test.serial('a REPL script exits with 1 if a command fails within `trace`', async (t) => {
  const input = 'kill a\nkill b\ntrace set tea green\n';
  const { status, stdout } = await runCommand(['start', '--nodes', '3', '--json'], { input });
  const { result, error } = JSON.parse(stdout).commands.at(-1);
  t.is(status, 1);
  t.like(result, [{ hasFailed: true }]);
  t.regex(error, /too few nodes are up/);
});
