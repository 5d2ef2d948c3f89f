/**
 * Worker threads that run blocking file system calls while libuv's pool is congested (`thread-pool.ts`).
 *
 * The first call starts a thread. Up to a limit, another one starts whenever a call has waited for the others, so
 * that a slow disk does not delay the calls of other disks. Idle threads exit, and do not keep the process alive.
 * If no thread can start, the calls block the caller's thread instead.
 *
 * Each thread uses about 10 MiB, and the application's thread and each worker can start up to 16.
 * They need 32 free file descriptors.
 */
import fs from 'node:fs';
import { Worker } from 'node:worker_threads';
import { type ClusterConfig, threadCountOf } from '../../lib/core/config/cluster-config.ts';
import { clearTimeout, type HostTimer, setDeadline, setTimeout } from './host-time.ts';
import { countAvailableFiles } from './open-files.ts';
import { terminateInBackground } from './terminate-in-background.ts';

/** With two threads, one long call, such as the fsync of a checkpoint, does not delay all others. */
const THREAD_COUNT_MIN = 2;
export const THREAD_COUNT_MAX = 16;
/** A thread needs about 10 MiB, so those of the nodes' threads take an eighth of the budget, or the minimum. */
const BUDGET_BYTES_PER_THREAD = 80 * 2 ** 20;
const GROWTH_DELAY_MS = 5;
const IDLE_MS = 5000;
/** A thread's event loop needs descriptors, and must not take the last ones of the process. */
const AVAILABLE_FILES_MIN = 32;

const RUNNING = 1;
const FAILED = 2;

/** The script is inline, so that a thread also starts after an upgrade has replaced the package's files. */
const SCRIPT = `
const fs = require('node:fs');
const { parentPort } = require('node:worker_threads');
parentPort.on('message', ({ name, args, state = new Int32Array(1) }) => {
  let reply;
  Atomics.or(state, 0, ${RUNNING});
  try {
    reply = { result: fs[name + 'Sync'](...args) };
  } catch (error) {
    reply = { error: { ...error, message: error.message } };
    Atomics.or(state, 0, ${FAILED});
  }
  Atomics.and(state, 0, ~${RUNNING});
  Atomics.notify(state, 0);
  parentPort.postMessage(reply);
});
parentPort.postMessage({});`;

type WithoutSync<Name> = Name extends `${infer Base}Sync` ? Base : never;
type CallName = WithoutSync<keyof typeof fs>;

/** The state of a series of calls in shared memory, which a thread can read without its event loop. */
export class CallState {
  readonly flags: Int32Array = new Int32Array(new SharedArrayBuffer(4));

  /** Blocks while a call is running, but not for a queued one. Returns true if any call has failed. */
  hasFailed(): boolean {
    while (Atomics.wait(this.flags, 0, RUNNING) === 'ok');
    return (Atomics.load(this.flags, 0) & FAILED) !== 0;
  }
}

interface Call {
  readonly request: { name: CallName; args: readonly unknown[]; state: Int32Array | undefined };
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

interface IoThread {
  readonly worker: Worker;
  isReady: boolean;
  call?: Call | undefined;
  idleTimer?: HostTimer;
}

/**
 * Returns the number of I/O threads that each thread of a cluster may start. A stalled disk fills the pool with
 * the cluster's own fsyncs, and then occupies every permitted thread, so the number must fit the memory budget.
 * A cluster with several directories is exempt, because a disk that hangs must leave threads for the others.
 */
export function ioThreadLimitOf(config: ClusterConfig, hasSeveralDirectories: boolean): number {
  if (hasSeveralDirectories) return THREAD_COUNT_MAX;
  const count = config.limits.memoryBytesMax / BUDGET_BYTES_PER_THREAD / threadCountOf(config);
  return Math.min(THREAD_COUNT_MAX, Math.floor(count));
}

class IoThreads {
  /** At this limit, calls queue. Each file has at most one call in flight, which bounds the queue. */
  private countMax = THREAD_COUNT_MIN;
  private threads: IoThread[] = [];
  private readonly queue: Call[] = [];
  private isGrowthScheduled = false;

  /** Permits more threads. The limit never falls, because several clusters can share this thread. */
  raiseLimit(count: number): void {
    this.countMax = Math.max(this.countMax, count);
    this.dispatch();
  }

  /** Restores the initial limit. Returns `false` if some threads are still running. */
  reset(): boolean {
    this.countMax = THREAD_COUNT_MIN;
    return this.threads.length === 0;
  }

  /** Runs the synchronous variant of a function of `node:fs`. */
  call<T = void>(name: CallName, args: readonly unknown[], state?: CallState): Promise<T> {
    return new Promise((resolve, reject) => {
      this.queue.push({ request: { name, args, state: state?.flags }, resolve, reject });
      this.dispatch();
    });
  }

  private dispatch(): void {
    for (const thread of this.threads) {
      if (!thread.isReady || thread.call !== undefined) continue;
      thread.call = this.queue.shift();
      if (thread.call === undefined) return;
      clearTimeout(thread.idleTimer!);
      thread.worker.ref();
      thread.worker.postMessage(thread.call.request);
    }
    if (this.queue.length === 0) return;
    if (this.threads.length === 0) this.start();
    else this.scheduleGrowth();
  }

  private scheduleGrowth(): void {
    const { threads } = this;
    if (this.isGrowthScheduled || threads.length >= this.countMax) return;
    if (threads.some(({ isReady }) => !isReady)) return;
    this.isGrowthScheduled = true;
    const [first] = this.queue;
    setDeadline(() => {
      this.isGrowthScheduled = false;
      if (this.queue[0] === first) this.start();
      else this.dispatch();
    }, GROWTH_DELAY_MS).unref();
  }

  private start(): void {
    if (countAvailableFiles(AVAILABLE_FILES_MIN) < AVAILABLE_FILES_MIN) {
      if (this.threads.length === 0) this.runQueueBlocking();
      return;
    }
    let worker: Worker;
    try {
      // The thread inherits no preloads, and the descriptors that it opens outlive it.
      worker = new Worker(SCRIPT, { eval: true, execArgv: [], env: {}, trackUnmanagedFds: false });
    } catch {
      this.runQueueBlocking();
      return;
    }
    const thread: IoThread = { worker, isReady: false };
    this.threads.push(thread);
    const remove = (): void => {
      this.threads = this.threads.filter((other) => other !== thread);
      terminateInBackground(worker);
    };
    worker.on('message', ({ result, error }: { result?: unknown; error?: Error }) => {
      if (error === undefined) thread.call?.resolve(result);
      else thread.call?.reject(Object.assign(new Error(error.message), error));
      thread.call = undefined;
      thread.isReady = true;
      thread.idleTimer = setTimeout(remove, IDLE_MS).unref();
      worker.unref();
      this.dispatch();
    });
    worker.on('error', (error) => {
      remove();
      thread.call?.reject(error);
      this.runQueueBlocking();
    });
  }

  private runQueueBlocking(): void {
    for (const { request, resolve, reject } of this.queue.splice(0)) {
      try {
        resolve(Reflect.apply(fs[`${request.name}Sync`]!, fs, request.args));
      } catch (error) {
        request.state?.fill(FAILED);
        reject(error);
      }
    }
  }
}

export const ioThreads: IoThreads = new IoThreads();
