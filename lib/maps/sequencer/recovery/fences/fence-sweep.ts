/**
 * Deletes the writes that fences have voided, once the replicas of their partitions are equal. Those partitions can then
 * return to ordinary reads, which do not consult fences.
 *
 * Invariant: a delete has the fence's bound as its sequence number, so it cannot replace a write that is not void. It
 * therefore needs no lock, and can run during a shutdown.
 */
import type { Client } from '../../../../client/client.ts';
import type { PartitionId } from '../../../../core/base/address.ts';
import type { Steps } from '../../../../core/base/steps.ts';
import { isRingletError } from '../../../../core/errors.ts';
import type { FoundItem } from '../../../contract/format/item.ts';
import { forEachInGroups } from '../../requests/grouped-reads.ts';
import type { ItemRequests } from '../../requests/item-requests.ts';
import type { TimedSettings } from '../../requests/timed-settings.ts';
import { boundOf, type Fence } from './fence.ts';
import type { FenceTable } from './fence-table.ts';
import { type ListedKey, listKeys, mayBeVoid } from './key-pages.ts';

export interface SweepOptions {
  readonly client: Pick<Client, 'startScan'>;
  readonly requests: ItemRequests;
  readonly table: FenceTable;
  /** Returns the settings for a background request. */
  readonly settings: () => TimedSettings;
}

/** Returns the delete that replaces the writes below a bound. Its time is fixed, so that all its copies are equal. */
export function removalBelow(bound: number): FoundItem {
  return { sequenceNumber: bound, value: null, expiresMs: 1, isOnMajority: false };
}

/** Sweeps all fences in some partitions. After a failure, the next call continues with the fence that has failed. */
export function* sweepFences(options: SweepOptions, equal: ReadonlySet<PartitionId>): Steps<void> {
  const { client, table, settings } = options;
  // A lost range has no write that a read could return.
  const settingsOf = () => ({ ...settings(), skipsLostKeys: true });
  for (const entry of [...table.entries.values()]) {
    const { fence, unswept } = entry;
    const partitions = [...unswept.intersection(equal)];
    if (partitions.length === 0) continue;
    for (let { from, to } = fence; from < to; ) {
      const page = yield* listKeys(
        client,
        { partitions, from, to, order: 'ascending' },
        settingsOf,
      );
      const suspects = page.keys.filter((key) => mayBeVoid(key, boundOf(fence, key)));
      yield* forEachInGroups(suspects, (key) => deleteIfVoid(options, fence, key));
      from = page.range.to;
    }
    if (partitions.length === unswept.size) yield* table.removeRecord(entry);
    for (const partition of partitions) unswept.delete(partition);
  }
}

function* deleteIfVoid(
  { requests, settings }: SweepOptions,
  fence: Fence,
  key: ListedKey,
): Steps<void> {
  try {
    yield* requests.ensureStored(key, removalBelow(boundOf(fence, key)), settings());
  } catch (error) {
    // The record may have had a newer write, so reads must keep reporting its loss.
    if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
  }
}
