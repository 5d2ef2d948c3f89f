/**
 * Keeps file operations independent of libuv's thread pool, which the application can fill with password
 * hashes, compression, DNS lookups or slow files.
 *
 * An operation normally runs in the pool, which needs no additional thread. If it takes long, a probe that
 * touches no disk tells a congested pool from a slow disk. In a congested pool, the operation is abandoned
 * and repeated on an I/O thread (`io-threads.ts`). Node.js cannot cancel the abandoned attempt, so it must be
 * harmless whenever it runs.
 *
 * Invariant: no operation enters the pool while an abandoned one of the same thread is still there.
 *
 * With I/O threads alone, a cluster needs about 20 MiB more, which a small container lacks (ablation `pooled-fsyncs`).
 */

import fs from 'node:fs';
import { performance, setDeadline } from './host-time.ts';
import { ioThreads } from './io-threads.ts';
import { probePool } from './lag-meter.ts';

/** An operation or a probe is late after this time, which is also the interval of checks while one is late. */
const LATE_MS = 10;
/** Each check wakes the thread, so checks are rare while the pool responds promptly. */
const CHECK_INTERVAL_MS = 100;
/** The minimum time for which operations bypass a congested pool. */
const BYPASS_MS = 1000;

interface Attempt {
  readonly startMs: number;
  readonly onAbandoned: () => void;
}

class ThreadPool {
  /**
   * The pool is congested once this many checks have found a probe waiting, with no prompt probe in between.
   * Checks are counted because a timeout would also expire while this thread is busy.
   */
  lateCountMax = 5;
  private lateCount = 0;
  /** The attempts in flight, from the oldest to the newest. */
  private readonly attempts: Attempt[] = [];
  private abandonedCount = 0;
  private bypassEndMs = 0;
  private isProbing = false;
  private isCheckScheduled = false;

  get isCongested(): boolean {
    return this.abandonedCount > 0 || performance.now() < this.bypassEndMs;
  }

  /** Monitors an operation that has entered the pool. */
  begin(onAbandoned: () => void): Attempt {
    const attempt = { startMs: performance.now(), onAbandoned };
    this.attempts.push(attempt);
    this.scheduleCheck();
    return attempt;
  }

  /** Records that an operation has left the pool. Returns `false` if it was abandoned. */
  end(attempt: Attempt): boolean {
    const index = this.attempts.indexOf(attempt);
    if (index >= 0) this.attempts.splice(index, 1);
    else this.abandonedCount--;
    return index >= 0;
  }

  /** Returns the result of `inPool`, or that of `fallback` if the pool is or becomes congested. */
  run<T>(inPool: () => Promise<T>, fallback: () => Promise<T>): Promise<T> {
    if (this.isCongested) return fallback();
    return new Promise((resolve) => {
      const result = inPool();
      const attempt = this.begin(() => resolve(fallback()));
      const onEnd = (): void => {
        if (this.end(attempt)) resolve(result);
      };
      result.then(onEnd, onEnd);
    });
  }

  private scheduleCheck(): void {
    if (this.isCheckScheduled) return;
    this.isCheckScheduled = true;
    const isSuspect = this.isProbing || this.lateCount > 0;
    setDeadline(() => this.check(), isSuspect ? LATE_MS : CHECK_INTERVAL_MS).unref();
  }

  private check(): void {
    this.isCheckScheduled = false;
    const [oldest] = this.attempts;
    if (oldest === undefined) return;
    if (this.isProbing) {
      if (++this.lateCount >= this.lateCountMax) this.abandonAll();
    } else if (this.lateCount > 0 || performance.now() - oldest.startMs >= LATE_MS) this.probe();
    this.scheduleCheck();
  }

  private probe(): void {
    const { lateCount } = this;
    const startMs = performance.now();
    this.isProbing = true;
    probePool(() => {
      this.isProbing = false;
      const isPrompt = performance.now() - startMs < LATE_MS;
      if (isPrompt && this.lateCount === lateCount) this.lateCount = 0;
    });
  }

  private abandonAll(): void {
    this.bypassEndMs = performance.now() + BYPASS_MS;
    this.abandonedCount += this.attempts.length;
    for (const { onAbandoned } of this.attempts.splice(0)) onAbandoned();
  }
}

export const threadPool: ThreadPool = new ThreadPool();

export type FileIdentity = Pick<fs.Stats, 'dev' | 'ino'>;

/** The results of the calls that probe a disk. They may come from another thread, so they have no methods. */
interface ProbeResults {
  access: unknown;
  readFile: unknown;
  rmdir: unknown;
  stat: FileIdentity;
  statfs: Pick<fs.StatsFs, 'bavail' | 'bsize' | 'blocks'>;
}

/** Calls a function of `fs.promises` without depending on the pool. The call must change nothing. */
export function probeFile<Name extends keyof ProbeResults>(
  name: Name,
  ...args: [path: string, mode?: number]
): Promise<ProbeResults[Name]> {
  return threadPool.run(
    () => Reflect.apply(fs.promises[name], fs.promises, args),
    () => ioThreads.call(name, args),
  );
}
