/**
 * Where test files share a process, a thread whose cluster has closed serves the next cluster.
 * Starting a thread and compiling its code take longer than most tests.
 *
 * Invariant: a thread is used again only after it was told to stop and has nothing open any more. Threads that die or
 * are ended, those with an entry of their own, and those of programs that tests start are as users have them.
 */
import { EventEmitter } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import threads, { type Transferable, type WorkerOptions } from 'node:worker_threads';

const { Worker } = threads;
const usualEntry = new URL('../../workers/thread/thread-entry.ts', import.meta.url).href;

/** Threads without a cluster, by their options. */
const idle = new Map<string, threads.Worker[]>();

/** The part of a worker that `ThreadWorker` uses. It seems to exit when its thread becomes idle. */
class LentThread extends EventEmitter {
  private worker: threads.Worker | null;

  constructor(options: WorkerOptions | undefined) {
    super();
    const key = JSON.stringify(options);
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
      ? new LentThread(options)
      : Reflect.construct(target, [entry, options], subclass),
});
syncBuiltinESMExports();
