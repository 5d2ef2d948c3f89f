/**
 * The control messages between the host, its worker threads and its clients: a thread's startup
 * task, the parameters and results of control calls, and unsolicited notices.
 */

import type { MessagePort } from 'node:worker_threads';
import type { NamedPeerStats, NodeCounters } from '../../actors/node.ts';
import type { AdmissionStats } from '../../actors/replica/admission.ts';
import type { TreeChecksums } from '../../actors/replica/partition-trees.ts';
import type { NodeStatus } from '../../lib/client/node-health.ts';
import type { SharedMemory } from '../../lib/client/shared-cache-reads.ts';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { MemoryUse } from '../../lib/core/base/memory-use.ts';
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import type { Durability } from '../../lib/core/config/durability.ts';
import type { ErrorData } from '../../lib/core/error-serialization.ts';
import type { NodeZones } from '../../lib/core/network/network.ts';
import type { VerdictEvent } from '../../lib/core/network/observers.ts';
import type { NetworkCommand } from '../../lib/core/network/rules.ts';
import type { RangeName } from '../../lib/core/protocol/messages.ts';
import type { Ring } from '../../lib/core/ring/ring.ts';
import type { NodeCondition } from '../../lib/core/runtime/disk-redundancy.ts';
import type { CloseProgress } from '../../lib/core/runtime/host.ts';
import type { LowFactor } from '../../lib/core/runtime/low-factors.ts';
import type { TransferStatus } from '../../lib/core/runtime/transfer.ts';
import type { Digest } from '../../lib/core/store/digest.ts';
import type { HighWaterMark, OpenReport, RecordedState } from '../../lib/core/store/opening.ts';
import type { StoreStats } from '../../lib/core/store/partition-store.ts';
import type { StoreProgress } from '../storage/store/store-files.ts';
import type { MessageLink } from './message-link.ts';

/** The settings that control how a node's store writes to disk. */
export interface StoreSettings {
  readonly durability: Durability;
  /**
   * True if every commit bypasses the write buffer. See `NodeStoreOptions` in
   * `workers/storage/store/node-store.ts`.
   */
  readonly writesDirectly: boolean;
}

/** The identity and store settings of a node that a thread should run. */
export interface NodeTask extends StoreSettings {
  readonly address: ActorAddress;
  readonly id: string;
  readonly storePath: string;
  /** The path of the store's high-water mark. */
  readonly markPath: string;
  /**
   * The start and commits that `cluster.json` records for the node's store, or `null` if the node
   * has never started.
   */
  readonly note: RecordedState | null;
}

/** The configuration that a thread receives when it starts. */
export interface ThreadTask {
  readonly threadIndex: number;
  readonly config: ClusterConfig;
  /** The index of each node's thread, by node address. */
  readonly threadOf: readonly number[];
  /** The number of nodes on all threads when the thread starts, including those that are down. */
  readonly nodeCount: number;
  readonly clusterId: string;
  readonly bootId: string;
  /**
   * A seed that differs for each start of the thread. Otherwise request IDs would repeat, and late
   * replies would match the wrong requests.
   */
  readonly randomSeed: number;
  /**
   * The commands that recreate the simulated network faults that are active when the thread starts.
   */
  readonly networkCommands: readonly NetworkCommand[];
  /** The zone of each node when the thread starts. */
  readonly zones: NodeZones;
  readonly controlPort: MessagePort;
  readonly noticePort: MessagePort;
}

/**
 * Whether other nodes have the data that a node's store may have lost:
 *
 * - `none`: There are no other nodes.
 * - `unsure`: This has not been checked yet. A store that has lost data is rejected and left
 *   untouched.
 * - `some`: Other nodes have the data, so a store that has lost data may be replaced.
 */
export type Peers = 'none' | 'unsure' | 'some';

