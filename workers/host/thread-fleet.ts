/**
 * The supervisor of threads. It starts the threads of a cluster and restarts them when they die,
 * without knowing about the nodes that run on them.
 *
 * Calls to a thread are queued in order, even before the thread has loaded. The host can therefore
 * make several calls without waiting, and the thread executes them in that order.
 *
 * Invariants:
 * 1. A thread that dies, or whose control call times out, is terminated and restarted. It stays
 *    down if restarts are disabled or if it keeps crashing.
 * 2. A thread is restarted only after its previous worker has exited, because until then that
 *    worker may hold files open.
 */
import type { MessagePort } from 'node:worker_threads';
import { assert } from '../../lib/core/base/assert.ts';
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import { encodeError } from '../../lib/core/error-serialization.ts';
import {
  adviceOf,
  codeOf,
  isRingletError,
  problemOf,
  RingletError,
} from '../../lib/core/errors.ts';
import { createChannel, takeMessages } from '../system/channels.ts';
import { clearTimeout, performance, setTimeout } from '../system/host-time.ts';
import { cpuTimeMs } from '../system/processes.ts';
import { ThreadWorker } from '../system/thread-worker.ts';
import { virtualHost } from '../system/virtual-host.ts';
import { explainChangedPackage, explainMissingFile } from '../thread/assert-unbundled.ts';
import type { ThreadApi } from '../thread/node-thread.ts';
import { Control } from '../transport/control.ts';
import {
  PROGRESS,
  type StopReport,
  type ThreadNotice,
  type ThreadTask,
} from '../transport/thread-messages.ts';
import { InlineThread } from './inline-thread.ts';
import type { ThreadRunner } from './thread-runner.ts';

/** A running thread. A restart creates a new object. */
export interface Thread {
  readonly index: number;
  readonly control: Control<ThreadApi>;
  readonly noticePort: MessagePort;
  readonly runner: ThreadRunner;
}

interface ThreadFleetOptions {
  readonly config: ClusterConfig;
  readonly createTask: (index: number) => Omit<ThreadTask, 'controlPort' | 'noticePort'>;
  /** The URL of the file that each thread loads, if a test overrides it (see `HostExperiment`). */
  readonly threadEntry?: string;
  /**
   * Workers that were started in advance and have no task yet. The fleet removes those that it uses
   * from the array.
   */
  readonly workers: ThreadRunner[];
  /** Called when a thread has been started. The thread already accepts calls. */
  readonly onStarted: (thread: Thread) => void;
  /** Called when a thread has exited. If `willRestart` is true, the fleet restarts it. */
  readonly onEnded: (index: number, cause: RingletError, willRestart: boolean) => void;
  readonly onNotice: (notice: ThreadNotice) => void;
  /** Returns whether threads that die should currently be restarted. */
  readonly restartsThreads: () => boolean;
}

/**
 * The restart limit. If a thread or its nodes crash more often than this within
 * {@link RESTART_WINDOW_MS}, the cause is assumed to be permanent and they stay down.
 */
const RESTART_COUNT_MAX = 5;
const RESTART_WINDOW_MS = 60_000;

