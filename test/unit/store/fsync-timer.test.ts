/** Tests when a disk counts as slow. */
import test from 'ava';
import { FsyncTimer } from '../../../lib/core/store/fsync-timer.ts';

/** Runs a background fsync during which turns run at the given times, and returns the next delay. */
function runFsync(timer: FsyncTimer, turnsMs: readonly number[], endMs: number): number {
  timer.start();
  for (const nowMs of turnsMs) timer.observe(nowMs);
  timer.end(endMs - turnsMs[0]!);
  timer.observe(endMs);
  return timer.delayMs;
}

test('one slow fsync makes a disk slow, and each fast one halves its delay', (t) => {
  const timer = new FsyncTimer();
  t.is(runFsync(timer, [0, 80], 80), 80);
  const delays = [100, 110, 120].map((nowMs) => runFsync(timer, [nowMs], nowMs + 1));
  t.deepEqual(delays, [40, 20, 0]);
});

test('a busy thread that notices the end of an fsync late does not make the disk slow', (t) => {
  t.is(runFsync(new FsyncTimer(), [0, 1], 500), 0);
});

test('the delay of an idle disk expires, and does not return with the next fsync', (t) => {
  const timer = new FsyncTimer();
  runFsync(timer, [0, 80], 80);
  timer.observe(6000);
  t.is(timer.delayMs, 0);
  t.is(runFsync(timer, [6001], 6002), 0);
});
