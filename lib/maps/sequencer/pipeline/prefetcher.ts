/**
 * Reads the items of transactions while they wait for their locks, so that they do not have to read them one after
 * the other while they hold a hot key. The results stay with the locks (`locked-reads.ts`).
 *
 * Without this, payments to one account over slow links take 4 times as long (ablation `prefetcher`).
 */

import type { ItemLocation } from '../../contract/format/item.ts';
import type { LockedReads } from '../reads/locked-reads.ts';
import type { ChangeRequest } from './change-request.ts';

export interface PrefetcherOptions {
  readonly lockedReads: Pick<LockedReads, 'prefetch'>;
  /** True if an item may have a staged, unfinished or in-doubt write, which a read has to resolve first. */
  readonly mayBeInDoubt: (location: ItemLocation) => boolean;
}

/** No further transaction is prefetched while the waiting ones have started this many reads. */
const READ_COUNT_MAX = 512;

export class Prefetcher {
  private readonly options: PrefetcherOptions;
  private readonly waiting = new Set<ChangeRequest>();
  /** The number of reads that each transaction has started. */
  private readonly started = new Map<ChangeRequest, number>();
  private readCount = 0;

  constructor(options: PrefetcherOptions) {
    this.options = options;
  }

  /** Registers a change that has joined the lock queue. */
  add(request: ChangeRequest): void {
    this.waiting.add(request);
    this.start();
  }

  /** Unregisters a change that has left the lock queue. */
  remove(request: ChangeRequest): void {
    this.readCount -= this.started.get(request) ?? 0;
    if (this.waiting.delete(request) || this.started.delete(request)) this.start();
  }

  /** Starts the reads of the oldest transactions. */
  private start(): void {
    const { lockedReads, mayBeInDoubt } = this.options;
    if (this.readCount >= READ_COUNT_MAX) return;
    for (const request of this.waiting) {
      let count = 0;
      for (const location of request.locations)
        if (!mayBeInDoubt(location) && lockedReads.prefetch(location, request.settings)) count++;
      this.waiting.delete(request);
      this.started.set(request, count);
      this.readCount += count;
      if (this.readCount >= READ_COUNT_MAX) return;
    }
  }
}
