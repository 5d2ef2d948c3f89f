/**
 * The interface of the host, which runs a cluster's nodes on threads or in the simulator. It is the
 * boundary between the public API and the runtime.
 */

import type { ActorAddress, PartitionId, RecordKey } from '../base/address.ts';
import type { NodeConfig } from '../config/node-options.ts';
import type { ErrorCode } from '../errors.ts';
import type { LinkCounters } from '../network/link.ts';
import type { VerdictEvent, VerdictFilter } from '../network/observers.ts';
import type { NetworkCommand } from '../network/rules.ts';
import type { MembershipState } from '../ring/membership.ts';
import type { RingMember } from '../ring/ring.ts';
import type { Digest } from '../store/digest.ts';
import type { StoredRecord } from '../store/partition-store.ts';
import type { TransferAction, TransferStatus } from './transfer.ts';

/** A fault that was injected or removed, other than the kill or restart of a node. */
export type HostFault =
  | NetworkCommand
  | {
      readonly type: 'wipe' | 'corrupt' | 'repaired' | 'records-lost' | 'pause' | 'resume';
      readonly member: ActorAddress;
    }
  | {
      readonly type: 'skew-clock' | 'slow-disk';
      readonly member: ActorAddress;
      readonly ms: number;
    }
  /** Another process has become the host, so no injected fault remains. */
  | { readonly type: 'failover' }
  | { readonly type: 'request-faults'; readonly description: string };

/** An event from before this process joined the cluster. It only goes to the event log. */
export interface EarlierEvent {
  readonly type: 'earlier';
  readonly atMs: number;
  readonly event: HostEvent;
}

/** An internal event, which the cluster publishes as a `ClusterEvent` or a `FaultEvent`. */
export type HostEvent =
  | EarlierEvent
  | { readonly type: 'fault'; readonly fault: HostFault }
  | {
      readonly type: 'up' | 'down';
      readonly member: ActorAddress;
      readonly reason: string;
    }
  | {
      /**
       * A node opened its store and found that it had not been closed cleanly, or had lost data.
       */
      readonly type: 'store';
      readonly member: ActorAddress;
      readonly status: 'recovered' | 'rolled-back' | 'salvaged' | 'quarantined' | 'suspect';
      readonly detail: string;
    }
  | {
      readonly type: 'folder';
      readonly member: ActorAddress;
      readonly folder: string;
      readonly status: FolderReport['status'] | 'shared' | 'diverged';
      readonly detail: string;
    }
  | {
      readonly type: 'disks';
      readonly member: ActorAddress;
      readonly folder: string;
      readonly status: 'one' | 'two';
      readonly detail: string;
    }
  | {
      readonly type: 'voided';
      readonly member: ActorAddress;
      readonly file: string;
      readonly count: number;
      readonly detail: string;
    };

/** The reason why a node directory is unusable or does not accept writes. */
export interface DirectoryProblem {
  readonly status: Exclude<FolderReport['status'], 'ok'>;
  readonly detail: string;
}

/** The status of one of the directories in which a cluster's nodes keep their files. */
export interface FolderReport {
  /** The directory's path, or its last known path if it is missing. */
  readonly path: string;
  /**
   * The name of the directory's disk. In a cluster with several directories, this is also the rack
   * of its nodes.
   */
  readonly disk: string;
  /** The IDs of the nodes whose files are in this directory. */
  readonly nodes: readonly string[];
  /**
   * The directory's health. Its nodes accept writes only while it is `ok`. `foreign` means that
   * something else is at its path, and `failing` means that its disk reports errors. If a cluster
   * has only one directory, its status is always `ok`.
   */
  readonly status: 'ok' | 'missing' | 'foreign' | 'read-only' | 'full' | 'hanging' | 'failing';
  /** A description of the problem, or an empty string if there is none. */
  readonly detail: string;
}

/** The status of a cluster's directories and disks, as returned by `cluster.disks()`. */
export interface DiskReport {
  /** All the cluster's directories, including missing ones. */
  readonly folders: readonly FolderReport[];
  /**
   * Whether some acknowledged writes may be stored on only one disk, so that they would be lost if
   * that disk failed.
   */
  readonly isOnOneDisk: boolean;
  /**
   * The time since which new writes may have been stored on only one disk, for example because
   * another disk failed, as Unix time in milliseconds. It is `null` if all writes are replicated
   * across disks, or if the cluster is configured to keep all replicas on one disk.
   */
  readonly sinceMs: number | null;
}

/** The tables of a store whose records can be listed. */
export type ListedSpace = 'records' | 'hints';

/**
 * A summary of an intact replica, which allows replicas to be compared without transferring their
 * bytes.
 */
export interface ReplicaSummary {
  /** The digest of the record's stored bytes. */
  readonly digest: Digest;
  /**
   * What garbage collection would leave of the record: `null` if it is deleted or expired, or the
   * digest after its version vector is pruned. It is absent if the record would not change.
   */
  readonly collectedDigest?: Digest | null;
  /** The number of nodes that should store the record. */
  readonly replicationFactor: number;
}

