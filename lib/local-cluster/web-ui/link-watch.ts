/** Measures the health of the links between nodes: response time, message loss and reachability. */
import type { ClusterNetwork, LinkStats, NamedPeerStats, NetworkFault } from '../../simulator.ts';
import { blockedLinks, indexSides, type Sides, separatedBy } from './topology.ts';
import { DIAGRAM_NODE_COUNT_MAX, type LinkView } from './view.ts';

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

/** Two nodes, and the statistics that each has about the other. */
interface Pair {
  readonly a: WatchedPeers;
  readonly b: WatchedPeers;
  readonly reports: NamedPeerStats[];
}

const noConditions: LinkConditions = { faults: [], sides: [], roundTripMs: () => 0 };

/**
 * The number of reads after a partition during which its links are not reported as down or slow.
 * The failure detectors need a few seconds to notice that the partition has ended.
 */
const RECOVERY_READ_COUNT = 15;

/**
 * The number of consecutive reads for which a link must be faulty to appear in the overview. One stall
 * of a thread would otherwise mark hundreds of nodes, and hide those that have failed.
 */
const PERSISTENT_READ_COUNT = 3;

export class LinkWatch {
  /** For each faulty link of a large cluster, the number of consecutive reads that found it faulty. */
  private faultyReadCounts: ReadonlyMap<string, number> = new Map();
  /** The faults at the previous read, as JSON. */
  private faults = '[]';
  /** For each recent read, a function that tells whether a partition separated two nodes. */
  private recentPartitions: readonly ReturnType<typeof separatedBy>[] = [];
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
      oldest === counters
        ? 0
        : lossBetween(oldest.get(keyOf(from, to)), counters.get(keyOf(from, to)));
    this.earlier = [...this.earlier, counters].slice(-LOSS_CALL_COUNT);
    const isAcross = separatedBy(sides);
    const mayRecover = faults.every(({ type }) => type === 'partition');
    const recentPartitions = mayRecover ? this.recentPartitions : [];
    this.recentPartitions = [...recentPartitions, isAcross].slice(-RECOVERY_READ_COUNT);
    const blocked = blockedLinks(faults);

    const pairs = listPairs(nodes);
    const quickMs = lowerQuartile(
      pairs
        .filter(({ reports }) => reports.some(({ replyMs }) => replyMs !== null))
        .map(({ a, b, reports }) => worstMs(reports, 'replyMs') - roundTripMs(a.id, b.id)),
    );
    const slowMs = Math.max(SLOW_MS, SLOW_FACTOR * quickMs);
    const isDown = ({ a, b, reports }: Pair): boolean => {
      // A paused node neither receives nor responds, so its silence says nothing about its links.
      if (a.state === 'paused' || b.state === 'paused') return false;
      if (reports.some(({ verdict }) => verdict === 'down')) return true;
      // Failure detectors do not notice a block between nodes that rarely exchange messages.
      return hasEitherDirection(blocked, a.id, b.id);
    };
    const degraded = new Set(
      faults.flatMap((fault) => (fault.type === 'link' ? keyOf(fault.from, fault.to) : [])),
    );
    // In a large cluster, most links are not probed, so a high response time may be long outdated.
    // It then counts only if a failure detector or an injected fault confirms it.
    const canBeSlow = ({ a, b, reports }: Pair): boolean =>
      nodes.length <= ALL_LINKS_NODE_COUNT_MAX ||
      reports.some(({ verdict }) => verdict === 'slow') ||
      hasEitherDirection(degraded, a.id, b.id);
    const judge = (pair: Pair): LinkView => {
      const [a, b] = [pair.a.id, pair.b.id];
      const replyMs = worstMs(pair.reports, 'latestReplyMs');
      const loss = Math.max(lossOf(a, b), lossOf(b, a));
      const link: LinkView = { nodes: [a, b], isSlow: false, isCut: isAcross(a, b), replyMs, loss };
      if (link.isCut) return link;
      // Both the latest and the mean response time must be high. The latest alone would flag a
      // single outlier, and the mean decays slowly after a link heals.
      const steadyMs = Math.min(replyMs, worstMs(pair.reports, 'replyMs'));
      const isSlow = canBeSlow(pair) && steadyMs - roundTripMs(a, b) >= slowMs;
      const isCut = isDown(pair);
      const hasFault = (isSlow || isCut) && !recentPartitions.some((wasAcross) => wasAcross(a, b));
      return hasFault ? { ...link, isSlow, isCut } : link;
    };
    const links = pairs
      .filter(({ a, b }) => nodes.length <= DIAGRAM_NODE_COUNT_MAX || !isAcross(a.id, b.id))
      .map(judge);
    if (nodes.length <= ALL_LINKS_NODE_COUNT_MAX) return links;
    const faulty = links.filter(isFaulty);
    return nodes.length <= DIAGRAM_NODE_COUNT_MAX ? faulty : this.keepPersistent(faulty);
  }

  private keepPersistent(faulty: readonly LinkView[]): LinkView[] {
    const keys = faulty.map(({ nodes }) => keyOf(...nodes));
    const counts = new Map(keys.map((key) => [key, (this.faultyReadCounts.get(key) ?? 0) + 1]));
    this.faultyReadCounts = counts;
    return faulty.filter((_, index) => counts.get(keys[index]!)! >= PERSISTENT_READ_COUNT);
  }
}

