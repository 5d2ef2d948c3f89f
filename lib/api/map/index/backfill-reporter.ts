/** Reports the progress of a map's backfill to the `onBackfillProgress` callbacks of the map objects that share it. */

import type { HostTime } from '../../../core/base/time.ts';
import { messageOf } from '../../../core/errors.ts';
import { guardListener } from '../../cluster/listener-guard.ts';
import type { BackfillProgress } from '../options.ts';

export type BackfillListener = (progress: BackfillProgress) => unknown;

/** The number of items between two reports. */
const REPORT_COUNT = 1000;

export class BackfillReporter {
  private readonly host: Pick<HostTime, 'warn'>;
  private readonly listeners = new Map<BackfillListener, BackfillListener>();
  private completed = 0;

  constructor(host: Pick<HostTime, 'warn'>) {
    this.host = host;
  }

  /** Adds a listener once. Its errors do not stop the backfill, because other callers depend on it. */
  add(listener: BackfillListener): void {
    if (this.listeners.has(listener)) return;
    const warn = (error: unknown): void =>
      this.host.warn?.(
        'RINGLET_LISTENER_FAILED',
        `The \`onBackfillProgress\` callback of a map failed: ${messageOf(error)}`,
      );
    this.listeners.set(listener, guardListener(listener, warn));
  }

  /** Starts a pass over the map's items. */
  start(): void {
    this.completed = 0;
    this.report(false);
  }

  onItem(): void {
    if (++this.completed % REPORT_COUNT === 0) this.report(false);
  }

  report(done: boolean): void {
    for (const listener of this.listeners.values()) listener({ completed: this.completed, done });
  }
}
