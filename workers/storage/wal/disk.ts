/**
 * The disk of one store. It runs the store's background fsyncs, and can delay them to inject the
 * slow-disk fault.
 */

import { FsyncTimer, VERY_SLOW_FSYNC_MS } from '../../../lib/core/store/fsync-timer.ts';
import { clearTimeout, setTimeout } from '../../system/host-time.ts';
import type { FileSyncer } from './file-syncer.ts';

export class Disk {
  readonly timer: FsyncTimer = new FsyncTimer();
  private delayMs = 0;
  /** The callbacks that end the injected delays in progress. */
  private readonly delayed = new Set<() => void>();

  /** True while a delay is injected, which only background fsyncs can simulate. */
  get hasDelay(): boolean {
    return this.delayMs > 0;
  }

  get isVerySlow(): boolean {
    return this.timer.expectedMs >= VERY_SLOW_FSYNC_MS;
  }

  /** Adds a delay to each background fsync from now on. Lowering it ends the delays in progress. */
  setDelay(delayMs: number): void {
    const isLower = delayMs < this.delayMs;
    this.delayMs = delayMs;
    if (isLower) for (const end of [...this.delayed]) end();
  }

  /** Fsyncs a file in the background. */
  sync(file: FileSyncer, onEnd: (error: Error | null) => void): void {
    file.syncInBackground((error) => this.afterDelay(() => onEnd(error)));
  }

  afterDelay(action: () => void): void {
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
