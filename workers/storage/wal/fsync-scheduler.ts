/**
 * The fsync scheduler, which syncs the WAL files of all stores on a thread in one of two ways:
 *
 * - In the background, other threads fsync all files in parallel while this thread continues
 *   (`file-syncer.ts`).
 * - Inline, this thread fsyncs one file after another. That takes less CPU time, because no
 *   thread has to be woken for each file or each result. However, it blocks the thread: with many
 *   requests in flight, write throughput falls by more than half, and on a busy machine each fsync
 *   also waits for a CPU.
 *
 * A lightly loaded thread therefore batches the fsyncs of its turns. After the turn's messages have
 * been sent, and while other threads handle them, it fsyncs inline if recent fsyncs have been fast.
 * It does not while reads arrive concurrently with writes, because they would have to wait.
 */

import { performance } from '../../system/host-time.ts';
import type { Disk } from './disk.ts';
import type { FileSyncer } from './file-syncer.ts';

/** The default limit for how long inline fsyncs may block the thread. */
const STALL_MS_MAX = 2;

export interface FsyncRequest {
  readonly disk: Disk;
  /**
   * Called when the fsync starts. Returns the files to sync, or none if the request is
   * canceled.
   */
  begin(): readonly FileSyncer[];
  /**
   * Called when all files have been fsynced or one has failed, but not if `begin` returned no
   * files.
   */
  end(error: Error | null): void;
}

export class FsyncScheduler {
  private readonly stallMsMax: number;
  private batch: FsyncRequest[] = [];
  /** True if new fsync requests wait for the next {@link run}, which resets this flag. */
  isBatching = false;

  /**
   * @param stallMsMax A batch of fsyncs that is expected to take longer than this runs in the
   * background.
   */
  constructor(stallMsMax = STALL_MS_MAX) {
    this.stallMsMax = stallMsMax;
  }

  /** Starts an fsync in the background, or adds it to the batch for the next {@link run}. */
  add(sync: FsyncRequest): void {
    const isTooSlow = sync.disk.hasDelay || sync.disk.timer.delayMs > 0;
    if (this.isBatching && !isTooSlow) this.batch.push(sync);
    else this.syncInBackground(sync);
  }

  /**
   * Starts all batched fsyncs.
   *
   * @param mayStall True if the thread is lightly loaded, so it may block on them.
   * @returns `true` if the fsyncs ran inline and have already completed
   */
  run(mayStall: boolean): boolean {
    this.isBatching = false;
    const { batch } = this;
    if (batch.length === 0) return false;
    this.batch = [];
    let expectedMs = 0;
    for (const { disk } of batch) expectedMs += disk.timer.expectedMs;
    const isQuick = expectedMs <= this.stallMsMax;
    for (const sync of batch) {
      if (mayStall && isQuick) this.syncInline(sync);
      else this.syncInBackground(sync);
    }
    return mayStall && isQuick;
  }

  private syncInline(sync: FsyncRequest): void {
    const files = sync.begin();
    if (files.length === 0) return;
    const startMs = performance.now();
    let problem: Error | null = null;
    try {
      for (const file of files) file.syncBlocking();
    } catch (error) {
      problem = error as Error;
    }
    sync.disk.timer.record(performance.now() - startMs);
    sync.end(problem);
  }

  private syncInBackground(sync: FsyncRequest): void {
    const files = sync.begin();
    if (files.length === 0) return;
    const startMs = performance.now();
    sync.disk.timer.start();
    const syncFrom = (index: number) => {
      sync.disk.sync(files[index]!, (error) => {
        if (error === null && index + 1 < files.length) {
          syncFrom(index + 1);
          return;
        }
        sync.disk.timer.end(performance.now() - startMs);
        sync.end(error);
      });
    };
    syncFrom(0);
  }
}
