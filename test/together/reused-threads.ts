/**
 * A worker thread pool for test files that share a process. When a cluster closes, its threads are
 * reused by the next cluster, because starting a thread and compiling its code takes longer than
 * most tests.
 *
 * Invariant: a thread is reused only after it has stopped on request and has no open handles.
 * Threads that crash or are terminated are not reused. Threads with a custom entry point and
 * threads in child processes are not pooled, so they behave as in production.
 */
import { EventEmitter } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import threads, { type Transferable, type WorkerOptions } from 'node:worker_threads';

const { Worker } = threads;
const usualEntry = new URL('../../workers/thread/thread-entry.ts', import.meta.url).href;

/** The idle threads of the pool, keyed by their resource limits as JSON. */
const idle = new Map<string, threads.Worker[]>();

/**
 * A pooled thread with the subset of the `Worker` interface that a cluster uses. It emits `exit`
 * when the thread returns to the pool.
 */
class PooledThread extends EventEmitter {
  private worker: threads.Worker | null;

  constructor(options: WorkerOptions | undefined) {
    super();
    const key = JSON.stringify(options?.resourceLimits);
    const others = idle.get(key) ?? [];
    idle.set(key, others);
    const worker =
      others.pop() ?? new Worker(new URL('./reused-thread.ts', import.meta.url), options);
    this.worker = worker;
    const onError = (error: unknown) => this.emit('error', error);
    const onExit = (code: number) => {
      this.worker = null;
      worker.off('error', onError).off('exit', onExit).off('message', onIdle);
      this.emit('exit', code);
    };
    const onIdle = () => {
      if (this.worker === null) return;
      onExit(0);
      worker.unref();
      others.push(worker);
    };
    worker.on('error', onError).on('exit', onExit).on('message', onIdle).ref();
  }

  postMessage(task: unknown, ports: readonly Transferable[]): void {
    this.worker?.postMessage(task, ports);
  }

  terminate(): void {
    void this.worker?.terminate();
    this.worker = null;
  }
}

threads.Worker = new Proxy(Worker, {
  construct: (target, [entry, options], subclass) =>
    String(entry).includes(encodeURIComponent(usualEntry))
      ? new PooledThread(options)
      : Reflect.construct(target, [entry, options], subclass),
});
syncBuiltinESMExports();
