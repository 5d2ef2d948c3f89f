/**
 * Divides one timeout between a scan's batched request and its fallback to quorum reads. The batched
 * request gets half, so that an unresponsive node leaves time for the fallback.
 */
import type { HostTime } from '../../core/base/time.ts';
import type { RequestSettings } from '../client/client.ts';

export class TimeoutBudget {
  /** The settings for the batched request. */
  readonly first: RequestSettings;
  private readonly time: Pick<HostTime, 'nowMs'>;
  private readonly settings: RequestSettings;
  private readonly beganMs: number;

  constructor(time: Pick<HostTime, 'nowMs'>, settings: RequestSettings) {
    this.time = time;
    this.settings = settings;
    this.beganMs = time.nowMs;
    this.first = { ...settings, timeoutMs: settings.timeoutMs / 2 };
  }

  /** Returns the settings for the fallback. */
  rest(): RequestSettings {
    // Any further time was spent in the client's queue, which does not count against a timeout.
    const usedMs = Math.min(this.first.timeoutMs, this.time.nowMs - this.beganMs);
    return { ...this.settings, timeoutMs: this.settings.timeoutMs - Math.floor(usedMs) };
  }
}
