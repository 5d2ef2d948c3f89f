/**
 * Sets the modeled capacity of a cluster's nodes, and measures their load in replica operations
 * (see `lib/core/protocol/operation-cost.ts`).
 */
import { performance } from 'node:perf_hooks';
import { hostOf, ThreadHost, type ThreadLoadSample } from '../../../../workers/internal.ts';
import { type Cluster as OwnCluster, RingletError } from '../../../index.ts';
import { simulation } from '../current-simulation.ts';
import { hostedClusters } from '../hosted-clusters.ts';

type Cluster = Parameters<typeof hostOf>[0];

/** A node is out of balance if its load differs from the mean by more than this (Dynamo §6.2). */
const BALANCE_TOLERANCE = 0.15;
/** At this utilization of the busiest node, the modeled capacity limits the run. */
const SATURATED_UTILIZATION = 0.85;
/** A thread that is less busy than this limits nothing. Its clients need part of the time too. */
export const BUSY_SHARE_MIN = 0.5;
/** An event loop with more iterations than this for each I/O event is polling, not working. */
const LOOPS_PER_EVENT_MAX = 4;
const CLIENT_THREAD = -1;

/** The cumulative counters of a cluster at one moment. */
export interface NodeSample {
  readonly timeMs: number;
  readonly members: readonly string[];
  /** The members that are not running. */
  readonly down?: readonly string[];
  readonly threads: readonly ThreadLoadSample[];
  /** The event loop of the thread that runs the clients. */
  readonly eventLoop: { activeMs: number; loopCount: number; events: number };
}

export interface NodeLoadReport {
  readonly capacity: number | null;
  /** Each node's mean load over all measured time, including any time for which it was down. */
  readonly nodes: { id: string; opsPerSecond: number; utilization: number | null }[];
  /** The share of nodes whose load is more than 15% from the mean. */
  readonly imbalanceRatio: number;
  readonly peakToMean: number;
  /** True if there is a capacity, but the real CPU or disk limited the run. */
  readonly isMachineBound: boolean;
  /** The size of the records that partition transfers have moved. */
  readonly bytesMoved: number;
}

/**
 * Limits every node, including those that restart or join later. `null` removes the limit.
 * @param isRemote True if the clients are modeled as other machines too.
 */
export async function setNodeCapacity(
  cluster: Cluster,
  opsPerSecond: number | null,
  isRemote = true,
): Promise<void> {
  const host = hostOf(cluster);
  const owner = host instanceof ThreadHost ? host : hostedClusters.get(cluster);
  if (owner !== undefined) return owner.setNodeCapacity(opsPerSecond, isRemote);
  if (opsPerSecond === null) return;
  throw new RingletError('RINGLET_OPTION_INVALID', 'A shared cluster cannot have a node capacity', {
    definite: true,
  });
}

/** Reads the counters of all nodes, whether or not they run. A shared cluster reports no nodes. */
export async function sampleNodes(cluster: Cluster): Promise<NodeSample> {
  const host = hostOf(cluster);
  const isOwn = host instanceof ThreadHost;
  const down = cluster.nodeIds.filter((id) => !cluster.node(id).isUp);
  const threads = isOwn ? await host.sampleLoad() : [];
  const members = isOwn ? host.nodes.map(({ id }) => id) : [];
  const { loopCount, events } = performance.nodeTiming.uvMetricsInfo;
  const eventLoop = { activeMs: performance.eventLoopUtilization().active, loopCount, events };
  return { timeMs: performance.now(), members, down, threads, eventLoop };
}

/** Returns the number of times that a call or a request has waited for one of the client's windows. */
export function queuedCountOf(cluster: OwnCluster): number {
  const host = hostOf(cluster);
  const requestCount = host instanceof ThreadHost ? host.clients.windowWaitCount : 0;
  return requestCount + cluster.latencies().queue.count;
}

