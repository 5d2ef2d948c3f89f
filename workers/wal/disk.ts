/**
 * The disk of one store. It runs the store's background fsyncs, tracks whether they are slow, and can
 * delay them to inject that fault.
 *
 * Invariant: a very slow disk starts one fsync at a time. Node.js has only four threads for file
 * operations, and the other stores and the application need them too.
 */
import fs from 'node:fs';
import { SLOW_FSYNC_MS } from '../../lib/core/runtime/turn.ts';
import { clearTimeout, performance, setTimeout } from '../system/host-time.ts';

const VERY_SLOW_MS = 100;

/** Directories need `fsync`. For the contents of a file, `fdatasync` is enough. */
export type SyncCall = 'fsync' | 'fdatasync';

export class Disk {
  /** The duration of the last fsync. */
  lastMs = 0;
  private delayMs = 0;
  private runningCount = 0;
  private readonly queued = new Set<() => void>();
  /** The callbacks that end the injected delays in progress. */
  private readonly delayed = new Set<() => void>();

  /** True if an fsync must not block the thread. */
  get isSlow(): boolean {
    return this.delayMs > 0 || this.lastMs >= SLOW_FSYNC_MS;
  }

  get isVerySlow(): boolean {
    return this.lastMs >= VERY_SLOW_MS;
  }

  /** Adds a delay to each background fsync from now on. Lowering it ends the delays in progress. */
  setDelay(delayMs: number): void {
    const isLower = delayMs < this.delayMs;
    this.delayMs = delayMs;
    if (isLower) for (const end of [...this.delayed]) end();
  }

  /**
   * Fsyncs a descriptor in the background.
   *
   * @returns a function that cancels the fsync if it is still queued, in which case `onEnd` is not called
   */
  sync(descriptor: number, call: SyncCall, onEnd: (error: Error | null) => void): () => void {
    const start = () => {
      const startMs = performance.now();
      this.queued.delete(start);
      this.runningCount++;
      fs[call](descriptor, (error) =>
        this.afterDelay(() => {
          this.lastMs = performance.now() - startMs;
          this.runningCount--;
          for (const next of this.queued) if (this.mayStart) next();
          onEnd(error);
        }),
      );
    };
    if (this.mayStart) start();
    else this.queued.add(start);
    return () => this.queued.delete(start);
  }

  private get mayStart(): boolean {
    return this.runningCount === 0 || !this.isVerySlow;
  }

  private afterDelay(action: () => void): void {
    if (this.delayMs === 0) return action();
    const end = () => {
      clearTimeout(timer);
      this.delayed.delete(end);
      action();
    };
    const timer = setTimeout(end, this.delayMs);
    this.delayed.add(end);
  }
}
