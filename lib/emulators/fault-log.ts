/** The log of injected faults, from which `faultsMet()` builds its report. */
import { hostTime } from '../../workers/system/host-time.ts';
import { shorten } from '../core/base/check.ts';
import type { FaultName, FaultOptions, FaultsMet, MetFault } from './fault-options.ts';

const LAST_COUNT_MAX = 1000;
const SHOWN_LENGTH_MAX = 300;

/** The faults that affect the whole cluster, and therefore count for every request. */
const clusterWide = ['killed', 'cutOff', 'latencyMs', 'expiryLagMs'] as const;

/**
 * The log of injected faults. It counts them by kind since faults were last set, and keeps the most
 * recent ones.
 */
export class FaultLog {
  requestCount = 0;
  private readonly counts = new Map<FaultName, number>();
  private last: MetFault[] = [];

  add(fault: FaultName, operation: string, about: string): void {
    this.counts.set(fault, (this.counts.get(fault) ?? 0) + 1);
    const shown = shorten(about, SHOWN_LENGTH_MAX);
    this.last.push({ fault, operation, about: shown, timeMs: hostTime.wallMs });
    if (this.last.length > 2 * LAST_COUNT_MAX) this.last = this.last.slice(-LAST_COUNT_MAX);
  }

  /**
   * Returns the log as a report.
   * @param options The faults that have been set since this log was started.
   */
  read(options: FaultOptions): FaultsMet {
    const { requestCount } = this;
    const met = clusterWide.filter((name) => {
      const given = options[name];
      return typeof given === 'number' ? given > 0 : given !== undefined && given.length > 0;
    });
    const counts = [...met.map((name) => [name, requestCount] as const), ...this.counts];
    return {
      requestCount,
      counts: Object.fromEntries(counts.filter(([, count]) => count > 0)),
      last: this.last.slice(-LAST_COUNT_MAX),
    };
  }
}
