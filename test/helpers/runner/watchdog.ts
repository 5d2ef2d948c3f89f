/**
 * Kills a command that has stopped making progress. The watchdog has its own thread, so it also ends
 * an endless loop. It counts timer ticks, so a suspension of the process counts as one tick.
 */
import { Worker } from 'node:worker_threads';

/** A step that normally takes seconds does not reach this limit, even on a very busy machine. */
export const STALL_MS_MAX = 1_800_000;
const TICK_COUNT = 100;

// The console of a worker thread depends on the main thread, which may be blocked.
const program = `
  const { parentPort, workerData: limitMs } = process.getBuiltinModule('node:worker_threads');
  const { writeSync } = process.getBuiltinModule('node:fs');
  let tickCount = 0;
  parentPort.on('message', () => (tickCount = 0));
  setInterval(() => {
    if (++tickCount <= ${TICK_COUNT}) return;
    writeSync(2, 'The check was killed, because it reported no progress for ' + limitMs + ' ms.\\n');
    process.kill(process.pid, 'SIGKILL');
  }, limitMs / ${TICK_COUNT});`;

/** Starts the watchdog, and returns a function that reports progress to it. */
export function startWatchdog(limitMs = STALL_MS_MAX): () => void {
  const worker = new Worker(program, { eval: true, workerData: limitMs });
  worker.unref();
  return () => worker.postMessage(null);
}