/** A record that a node holds for replica nodes that were unreachable. */
export interface StoredHint {
  readonly record: Uint8Array;
  /** The nodes to which the record will be delivered. */
  readonly targets: readonly ActorAddress[];
}

/** One node's replica of a record. */
export interface StoredReplica {
  readonly partition: PartitionId;
  readonly key: RecordKey;
  /** The summary of the replica, or `null` if it is corrupt. */
  readonly content: ReplicaSummary | null;
}

/** A page of the replicas that a node stores for some partitions, in key order. */
export interface ReplicaPage {
  readonly copies: readonly StoredReplica[];
  /** The key after which the next page starts, or `null` if this is the last page. */
  readonly through: RecordKey | null;
  /** For hints, the next partition that has any. It is `null` for records. */
  readonly nextPartition: PartitionId | null;
  /** The approximate number of all the node's records. Only a first page of records has it. */
  readonly recordCount?: number;
}

/**
 * A node that the host manages, whether it is up or down. It is a ring member, or a node that is
 * joining or leaving.
 */
export interface HostNode {
  readonly address: ActorAddress;
  readonly id: string;
}

/** The progress of one running node in a ring change. */
export interface NodeRingReport {
  readonly address: ActorAddress;
  /**
   * True if the node knows the pending ring change and writes to the replica nodes of both the old
   * and the new ring.
   */
  readonly hasPlan: boolean;
  /** True if the node reads from the replica nodes of the new ring. */
  readonly isReading: boolean;
  /**
   * The members that the node is waiting for before it can enter the next stage of the ring change.
   */
  readonly awaited: readonly ActorAddress[];
  /**
   * The partitions that the node will replicate and may not have fully received yet. It is `null`
   * before the node starts to fetch them, and again once it has all of them.
   */
  readonly lacking: readonly PartitionId[] | null;
  /** The partitions that the node cannot finish fetching or handing over, due to corrupt records. */
  readonly blocked: readonly PartitionId[];
  /** One corrupt key for each partition in which this node has corrupt application data. */
  readonly corrupt: readonly { readonly partition: PartitionId; readonly key: RecordKey }[];
  readonly gaps: readonly GapStatus[];
  /** The partitions that the node has yet to restore after it lost commits. */
  readonly amnesic: readonly PartitionId[];
  /** The node's incoming partition transfers. */
  readonly transfers: readonly TransferStatus[];
  /** The partitions that the node no longer replicates but still has records of. */
  readonly strays: readonly PartitionId[];
  /**
   * The number of records that the node has exchanged with other nodes since it started, for any
   * reason.
   */
  readonly movedCount: number;
}

/** A node that cannot start, because its store has lost data that the other nodes may not have. */
export interface LostStore {
  readonly id: string;
  readonly code: ErrorCode;
  readonly problem: string;
}

/** The part of the host's interface that ring changes use. */
export interface RingHost {
  /** The host's nodes, sorted by address. */
  readonly nodes: readonly HostNode[];
  /** The nodes that the cluster was created with, including those that have since left. */
  readonly founders: readonly HostNode[];
  /** The latest membership state that any node has reported to the host. */
  readonly membership: MembershipState;
  /**
   * True if all nodes that are up use only the ring of {@link membership}, and hold no records that
   * belong to other nodes.
   */
  readonly isRingAtRest: boolean;
  /**
   * Returns the addresses that the next `count` new nodes will get.
   *
   * @throws {RingletError} RINGLET_RING_CHANGE if fewer than `count` addresses are free
   */
  freeAddresses(count: number): ActorAddress[];
  /** Returns a new ID for a ring change, which is a random integer from 1 to 2^52 - 1. */
  createChangeId(): number;
  /**
   * Returns the disk of each node by node ID, assuming that the `joining` nodes are added. Returns
   * `null` if all nodes would be in one directory.
   *
   * @throws {RingletError} RINGLET_DATADIR, RINGLET_DATADIR_NAME, RINGLET_OPTION_INVALID
   */
  disksWith?(joining: readonly NodeConfig[]): ReadonlyMap<string, string> | null;
  /** Starts a node on an empty store. It becomes a member only when the other nodes agree. */
  addNode(member: RingMember, folder?: string): Promise<void>;
  /**
   * Removes a node that {@link addNode} started. It may be called only if no member has been sent
   * the node's join request.
   */
  discardNode(address: ActorAddress): Promise<void>;
  /** Merges a node's membership state into {@link membership}. */
  learnRing(state: MembershipState): void | Promise<void>;
  /** Returns the ring change progress of every node that is up. */
  ringReports(): Promise<NodeRingReport[]>;
  /** Returns the nodes that stay down because their stores have lost data. */
  lostStores(): Promise<LostStore[]>;
  /**
   * Pauses or resumes partition transfers. While they are paused, no node starts moving records to
   * new replica nodes.
   */
  pauseTransfers(isPaused: boolean): Promise<void>;
  readonly areTransfersPaused: boolean;
  /**
   * Pauses, resumes, redirects or cancels one of a node's incoming transfers.
   *
   * @returns `false` if the node has no transfer for this partition, or has nothing more to fetch
   * for it
   * @throws {RingletError} RINGLET_NODE_STOPPED, RINGLET_NODE_UNKNOWN, RINGLET_CLOSED
   */
  controlTransfer(
    address: ActorAddress,
    partition: PartitionId,
    action: TransferAction,
  ): Promise<boolean>;
  /**
   * Calls `listener` whenever the ring state that this interface exposes may have changed, and when
   * the host closes.
   *
   * @returns a function that removes the listener
   */
  onRingNews(listener: () => void): () => void;
  readonly isClosed: boolean;
}

