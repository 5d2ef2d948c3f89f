/**
 * The messages of the host, its threads and its clients outside the data path: the task with which a
 * thread starts, what its control methods take and return, and the notices that are sent unasked.
 */

import type { MessagePort } from 'node:worker_threads';
import type { NamedPeerStats, NodeCounters } from '../../actors/node.ts';
import type { AdmissionStats } from '../../actors/replica/admission.ts';
import type { SharedMemory } from '../../lib/api/client/direct-reads.ts';
import type { NodeStatus } from '../../lib/api/client/node-selector.ts';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import type { Durability } from '../../lib/core/config/durability.ts';
import type { ErrorData } from '../../lib/core/error-serialization.ts';
import type { VerdictEvent } from '../../lib/core/network/observers.ts';
import type { NetworkCommand } from '../../lib/core/network/rules.ts';
import type { MembershipRecord, MembershipState } from '../../lib/core/ring/membership.ts';
import type { Ring } from '../../lib/core/ring/ring.ts';
import type { NodeCondition } from '../../lib/core/runtime/disk-redundancy.ts';
import type { TransferStatus } from '../../lib/core/runtime/transfer.ts';
import type { HighWaterMark, OpenReport, RecordedState } from '../../lib/core/store/opening.ts';
import type { StoreStats } from '../../lib/core/store/partition-store.ts';
import type { CallMessage } from './call-port.ts';
import type { MessageLink } from './message-link.ts';

/** The files of a node's store. */
export interface StoreFiles {
  readonly storePath: string;
  readonly markPath: string;
}

/** The progress of `cluster.backup`. */
export interface BackupProgress {
  /** The number of bytes copied so far. */
  readonly copiedBytes: number;
  /** The total size of all stores, in bytes. It increases if the stores grow during the backup. */
  readonly totalBytes: number;
}

/** How a node's store writes to disk. */
export interface StoreSettings {
  readonly durability: Durability;
  /** See `NodeStoreOptions` in `workers/store/open-store.ts`. */
  readonly writesDirectly: boolean;
}

/** A node that a thread is to run. */
export interface NodeTask extends StoreSettings {
  readonly address: ActorAddress;
  readonly id: string;
  readonly storePath: string;
  /** The file of the store's high-water mark. */
  readonly markPath: string;
  /** `null` if the node has never started. */
  readonly note: RecordedState | null;
}

/** The task with which a thread starts. */
export interface ThreadTask {
  readonly threadIndex: number;
  readonly config: ClusterConfig;
  /** The thread of each node by its address. */
  readonly threadOf: readonly number[];
  readonly clusterId: string;
  readonly bootId: string;
  /**
   * A new one for each start of the thread. Otherwise request ids would repeat, and late replies
   * would match the wrong requests.
   */
  readonly randomSeed: number;
  /** The network commands that are in force when the thread starts. */
  readonly networkCommands: readonly NetworkCommand[];
  readonly controlPort: MessagePort;
  readonly noticePort: MessagePort;
}

/**
 * Whether other nodes have what a node's store may lack:
 *
 * - `none`: there are no other nodes.
 * - `unsure`: it has not been checked yet. A store that has lost something is refused then, and
 *   left as it is.
 * - `some`: they have it. A store that has lost something may be replaced.
 */
export type Peers = 'none' | 'unsure' | 'some';

/** Everything that a node gets from the host when it starts. */
export interface NodeStart {
  readonly node: NodeTask;
  readonly membership: MembershipRecord;
  readonly peers: Peers;
  /** See {@link ThreadApi.pauseTransfers}. */
  readonly arePaused: boolean;
  /** The number of this start. Notices about the node carry it. */
  readonly life: number;
  readonly down: readonly ActorAddress[];
  /** The store's last session ended with a disk error, so its file must be checked. */
  readonly isSuspect: boolean;
  /** Writes may have been acknowledged without the node's whole disk, so it compares all partitions first. */
  readonly isBehind: boolean;
  /** The cluster is new, and all nodes start for the first time. */
  readonly isFounding: boolean;
  /** The memory that all threads share, including the node's own part; `null` if there is none. */
  readonly memory: SharedMemory | null;
}

/** The result of a node's start. */
export interface NodeStartReport {
  readonly address: ActorAddress;
  readonly open: OpenReport;
  readonly state: NodeState;
  /** The membership that is saved in its store. */
  readonly ring: MembershipState;
}

/** The facts about a node by which the host looks after its disk. */
export interface NodeState extends NonNullable<NodeCondition['stats']> {
  readonly address: ActorAddress;
  /** See {@link NodeStart.life}. */
  readonly life: number;
  /** The last durable commit of its store; `null` while that is read-only. */
  readonly progress: HighWaterMark | null;
  /** Since its start it has learnt from other nodes that its store was set back. */
  readonly hasForgotten: boolean;
}

