/** A command exits with the npm process that started it, because npm cannot forward SIGKILL. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import test from 'ava';
import { isStartedByNpm } from '../../lib/terminal/npm-parent.ts';
import { commandLine } from '../helpers/command/command.ts';
import { needing } from '../helpers/runner/prerequisites.ts';

const posixTest = needing('a POSIX system', process.platform !== 'win32', test);

const END_MS_MAX = 60_000;

const scripts: [script: string, isStarted: boolean][] = [
  ["'ringlet'", true],
  ['ringlet serve --port 8000 > log 2>&1', true],
  ['tsc && ./node_modules/.bin/ringlet start --page', true],
  ['node lib/cli/main.ts', true],
  ['ringlet serve & wait-on tcp:8000', false],
  ['node start-database.js', false],
  ['./start-ringlet.sh', false],
  ['', false],
];
for (const [script, isStarted] of scripts) {
  test(`isStartedByNpm() returns ${isStarted} for the npm script: ${script || '(none)'}`, (t) => {
    t.is(isStartedByNpm({ npm_lifecycle_script: script }), isStarted);
  });
}

/** The shell that is killed starts another one, as npm does; with `exec` there is only one. */
const shells = process.platform === 'linux' ? ['sh -c', 'exec sh -c'] : ['exec sh -c'];
for (const shell of shells) {
  posixTest(
    `a command exits when the npm process that started it is killed (${shell})`,
    async (t) => {
      const words = commandLine(['page', '--port', '0']).map((word) => `"${word}"`);
      // The trailing `true` stops the shell from replacing itself with the command through exec.
      const starter = spawn('sh', ['-c', `${shell} '${words.join(' ')}; true'; true`], {
        env: { ...process.env, npm_lifecycle_script: 'ringlet page' },
        stdio: ['ignore', 'pipe', 'inherit'],
        // A separate process group lets the teardown kill everything after a failure.
        detached: true,
      });
      t.teardown(() => {
        try {
          process.kill(-starter.pid!, 'SIGKILL');
        } catch {
          // All processes have already exited.
        }
      });
      const signal = AbortSignal.timeout(END_MS_MAX);
      const [line] = await once(starter.stdout, 'data', { signal });
      t.regex(String(line), /The web UI is at/);
      starter.kill('SIGKILL');
      // The command has the other end of the pipe.
      await once(starter.stdout.resume(), 'end', { signal });
      t.pass();
    },
  );
}
