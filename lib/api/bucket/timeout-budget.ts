/**
 * Divides one timeout between a scan's batched request and its fallback to quorum reads. The batched
 * request gets half, so that an unresponsive node leaves time for the fallback.
 */
import type { HostTime } from '../../core/base/time.ts';
import type { RequestSettings, ScanResult } from '../client/client.ts';

export class TimeoutBudget {
  /** The settings for the batched request. */
  readonly first: RequestSettings;
  private readonly time: Pick<HostTime, 'nowMs'>;
  private readonly settings: RequestSettings;
  private readonly beganMs: number;
  /** The shortest time that a request had left when its response arrived. */
  private leftMs = Number.POSITIVE_INFINITY;

  constructor(time: Pick<HostTime, 'nowMs'>, settings: RequestSettings) {
    this.time = time;
    this.settings = settings;
    this.beganMs = time.nowMs;
    this.first = { ...settings, timeoutMs: settings.timeoutMs / 2 };
  }

  /** Records the response to a request that may have used more than half of the timeout. */
  onResponse({ deadlineMs = Number.POSITIVE_INFINITY }: Pick<ScanResult, 'deadlineMs'>): void {
    const leftMs = Math.ceil(deadlineMs - this.time.nowMs);
    // A response is overdue only if this thread was blocked, which must not fail the fallback.
    if (leftMs > 0) this.leftMs = Math.min(this.leftMs, leftMs);
  }

  /** Returns the settings for the fallback. */
  rest(): RequestSettings {
    // Any further time was spent in the client's queue, which does not count against a timeout.
    const usedMs = Math.min(this.first.timeoutMs, this.time.nowMs - this.beganMs);
    const timeoutMs = Math.min(this.leftMs, this.settings.timeoutMs - Math.floor(usedMs));
    return { ...this.settings, timeoutMs };
  }
}
