/**
 * The metadata rows that hold the epochs of tombstone garbage collection (GC).
 *
 * Invariant: a store that has an epoch also has all commits before it, unless the user has accepted
 * their loss. A rolled-back node keeps its records if its epoch is current, so an epoch that outlived
 * an earlier delete would resurrect the key. Recovery therefore skips the epochs after a lost commit.
 */
import type { RecordKey } from '../base/address.ts';
import type { SpaceName } from './keyspace-id.ts';

/** The row with the epoch of one partition. */
export const EPOCH = 'epoch' as RecordKey;
/** The row that consecutive partitions share if the node does not replicate them. */
export const EPOCHS = 'epochs' as RecordKey;

export function isEpochRow(space: SpaceName, key: RecordKey): boolean {
  return space === 'notes' && (key === EPOCH || key === EPOCHS);
}
