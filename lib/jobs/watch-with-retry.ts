/**
 * Watches one of a queue's maps, and restarts the watch after outages, failovers and buffer
 * overflows. On a DynamoDB table, a watch without `initial` receives only the changes of its own
 * store, so the caller must poll for the others.
 */

import { show } from '../core/base/check.ts';
import { FailureStreak } from '../core/base/failure-streak.ts';
import { isRingletError } from '../core/errors.ts';
import {
  type ClusterMap,
  environmentOf,
  type ItemChange,
  queueWatcherOf,
  type WatchOptions,
} from '../maps/api/internal.ts';
import { isClosed, isFatal } from './error-kinds.ts';
import { RETRY_DELAY_MS } from './waiter.ts';

export interface WatchListener<T> {
  /**
   * Called when the watch starts, and again on every restart, after which changes may have been
   * missed.
   */
  onStart(): void;
  onChange(change: ItemChange<T>): void;
}

/** Delivers the map's changes to the listener until the signal is aborted or the cluster closes. */
export async function watchWithRetry<T>(
  map: ClusterMap<T>,
  options: WatchOptions & { readonly signal: AbortSignal },
  listener: WatchListener<T>,
): Promise<void> {
  const { time } = environmentOf(map);
  const failures = new FailureStreak(time, `Watching the map ${show(map.name)}`);
  while (!options.signal.aborted) {
    try {
      const changes = queueWatcherOf(map).watch(options);
      listener.onStart();
      for await (const change of changes) {
        if (!change.isInitial) failures.reset();
        listener.onChange(change);
      }
      return;
    } catch (error) {
      if (isFatal(error)) throw error;
      if (isClosed(error) || options.signal.aborted) return;
      if (isRingletError(error, 'RINGLET_WATCH_BEHIND')) failures.reset();
      else {
        failures.addInterruption(error);
        await time.sleep(RETRY_DELAY_MS);
      }
    }
  }
}