/** The gauges and counters of one node. */
export interface NodeStats {
  /** The node's id. */
  readonly id: string;
  /** The number that identifies the node inside the cluster. */
  readonly address: ActorAddress;
  /**
   * The node's run state. It is `paused` after `node.pause()`, and `stopped` if the node has failed
   * and is about to be restarted.
   */
  readonly state: 'running' | 'paused' | 'stopped';
  /** The number of requests that the node is currently coordinating. */
  readonly queueDepth: number;
  /**
   * The number of messages currently waiting in the node's queue of incoming messages (its
   * mailbox).
   */
  readonly mailboxCount: number;
  /**
   * The total number of incoming messages that the node has taken from its queue for processing.
   */
  readonly mailboxTakenCount: number;
  /**
   * The total time in milliseconds that incoming messages waited in the node's queue before they
   * were processed.
   */
  readonly mailboxWaitedMs: number;
  /** The number of incoming messages that the node rejected because its message queue was full. */
  readonly mailboxRefusedCount: number;
  /**
   * The number of requests that were dropped because they timed out before the node processed them.
   */
  readonly expiredCount: number;
  /** This node's view of the health of each other node. */
  readonly peers: readonly NamedPeerStats[];
  /** The state of the throttle that limits the node's background work. */
  readonly background: AdmissionStats;
  /**
   * The node's counters since it started, and its current gauges. The help texts in
   * `cluster.metrics()` describe each one.
   */
  readonly counters: NodeCounters;
  /**
   * The partitions that the node is receiving because it is becoming one of their replica nodes.
   */
  readonly transfers: readonly TransferStatus[];
  /** The counters of the node's store. */
  readonly store: StoreStats;
}

/** The gauges and counters of one thread since it started. */
export interface ThreadStats {
  /** The index of the thread, starting at 0. */
  readonly threadIndex: number;
  /**
   * The number of processing cycles (turns) that the thread has run. In each cycle, it handles a
   * batch of messages and commits their writes together.
   */
  readonly turnCount: number;
  /** The number of messages that the thread's nodes have handled. */
  readonly messageCount: number;
  /**
   * The number of messages that were dropped because they were malformed or their recipient was not
   * running.
   */
  readonly droppedCount: number;
  /** The statistics of each node that runs on the thread. */
  readonly nodes: readonly NodeStats[];
}

/** The last commit of each store of a thread, at the moment when its turns were released. */
export interface CutReport {
  /** No turn has run since the turns were held, so nothing has changed. */
  readonly wasHeld: boolean;
  readonly commitNumbers: ReadonlyMap<ActorAddress, number>;
}

/** The notices that a thread sends to the host without being asked. */
export type ThreadNotice =
  | {
      readonly type: 'node-failed';
      readonly address: ActorAddress;
      /** See {@link NodeStart.life}. */
      readonly life: number;
      readonly error: ErrorData;
    }
  | {
      /** The node has durably learned something about the ring, or has completed a ring change. */
      readonly type: 'ring';
      readonly address: ActorAddress;
      readonly life: number;
      readonly state: MembershipState;
      /** The node uses that ring alone, and holds nothing of partitions that others own. */
      readonly isAtRest: boolean;
    }
  | { readonly type: 'verdicts'; readonly id: number; readonly events: readonly VerdictEvent[] };

/** The message that shows during a long call that the thread is still working. */
export const PROGRESS = 'progress';

/** All that a client learns of its host in the beginning. */
export interface ClientStart<Port = MessageLink> {
  readonly address: ActorAddress;
  /** The client's ends of its links to the threads that run now. */
  readonly links: readonly { readonly threadIndex: number; readonly port: Port }[];
  readonly config: ClusterConfig;
  readonly ring: Ring;
  /** The thread of each node by its address. In the host's thread this is the host's own array. */
  readonly threadOf: number[];
  readonly down: readonly ActorAddress[];
  readonly randomSeed: number;
  /** `null` if there is no shared memory. Then every read is a message. */
  readonly memory: SharedMemory | null;
}

/** The first notice to a client in another thread or process. */
export interface OpenNotice<Port = MessageLink> extends ClientStart<Port> {
  readonly type: 'open';
  /** See `OwnItems` in `lib/api/map/item-access.ts`; `null` in another process. */
  readonly unfinishedKeys: Int32Array | null;
}

/** The notices of the host to its clients. On a socket a `Port` is the number of a channel. */
export type ClientNotice<Port = MessageLink> =
  | OpenNotice<Port>
  | { readonly type: 'attach'; readonly threadIndex: number; readonly port: Port }
  | { readonly type: 'detach'; readonly threadIndex: number }
  | {
      readonly type: 'node';
      readonly address: ActorAddress;
      readonly threadIndex: number;
      /** The node's part of the shared memory; `null` if there is none. */
      readonly copies: SharedArrayBuffer | null;
    }
  | { readonly type: 'ring'; readonly ring: Ring }
  | { readonly type: 'member'; readonly member: ActorAddress; readonly status: NodeStatus }
  | { readonly type: 'close' }
  /** About items of maps: see `item-messages.ts`. */
  | CallMessage;

/** The same notice, with each of its links to threads replaced. */
export function withPorts<From, To>(
  notice: ClientNotice<From>,
  replace: (port: From) => To,
): ClientNotice<To> {
  if (notice.type === 'attach') return { ...notice, port: replace(notice.port) };
  if (notice.type !== 'open') return notice;
  return { ...notice, links: notice.links.map((link) => ({ ...link, port: replace(link.port) })) };
}
