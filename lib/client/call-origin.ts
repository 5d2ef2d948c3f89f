/** Links the requests of a map call to the client that has made it, in whichever thread or process that runs. */
import type { PartitionId } from '../core/base/address.ts';

/** The reason for which a call that has started does no work. */
export type WaitCause =
  /** This partition has no quorum. */
  | PartitionId
  /** A transaction queues behind others on the same items. The wait does not count toward its default timeout. */
  | 'queue'
  /** It waits for anything else that may take long, such as a reservation or a backfill. */
  | 'other';

export interface CallOrigin {
  /** Identifies the client. All of its calls have the same object. */
  readonly client: object;
  /** True once the caller has its outcome. Only the caller's own thread knows that. */
  readonly hasEnded?: boolean;
  /** Reports that the call has begun to wait. It starts no other call synchronously, and may be called repeatedly. */
  onWait(cause: WaitCause): void;
  /** Reports that a request which has waited for a partition has succeeded. It starts no other call synchronously. */
  onAvailable(partition: PartitionId): void;
}
