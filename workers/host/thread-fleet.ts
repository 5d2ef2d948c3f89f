/**
 * Starts the threads of a cluster, and starts them again when they die. It knows nothing of the
 * nodes on them.
 *
 * Calls to a thread are queued in order, even before the thread has loaded. So the host can make
 * several calls in a row without waiting, and the thread carries them out in that order.
 *
 * Invariants:
 * 1. A thread that dies, or that does not answer a control call in time, is ended and started
 *    again. It stays down if the options say so, or if it keeps dying.
 * 2. A thread starts again only after the worker of its last life is gone, because until then that
 *    worker may hold files open.
 */
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { type ActorAddress, nodeAddress } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import {
  adviceOf,
  codeOf,
  isRingletError,
  problemOf,
  RingletError,
} from '../../lib/core/errors.ts';
import { clearTimeout, performance, setTimeout } from '../system/host-time.ts';
import { processorMs } from '../system/processes.ts';
import { explainMissingFile } from '../thread/assert-unbundled.ts';
import type { NodeThread, ThreadApi } from '../thread/node-thread.ts';
import { Control } from '../transport/control.ts';
import { createNearLink, type MessageLink } from '../transport/message-link.ts';
import { PROGRESS, type ThreadNotice, type ThreadTask } from '../transport/thread-messages.ts';
import { type ThreadRunner, ThreadWorker } from './thread-worker.ts';

/** A running thread. After a restart it is another object. */
export interface Thread {
  readonly index: number;
  readonly control: Control<ThreadApi>;
  readonly noticePort: MessagePort;
  readonly runner: ThreadRunner;
}

interface ThreadFleetOptions {
  readonly config: ClusterConfig;
  readonly createTask: (index: number) => Omit<ThreadTask, 'controlPort' | 'noticePort'>;
  /** See `HostExperiment`. */
  readonly threadEntry?: string;
  /** Workers without a task. The fleet takes those that it needs out of the list. */
  readonly workers: ThreadRunner[];
  /** Called when a thread has been started. It accepts calls already. */
  readonly onStarted: (thread: Thread) => void;
  /** Called when a thread has ended. If `willRestart` is true it is started again. */
  readonly onEnded: (index: number, cause: RingletError, willRestart: boolean) => void;
  readonly onNotice: (notice: ThreadNotice) => void;
  /** True while threads that die are to be started again. */
  readonly restartsThreads: () => boolean;
}

/**
 * After more deaths of a thread or its nodes than this within {@link RESTART_WINDOW_MS}, they stay
 * down: what kills them seems to be permanent.
 */
const RESTART_COUNT_MAX = 5;
const RESTART_WINDOW_MS = 60_000;

