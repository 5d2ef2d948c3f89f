/**
 * A client's table of health records (`peer-table.ts`). Three sources tell it which nodes are usable:
 *
 * - The host reports whether a node is up or down ({@link NodeStatus}).
 * - The client observes replies. A node is **unresponsive** if it has not replied to a request for too
 *   long. It is **isolated** if it reports that other nodes do not respond to it. It is a **straggler**
 *   if it keeps replying to direct gets much later than the other nodes.
 * - Flags in shared memory show whether a node is **ready** for requests without a coordinator.
 *
 * Invariant: any message from a node makes it responsive again. Until then it is probed with a read
 * every {@link READ_RETRY_MS}, which another node can still serve. It gets a write only every
 * {@link WRITE_RETRY_MS}, because the outcome of that write might remain unknown.
 *
 * The checks run for every request, so they allocate nothing while all nodes are healthy.
 */
import type { ActorAddress } from '../core/base/address.ts';
import { NOT_SET, PeerRecord, PeerTable } from '../core/runtime/peer-table.ts';
import type { ReadGate } from '../core/runtime/read-gate.ts';

/** A node is considered unresponsive after a request has waited this long for a reply. */
export const UNRESPONSIVE_MS = 500;
const READ_RETRY_MS = 5000;
export const WRITE_RETRY_MS = 60_000;

/** A node reports its first slow fsync while that is still running, so only a later report shows its duration. */
const SETTLED_MS = 500;

/** A node that reported that it cannot reach a quorum is avoided for this long. */
export const ISOLATED_MS = 1000;

/** A reply straggles if it takes this long, and several times as long as the first reply of its exchange. */
const STRAGGLING_MS_MIN = 5;
const STRAGGLING_FACTOR = 4;
/** After this many such replies in a row, direct reads avoid the node for a multiple of its latency. */
const STRAGGLING_COUNT = 2;
const AVOIDED_FACTOR = 64;
const AVOIDED_MS_MAX = 5000;

/**
 * A node's status as a client knows it. Both `returning` and `excluded` mean that the node is down.
 * The host is restarting a `returning` node. An `excluded` node does not count toward quorums, because
 * its disk failed and it will have to catch up before it serves requests again.
 */
export type NodeStatus = 'up' | 'down' | 'returning' | 'excluded';

/** A node's health record, with the fields that only clients need. */
class NodeRecord extends PeerRecord {
  status: NodeStatus = 'up';
  /** The value of {@link NodeHealth.outageCount} after the node's last outage, or 0. */
  lastOutage = 0;
  isolatedUntilMs = 0;
  stragglingCount = 0;
  stragglerUntilMs = 0;
}

export class NodeHealth extends PeerTable<NodeRecord> {
  /** The flags that the host and its nodes publish, or `null` if the client shares no memory with them. */
  gate: ReadGate | null = null;
  downCount = 0;
  private returningCount = 0;
  private excludedCount = 0;
  /** The number of times that any node has gone down. */
  outageCount = 0;
  /** The last time that a `returning` node came up. */
  lastReturnMs: number = Number.NEGATIVE_INFINITY;
  /** The time that a healthy coordinator needs to consult another zone. It does not count as silence. */
  zoneRoundTripMs = 0;

  /** The nodes whose last report had a delay, with the time of the first such report. Some may have expired. */
  private readonly delayed = new Map<ActorAddress, number>();

  protected createRecord(): NodeRecord {
    return new NodeRecord();
  }

  // ------------------------------------------------------------ The status that the host reports

  onStatus(member: ActorAddress, status: NodeStatus): void {
    const before = this.of(member).status;
    const changeOf = (each: NodeStatus): number =>
      Number(status === each) - Number(before === each);
    this.downCount -= changeOf('up');
    this.returningCount += changeOf('returning');
    this.excludedCount += changeOf('excluded');
    if (status !== 'up') this.reset(member).lastOutage = ++this.outageCount;
    this.of(member).status = status;
    this.onMessage(member);
  }

  isUp(node: ActorAddress): boolean {
    return this.of(node).status === 'up';
  }

  /** Returns those of the nodes that are up. */
  upOf(nodes: readonly ActorAddress[]): readonly ActorAddress[] {
    return this.downCount === 0 ? nodes : nodes.filter((node) => this.isUp(node));
  }