/** Everything that a node gets from the host when it starts. */
export interface NodeStart {
  readonly node: NodeTask;
  /** The host's encoded `MembershipState`. Cloning its objects for each node would be much slower. */
  readonly membership: Uint8Array;
  readonly peers: Peers;
  /**
   * True if the node starts with partition transfers paused. See {@link ThreadApi.pauseTransfers}.
   */
  readonly arePaused: boolean;
  /** The generation number of this start of the node. Notices about the node include it. */
  readonly life: number;
  readonly down: readonly ActorAddress[];
  /** True if the store's last session ended with a disk error, so its file must be checked. */
  readonly isSuspect: boolean;
  /**
   * True if the cluster may have acknowledged writes that reached no node on this node's disk. The
   * node then first runs anti-entropy on all partitions to fetch them.
   */
  readonly isBehind: boolean;
  /** True if the cluster is new, so all nodes are starting for the first time. */
  readonly isFounding: boolean;
  /** True if the cluster is opening, so the node waits for {@link ThreadApi.runNodes}. @default false */
  readonly isOpening?: boolean;
  /** True if the thread serves no other node, so it opens the store without pauses. @default false */
  readonly mayBlock?: boolean;
  /** The number of I/O threads that the node's thread may start. @default unchanged */
  readonly ioThreadLimit?: number;
  /** The read gate and this node's part of the read cache, or `null` if no memory is shared. */
  readonly memory: SharedMemory | null;
}

/** The result of starting a node. */
export interface NodeStartReport {
  readonly address: ActorAddress;
  readonly open: OpenReport;
  readonly state: NodeState;
  /** The encoded `MembershipState` that is saved in the node's store. */
  readonly ring: Uint8Array;
  /** True if the node has started from a backup. */
  readonly isRestored: boolean;
  /**
   * The Merkle root of each range with records, if the node has started from a backup and its trees
   * cover all of its data. Otherwise it is `null`.
   */
  readonly roots: readonly (RangeName & { readonly root: Digest })[] | null;
  readonly lowFactors: readonly LowFactor[];
}

/** The state of a node that the host uses to monitor the node's disk. */
export interface NodeState extends NonNullable<NodeCondition['stats']> {
  readonly address: ActorAddress;
  /** The generation number of the node's latest start. See {@link NodeStart.life}. */
  readonly life: number;
  /** The last durable commit of the node's store, or `null` while the store is read-only. */
  readonly progress: HighWaterMark | null;
  /**
   * True if the node has learned from its peers since it started that its store was rolled back.
   */
  readonly hasForgotten: boolean;
  /** True while the node has lost commits, and has not restored them from its peers. */
  readonly hasAmnesia: boolean;
  /** The number of gaps that salvage has left and that are not repaired yet. */
  readonly gapCount: number;
  /** The number of those gaps that no other node can fill. */
  readonly lostGapCount: number;
}

/** The final commit of a node whose store was closed at shutdown. */
export type ClosedNode = Pick<NodeState, 'address' | 'life' | 'progress'>;

/** The result of a shutdown: the nodes whose stores were closed, and the errors of the others. */
export interface StopReport {
  readonly closed: readonly ClosedNode[];
  readonly errors: readonly ErrorData[];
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
  /**
   * This node's view of the health of each other node. A node measures only eight neighbors and the
   * peers that it sends requests to. It considers the others up unless they have stopped.
   */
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
  /**
   * The memory that the thread uses. The first entry of `cluster.stats()` also includes the caches and
   * the request queue that all threads share, so the entries add up to the cluster's total.
   */
  readonly memory: MemoryUse;
  /** The statistics of each node that runs on the thread. */
  readonly nodes: readonly NodeStats[];
}

/**
 * One thread's part of a backup's consistent cut: the last commit of each store when the turns were
 * resumed.
 */
export interface CutReport {
  /**
   * True if the thread processed no messages until the host resumed it, so no store has changed
   * during the consistent cut.
   */
  readonly wasHeld: boolean;
  readonly treeChecksums: ReadonlyMap<ActorAddress, TreeChecksums>;
  readonly commitNumbers: ReadonlyMap<ActorAddress, number>;
}

