/** Terminates a worker thread that nothing waits for. */
import type { Worker } from 'node:worker_threads';

/**
 * `terminate()` references the worker until it has exited. Tools such as `jest --detectOpenHandles` would
 * report it during that time, although its cluster may have closed seconds ago.
 */
export function terminateInBackground(worker: Worker): void {
  void worker.terminate();
  worker.unref();
}
