/** Schedules the fsyncs of a thread. */
import fs from 'node:fs';
import { performance } from '../system/host-time.ts';

/** The default limit for the time in which a thread stands still for its syncs. */
const STALL_MS_MAX = 2;

/** The share of the last sync in {@link FsyncScheduler.usualMs}. */
const SMOOTHING_FACTOR = 1 / 8;

/** A sync that takes longer counts as this long. A disk that hangs once is not slow for ever. */
const COUNTED_MS_MAX = 5;

/**
 * While the disk is too slow, each run takes this part off the estimate, until the thread tries again.
 * Syncs in the background tell nothing: they wait for each other, and for this thread.
 */
const DECAY = 1 / 256;

export interface FsyncRequest {
  /** The sync begins. @returns the files to sync; none if that is no longer wanted */
  begin(): readonly number[];
  /** They are synced, or one of them has failed. Not called if there were none. */
  end(error: Error | null): void;
}

/**
 * Syncs the log files of a thread's stores, in one of two ways:
 *
 * - In the background: the threads of Node.js's pool sync all files at the same time, and this thread
 *   goes on.
 * - In the thread itself, one file after the other. That takes half of the processor time, because no
 *   thread is woken for each file, nor this one for each answer. But the thread stands still. With many
 *   requests under way less than half as many writes get done, and on a busy machine each sync waits
 *   for its turn at the processor.
 *
 * So a thread with little to do has the syncs of its turns gathered. Once the messages of the turn have
 * left, and other threads work on them, it syncs itself if that is quick.
 */
export class FsyncScheduler {
  private readonly stallMsMax: number;
  private batch: FsyncRequest[] = [];
  /** Syncs wait for the next {@link run}, which sets this back. */
  isBatching = false;
  /** How long a store's sync has taken lately. */
  private averageMs = 0;

  /** @param stallMsMax Syncs that usually take longer than this together run in the background. */
  constructor(stallMsMax = STALL_MS_MAX) {
    this.stallMsMax = stallMsMax;
  }

  /** Begins a sync, at once or with the next {@link run}. */
  add(sync: FsyncRequest): void {
    if (this.isBatching) this.batch.push(sync);
    else this.syncInBackground(sync);
  }

  /**
   * Begins all syncs that have waited.
   *
   * @param mayStall The thread has little else to do.
   * @returns `true` if some have ended already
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
    this.recordDuration(startMs);
    sync.end(problem);
  }

  private syncInBackground(sync: FsyncRequest): void {
    const descriptors = sync.begin();
    if (descriptors.length === 0) return;
    const syncFrom = (index: number) => {
      fs.fdatasync(descriptors[index]!, (error) => {
        if (error === null && index + 1 < descriptors.length) {
          syncFrom(index + 1);
          return;
        }
        sync.end(error);
      });
    };
    syncFrom(0);
  }

  private recordDuration(startMs: number): void {
    const tookMs = Math.min(COUNTED_MS_MAX, performance.now() - startMs);
    this.averageMs += (tookMs - this.averageMs) * SMOOTHING_FACTOR;
  }
}
