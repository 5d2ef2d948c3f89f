/** Reports the progress of a map's backfill to the `onBackfillProgress` callbacks of the map objects that share it. */

import { guardListener } from '../../../core/base/listener-guard.ts';
import type { HostTime } from '../../../core/base/time.ts';
import { messageOf } from '../../../core/errors.ts';
import type { BackfillProgress } from '../options/options.ts';

export type BackfillListener = (progress: BackfillProgress) => unknown;

/** The number of items between two reports. */
const REPORT_COUNT = 1000;

export class BackfillReporter {
  /** Resolves when the backfill has found an item. */
  readonly firstItem: { readonly promise: Promise<void>; resolve(): void } =
    Promise.withResolvers<void>();
  private readonly host: Pick<HostTime, 'warn'>;
  private readonly listeners = new Map<BackfillListener, BackfillListener>();
  completedCount = 0;
  /** The number of items and index entries that this client has processed, in all passes. */
  stepCount = 0;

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
    this.completedCount = 0;
    this.report(false);
  }

  onItem(): void {
    this.stepCount++;
    if (++this.completedCount % REPORT_COUNT === 0) this.report(false);
  }

  /** Reports the progress of another client, which builds the indexes. */
  follow(completedCount: number): void {
    if (completedCount > 0) this.firstItem.resolve();
    const reportedCount = completedCount - (completedCount % REPORT_COUNT);
    if (reportedCount === this.completedCount) return;
    this.completedCount = reportedCount;
    this.report(false);
  }

  report(isDone: boolean): void {
    for (const listener of this.listeners.values())
      listener({ completedCount: this.completedCount, isDone });
  }
}
