/**
 * Collects the new index entries that a transaction lists in its intent and sends together with it,
 * which saves one durable round (`transaction.ts`). All other entries are stored before the intent.
 *
 * Invariant: an entry is carried only if its write is expected to succeed without waiting. An intent
 * cannot be withdrawn, so a failed entry blocks all items of the transaction until it is stored.
 *
 * Without this, indexed transactions on slow disks take 1.3 times as long (ablation `carried-entries`).
 */
import type { PartitionId } from '../../../core/base/address.ts';
import type { ItemLocation, ItemWrite, LocatedWrite } from '../../contract/format/item.ts';
import { GROUP_COUNT_MAX } from '../../contract/format/transaction-limits.ts';
import type { ItemRequests } from '../requests/item-requests.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';

export interface CarriedEntriesOptions {
  readonly requests: ItemRequests;
  /** True if a majority of a partition's replica nodes is known to be up and reachable. */
  readonly isHealthy: (partition: PartitionId, settings: TimedSettings) => boolean;
}

export class CarriedEntries {
  readonly writes: LocatedWrite[] = [];
  private readonly options: CarriedEntriesOptions;

  constructor(options: CarriedEntriesOptions) {
    this.options = options;
  }

  /** Adds the entries of one item. Returns false if the caller must store them before the intent. */
  add(locations: readonly ItemLocation[], write: ItemWrite, settings: TimedSettings): boolean {
    const { requests, isHealthy } = this.options;
    if (this.writes.length + locations.length > GROUP_COUNT_MAX) return false;
    if (requests.isDiskFull || requests.entryWindow.isFull) return false;
    if (!locations.every(({ partition }) => isHealthy(partition, settings))) return false;
    for (const location of locations) this.writes.push({ location, write });
    return true;
  }
}