export function isFaulty({ isCut, isSlow, loss }: LinkView): boolean {
  return isCut || isSlow || loss > 0;
}

/** Returns all pairs of nodes for the ring diagram, and otherwise only those that are in contact. */
function listPairs(nodes: readonly WatchedPeers[]): Pair[] {
  const indexes = new Map(nodes.map(({ id }, index) => [id, index]));
  const pairs = new Map<number, Pair>();
  const addPair = (low: number, high: number): Pair => {
    const key = low * nodes.length + high;
    if (!pairs.has(key)) pairs.set(key, { a: nodes[low]!, b: nodes[high]!, reports: [] });
    return pairs.get(key)!;
  };
  if (nodes.length <= DIAGRAM_NODE_COUNT_MAX) {
    for (const low of nodes.keys()) {
      for (let high = low + 1; high < nodes.length; high++) addPair(low, high);
    }
  }
  for (const [index, { peers }] of nodes.entries()) {
    for (const peer of peers) {
      if (peer.replyMs === null && peer.verdict === 'up') continue;
      const other = indexes.get(peer.id) ?? index;
      if (other !== index)
        addPair(Math.min(index, other), Math.max(index, other)).reports.push(peer);
    }
  }
  return [...pairs.values()];
}

function worstMs(reports: readonly NamedPeerStats[], field: 'replyMs' | 'latestReplyMs'): number {
  return Math.max(reports[0]?.[field] ?? 0, reports[1]?.[field] ?? 0);
}

/** Returns the running nodes that cannot reach a majority of the other running nodes. */
export function findCutOff(
  running: readonly string[],
  links: readonly LinkView[],
  sides: Sides = [],
): ReadonlySet<string> {
  const sideOf = indexSides(sides);
  const bySide = Map.groupBy(running, (id) => sideOf.get(id));
  const reached = new Map(running.map((id) => [id, bySide.get(sideOf.get(id))!.length - 1]));
  for (const { nodes, isCut } of links) {
    const [a, b] = nodes;
    if (!isCut || !reached.has(a) || !reached.has(b) || sideOf.get(a) !== sideOf.get(b)) continue;
    for (const id of nodes) reached.set(id, reached.get(id)! - 1);
  }
  return new Set(running.filter((id) => reached.get(id)! < (running.length - 1) / 2));
}

/**
 * Returns the lower quartile. The median would not do, because one slow node out of three affects
 * two of the three links.
 */
function lowerQuartile(numbers: readonly number[]): number {
  return Float64Array.from(numbers).sort()[numbers.length >> 2] ?? 0;
}

function hasEitherDirection(links: ReadonlySet<string>, a: string, b: string): boolean {
  return links.size > 0 && (links.has(keyOf(a, b)) || links.has(keyOf(b, a)));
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
