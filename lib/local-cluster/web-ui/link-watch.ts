/** Measures the health of the links between nodes: response time, message loss and reachability. */
import type { ClusterNetwork, LinkStats, NamedPeerStats, NetworkFault } from '../../simulator.ts';
import { type Sides, separatedBy } from './topology.ts';
import type { LinkView } from './view.ts';

/** With more nodes than this, only the links that are down, slow or lossy are reported. */
const ALL_LINKS_NODE_COUNT_MAX = 10;
/**
 * A link is slow if its response time reaches both `SLOW_MS` and `SLOW_FACTOR` times the baseline.
 * The baseline is the lower quartile of the links' response times.
 */
const SLOW_MS = 20;
const SLOW_FACTOR = 4;

/** The number of reads over which the loss rate is measured. One interval has too few messages. */
const LOSS_CALL_COUNT = 10;

/** A node and its statistics about its peers. */
interface WatchedPeers {
  readonly id: string;
  readonly state: 'running' | 'paused' | 'stopped';
  readonly peers: readonly NamedPeerStats[];
}

/** The configured state of the links: their faults, partitions and zone latency. */
interface LinkConditions {
  readonly faults: readonly NetworkFault[];
  readonly sides: Sides;
  /** Returns the part of a link's response time that is due to the latency between zones. */
  roundTripMs(a: string, b: string): number;
}

const noConditions: LinkConditions = { faults: [], sides: [], roundTripMs: () => 0 };

/**
 * The number of reads after a partition during which its links are not reported as down or slow.
 * The failure detectors need a few seconds to notice that the partition has ended.
 */
const RECOVERY_READ_COUNT = 15;

export class LinkWatch {
  /** The faults at the previous read, as JSON. */
  private faults = '[]';
  /** For each link that was recently partitioned, the number of reads that it has left to recover. */
  private recovering: ReadonlyMap<string, number> = new Map();
  private readonly network: Pick<ClusterNetwork, 'counters'>;
  /** The link counters from earlier reads, oldest first. */
  private earlier: readonly ReadonlyMap<string, LinkStats>[] = [];

  constructor(network: Pick<ClusterNetwork, 'counters'>) {
    this.network = network;
  }

  /**
   * Returns the state of the links. Call it several times per second.
   *
   * @param nodes The nodes that are running or paused.
   */
  async read(
    nodes: readonly WatchedPeers[],
    { faults, sides, roundTripMs }: LinkConditions = noConditions,
  ): Promise<readonly LinkView[]> {
    const counters = new Map(
      (await this.network.counters()).map((link) => [keyOf(link.from, link.to), link]),
    );
    const last = this.earlier.at(-1);
    const isCounting = [...counters].some(([key, { sent }]) => sent !== last?.get(key)?.sent);
    // The message counters of the links advance only while a network fault is active. If they have
    // stopped, all faults are healed, so the earlier readings are discarded and no loss is shown.
    // They are also discarded when the faults change, because zone latency keeps the counters going.
    const faultsNow = JSON.stringify(faults);
    if (!isCounting || faultsNow !== this.faults) this.earlier = [];
    this.faults = faultsNow;
    const [oldest = counters] = this.earlier;
    const lossOf = (from: string, to: string) =>
      lossBetween(oldest.get(keyOf(from, to)), counters.get(keyOf(from, to)));
    const peers = new Map(
      nodes.map(({ id, peers }) => [id, new Map(peers.map((peer) => [peer.id, peer]))]),
    );
    const msOf = (a: string, b: string, which: 'replyMs' | 'latestReplyMs') =>
      Math.max(peers.get(a)?.get(b)?.[which] ?? 0, peers.get(b)?.get(a)?.[which] ?? 0);
    // A paused node neither receives nor responds, so its silence says nothing about its links.
    const paused = new Set(nodes.filter(({ state }) => state === 'paused').map(({ id }) => id));
    const isDown = (from: string, to: string) =>
      !paused.has(from) && !paused.has(to) && peers.get(from)?.get(to)?.verdict === 'down';
    const links = nodes.flatMap(({ id: a }, index) =>
      nodes.slice(index + 1).map(
        ({ id: b }): LinkView => ({
          nodes: [a, b],
          isSlow: false,
          isCut: isDown(a, b) || isDown(b, a),
          replyMs: msOf(a, b, 'latestReplyMs'),
          loss: Math.max(lossOf(a, b), lossOf(b, a)),
        }),
      ),
    );
    this.earlier = [...this.earlier, counters].slice(-LOSS_CALL_COUNT);
    const quickMs = lowerQuartile(
      links.map(({ nodes }) => msOf(...nodes, 'replyMs') - roundTripMs(...nodes)),
    );
    const slowMs = Math.max(SLOW_MS, SLOW_FACTOR * quickMs);
    const isAcross = separatedBy(sides);
    const mayRecover = faults.every(({ type }) => type === 'partition');
    const recovering = new Map<string, number>();
    // Both the latest and the mean response time must be high. The latest alone would flag a single
    // outlier, and the mean decays slowly after a link heals.
    const judged = links.map((link) => {
      const steadyMs = Math.min(link.replyMs, msOf(...link.nodes, 'replyMs'));
      const key = keyOf(...link.nodes);
      if (isAcross(...link.nodes)) {
        recovering.set(key, RECOVERY_READ_COUNT);
        return { ...link, isCut: true };
      }
      const readCount = this.recovering.get(key) ?? 0;
      if (readCount > 0 && mayRecover) {
        recovering.set(key, readCount - 1);
        return { ...link, isCut: false };
      }
      return { ...link, isSlow: steadyMs - roundTripMs(...link.nodes) >= slowMs };
    });
    this.recovering = recovering;
    if (nodes.length <= ALL_LINKS_NODE_COUNT_MAX) return judged;
    return judged.filter(({ isCut, isSlow, loss }) => isCut || isSlow || loss > 0);
  }
}

/** True if a node's links to a majority of the other running nodes are down. */
export function isCutOff(
  id: string,
  running: readonly string[],
  links: readonly LinkView[],
): boolean {
  const cut = links.filter(({ nodes, isCut }) => isCut && nodes.includes(id));
  const others = running.filter((other) => other !== id);
  const silent = others.filter((other) => cut.some(({ nodes }) => nodes.includes(other)));
  return silent.length > others.length / 2;
}

/**
 * Returns the lower quartile. The median would not do, because one slow node out of three affects
 * two of the three links.
 */
function lowerQuartile(numbers: readonly number[]): number {
  return numbers.toSorted((one, other) => one - other)[numbers.length >> 2] ?? 0;
}

function keyOf(from: string, to: string): string {
  return `${from} ${to}`;
}

/** Returns the fraction of messages that were lost between two readings, or 0 if none were sent. */
function lossBetween(before: LinkStats | undefined, after: LinkStats | undefined): number {
  if (after === undefined) return 0;
  const sent = sentCount(after) - (before === undefined ? 0 : sentCount(before));
  const lost = lostCount(after) - (before === undefined ? 0 : lostCount(before));
  return sent > 0 ? Math.min(1, Math.max(0, lost / sent)) : 0;
}

function sentCount({ sent, dropped }: LinkStats): number {
  return sent - dropped.rule;
}

/**
 * Counts the messages that a link lost. Messages that a drop rule discarded are not counted,
 * because a rule targets specific messages on a healthy link. For example, a rule drops
 * anti-entropy messages while stale reads are injected.
 */
function lostCount({ dropped: { rule: _rule, ...byLink } }: LinkStats): number {
  return Object.values(byLink).reduce((sum, count) => sum + count, 0);
}