/** The longest time that a timer of Node.js can have. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export class ThreadFleet {
  private readonly options: ThreadFleetOptions;
  private readonly threads = new Map<number, Thread>();
  /**
   * Threads that have ended, but whose workers still exist. Each promise resolves when the thread
   * may start again.
   */
  private readonly pendingExits = new Map<number, Promise<void>>();
  private readonly deathTimes = new Map<number, number[]>();
  private isStopping = false;

  constructor(options: ThreadFleetOptions) {
    this.options = options;
  }

  get running(): readonly Thread[] {
    return [...this.threads.values()];
  }

  get(index: number): Thread | undefined {
    return this.threads.get(index);
  }

  /** Starts a thread, and connects it with all others. It must not be running. */
  start(index: number): void {
    const thread = this.launch(index);
    thread.runner.ended.then(
      () => this.onEnded(thread, null),
      (error: unknown) => this.onEnded(thread, error),
    );
    for (const other of this.threads.values()) {
      const { port1, port2 } = new MessageChannel();
      this.notify(thread, [port1], 'attachThread', other.index, port1);
      this.notify(other, [port2], 'attachThread', index, port2);
    }
    this.threads.set(index, thread);
    this.options.onStarted(thread);
  }

  private launch(index: number): Thread {
    const { config, createTask, onNotice, threadEntry, workers } = this.options;
    const control = new MessageChannel();
    const notice = new MessageChannel();
    const ports = { controlPort: control.port2, noticePort: notice.port2 };
    const isOwn = config.threads === 0;
    const runner: ThreadRunner = isOwn
      ? new InlineThread()
      : (workers.shift() ?? new ThreadWorker(config, threadEntry));
    runner.begin({ ...createTask(index), ...ports });
    const end = (reason: Error) => runner.end(reason);
    // This thread cannot be late for itself: when it was busy, it has neither asked nor answered.
    const timeoutMs = isOwn ? TIMER_MS_MAX : config.controlTimeoutMs;
    const calls = new Control<ThreadApi>(control.port1, timeoutMs, end, processorMs);
    notice.port1.on('message', (message: ThreadNotice | typeof PROGRESS) => {
      if (message === PROGRESS) calls.noteProgress();
      else onNotice(message);
    });
    return { index, control: calls, noticePort: notice.port1, runner };
  }

  private onEnded(thread: Thread, error: unknown): void {
    const { index } = thread;
    assert(this.threads.get(index) === thread, 'a thread ends once');
    this.threads.delete(index);
    const reason = `Worker thread ${index} exited${error === null ? ' unexpectedly' : `: ${problemOf(error)}`}`;
    const cause =
      explainMissingFile(error) ??
      new RingletError('RINGLET_NODE_STOPPED', reason, {
        cause: error,
        advice: adviceAfterExit(error),
      });
    // The answer to `stop` may still be unread. The port closes by itself behind it.
    if (error !== null || !this.isStopping) thread.control.close();
    thread.noticePort.close();
    const willRestart = this.options.restartsThreads() && this.mayRestart(index);
    this.pendingExits.set(index, this.restartWhenGone(thread, cause, willRestart));
    this.options.onEnded(index, cause, willRestart);
  }

  /** Waits until the worker is gone, then starts the thread again if that is wanted. */
  private async restartWhenGone(thread: Thread, cause: Error, willRestart: boolean): Promise<void> {
    await thread.runner.end(cause);
    this.pendingExits.delete(thread.index);
    if (willRestart && this.options.restartsThreads()) this.start(thread.index);
  }

  /** Resolves when a thread is running, or has ended and may be started again. */
  async settled(index: number): Promise<void> {
    while (this.pendingExits.has(index)) await this.pendingExits.get(index);
  }

  /** Counts a death of a thread or of a node on it. @returns `true` if it is to be started again */
  mayRestart(index: number): boolean {
    const nowMs = performance.now();
    const recent = (this.deathTimes.get(index) ?? []).filter(
      (timeMs) => nowMs - timeMs < RESTART_WINDOW_MS,
    );
    recent.push(nowMs);
    this.deathTimes.set(index, recent);
    return this.options.config.restartNodes && recent.length <= RESTART_COUNT_MAX;
  }

  /**
   * Makes a call whose effect does not matter if the thread ends. Resolves when the thread has
   * answered or has ended.
   */
  async notify<Name extends keyof ThreadApi>(
    thread: Thread,
    ports: readonly MessagePort[],
    name: Name,
    ...parameters: Parameters<ThreadApi[Name]>
  ): Promise<void> {
    try {
      await thread.control.transferCall(name, ports, ...parameters);
    } catch (error) {
      if (!isThreadGone(error)) throw error;
    }
  }

  /** {@link notify} for all threads. */
  async notifyAll<Name extends keyof ThreadApi>(
    name: Name,
    ...parameters: Parameters<ThreadApi[Name]>
  ): Promise<void> {
    await Promise.all(this.running.map((thread) => this.notify(thread, [], name, ...parameters)));
  }

  /**
   * Calls a method of all threads. A thread that ends before it answers is left out of the result.
   */
  async callAll<Name extends keyof ThreadApi>(
    name: Name,
    ...parameters: Parameters<ThreadApi[Name]>
  ): Promise<Awaited<ReturnType<ThreadApi[Name]>>[]> {
    const responses = await Promise.all(
      this.running.map(async (thread) => {
        try {
          return [await thread.control.call(name, ...parameters)];
        } catch (error) {
          if (!isThreadGone(error)) throw error;
          return [];
        }
      }),
    );
    return responses.flat();
  }

  /**
   * Stops all threads in good order, and terminates those that do not stop. `restartsThreads` must
   * return false by then.
   *
   * @throws what a thread threw when it stopped, after all threads are gone
   */
  async stopAll(): Promise<void> {
    this.isStopping = true;
    const problems = await Promise.all(this.running.map((thread) => this.stop(thread)));
    await Promise.all(this.pendingExits.values());
    const problem = problems.find((error) => error !== null);
    if (problem !== undefined) throw problem;
  }

  /** @returns what the thread threw when it stopped, or `null` */
  private async stop({ control, runner }: Thread): Promise<unknown> {
    let problem: unknown = null;
    const stopped = control.call('stop').catch((error) => {
      if (!isThreadGone(error)) problem = error;
      runner.end(error);
    });
    const over = runner.ended.catch(() => {});
    // The thread may be gone before its answer is read.
    await Promise.race([stopped, over]);
    // The stores are closed, so the thread should end at once.
    const { controlTimeoutMs } = this.options.config;
    const timer = setTimeout(
      () => runner.end(new Error('the thread did not stop in time')),
      controlTimeoutMs,
    );
    await over;
    clearTimeout(timer);
    await stopped;
    // The port's end may be heard of later. Until then calls that came behind `stop` would keep their timers.
    control.close();
    await runner.end(new Error('stopped'));
    return problem;
  }
}

