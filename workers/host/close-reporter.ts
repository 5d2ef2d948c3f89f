/** Adds up the progress of a shutdown, which each thread reports for its own stores. */
import type { CloseProgress, OnCloseProgress } from '../../lib/core/runtime/host.ts';

export class CloseReporter {
  private readonly threadCount: number;
  private readonly listener: OnCloseProgress;
  private readonly threads = new Map<number, CloseProgress>();

  constructor(threadCount: number, listener: OnCloseProgress) {
    this.threadCount = threadCount;
    this.listener = listener;
  }

  /** Calls the listener only once all threads have reported, so that the total is constant. */
  update(threadIndex: number, progress: CloseProgress): void {
    if (this.threads.set(threadIndex, progress).size < this.threadCount) return;
    this.listener({ flushedCount: this.sum('flushedCount'), totalCount: this.sum('totalCount') });
  }

  /** Sends the last report, after all stores have been closed. */
  finish(): void {
    const totalCount = this.sum('totalCount');
    this.listener({ flushedCount: totalCount, totalCount });
  }

  private sum(name: keyof CloseProgress): number {
    return [...this.threads.values()].reduce((sum, progress) => sum + progress[name], 0);
  }
}