  get downNodes(): ActorAddress[] {
    return this.known.filter((node) => !this.isUp(node));
  }

  isReturning(node: ActorAddress): boolean {
    return this.of(node).status === 'returning';
  }

  /** True while the host is restarting a node, so a request without a quorum may wait for it. */
  get isAnyReturning(): boolean {
    return this.returningCount > 0;
  }

  isExcluded(node: ActorAddress): boolean {
    return this.of(node).status === 'excluded';
  }

  get isAnyExcluded(): boolean {
    return this.excludedCount > 0;
  }

  // --------------------------------------------------------------------------------- Slow disks

  override onDelayReport(node: ActorAddress, delayMs: number, nowMs: number): void {
    super.onDelayReport(node, delayMs, nowMs);
    if (delayMs === 0) this.delayed.delete(node);
    else if (!this.delayed.has(node)) this.delayed.set(node, nowMs);
  }

  get isAnyDelayed(): boolean {
    return this.delayed.size > 0;
  }

  /** Returns the delay that this many nodes currently have at least, or 0. */
  sharedDelayMs(nodeCount: number, nowMs: number): number {
    const delays: number[] = [];
    for (const [node, sinceMs] of this.delayed) {
      const delayMs = this.delayOf(node, nowMs);
      if (delayMs === 0) this.delayed.delete(node);
      else if (nowMs - sinceMs >= SETTLED_MS && delays.push(delayMs) === nodeCount)
        return Math.min(...delays);
    }
    return 0;
  }

  // --------------------------------------------------------------------------------- Stragglers

  /**
   * Records how long a direct get has waited for a node, and for the first reply. Such a get is not hedged, and
   * its latency is not comparable with that of a coordinator, from which the lag is computed.
   */
  onDirectGet(node: ActorAddress, latencyMs: number, firstMs: number, nowMs: number): void {
    const record = this.of(node);
    if (latencyMs < Math.max(STRAGGLING_MS_MIN, STRAGGLING_FACTOR * firstMs))
      record.stragglingCount = 0;
    else if (++record.stragglingCount >= STRAGGLING_COUNT)
      record.stragglerUntilMs = nowMs + Math.min(AVOIDED_MS_MAX, AVOIDED_FACTOR * latencyMs);
  }

  isStraggler(node: ActorAddress, nowMs: number): boolean {
    return nowMs < this.of(node).stragglerUntilMs;
  }

  /** Returns the nodes that a direct read prefers, because they are neither slow nor stragglers. */
  promptOf(nodes: readonly ActorAddress[], nowMs: number): ActorAddress[] {
    return this.withoutSlow(nodes, nowMs).filter((node) => !this.isStraggler(node, nowMs));
  }

  // ------------------------------------------------------------- Unresponsive and isolated nodes

  onSent(node: ActorAddress, nowMs: number): void {
    const record = this.of(node);
    const sinceMs = record.silentSinceMs;
    if (sinceMs === NOT_SET) record.silentSinceMs = nowMs + this.zoneRoundTripMs;
    // This request probes an unresponsive node. The node must stay marked as unresponsive, or all
    // other requests would go to it too.
    else if (nowMs - sinceMs >= READ_RETRY_MS) record.silentSinceMs = nowMs - UNRESPONSIVE_MS;
  }

  /**
   * Records that a request still awaits a node's reply, although the node may have answered others
   * since it was sent. Returns the node's {@link silenceMs}.
   */
  onAwaited(node: ActorAddress, nowMs: number): number {
    const record = this.of(node);
    if (record.silentSinceMs === NOT_SET) record.silentSinceMs = nowMs + this.zoneRoundTripMs;
    return this.silenceMs(node, nowMs);
  }

  /** Returns how long a node has sent nothing although a reply was outstanding. */
  silenceMs(node: ActorAddress, nowMs: number): number {
    return Math.max(0, nowMs - this.of(node).silentSinceMs);
  }

  /** Marks a node as responsive. Call this for every message from it, and when it starts. */
  onMessage(node: ActorAddress): void {
    this.of(node).silentSinceMs = NOT_SET;
  }