/** The notices that a thread sends to the host without being asked. */
export type ThreadNotice =
  | {
      readonly type: 'node-failed';
      readonly address: ActorAddress;
      /** The generation number of the node that failed. See {@link NodeStart.life}. */
      readonly life: number;
      readonly error: ErrorData;
    }
  | {
      /**
       * Reports that the node has durably stored a new view of the ring, or has completed a ring
       * change.
       */
      readonly type: 'ring';
      readonly address: ActorAddress;
      readonly life: number;
      /** The encoded `MembershipState`. */
      readonly state: Uint8Array;
      /**
       * True if the node uses only this ring, and holds no data for partitions that it does not
       * replicate.
       */
      readonly isAtRest: boolean;
    }
  | { readonly type: 'closing'; readonly threadIndex: number; readonly progress: CloseProgress }
  | { readonly type: 'rebuild'; readonly node: string; readonly progress: StoreProgress }
  | { readonly type: 'low-factor'; readonly found: LowFactor }
  | { readonly type: 'verdicts'; readonly id: number; readonly events: readonly VerdictEvent[] };

/** The heartbeat that a thread sends during a long call to show that it is still working. */
export const PROGRESS = 'progress';

/** The initial state that a client receives from its host. */
export interface ClientStart<Port = MessageLink> {
  readonly address: ActorAddress;
  /** The client's ports to the threads that are currently running. */
  readonly links: readonly { readonly threadIndex: number; readonly port: Port }[];
  readonly config: ClusterConfig;
  readonly ring: Ring;
  /**
   * The index of each node's thread, by node address. On the host's thread, this is the host's own
   * array.
   */
  readonly threadOf: number[];
  /** The commands that reproduce the active network faults. */
  readonly faults: readonly NetworkCommand[];
  readonly down: readonly ActorAddress[];
  readonly lowFactors: readonly LowFactor[];
  readonly randomSeed: number;
  /** The secret key of the cluster's cursors, or `null` in virtual time. */
  readonly cursorKey: string | null;
  /**
   * The shared-memory read cache, or `null` if there is none, in which case every read is a
   * message.
   */
  readonly memory: SharedMemory | null;
}

/** The first notice to a client in another thread or process. */
export interface OpenNotice<Port = MessageLink> extends ClientStart<Port> {
  readonly type: 'open';
  /** The name of the host's release. */
  readonly release: string;
  /**
   * The shared counters of the writes of map items, or `null` for a client in
   * another process.
   */
  readonly writeStamps: Int32Array | null;
}

/**
 * The notices that the host sends to its clients. Over a socket, a `Port` is a channel number. The
 * same link also carries byte arrays, which are the batches of `item-link.ts`.
 */
export type ClientNotice<Port = MessageLink> =
  | OpenNotice<Port>
  | { readonly type: 'attach'; readonly threadIndex: number; readonly port: Port }
  | { readonly type: 'detach'; readonly threadIndex: number }
  | {
      readonly type: 'node';
      readonly address: ActorAddress;
      readonly threadIndex: number;
      /** The node's part of the shared-memory read cache, or `null` if there is none. */
      readonly copies: SharedArrayBuffer | null;
    }
  | { readonly type: 'ring'; readonly ring: Ring }
  | { readonly type: 'low-factor'; readonly found: LowFactor }
  | { readonly type: 'network'; readonly command: NetworkCommand }
  | { readonly type: 'member'; readonly member: ActorAddress; readonly status: NodeStatus }
  | { readonly type: 'close' };

/** Returns the notice with each of its ports to threads converted by `replace`. */
export function withPorts<From, To>(
  notice: ClientNotice<From>,
  replace: (port: From) => To,
): ClientNotice<To> {
  if (notice.type === 'attach') return { ...notice, port: replace(notice.port) };
  if (notice.type !== 'open') return notice;
  return { ...notice, links: notice.links.map((link) => ({ ...link, port: replace(link.port) })) };
}
