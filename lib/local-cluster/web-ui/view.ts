/**
 * The view of a cluster that the web UI displays, and the interface that supplies such views. The
 * browser code depends only on these types, so it can show both a real cluster behind a server and
 * a simulated cluster in the browser.
 */
import type { ZoneLatency } from '../../core/config/zone-latency.ts';
import type { DiskReport } from '../../simulator.ts';
import type { ActionType } from './actions.ts';
import type { ActivityEntry } from './activity-log.ts';
import type { CallName, Calls } from './calls.ts';
import type { ClientLocation, Sides, Zone } from './topology.ts';

/** With more nodes than this, an overview replaces the ring diagram, whose nodes would be too small. */
export const DIAGRAM_NODE_COUNT_MAX = 50;

/** A connection to a cluster, which supplies views and accepts calls. */
export interface ViewSource {
  /** The actions that this cluster does not support. */
  readonly impossible?: readonly ActionType[];
  /** True if the cluster supports job queues, which need Node.js. */
  readonly canHaveJobs?: boolean;
  /**
   * Calls `listener` with a new view several times per second, or with `null` when the cluster is
   * unreachable. Returns a function that unsubscribes.
   */
  watch(listener: (view: ClusterView | null) => void): () => void;
  /**
   * Makes a call to the cluster, and rejects with a displayable error if it fails.
   *
   * @param code The equivalent application code, for the activity log.
   */
  call<Name extends CallName>(
    name: Name,
    argument: Parameters<Calls[Name]>[0],
    code?: string,
  ): Promise<Awaited<ReturnType<Calls[Name]>>>;
}

/** A snapshot of a cluster's state. */
export interface ClusterView extends ZoneLatency {
  readonly replication: { readonly n: number; readonly r: number; readonly w: number };
  readonly nodes: readonly NodeView[];
  /** The cluster's zones, if it has any. */
  readonly zones: readonly Zone[];
  /** The location of the web UI's client. Missing if it has none. */
  readonly client?: ClientLocation | undefined;
  readonly sides: Sides;
  /** The groups of the network partition, or one group of all nodes. They ignore blocked links. Missing in a story. */
  readonly partitionGroups?: Sides;
  /** The replica nodes of each partition, in preference list order. */
  readonly owners: readonly (readonly string[])[];
  /** The nodes that block a membership change because they are not running. */
  readonly awaited: readonly string[];
  /** The use of the memory budget, such as `42 of 256 MiB`. Missing for a simulated cluster. */
  readonly memory?: string;
  /** The state of the cluster's disks. Missing if the cluster has only one data directory. */
  readonly disks?: DiskReport | undefined;
  /**
   * The links between running or paused nodes. For a large cluster, only links that are down, slow
   * or lossy are included. Beyond {@link DIAGRAM_NODE_COUNT_MAX} nodes, unused links and those
   * between the {@link sides} are also omitted.
   */
  readonly links: readonly LinkView[];
  /**
   * True while the load generator is on. Missing for a simulated cluster, whose load is always on.
   */
  readonly hasLoad?: boolean;
  /** True if the cluster has a DynamoDB and Redis server, which supports fault injection. */
  readonly isServed?: boolean;
  /** The request rates, or `null` in the first view, because rates need two samples. */
  readonly requests: RequestRates | null;
  /**
   * The entries of the activity log, or `null` if they have not changed since the previous view.
   */
  readonly journal: readonly ActivityEntry[] | null;
}

/** The rates and latencies of the application's requests over the last few views. */
export interface RequestRates {
  /** The rate of successful requests. The latencies cover only these requests. */
  readonly perSecond: number;
  readonly failedPerSecond: number;
  /** The median latency, or `null` if no request succeeded. */
  readonly p50Ms: number | null;
  /** The 99th percentile latency, or `null` if no request succeeded. */
  readonly p99Ms: number | null;
}

export interface NodeView {
  readonly id: string;
  readonly state: 'running' | 'paused' | 'down';
  /** True if the node is running but partitioned from a majority of the other running nodes. */
  readonly isCutOff: boolean;
  /** The injected delay of the node's fsyncs. Missing if there is none. */
  readonly diskDelayMs?: number;
  /** The rate at which the node handles messages. */
  readonly messagesPerSecond: number;
  /** The number of messages in the node's mailbox. */
  readonly waitingCount: number;
  readonly recordCount: number;
  /** The number of hints that the node stores for unreachable nodes. */
  readonly hintCount: number;
  /** The IDs of the nodes that the hints are for. */
  readonly hintsFor: readonly string[];
  /** The partition transfers that the node is receiving. */
  readonly transfers: readonly TransferView[];
  /** The node's role in a membership change that is in progress. */
  readonly change?: 'joining' | 'leaving' | undefined;
}

/** The health of a link between two nodes. Each value is that of the worse direction. */
export interface LinkView {
  readonly nodes: readonly [a: string, b: string];
  /** True if the link is blocked or partitioned, or if either node considers the other down. */
  readonly isCut: boolean;
  /** The latest response time on the link. */
  readonly replyMs: number;
  /** True if the response time is much higher than on the fast links, apart from zone latency. */
  readonly isSlow: boolean;
  /** The fraction of recent messages that were lost, from 0 to 1. */
  readonly loss: number;
}

export interface TransferView {
  readonly partition: number;
  /** The source node of the transfer, or `null` before the first records arrive. */
  readonly from: string | null;
  readonly recordCount: number;
}