/**
 * The internal interface of the runtime that runs a cluster's nodes. Its methods reject only with a
 * RingletError.
 */
export interface ClusterHost<Stats> extends RingHost {
  killNode(address: ActorAddress): Promise<void>;
  restartNode(address: ActorAddress): Promise<void>;
  /** Kills a node and removes its files. */
  wipeNode(address: ActorAddress): Promise<void>;
  /** Destroys a page of a node's store file. */
  corruptNode(address: ActorAddress): Promise<void>;
  pauseNode(address: ActorAddress): Promise<void>;
  resumeNode(address: ActorAddress): Promise<void>;
  skewClock(address: ActorAddress, skewMs: number): Promise<void>;
  slowDisk(address: ActorAddress, delayMs: number): Promise<void>;
  diskDelayMs(address: ActorAddress): Promise<number>;
  /** Tells all processes which faults a server now injects into requests. */
  reportRequestFaults(description: string): Promise<void>;
  isUp(address: ActorAddress): boolean;
  applyNetwork(command: NetworkCommand): Promise<void>;
  networkCounters(): Promise<LinkCounters[]>;
  /** Returns the commands that recreate the active network faults. */
  networkFaults(): Promise<readonly NetworkCommand[]>;
  /**
   * Subscribes to the network's verdicts on matching messages, and returns a function that
   * unsubscribes.
   */
  observeNetwork(
    filter: VerdictFilter,
    listener: (event: VerdictEvent) => void,
  ): Promise<() => Promise<void>>;
  stats(): Promise<Stats>;
  /**
   * Makes a running node read its records from the disk again instead of from its caches, and compare
   * them with its Merkle trees. Stale records become gaps.
   *
   * @param partition The only partition to compare. If it is `null`, the node compares all of them, also
   * checks the rest of its files, and salvages them if they are corrupt.
   */
  checkFiles(address: ActorAddress, partition: PartitionId | null): Promise<void>;
  /** Saves and deletes the voided values of some partitions. Returns the number of values in all files of voided values. */
  sweepVoided(partitions: readonly PartitionId[], timeoutMs: number): Promise<number>;
  /**
   * Lists a page of the records in a node's store. For a hint, it describes the record that the
   * hint contains.
   *
   * @param partitions `null` stands for all partitions. Hints are listed only for the first one.
   * @param after The key after which the page starts, or `null` to start at the first key.
   */
  listRecords(
    address: ActorAddress,
    space: ListedSpace,
    partitions: readonly PartitionId[] | null,
    after: RecordKey | null,
  ): Promise<ReplicaPage>;
  /**
   * Reads a record directly from a node's store, bypassing the request protocol.
   *
   * @throws {RingletError} RINGLET_NODE_STOPPED, RINGLET_NODE_UNKNOWN, RINGLET_CLOSED
   */
  readRecord(address: ActorAddress, partition: PartitionId, key: RecordKey): Promise<StoredRecord>;
  /**
   * Reads a node's hint for a key directly from its store. A corrupt hint counts as absent.
   *
   * @throws {RingletError} RINGLET_NODE_STOPPED, RINGLET_NODE_UNKNOWN, RINGLET_CLOSED
   */
  readHint(
    address: ActorAddress,
    partition: PartitionId,
    key: RecordKey,
  ): Promise<StoredHint | null>;
  close(options?: HostCloseOptions): Promise<void>;
}

/** The state of the backup from which some or all nodes of a host have started. */
export interface RestoredBackup {
  /** True if all replicas were equal, so that no write is in doubt. */
  readonly hasEqualReplicas: boolean;
}

/** The progress of `cluster.close`, which flushes the write buffers of all nodes. */
export interface CloseProgress {
  /** The number of records that have been flushed so far. */
  readonly flushedCount: number;
  /** The number of records to flush. Each replica of an item or index entry counts as one. */
  readonly totalCount: number;
}

export type OnCloseProgress = (progress: CloseProgress) => void;

/** For internal use. The validated options of a shutdown. */
export interface HostCloseOptions {
  /** Whether the stores flush their write buffers. @default the host's `flushOnClose` */
  readonly flush?: boolean | undefined;
  readonly onProgress?: OnCloseProgress;
}

/** An interval in which a node has lost records (see `lib/core/store/gaps.ts`). */
export interface GapStatus {
  readonly partition: PartitionId;
  readonly from: RecordKey;
  readonly to: RecordKey | null;
  /** True once anti-entropy has found that the other replicas cannot close the gap. */
  readonly isLost: boolean;
}
