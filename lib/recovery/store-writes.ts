/** Writes to a store that no node is using, in commits of bounded size. */
import type { PartitionId, RecordKey } from '../core/base/address.ts';
import { RingletError } from '../core/errors.ts';
import type { PartitionStore } from '../core/store/partition-store.ts';

const COMMIT_BYTES = 2 ** 20;
const FLUSH_COUNT = 4096;

/** Stores a record, or removes the key if `record` is `null`. */
export function writeRecord(
  store: PartitionStore,
  partition: PartitionId,
  key: RecordKey,
  record: Uint8Array | null,
): void {
  afterWrite(
    store,
    record === null ? store.remove(partition, key) : store.put(partition, key, record),
  );
}

/**
 * Checks the result of a write, and commits if enough writes have accumulated.
 *
 * @throws {RingletError} RINGLET_DISK_FULL
 */
export function afterWrite(store: PartitionStore, isStored: boolean): void {
  if (!isStored) {
    throw new RingletError('RINGLET_DISK_FULL', 'Cannot finish the recovery: the disk is full', {
      advice: 'Free up space, then run `ringlet recover` again.',
    });
  }
  if ((store.uncommittedBytes ?? 0) < COMMIT_BYTES) return;
  store.commit();
  store.maintain(FLUSH_COUNT);
}
