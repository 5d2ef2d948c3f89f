/**
 * Counts the records that a committed change has written (`work-counts.ts`). A change counts as if it had
 * run alone, because batching depends on timing.
 */
import type { RequestSettings } from '../../../client/client.ts';
import { splitRecordKey } from '../../../core/base/address.ts';
import { ABSENT_MS, type PendingEntry, type WrittenItem } from '../tracking/write-tracker.ts';

export function countWrites(
  { meter, replication }: RequestSettings,
  writes: readonly WrittenItem[],
  entries: readonly PendingEntry[],
): void {
  // Index definitions are written in the background, with the settings of the call that needed them first.
  const items = writes.filter(({ location }) => splitRecordKey(location.recordKey).kind === 'map');
  if (meter === undefined || items.length === 0) return;
  for (const { write } of items) meter.addWrite(write.value, replication.n);
  // Entries that only get a new expiry time are omitted, because two writes in one millisecond skip them.
  const changed = entries.filter(
    ({ beforeMs, afterMs }) => beforeMs === ABSENT_MS || afterMs === ABSENT_MS,
  );
  const intentCount = items.length > 1 ? 1 : 0;
  meter.counts.replicaWrites += (changed.length + intentCount) * replication.n;
}