/** The longest delay that a Node.js timer supports. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export class ThreadFleet {
  private readonly options: ThreadFleetOptions;
  private readonly threads = new Map<number, Thread>();
  /**
   * The threads that have stopped but whose workers have not exited yet. Each promise resolves when
   * its thread may be restarted.
   */
  private readonly pendingExits = new Map<number, Promise<void>>();
  private readonly deathTimes = new Map<number, number[]>();
  private nodeCapacity: number | null = null;
  private isStopping = false;
  /** True once a thread has sent a notice, which proves that the package was installed correctly. */
  private hasLoaded = false;

  constructor(options: ThreadFleetOptions) {
    this.options = options;
  }

  get running(): readonly Thread[] {
    return [...this.threads.values()];
  }

  get(index: number): Thread | undefined {
    return this.threads.get(index);
  }

  /** Starts a thread and connects it to all other threads. The thread must not be running. */
  start(index: number): void {
    const thread = this.launch(index);
    thread.runner.ended.then(
      () => this.onEnded(thread, null),
      (error: unknown) => this.onEnded(thread, error),
    );
    for (const other of this.threads.values()) {
      const { port1, port2 } = createChannel();
      this.notify(thread, [port1], 'attachThread', other.index, port1);
      this.notify(other, [port2], 'attachThread', index, port2);
    }
    if (this.nodeCapacity !== null) this.notify(thread, [], 'setNodeCapacity', this.nodeCapacity);
    this.threads.set(index, thread);
    this.options.onStarted(thread);
  }

  /** Sets the modeled capacity of the nodes on all threads, including those that start later. */
  async setNodeCapacity(opsPerSecond: number | null): Promise<void> {
    this.nodeCapacity = opsPerSecond;
    await this.notifyAll('setNodeCapacity', opsPerSecond);
  }

  private launch(index: number): Thread {
    const { config, createTask, onNotice, threadEntry, workers } = this.options;
    const control = createChannel();
    const notice = createChannel();
    const ports = { controlPort: control.port2, noticePort: notice.port2 };
    const isOwn = config.threads === 0;
    const runner: ThreadRunner =
      isOwn || virtualHost !== null
        ? new InlineThread()
        : (workers.shift() ?? new ThreadWorker(config, threadEntry));
    runner.begin({ ...createTask(index), ...ports });
    const end = (reason: Error) => runner.end(reason);
    // Calls to an inline thread have no timeout, because the caller is blocked whenever that thread
    // is.
    const timeoutMs = isOwn ? TIMER_MS_MAX : config.controlTimeoutMs;
    const calls = new Control<ThreadApi>(
      control.port1,
      timeoutMs,
      end,
      virtualHost ? null : cpuTimeMs,
    );
    notice.port1.on('message', (message: ThreadNotice | typeof PROGRESS) => {
      this.hasLoaded = true;
      if (message === PROGRESS) calls.recordProgress();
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
      explainChangedPackage(error, this.hasLoaded) ??
      explainMissingFile(error) ??
      new RingletError('RINGLET_NODE_STOPPED', reason, {
        cause: error,
        advice: adviceAfterExit(error),
      });
    // After a clean stop, the response to `stop` may still be unread. The port closes automatically
    // after delivering it.
    if (error !== null || !this.isStopping) thread.control.close();
    if (this.isStopping) this.readLastNotices(thread.noticePort);
    thread.noticePort.close();
    const willRestart = this.options.restartsThreads() && this.mayRestart(index);
    this.pendingExits.set(index, this.restartWhenGone(thread, cause, willRestart));
    this.options.onEnded(index, cause, willRestart);
  }

  /** A thread's exit can be reported before its last notices have been read. */
  private readLastNotices(port: MessagePort): void {
    for (const message of takeMessages(port))
      if (message !== PROGRESS) this.options.onNotice(message as ThreadNotice);
  }

  /** Waits until a thread's worker has exited, and then restarts the thread if required. */
  private async restartWhenGone(thread: Thread, cause: Error, willRestart: boolean): Promise<void> {
    await thread.runner.end(cause);
    this.pendingExits.delete(thread.index);
    if (willRestart && this.options.restartsThreads()) this.start(thread.index);
  }

  /** Resolves when a thread is either running, or has fully exited and may be restarted. */
  async settled(index: number): Promise<void> {
    while (this.pendingExits.has(index)) await this.pendingExits.get(index);
  }

  /**
   * Records a crash of a thread or of one of its nodes, and returns whether a restart is allowed.
   */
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
   * Calls a method on a thread without failing if the thread exits, for calls whose effect is then
   * irrelevant. Resolves when the thread has responded or exited.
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

  /** Calls a method on all running threads, and ignores the threads that exit before responding. */
  async notifyAll<Name extends keyof ThreadApi>(
    name: Name,
    ...parameters: Parameters<ThreadApi[Name]>
  ): Promise<void> {
    await Promise.all(this.running.map((thread) => this.notify(thread, [], name, ...parameters)));
  }

  /**
   * Calls a method on all threads and returns their results. A thread that exits before responding
   * is omitted.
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
   * Shuts down all threads gracefully, and terminates those that do not stop in time.
   * `restartsThreads` must already return false.
   *
   * @returns the combined report of the threads that responded
   */
  async stopAll(flush: boolean): Promise<StopReport> {
    this.isStopping = true;
    const reports = await Promise.all(this.running.map((thread) => this.stop(thread, flush)));
    await Promise.all(this.pendingExits.values());
    return {
      closed: reports.flatMap(({ closed }) => closed),
      errors: reports.flatMap(({ errors }) => errors),
    };
  }

  /** Shuts down one thread, and resolves after it has exited. */
  private async stop({ control, runner }: Thread, flush: boolean): Promise<StopReport> {
    const stopped = control.call('stop', flush).catch((error) => {
      runner.end(error);
      return { closed: [], errors: isThreadGone(error) ? [] : [encodeError(error)] };
    });
    const over = runner.ended.catch(() => {});
    // The thread may exit before its response to `stop` is read.
    await Promise.race([stopped, over]);
    // The stores are now closed, so the thread should exit immediately.
    const { controlTimeoutMs } = this.options.config;
    const timer = setTimeout(
      () => runner.end(new Error('the thread did not stop in time')),
      controlTimeoutMs,
    );
    await over;
    clearTimeout(timer);
    const report = await stopped;
    // The control port is closed now, because its close event may arrive later. Until then, calls
    // that were queued after `stop` would keep their timeout timers running.
    control.close();
    await runner.end(new Error('stopped'));
    return report;
  }
}

function adviceAfterExit(error: unknown): string | undefined {
  if (codeOf(error) === 'ERR_WORKER_OUT_OF_MEMORY') return 'Raise `limits.threadHeapBytesMax`.';
  return adviceOf(error);
}

/** True if a call failed because its thread had exited, or was terminated after a timeout. */
export function isThreadGone(error: unknown): boolean {
  return isRingletError(error, 'RINGLET_NODE_STOPPED') || isRingletError(error, 'RINGLET_TIMEOUT');
}