  /** Records that a node has reported that it cannot reach a quorum. */
  onIsolated(node: ActorAddress, nowMs: number): void {
    this.of(node).isolatedUntilMs = nowMs + ISOLATED_MS;
  }

  isUnresponsive(node: ActorAddress, nowMs: number, silenceMsMax = UNRESPONSIVE_MS): boolean {
    const silenceMs = nowMs - this.of(node).silentSinceMs;
    return silenceMs >= silenceMsMax && silenceMs < READ_RETRY_MS;
  }

  private isOnlyIsolated(node: ActorAddress, nowMs: number): boolean {
    return nowMs < this.of(node).isolatedUntilMs && !this.isUnresponsive(node, nowMs);
  }

  /**
   * Returns true if the node is neither unresponsive nor isolated.
   *
   * @param retryMs An unresponsive node is probed this long after its first unanswered request.
   */
  isHealthy(node: ActorAddress, nowMs: number, retryMs: number): boolean {
    const silenceMs = nowMs - this.of(node).silentSinceMs;
    return (
      nowMs >= this.of(node).isolatedUntilMs &&
      (silenceMs < UNRESPONSIVE_MS || silenceMs >= retryMs)
    );
  }

  /** Returns true if a node is up and responsive. It may still be isolated from other nodes. */
  isResponsive(node: ActorAddress, nowMs: number): boolean {
    return this.isUp(node) && !this.isUnresponsive(node, nowMs);
  }

  /** Returns true if all of these nodes are up, responsive and not isolated. */
  areHealthy(nodes: readonly ActorAddress[], nowMs: number): boolean {
    for (let index = 0; index < nodes.length; index++) {
      const node = nodes[index]!;
      if (!this.isUp(node) || !this.isHealthy(node, nowMs, READ_RETRY_MS)) return false;
    }
    return true;
  }

  /** Returns `nodes` without the unresponsive, isolated and avoided ones, unless none would remain. */
  healthiestOf(
    operation: 'get' | 'put',
    nodes: readonly ActorAddress[],
    avoided: readonly ActorAddress[],
    nowMs: number,
  ): readonly ActorAddress[] {
    const retryMs = operation === 'get' ? READ_RETRY_MS : WRITE_RETRY_MS;
    const awake = this.responsiveOf(nodes, avoided, nowMs, retryMs);
    const others = avoided.length === 0 ? awake : awake.filter((node) => !avoided.includes(node));
    return others.length > 0 ? others : awake;
  }

  /**
   * Returns the best candidates among `nodes`, which are the first of these groups that is not
   * empty:
   *
   * 1. The responsive nodes that are not isolated from their peers, unless all are in `avoided`.
   * 2. The responsive nodes that are isolated, except those in `avoided`.
   * 3. The responsive nodes that are not isolated.
   * 4. All nodes.
   */
  responsiveOf(
    nodes: readonly ActorAddress[],
    avoided: readonly ActorAddress[],
    nowMs: number,
    retryMs: number = READ_RETRY_MS,
  ): readonly ActorAddress[] {
    for (let index = 0; index < nodes.length; index++) {
      if (this.isHealthy(nodes[index]!, nowMs, retryMs)) continue;
      const others = nodes.filter((node) => this.isHealthy(node, nowMs, retryMs));
      if (others.some((node) => !avoided.includes(node))) return others;
      const heard = nodes.filter(
        (node) => this.isOnlyIsolated(node, nowMs) && !avoided.includes(node),
      );
      if (heard.length > 0) return heard;
      return others.length > 0 ? others : nodes;
    }
    return nodes;
  }

  // ------------------------------------------------------------------ Readiness in shared memory

  /**
   * Returns true if `needed` of these nodes would store a direct write immediately, none of them is
   * paused, and their links have neither injected faults nor zone latency. The others may be starting.
   */
  areReadyForWrites(owners: readonly ActorAddress[], needed: number, ringEpoch: number): boolean {
    const { gate } = this;
    if (gate === null || gate.hasLinkFaults) return false;
    let readyCount = 0;
    for (let index = 0; index < owners.length; index++) {
      const node = owners[index]!;
      if (gate.isPaused(node)) return false;
      if (gate.isSettledAt(node, ringEpoch)) readyCount++;
    }
    return readyCount >= needed;
  }
}
