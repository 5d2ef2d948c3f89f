/**
 * The fsync scheduler, which syncs the WAL files of all stores on a thread in one of two ways:
 *
 * - In the background, the Node.js thread pool fsyncs all files in parallel while this thread
 *   continues.
 * - Inline, this thread fsyncs one file after another. That takes half the CPU time, because no
 *   thread has to be woken for each file or each result. However, it blocks the thread: with many
 *   requests in flight, write throughput falls by more than half, and on a busy machine each fsync
 *   also waits for a CPU.
 *
 * A lightly loaded thread therefore batches the fsyncs of its turns. After the turn's messages have
 * been sent, and while other threads handle them, it fsyncs inline if recent fsyncs have been fast.
 * It does not while reads arrive concurrently with writes, because they would have to wait.
 */
import fs from 'node:fs';
import { performance } from '../system/host-time.ts';
import type { Disk } from './disk.ts';

/** The default limit for how long inline fsyncs may block the thread. */
const STALL_MS_MAX = 2;

/** The weight of the latest fsync in the moving average {@link FsyncScheduler.averageMs}. */
const SMOOTHING_FACTOR = 1 / 8;

/**
 * The cap on the duration of one fsync in the moving average, so that a single stall does not mark
 * the disk as slow for long.
 */
const COUNTED_MS_MAX = 5;

/**
 * While fsyncs are too slow to run inline, their average time is reduced by this fraction per
 * batch. Inline fsyncs are thus eventually tried and measured again. Background fsyncs give no
 * usable measurement, because they wait for each other and for this thread.
 */
const DECAY = 1 / 256;

export interface FsyncRequest {
  readonly disk: Disk;
  /**
   * Called when the fsync starts. Returns the file descriptors to sync, or none if the request is
   * canceled.
   */
  begin(): readonly number[];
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
  /** The moving average of the time that one store's inline fsync takes. */
  private averageMs = 0;

  /**
   * @param stallMsMax A batch of fsyncs that is expected to take longer than this runs in the
   * background.
   */
  constructor(stallMsMax = STALL_MS_MAX) {
    this.stallMsMax = stallMsMax;
  }

  /** Starts an fsync in the background, or adds it to the batch for the next {@link run}. */
  add(sync: FsyncRequest): void {
    const isTooSlow = sync.disk.isSlow && Number.isFinite(this.stallMsMax);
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
    const isQuick = batch.length * this.averageMs <= this.stallMsMax;
    if (mayStall && !isQuick) this.averageMs *= 1 - DECAY;
    for (const sync of batch) {
      if (mayStall && isQuick) this.syncInline(sync);
      else this.syncInBackground(sync);
    }
    return mayStall && isQuick;
  }

  private syncInline(sync: FsyncRequest): void {
    const descriptors = sync.begin();
    if (descriptors.length === 0) return;
    const startMs = performance.now();
    let problem: Error | null = null;
    try {
      for (const descriptor of descriptors) fs.fdatasyncSync(descriptor);
    } catch (error) {
      problem = error as Error;
    }
    this.recordDuration(sync.disk, startMs);
    sync.end(problem);
  }

  private syncInBackground(sync: FsyncRequest): void {
    const descriptors = sync.begin();
    if (descriptors.length === 0) return;
    const syncFrom = (index: number) => {
      sync.disk.sync(descriptors[index]!, 'fdatasync', (error) => {
        if (error === null && index + 1 < descriptors.length) {
          syncFrom(index + 1);
          return;
        }
        sync.end(error);
      });
    };
    syncFrom(0);
  }

  private recordDuration(disk: Disk, startMs: number): void {
    disk.lastMs = performance.now() - startMs;
    const tookMs = Math.min(COUNTED_MS_MAX, disk.lastMs);
    this.averageMs += (tookMs - this.averageMs) * SMOOTHING_FACTOR;
  }
}
