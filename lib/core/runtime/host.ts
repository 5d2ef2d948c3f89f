/**
 * The interface of the host that runs a cluster's nodes, be it threads or a simulator. This is the
 * boundary between the public API and the runtime.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../base/address.ts';
import type { NodeConfig } from '../config/node-options.ts';
import type { LinkCounters } from '../network/link.ts';
import type { VerdictEvent, VerdictFilter } from '../network/observers.ts';
import type { NetworkCommand } from '../network/rules.ts';
import type { MembershipState } from '../ring/membership.ts';
import type { RingMember } from '../ring/ring.ts';
import type { Digest } from '../store/digest.ts';
import type { StoredRecord } from '../store/partition-store.ts';
import type { TransferAction, TransferStatus } from './transfer.ts';

/** An internal event about a node, which the cluster publishes as a `ClusterEvent`. */
export type HostEvent =
  | {
      readonly type: 'up' | 'down';
      readonly member: ActorAddress;
      readonly reason: string;
    }
  | {
      /** A node opened its store, and the store was not simply as the node had left it. */
      readonly type: 'store';
      readonly member: ActorAddress;
      readonly status: 'recovered' | 'rolled-back' | 'quarantined' | 'suspect';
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
    };

/** The reason why a folder cannot be used, or takes no writes. */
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

/** The tables of a store that can be listed. */
export type ListedSpace = 'records' | 'hints';

/** A summary of a sound copy, to compare copies without their bytes. */
export interface ReplicaSummary {
  /** The digest of the record's bytes as they are stored. */
  readonly digest: Digest;
  /** How many nodes own the record. */
  readonly replicationFactor: number;
}

/** A node's copy of one record. */
export interface StoredReplica {
  readonly key: RecordKey;
  /** `null` if the copy is damaged. */
  readonly content: ReplicaSummary | null;
}

/** Some copies of one partition in a node's store, in the order of their keys. */
export interface ReplicaPage {
  readonly copies: readonly StoredReplica[];
  /** There may be more copies of the partition after these. */
  readonly hasMore: boolean;
  /** The next partition of which the store holds something; `null` after the last one. */
  readonly nextPartition: PartitionId | null;
}

/**
 * A node that the host runs, or would run if it were up: a member of the ring, a node that is about
 * to join, or one that is about to leave.
 */
export interface HostNode {
  readonly address: ActorAddress;
  readonly id: string;
}

/** How far one node, which is up, has got with a change of the ring. */
export interface NodeRingReport {
  readonly address: ActorAddress;
  /** The node knows the next ring, and writes to the owners of both rings. */
  readonly hasPlan: boolean;
  /** The node reads from the owners of the next ring. */
  readonly isReading: boolean;
  /** Members for which the node's next step waits. */
  readonly awaited: readonly ActorAddress[];
  /**
   * Partitions that the node will own and may not have completely yet. `null` before it has begun
   * to fetch them, and again when it has them all.
   */
  readonly lacking: readonly PartitionId[] | null;
  /** The transfers by which the node is given partitions. */
  readonly transfers: readonly TransferStatus[];
  /** Partitions that the node no longer owns and still holds records of. */
  readonly strays: readonly PartitionId[];
  /** Records that the node has exchanged with other nodes since it started, for whatever reason. */
  readonly movedCount: number;
}

/** The part of the host that a change of the ring uses. */
export interface RingHost {
  /** In the order of their addresses. */
  readonly nodes: readonly HostNode[];
  /** The nodes with which the cluster was founded, including those that have left. */
  readonly founders: readonly HostNode[];
  /** The latest state of the ring that a node has told the host. */
  readonly membership: MembershipState;
  /**
   * True if all nodes that are up use only the ring of {@link membership}, and hold no records that
   * belong to other nodes.
   */
  readonly isRingAtRest: boolean;
  /**
   * The addresses that the next nodes will get.
   *
   * @throws {RingletError} RINGLET_RING_CHANGE if there are fewer than `count`
   */
  freeAddresses(count: number): ActorAddress[];
  /** Draws the id of a change: a random integer from 1 to 2^52 - 1. */
  createChangeId(): number;
  /**
   * The disks that all nodes would be on with these, by their ids; `null` if all would be in one folder.
   *
   * @throws {RingletError} RINGLET_DATADIR, RINGLET_DATADIR_NAME, RINGLET_OPTION_INVALID
   */
  disksWith?(joining: readonly NodeConfig[]): ReadonlyMap<string, string> | null;
  /** Starts a node on an empty store. It becomes a member only when the other nodes agree. */
  addNode(member: RingMember, folder?: string): Promise<void>;
  /**
   * Removes a node that {@link addNode} started. Only for a node that no member was asked to let
   * in.
   */
  discardNode(address: ActorAddress): Promise<void>;
  /** Merges what a node said of the ring into {@link membership}. */
  learnRing(state: MembershipState): void;
  /** A report of every node that is up. */
  ringReports(): Promise<NodeRingReport[]>;
  /** While transfers are paused no node begins to move records to new owners. */
  pauseTransfers(isPaused: boolean): Promise<void>;
  readonly areTransfersPaused: boolean;
  /**
   * Changes how a node goes on with one of its transfers.
   *
   * @returns `false` if the node has no transfer of this partition, or has nothing more to fetch
   * for it
   * @throws {RingletError} RINGLET_NODE_STOPPED, RINGLET_NODE_UNKNOWN, RINGLET_CLOSED
   */
  controlTransfer(
    address: ActorAddress,
    partition: PartitionId,
    action: TransferAction,
  ): Promise<boolean>;
  /**
   * Calls `listener` when the answers of the other methods may have changed, and when the host
   * closes.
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
  pauseNode(address: ActorAddress): Promise<void>;
  resumeNode(address: ActorAddress): Promise<void>;
  skewClock(address: ActorAddress, skewMs: number): Promise<void>;
  isUp(address: ActorAddress): boolean;
  applyNetwork(command: NetworkCommand): Promise<void>;
  networkCounters(): Promise<LinkCounters[]>;
  /** @returns a function that removes the listener */
  observeNetwork(
    filter: VerdictFilter,
    listener: (event: VerdictEvent) => void,
  ): Promise<() => Promise<void>>;
  stats(): Promise<Stats>;
  /**
   * Reads a few records of a node's store. Of a hint, the record in it is read.
   *
   * @param after The key after which to begin; `null` begins with the first key.
   */
  listRecords(
    address: ActorAddress,
    space: ListedSpace,
    partition: PartitionId,
    after: RecordKey | null,
  ): Promise<ReplicaPage>;
  /**
   * Reads a record of a node's store, without a request to the node.
   *
   * @throws {RingletError} RINGLET_NODE_STOPPED, RINGLET_NODE_UNKNOWN, RINGLET_CLOSED
   */
  readRecord(address: ActorAddress, partition: PartitionId, key: RecordKey): Promise<StoredRecord>;
  close(): Promise<void>;
}
