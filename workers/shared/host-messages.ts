/** What a process with the nodes of a cluster and another one tell each other, besides frames and items. */
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import type { ClusterHost, HostEvent } from '../../lib/core/runtime/host.ts';
import type { BackupResult } from '../host/cluster-backup.ts';
import type { BackupProgress } from '../transport/thread-messages.ts';
import type { ForwardedMethod } from './call-validator.ts';

/** The channels of a {@link Wire}. Those of links to threads follow. */
export const ITEMS_CHANNEL = 0;
export const HOST_CHANNEL = 1;
export const NOTIFICATION_CHANNEL = 2;
export const FIRST_LINK_CHANNEL = 3;

/** The state of the host that its methods return at once. */
export interface HostView
  extends Pick<
    ClusterHost<unknown>,
    'nodes' | 'founders' | 'membership' | 'isRingAtRest' | 'areTransfersPaused'
  > {
  readonly up: readonly ActorAddress[];
}

export type HostNotification =
  /** How many processes are to take over before this one: those that have opened the folder later. */
  | { readonly type: 'heirs'; readonly count: number }
  /** The nodes are about to stop. Requests under way are still answered, and then the client goes. */
  | {
      readonly type: 'leaving';
      /** How long the folder is left to a process that has yet to start. Earlier builds do not say it. */
      readonly replacementMs?: number;
    }
  | { readonly type: 'view'; readonly view: HostView }
  | { readonly type: 'event'; readonly event: HostEvent }
  /** Of the backup that this process has asked for. */
  | { readonly type: 'backup'; readonly progress: BackupProgress };

export interface HostMethods {
  /** Comes first. Earlier builds answer with `null`, and take no batches of reads. @throws {RingletError} RINGLET_OTHER_RELEASE */
  join(request: {
    readonly version: string;
    /** Whether the process may take over. Those with earlier builds may, and do not say so. */
    readonly mayHost?: boolean;
    /** For how long it has had the folder open. */
    readonly ageMs?: number;
    /** See `packed-values.ts`. Earlier builds read none, at either end. */
    readonly readsPacked?: boolean;
  }): Promise<{ readonly takesBatches: boolean; readonly readsPacked?: boolean } | null>;
  call(request: {
    readonly method: ForwardedMethod;
    readonly parameters: readonly unknown[];
  }): Promise<unknown>;
  readRecord(request: {
    readonly address: ActorAddress;
    readonly partition: PartitionId;
    readonly key: RecordKey;
  }): Promise<{ readonly record: Uint8Array | null; readonly isDamaged: boolean }>;
  /** @param name An absolute path: the processes may be in different folders. */
  backUp(name: string): Promise<BackupResult>;
}
