/**
 * Keeps idle workers for a few seconds, so that the next cluster of this thread neither starts a worker nor
 * compiles its code. They come from a cluster that has closed, or from a process that prepares to become a host.
 *
 * Invariants:
 * 1. A worker is kept only after it has reported that it has no cluster and no state (`thread-entry.ts`).
 * 2. An idle worker never keeps the process alive, even while it terminates.
 */
import type { Worker } from 'node:worker_threads';
import { runDetached } from '../../lib/core/base/async-context.ts';
import { clearTimeout, setTimeout } from './host-time.ts';
import { terminateInBackground } from './terminate-in-background.ts';

const IDLE_MS = 5000;
const COUNT_MAX = 8;

interface IdleWorker {
  readonly worker: Worker;
  /** Identifies the entry file, resource limits, flags and environment with which the worker was started. */
  readonly kind: string;
  readonly remove: () => void;
  readonly end: () => void;
}

/** The idle workers, from the oldest to the newest. */
const idle: IdleWorker[] = [];

export function keepWorker(worker: Worker, kind: string): void {
  const remove = (): void => {
    idle.splice(idle.indexOf(entry), 1);
    clearTimeout(timer);
    worker.off('error', end).off('exit', remove);
  };
  const end = (): void => {
    remove();
    // The error of a worker that has no cluster affects nothing.
    worker.on('error', () => {});
    terminateInBackground(worker);
  };
  const entry = { worker, kind, remove, end };
  const timer = runDetached(() => setTimeout(end, IDLE_MS)).unref();
  worker.on('error', end).on('exit', remove).unref();
  if (idle.push(entry) > COUNT_MAX) idle[0]!.end();
}

export function takeWorker(kind: string): Worker | undefined {
  const found = idle.findLast((one) => one.kind === kind);
  found?.remove();
  found?.worker.ref();
  return found?.worker;
}
