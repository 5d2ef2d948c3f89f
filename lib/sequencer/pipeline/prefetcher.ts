/**
 * Reads the uncontended items of transactions that wait for a hot key, so that they do not have
 * to read them one after the other.
 *
 * Invariant: a result is used only by a transaction that has held the item's lock since before the read.
 */

import type { RecordKey } from '../../core/base/address.ts';
import type { KeyQueue } from '../../core/base/key-queue.ts';
import { type Steps, Task } from '../../core/base/steps.ts';
import type { FoundItem, ItemLocation } from '../../map-contract/format/item.ts';
import type { LockedReads } from '../reads/locked-reads.ts';
import type { ItemRequests } from '../requests/item-requests.ts';
import type { ChangeRequest } from './change-request.ts';

export interface PrefetcherOptions {
  readonly queue: KeyQueue;
  readonly requests: ItemRequests;
  readonly lockedReads: Pick<LockedReads, 'isCached'>;
  /** True if an item may have a staged, unfinished or in-doubt write, which a read has to resolve first. */
  readonly mayBeInDoubt: (location: ItemLocation) => boolean;
}

/** The reads of a transaction. The result of a read that failed is `null`. */
export type PrefetchedItems = ReadonlyMap<RecordKey, Task<FoundItem | null>>;

/** No further transaction is prefetched while this many reads are unused. */
const READ_COUNT_MAX = 512;

export class Prefetcher {
  private readonly options: PrefetcherOptions;
  private readonly waiting = new Map<ChangeRequest, readonly ItemLocation[]>();
  private readonly started = new Map<ChangeRequest, PrefetchedItems>();
  private readCount = 0;

  constructor(options: PrefetcherOptions) {
    this.options = options;
  }

  /** Registers a change that is about to join the lock queue, which grants it all unlocked keys. */
  add(request: ChangeRequest): void {
    if (request.keys.length === 1) return;
    const own = request.locations.filter(
      ({ recordKey }) => !this.options.queue.isLocked(recordKey),
    );
    if (own.length > 0) this.waiting.set(request, own);
  }

  /** Starts the reads of the oldest transactions. */
  start(): void {
    const { lockedReads, mayBeInDoubt } = this.options;
    for (const [request, locations] of this.waiting) {
      if (this.readCount >= READ_COUNT_MAX) return;
      const reads = new Map<RecordKey, Task<FoundItem | null>>();
      for (const location of locations) {
        if (mayBeInDoubt(location) || lockedReads.isCached(location, request.settings)) continue;
        reads.set(location.recordKey, new Task(this.read(request, location)));
      }
      this.waiting.delete(request);
      this.started.set(request, reads);
      this.readCount += reads.size;
    }
  }

  /** Unregisters a change, and returns its reads if they have started. */
  remove(request: ChangeRequest): PrefetchedItems | undefined {
    if (request.keys.length === 1) return undefined;
    const reads = this.started.get(request);
    this.waiting.delete(request);
    this.started.delete(request);
    this.readCount -= reads?.size ?? 0;
    return reads;
  }

  private *read({ settings }: ChangeRequest, location: ItemLocation): Steps<FoundItem | null> {
    try {
      return yield* this.options.requests.read(location, settings);
    } catch {
      // The transaction reads the item again when it runs. The fault may have healed by then.
      return null;
    }
  }
}
