/**
 * Builds the web UI's view of a running cluster from its statistics and metrics. It works only when
 * `read` is called, so an unwatched cluster pays nothing.
 */

import { describeMemoryUse, type MemoryUse } from '../../core/base/memory-use.ts';
import type { Clocks } from '../../core/base/time.ts';
import { clusterQuorums, currentQuorums } from '../../core/config/replication.ts';
import { latencyBetween } from '../../core/config/zone-latency.ts';
import { groupsOf } from '../../faults/apply-fault.ts';
import type {
  ClusterConfig,
  ClusterEvents,
  ClusterNetwork,
  ClusterRingMember,
  DiskReport,
  NamedPeerStats,
  NodeCounters,
  TransferStatus,
} from '../../simulator.ts';
import type { ActivityLog } from './activity-log.ts';
import { findCutOff, LinkWatch } from './link-watch.ts';
import {
  type RequestMetric,
  type RequestTotals,
  ratesBetween,
  requestTotals,
} from './request-window.ts';
import { listZones, locateClient, sidesOf } from './topology.ts';
import type { ClusterView, NodeView, TransferView } from './view.ts';

export interface WatchedNode {
  readonly id: string;
  readonly state: 'running' | 'paused' | 'stopped';
  readonly mailboxCount: number;
  readonly mailboxTakenCount: number;
  readonly peers: readonly NamedPeerStats[];
  readonly counters: Pick<NodeCounters, 'recordCount' | 'hintCount'>;
  readonly transfers: readonly TransferStatus[];
}

export interface WatchedThread {
  readonly nodes: readonly WatchedNode[];
  readonly memory?: MemoryUse;
}

/** The subset of a cluster from which views are built. A real `Cluster` implements it directly. */
export interface WatchedCluster<Thread extends WatchedThread> {
  readonly config: Pick<ClusterConfig, 'replication' | 'quorums' | 'zoneLatencyMs'> &
    Partial<Pick<ClusterConfig, 'memory' | 'location' | 'zoneLatencies'>>;
  readonly events: Pick<ClusterEvents, 'follow'>;
  readonly network: Pick<ClusterNetwork, 'counters' | 'faults'>;
  readonly nodeIds: readonly string[];
  node(id: string): { readonly isUp: boolean; diskDelayMs(): number | Promise<number> };
  ring(): {
    readonly owners: readonly (readonly string[])[];
    readonly members?: readonly Pick<ClusterRingMember, 'id' | 'status' | 'rack'>[];
  };
  stats(): Promise<readonly Thread[]>;
  disks?(): Promise<DiskReport>;
  metricFamilies(threads: readonly Thread[]): Promise<readonly RequestMetric[]>;
}

/** A node's total number of handled messages at an earlier time. */
interface NodeTotals {
  readonly atMs: number;
  readonly messageCount: number;
}

/**
 * The number of views over which request rates are averaged. Rates over a single interval would
 * fluctuate too much to read.
 */
const WINDOW_COUNT = 5;

export class ClusterWatch<Thread extends WatchedThread> {
  private readonly cluster: WatchedCluster<Thread>;
  /** The request totals of the latest views, oldest first. */
  private readonly requests: RequestTotals[] = [];
  private nodes: ReadonlyMap<string, NodeTotals> = new Map();
  private readonly links: LinkWatch;
  private readonly activityLog: ActivityLog;
  private readonly time: Clocks;

  constructor(cluster: WatchedCluster<Thread>, activityLog: ActivityLog, time: Clocks) {
    this.time = time;
    this.cluster = cluster;
    this.links = new LinkWatch(cluster.network);
    this.activityLog = activityLog;
  }