/** Returns the share of the time for which the busiest real thread of a cluster or its clients was working. */
export function activeShareOf(before: NodeSample, after: NodeSample): number {
  const activeMs = after.threads.map(({ threadIndex, activeMs }) =>
    increase(activeMs, before.threads.find((one) => one.threadIndex === threadIndex)?.activeMs),
  );
  return ratio(Math.max(clientBusyMs(before, after), ...activeMs), after.timeMs - before.timeMs);
}

/** Adds up the load in any number of intervals. */
export class NodeLoad {
  private readonly operations = new Map<string, number>();
  private readonly busyMs = new Map<number, number>();
  /** The nodes that were down at the end of an interval. They do not count toward the imbalance. */
  private readonly down = new Set<string>();
  private elapsedMs = 0;
  private bytesMoved = 0;

  add(before: NodeSample, after: NodeSample): void {
    this.elapsedMs += after.timeMs - before.timeMs;
    for (const id of after.down ?? []) this.down.add(id);
    addTo(this.busyMs, CLIENT_THREAD, clientBusyMs(before, after));
    for (const id of [...before.members, ...after.members]) addTo(this.operations, id, 0);
    for (const { threadIndex, busyMs, nodes } of after.threads) {
      const thread = before.threads.find((one) => one.threadIndex === threadIndex);
      addTo(this.busyMs, threadIndex, increase(busyMs, thread?.busyMs));
      for (const { id, operationCount, transferBytes } of nodes) {
        const node = thread?.nodes.find((one) => one.id === id);
        const count = increase(operationCount, node?.operationCount);
        if (count > 0) addTo(this.operations, id, count);
        this.bytesMoved += increase(transferBytes, node?.transferBytes);
      }
    }
  }

  merge(other: NodeLoad): void {
    this.elapsedMs += other.elapsedMs;
    this.bytesMoved += other.bytesMoved;
    for (const id of other.down) this.down.add(id);
    for (const [id, count] of other.operations) addTo(this.operations, id, count);
    for (const [index, busyMs] of other.busyMs) addTo(this.busyMs, index, busyMs);
  }

  report(capacity: number | null): NodeLoadReport {
    const nodes = [...this.operations].map(([id, count]) => {
      const opsPerSecond = ratio(count * 1000, this.elapsedMs);
      return { id, opsPerSecond, utilization: capacity === null ? null : opsPerSecond / capacity };
    });
    const rates = nodes
      .filter(({ id }) => !this.down.has(id))
      .map(({ opsPerSecond }) => opsPerSecond);
    const total = rates.reduce((sum, rate) => sum + rate, 0);
    const mean = ratio(total, rates.length);
    const peak = Math.max(0, ...rates);
    const outliers = rates.filter((rate) => Math.abs(rate - mean) > BALANCE_TOLERANCE * mean);
    const busyShare = ratio(Math.max(0, ...this.busyMs.values()), this.elapsedMs);
    return {
      capacity,
      nodes,
      imbalanceRatio: ratio(outliers.length, rates.length),
      peakToMean: mean === 0 ? 1 : peak / mean,
      isMachineBound:
        capacity !== null &&
        simulation === null &&
        busyShare >= BUSY_SHARE_MIN &&
        peak / capacity < Math.min(SATURATED_UTILIZATION, busyShare),
      bytesMoved: this.bytesMoved,
    };
  }
}

/** Returns how long the clients' thread worked, or 0 if an open-loop generator had time to poll. */
function clientBusyMs({ eventLoop: before }: NodeSample, { eventLoop: after }: NodeSample): number {
  const loopCountMax = LOOPS_PER_EVENT_MAX * (after.events - before.events);
  return after.loopCount - before.loopCount > loopCountMax ? 0 : after.activeMs - before.activeMs;
}

/** Returns the growth of a counter, which starts again at 0 if its thread is restarted. */
function increase(after: number, before = 0): number {
  return after >= before ? after - before : after;
}

function addTo<Key>(sums: Map<Key, number>, key: Key, amount: number): void {
  sums.set(key, (sums.get(key) ?? 0) + amount);
}

function ratio(part: number, whole: number): number {
  return whole === 0 ? 0 : part / whole;
}