function adviceAfterExit(error: unknown): string | undefined {
  if (codeOf(error) === 'ERR_WORKER_OUT_OF_MEMORY') return 'Raise `limits.threadHeapBytesMax`.';
  return adviceOf(error);
}

/** True if a call failed because its thread had ended, or was ended because it did not answer. */
export function isThreadGone(error: unknown): boolean {
  return isRingletError(error, 'RINGLET_NODE_STOPPED') || isRingletError(error, 'RINGLET_TIMEOUT');
}

/**
 * Runs nodes in the thread that has opened their cluster (`threads: 0`), in place of a worker. The same
 * code runs them, and gets the same messages, but no other thread wakes for each.
 */
class InlineThread implements ThreadRunner {
  private readonly outcome = Promise.withResolvers<void>();
  readonly ended = this.outcome.promise;
  private running: Promise<NodeThread | null> = Promise.resolve(null);
  private threadOf: readonly number[] = [];
  private hasEnded = false;

  constructor() {
    // Nobody may wait for it yet.
    this.ended.catch(() => {});
  }

  begin(task: ThreadTask): void {
    this.threadOf = task.threadOf;
    task.controlPort.once('close', () => {
      this.hasEnded = true;
      this.outcome.resolve();
    });
    this.running = this.run(task);
  }

  private async run(task: ThreadTask): Promise<NodeThread | null> {
    try {
      // Most clusters have workers, which load this themselves.
      const { NodeThread } = await import('../thread/node-thread.ts');
      return new NodeThread(task);
    } catch (error) {
      this.outcome.reject(error);
      return null;
    }
  }

  linkClient(client: ActorAddress): MessageLink {
    const [near, far] = createNearLink();
    void this.running.then((thread) => thread?.attachClient(client, far));
    return near;
  }

  /** Stops the nodes as a crash would. */
  async end(reason: Error): Promise<void> {
    this.outcome.reject(reason);
    const thread = await this.running;
    if (thread === null || this.hasEnded) return;
    for (const node of this.threadOf.keys()) thread.killNode(nodeAddress(node));
    thread.stop();
  }
}
