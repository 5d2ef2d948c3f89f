/**
 * Serializes the opening and closing of one node's store, which run in the background.
 *
 * Invariants:
 * 1. A procedure starts only after all earlier ones have ended, so the store is never open twice.
 * 2. An injected fsync delay neither prolongs a kill nor makes the thread appear hung.
 */

import { Disk } from '../storage/wal/disk.ts';
import {
  type DiskSteps,
  runBlocking,
  runInBackground,
  throttleProgress,
} from '../storage/wal/disk-steps.ts';
import { clearTimeout, setTimeout } from '../system/host-time.ts';

/** The interval between heartbeats while a procedure waits for an injected delay. */
const HEARTBEAT_MS = 100;

export class StoreQueue {
  readonly disk = new Disk();
  /** Resolves when all procedures so far have ended. It is `null` if none is pending. */
  pending: Promise<void> | null = null;
  private readonly onProgress: () => void;
  private delayMs = 0;
  /** The number of kills that are waiting for their procedures. */
  private killCount = 0;

  constructor(onProgress: () => void) {
    this.onProgress = onProgress;
  }

  setDelay(delayMs: number): void {
    this.delayMs = delayMs;
    this.disk.setDelay(this.killCount > 0 ? 0 : delayMs);
  }

  /** Waits for the pending procedures, and suspends the injected delay until they have ended. */
  async drain(): Promise<void> {
    if (this.pending === null) return;
    this.killCount++;
    this.setDelay(this.delayMs);
    await this.pending;
    this.killCount--;
    this.setDelay(this.delayMs);
  }

  /** @param mayBlock True to run the procedure without pauses, immediately if none is pending. */
  async run<Result>(
    steps: DiskSteps<Result>,
    mayBlock: boolean,
    signal?: AbortSignal,
  ): Promise<Result> {
    const earlier = this.pending;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.pending = promise;
    try {
      if (earlier !== null) await earlier;
      const onStep = throttleProgress(this.onProgress);
      if (mayBlock) return runBlocking(steps, onStep);
      return await this.withHeartbeat(runInBackground(steps, this.disk, { onStep, signal }));
    } finally {
      if (this.pending === promise) this.pending = null;
      resolve();
    }
  }

  private withHeartbeat<Result>(work: Promise<Result>): Promise<Result> {
    const beat = (): void => {
      if (this.delayMs > 0) this.onProgress();
      timer = setTimeout(beat, HEARTBEAT_MS);
    };
    let timer = setTimeout(beat, HEARTBEAT_MS);
    return work.finally(() => clearTimeout(timer));
  }
}
