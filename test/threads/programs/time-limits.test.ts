/** The time limits of the project's checks detect a hang, but tolerate a busy machine. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { mock } from 'node:test';
import { promisify } from 'node:util';
import { WAIT_MS_MAX } from '../../helpers/runner/ask-until.ts';
import { NetClock } from '../../helpers/runner/net-clock.ts';
import test from '../../helpers/runner/serial.ts';

test('net time excludes the CPU waits of the most delayed thread, but includes blocked time', (t) => {
  let nowMs = 0;
  const files: Record<string, string> = { '/proc/1/task/1/children': '2 ' };
  const setWaited = (pid: number, waitedMs: number) => {
    files[`/proc/${pid}/task/${pid}/schedstat`] = `7 ${waitedMs * 1e6} 7\n`;
  };
  mock.method(Date, 'now', () => nowMs);
  mock.method(fs, 'readdirSync', (directory: string) => [directory.split('/')[2]]);
  mock.method(fs, 'readFileSync', (file: string) => files[file] ?? '');
  const seen: unknown[] = [];
  try {
    setWaited(1, 500);
    using clock = new NetClock(1);
    const isOver = clock.deadline(5000);
    nowMs = 10_000;
    setWaited(1, 1500);
    setWaited(2, 8000);
    const parentMs = clock.between(0, nowMs, ({ pid }) => pid === 1);
    seen.push([clock.between(0, nowMs), parentMs, isOver()]);
    nowMs = 14_000;
    seen.push([clock.between(10_000, nowMs), isOver()]);
  } finally {
    mock.reset();
  }
  t.deepEqual(seen, [
    [2000, 9000, false],
    [4000, true],
  ]);
});

test('the watchdog kills a command that is in an endless loop', async (t) => {
  const { href } = new URL('../../helpers/runner/watchdog.ts', import.meta.url);
  const program = `import('${href}').then(({ startWatchdog }) => { startWatchdog(100); for (;;); })`;
  const run = promisify(execFile)(process.execPath, ['--eval', program], { timeout: WAIT_MS_MAX });
  t.like(await t.throwsAsync(run, { message: /no progress for 100 ms/ }), { killed: false });
});
