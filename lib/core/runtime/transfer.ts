/** The public status of a node's partition transfers, and the actions that control them. */
import type { ActorAddress, PartitionId } from '../base/address.ts';

/** The stage of a partition transfer. {@link TransferStatus.state} describes each value. */
export type TransferState = 'waiting' | 'reading' | 'merging' | 'paused' | 'filled' | 'canceled';

/** The progress of transferring one partition to a new replica node during a ring change. */
export interface TransferStatus {
  /** The index of the partition, starting at 0. */
  readonly partition: PartitionId;
  /**
   * The current stage of the transfer.
   *
   * - `waiting`: It is queued, throttled, or waiting for a source node to come up.
   * - `reading`: A batch of records is in flight.
   * - `merging`: The last batch has arrived.
   * - `paused`: No more records are fetched until the transfer is resumed.
   * - `filled`: All records were fetched. Anti-entropy with the other replicas is pending or done.
   * - `canceled`: The transfer was canceled, and anti-entropy fetches the records instead.
   */
  readonly state: TransferState;
  /**
   * The address of the node that records were last requested from, or `null` before the first
   * request.
   */
  readonly source: ActorAddress | null;
  /** The number of records received so far. */
  readonly recordCount: number;
  /** The total size in bytes of the records received so far. */
  readonly bytes: number;
}

/**
 * An action on a partition transfer.
 *
 * - `pause`: Fetches nothing until `resume`, which stalls the ring change.
 * - `switch`: Continues with another replica node as the source, if there is one.
 * - `cancel`: Leaves the remaining records to anti-entropy.
 */
export type TransferAction = 'pause' | 'resume' | 'switch' | 'cancel';
