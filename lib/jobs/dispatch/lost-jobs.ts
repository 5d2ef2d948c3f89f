/**
 * Lets a dispatcher's scans skip the jobs that are lost to corruption, so that the other jobs run.
 *
 * Invariant: a skipped job is read again until that succeeds, because a repair can restore it without
 * a change event.
 */

import { isRingletError } from '../../core/errors.ts';
import { skippingLostItems } from '../../maps/api/internal.ts';
import { isClosed } from '../error-kinds.ts';
import type { JobStore } from '../job-store.ts';

const RECHECK_MS = 5000;

export class LostJobs {
  private readonly store: JobStore<unknown>;
  private readonly signal: AbortSignal;
  private readonly onReadable: () => void;
  private readonly ids = new Set<string>();
  private isRechecking = false;

  /** @param onReadable Called when skipped jobs have been restored, overwritten or deleted. */
  constructor(store: JobStore<unknown>, signal: AbortSignal, onReadable: () => void) {
    this.store = store;
    this.signal = signal;
    this.onReadable = onReadable;
  }

  /** Runs a scan. If it reaches a lost job, it runs again on a view without the lost jobs. */
  async skipIn<T>(scan: (source: Pick<JobStore<unknown>, 'jobs'>) => Promise<T>): Promise<T> {
    try {
      return await scan(this.store);
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
    }
    const jobs = skippingLostItems(this.store.jobs, (id) => {
      if (typeof id === 'string') this.ids.add(id);
      if (!this.isRechecking) void this.recheck();
    });
    return scan({ jobs });
  }

  private async recheck(): Promise<void> {
    const { store, ids, signal } = this;
    const failures = store.newStreak('Reading skipped jobs');
    this.isRechecking = true;
    while (ids.size > 0) {
      let isAnyReadable = false;
      for (const id of [...ids]) {
        if (signal.aborted) return;
        try {
          await store.jobs.has(id);
          ids.delete(id);
          isAnyReadable = true;
        } catch (error) {
          if (isClosed(error)) return;
          failures.add(error);
        }
      }
      if (isAnyReadable) this.onReadable();
      await store.environment.time.sleep(RECHECK_MS, true);
    }
    this.isRechecking = false;
  }
}
