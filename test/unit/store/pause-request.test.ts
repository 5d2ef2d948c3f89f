/** A pause request stops a thread only for a limited time, whatever happens to its sender. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import {
  PAUSE_FILE,
  PAUSE_MS_MAX,
  PauseMonitor,
  requestPause,
} from '../../../workers/storage/wal/pause-request.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

function prepare(t: ExecutionContext) {
  const directory = quickFolder(t);
  const monitor = new PauseMonitor(() => path.join(directory, 'a.mark'));
  const setAge = (ageMs: number) =>
    fs.utimesSync(path.join(directory, PAUSE_FILE), 0, new Date(Date.now() - ageMs));
  return { monitor, setAge, resume: requestPause([directory]) };
}

test('a pause ends when its request is withdrawn', (t) => {
  const { monitor, resume } = prepare(t);
  t.true(monitor.isPaused(0));
  resume();
  t.false(monitor.isPaused(1));
});

test('an abandoned pause request is honored once, and not at all when it is old', (t) => {
  const { monitor, setAge } = prepare(t);
  const states = [0, 0.9, 1, 10].map((factor) => monitor.isPaused(factor * PAUSE_MS_MAX));
  t.deepEqual(states, [true, true, false, false]);
  setAge(60_000);
  t.false(monitor.isPaused(20 * PAUSE_MS_MAX));
});

test('repeated pause requests leave a thread half of its time', (t) => {
  const { monitor, setAge } = prepare(t);
  const states = [0, 0.9, 1, 1.9, 2].map((factor) => {
    setAge(-1000 * factor);
    return monitor.isPaused(factor * PAUSE_MS_MAX);
  });
  t.deepEqual(states, [true, true, false, false, true]);
});