  /**
   * Returns the current view. Call it at regular intervals, because rates are measured since
   * earlier calls.
   *
   * @throws {RingletError} RINGLET_CLOSED
   */
  async read(): Promise<ClusterView> {
    const { cluster } = this;
    const threads = await cluster.stats();
    // Only the request metrics are needed, and they do not depend on the threads.
    const families = await cluster.metricFamilies([]);
    const disks = await cluster.disks?.();
    const { nodeIds } = cluster;
    const { owners, members = [] } = cluster.ring();
    const handles = new Map(nodeIds.map((id) => [id, cluster.node(id)]));
    const up = new Set(nodeIds.filter((id) => handles.get(id)!.isUp));
    const diskDelays = await Promise.all([...handles.values()].map((node) => node.diskDelayMs()));
    const atMs = this.time.nowMs;
    const stats = new Map(threads.flatMap(({ nodes }) => nodes.map((node) => [node.id, node])));
    // Nodes are listed in the order of `nodeIds`. The threads' statistics would give an unstable
    // order, because each thread lists its nodes in the order in which they started.
    const running = nodeIds
      .flatMap((id) => stats.get(id) ?? [])
      .filter(({ id, state }) => state !== 'stopped' && up.has(id));
    const faults = await cluster.network.faults();
    const { zoneLatencyMs, zoneLatencies } = cluster.config;
    const sides = sidesOf(nodeIds, faults);
    const racks = new Map(members.map(({ id, rack }) => [id, rack]));
    const links = await this.links.read(running, {
      faults,
      sides,
      roundTripMs: (a, b) => 2 * latencyBetween(cluster.config, racks.get(a), racks.get(b)),
    });
    const cutOff = findCutOff(
      running.map(({ id }) => id),
      links,
      sides,
    );
    const statuses = new Map(members.map(({ id, status }) => [id, status]));
    const nodes = nodeIds.map((id, index): NodeView => {
      const status = statuses.get(id);
      const change = status === 'joining' || status === 'leaving' ? status : undefined;
      const diskDelayMs = diskDelays[index]!;
      return {
        ...this.viewNode(id, up.has(id) ? stats.get(id) : undefined, atMs),
        isCutOff: cutOff.has(id),
        ...(diskDelayMs > 0 && { diskDelayMs }),
        change,
      };
    });
    const isChanging = nodes.some(({ change }) => change !== undefined);
    // Only existing and leaving members block a membership change. A joining node may still be
    // starting, and a removed node takes no part.
    const awaited = nodes.filter(({ id, state }) => {
      const status = statuses.get(id);
      return state !== 'running' && (status === 'member' || status === 'leaving');
    });
    this.nodes = new Map(
      [...stats].map(([id, node]) => [id, { atMs, messageCount: node.mailboxTakenCount }]),
    );
    const totals = requestTotals(families, atMs);
    const [earlier] = this.requests;
    this.requests.push(totals);
    if (this.requests.length > WINDOW_COUNT) this.requests.shift();
    const placed = members.map((member) => ({ weight: 1, ...member }));
    const { n, r, w } = currentQuorums(clusterQuorums(cluster.config), placed);
    const memory = describeMemoryUse(threads, cluster.config.memory?.budgetBytes);
    const present = members.filter(({ id }) => handles.has(id));
    return {
      replication: { n, r, w },
      ...(memory !== null && { memory }),
      nodes,
      client: locateClient(cluster.config.location ?? null, present),
      zones: listZones(present),
      zoneLatencyMs,
      ...(zoneLatencies !== undefined && { zoneLatencies }),
      sides,
      partitionGroups: groupsOf(faults, nodeIds),
      owners,
      awaited: isChanging ? awaited.map(({ id }) => id) : [],
      ...(disks !== undefined && disks.folders.length > 1 && { disks }),
      links,
      requests: earlier === undefined ? null : ratesBetween(earlier, totals),
      journal: this.activityLog.readChanged(),
    };
  }

  private viewNode(
    id: string,
    stats: WatchedNode | undefined,
    atMs: number,
  ): Omit<NodeView, 'isCutOff' | 'change'> {
    if (stats === undefined || stats.state === 'stopped') {
      return { id, state: 'down', ...nothing };
    }
    const { counters, peers, mailboxTakenCount } = stats;
    const before = this.nodes.get(id);
    // A restarted node counts from 0 again, so the difference can be negative.
    const handled = Math.max(0, mailboxTakenCount - (before?.messageCount ?? mailboxTakenCount));
    const nameOf = (address: number | null) =>
      peers.find(({ peer }) => peer === address)?.id ?? null;
    return {
      id,
      state: stats.state,
      messagesPerSecond: before === undefined ? 0 : (handled * 1000) / (atMs - before.atMs),
      waitingCount: stats.mailboxCount,
      recordCount: counters.recordCount,
      hintCount: counters.hintCount,
      hintsFor: peers.filter(({ hintCount }) => hintCount > 0).map(({ id }) => id),
      transfers: stats.transfers
        .filter(({ state }) => state !== 'filled' && state !== 'canceled')
        .map(
          ({ partition, source, recordCount }): TransferView => ({
            partition,
            from: nameOf(source),
            recordCount,
          }),
        ),
    };
  }
}

const nothing = {
  messagesPerSecond: 0,
  waitingCount: 0,
  recordCount: 0,
  hintCount: 0,
  hintsFor: [],
  transfers: [],
} as const;
