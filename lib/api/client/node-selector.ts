/**
 * Selects the coordinator for a client's request, based on the ring and on each node's health and
 * load.
 *
 * A node is **unresponsive** if it has not replied to a request for too long. It is **isolated** if
 * it reports that other nodes do not respond to it. It is **slow** if it reports a much longer delay
 * than the alternatives, and is then used after all other healthy nodes.
 *
 * Invariants:
 * 1. A node that is down is never selected.
 * 2. Unresponsive and isolated nodes are selected only if there are no others. Isolated nodes are
 *    then preferred, since they may only have been waiting for the unresponsive one.
 * 3. A read does not use fallback nodes while a replica node that they would replace is restarting.
 *    They do not have its data, and it will be back shortly.
 * 4. Any message from a node makes it responsive again. Until then it is probed with a read every
 *    {@link READ_RETRY_MS}, which another node can still serve. It gets a write only every
 *    {@link WRITE_RETRY_MS}, because the outcome of that write might remain unknown.
 *
 * Selection runs for every request, so it normally allocates nothing. The loops use indexes,
 * because V8 allocates memory for each step of an iterator over a frozen array.
 */
import { type ActorAddress, NODE_COUNT_MAX, type PartitionId } from '../../core/base/address.ts';
import type { Prng } from '../../core/base/prng.ts';
import type { Replication } from '../../core/config/replication.ts';
import { RingDisks } from '../../core/ring/disks.ts';
import { PreferenceLists } from '../../core/ring/preference-lists.ts';
import type { Ring } from '../../core/ring/ring.ts';
import { LoadEstimates } from '../../core/runtime/load.ts';
import { NodeDelays } from '../../core/runtime/node-delays.ts';
import type { ClientLink } from './client-link.ts';
import { LocationRouter } from './location-router.ts';

/** A node is considered unresponsive after a request has waited this long for a reply. */
export const UNRESPONSIVE_MS = 500;
const READ_RETRY_MS = 5000;
export const WRITE_RETRY_MS = 60_000;

/** A node that reported that it cannot reach a quorum is avoided for this long. */
export const ISOLATED_MS = 1000;

/**
 * The delay from which a slow node loses the writes that prefer it. Changing their coordinator
 * costs more than a short wait, because concurrent sets on two coordinators become siblings.
 */
export const SLOW_WRITER_MS = 100;

interface NodeSelectorOptions {
  readonly ring: Ring;
  readonly random: Prng;
  readonly link: Pick<ClientLink, 'threadOf'>;
}

/**
 * A node's status as a client knows it. Both `returning` and `excused` mean that the node is down.
 * The host is restarting a `returning` node. An `excused` node is excluded from quorums, because
 * its disk failed and it will have to catch up before it serves requests again.
 */
export type NodeStatus = 'up' | 'down' | 'returning' | 'excused';

export class NodeSelector {
  readonly load = new LoadEstimates();
  readonly delays = new NodeDelays();
  readonly health = new NodeHealth();
  /** Selects the coordinators of requests that have a location. */
  readonly locations: LocationRouter;
  private readonly options: NodeSelectorOptions;
  private readonly isDown = new Uint8Array(NODE_COUNT_MAX);
  downCount = 0;
  /** The nodes that the host is restarting. */
  private readonly returning = new Set<ActorAddress>();
  /** The nodes that are down and excluded from quorums. */
  private readonly excused = new Set<ActorAddress>();
  /** The number of times that any node has gone down. */
  outageCount = 0;
  lists: PreferenceLists;
  /** The assignment of nodes to disks, or `null` if the cluster uses a single disk. */
  disks: RingDisks | null;
  /**
   * The replica nodes and the quorum of the request whose coordinator is being selected. They are
   * fields so that no closure is allocated for each request.
   */
  private owners: readonly ActorAddress[] = [];
  private needed = 0;

  constructor(options: NodeSelectorOptions) {
    this.options = options;
    this.locations = new LocationRouter(this, options.random);
    this.lists = new PreferenceLists(options.ring);
    this.disks = RingDisks.of(options.ring.members);
    this.learnWeights();
  }

  /** Switches to the given ring, unless it is older than the current one. */
  updateRing(ring: Ring): void {
    if (ring.epoch < this.lists.ring.epoch || ring === this.lists.ring) return;
    this.lists = new PreferenceLists(ring);
    this.disks = RingDisks.of(ring.members);
    this.learnWeights();
  }

  private learnWeights(): void {
    for (const { address, weight } of this.lists.ring.members) this.load.onWeight(address, weight);
  }

  onMemberStatus(member: ActorAddress, status: NodeStatus): void {
    const isDown = status === 'up' ? 0 : 1;
    if (status === 'returning') this.returning.add(member);
    else this.returning.delete(member);
    if (status === 'excused') this.excused.add(member);
    else this.excused.delete(member);
    this.downCount += isDown - this.isDown[member]!;
    this.outageCount += isDown;
    this.isDown[member] = isDown;
    this.health.onMessage(member);
    if (isDown === 0) return;
    this.load.reset(member);
    this.delays.reset(member);
  }

  /**
   * Returns the quorums of a request, capped at the number of replica nodes that still count. A
   * node whose disk has failed is excluded from quorums. Returns `asked` itself if nothing is
   * lowered.
   */
  quorumsOf(partition: PartitionId, asked: Replication): Replication {
    if (this.excused.size === 0) return asked;
    const { n, r, w, dw = w, pr, pw } = asked;
    const owners = this.lists.of(partition, n);
    const count = owners.filter((owner) => !this.excused.has(owner)).length;
    if (count === owners.length || count >= Math.max(r, w)) return asked;
    const lower = (quorum: number) => Math.min(quorum, Math.max(1, count));
    return { ...asked, r: lower(r), w: lower(w), dw: lower(dw), pr: lower(pr), pw: lower(pw) };
  }

  /**
   * Selects the coordinator of a read or a write, in this order:
   * 1. The preferred replica node, if it is up.
   * 2. The less busy of two random replica nodes that are up. Unresponsive and isolated nodes are
   *    considered only if there are no others.
   * 3. A fallback node, if no replica node is up and `strict` is off.
   *
   * `'first'` selects the first replica node that is up. Writes that replace all versions use it,
   * so that all clients write through one node and create no siblings.
   *
   * @returns `null` if too few nodes are up for the quorum, or if a read should wait for a restart
   */
  coordinator(
    operation: 'get' | 'put',
    partition: PartitionId,
    { n, r, w, pr, pw, strict, local }: Replication,
    preferred: ActorAddress | 'first' | null,
    avoided: readonly ActorAddress[],
    nowMs: number,
  ): ActorAddress | null {
    const { lists } = this;
    const needed = operation === 'get' ? r : w;
    const primariesNeeded = operation === 'get' ? pr : pw;
    const all = lists.of(partition, n);
    const up = this.upOf(all);
    const owners = local === true ? this.localVotersOf(operation, up, needed, avoided, nowMs) : up;
    if (owners.length < primariesNeeded) return null;
    if (owners.length < needed) {
      if (operation === 'get' && all.some((owner) => this.returning.has(owner))) return null;
      const fallbacks = strict || local === true ? [] : this.upOf(lists.fallbacks(partition, n));
      if (owners.length + fallbacks.length < needed) return null;
      if (owners.length === 0) {
        const isFallback = preferred !== 'first' && fallbacks.includes(preferred!);
        return isFallback ? preferred : fallbacks[0]!;
      }
    }
    const eligible = this.healthiestOf(operation, owners, avoided, nowMs);
    if (preferred !== null) {
      const writers = this.delays.withoutSlow(eligible, nowMs, SLOW_WRITER_MS);
      if (preferred === 'first') return writers[0]!;
      if (writers.includes(preferred)) return preferred;
    }
    const candidates = this.delays.withoutSlow(eligible, nowMs);
    this.owners = owners;
    this.needed = needed;
    return this.load.choose(candidates, this.options.random, this.needsOtherThread);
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

  isUpOrReturning(node: ActorAddress): boolean {
    return this.isDown[node] === 0 || this.returning.has(node);
  }

  /**
   * Chooses the zone of a local quorum for a client without a location, and returns its nodes among
   * `owners`. The first healthy zone with a quorum wins, so a key's reads and writes normally meet.
   */
  private localVotersOf(
    operation: 'get' | 'put',
    owners: readonly ActorAddress[],
    needed: number,
    avoided: readonly ActorAddress[],
    nowMs: number,
  ): readonly ActorAddress[] {
    const byZone = Map.groupBy(owners, (node) => this.lists.rackOf(node));
    byZone.delete(null);
    const zones = [...byZone.values()].filter(({ length }) => length >= needed);
    const healthy = this.healthiestOf(operation, zones.flat(), avoided, nowMs);
    const countHealthy = (voters: readonly ActorAddress[]) =>
      voters.filter((node) => healthy.includes(node)).length;
    return (
      zones.find((voters) => countHealthy(voters) >= needed) ??
      zones.find((voters) => countHealthy(voters) > 0) ??
      []
    );
  }

  /** True while the host is restarting a node, so a request without a quorum may wait for it. */
  get isAnyReturning(): boolean {
    return this.returning.size > 0;
  }

  /** Returns true if a node is up and responsive. It may still be isolated from other nodes. */
  isResponsive(node: ActorAddress, nowMs: number): boolean {
    return this.isDown[node] === 0 && !this.health.isUnresponsive(node, nowMs);
  }

  /** Returns true if all of these nodes are up, responsive and not isolated. */
  areHealthy(nodes: readonly ActorAddress[], nowMs: number): boolean {
    for (let index = 0; index < nodes.length; index++) {
      const node = nodes[index]!;
      if (this.isDown[node] === 1 || !this.health.isHealthy(node, nowMs, READ_RETRY_MS))
        return false;
    }
    return true;
  }

  /** Returns the member with this ID, or `null` if it is down or unknown. */
  memberById(id: string): ActorAddress | null {
    const member = this.lists.ring.members.find((candidate) => candidate.id === id);
    return member === undefined || this.isDown[member.address] === 1 ? null : member.address;
  }

  /** Returns the first replica node of the partition that is up, or `null` if all are down. */
  firstOwner(partition: PartitionId, replicationFactor: number): ActorAddress | null {
    return this.upOf(this.lists.of(partition, replicationFactor))[0] ?? null;
  }

  /**
   * Returns a random member that is up and not in `avoided`, or `null` if there is none.
   * Unresponsive and isolated members are considered only if there are no others.
   */
  member(avoided: readonly ActorAddress[], nowMs: number): ActorAddress | null {
    const awake = this.responsiveOf(this.membersUp, avoided, nowMs, READ_RETRY_MS);
    const others = awake.filter((node) => !avoided.includes(node));
    return others.length === 0 ? null : this.options.random.pick(others);
  }

  get membersUp(): readonly ActorAddress[] {
    return this.upOf(this.lists.ring.members.map(({ address }) => address));
  }

  /**
   * Returns true if this node would need messages between threads to reach a quorum. That is the
   * case if too few of the replica nodes run on its thread.
   */
  private readonly needsOtherThread = (node: ActorAddress): boolean => {
    const { owners } = this;
    const { link } = this.options;
    const thread = link.threadOf(node);
    let count = 0;
    for (let index = 0; index < owners.length; index++) {
      if (link.threadOf(owners[index]!) === thread) count++;
    }
    return count < this.needed;
  };

  /**
   * Returns the best candidates among `nodes`, which are the first of these groups that is not
   * empty:
   *
   * 1. The responsive nodes that are not isolated from their peers.
   * 2. The responsive nodes that are isolated, except those in `avoided`.
   * 3. All nodes.
   */
  private responsiveOf(
    nodes: readonly ActorAddress[],
    avoided: readonly ActorAddress[],
    nowMs: number,
    retryMs: number,
  ): readonly ActorAddress[] {
    for (let index = 0; index < nodes.length; index++) {
      if (this.health.isHealthy(nodes[index]!, nowMs, retryMs)) continue;
      const others = nodes.filter((node) => this.health.isHealthy(node, nowMs, retryMs));
      if (others.length > 0) return others;
      const heard = nodes.filter(
        (node) => this.health.isOnlyIsolated(node, nowMs) && !avoided.includes(node),
      );
      return heard.length > 0 ? heard : nodes;
    }
    return nodes;
  }

  /** Returns those of the nodes that are up. */
  upOf(nodes: readonly ActorAddress[]): readonly ActorAddress[] {
    return this.downCount === 0 ? nodes : nodes.filter((node) => this.isDown[node] === 0);
  }
}

/**
 * The placeholder for "no unanswered request" in the send times that `NodeHealth` keeps for each
 * node.
 */
const NOT_SET = Number.POSITIVE_INFINITY;

/** Tracks which nodes are unresponsive, and which are isolated from their peers. */
export class NodeHealth {
  /** The time that a healthy coordinator needs to consult another zone. It does not count as silence. */
  zoneRoundTripMs = 0;
  /** For each node, the send time of the first request since its last message, plus that round trip. */
  private readonly sinceMs = new Float64Array(NODE_COUNT_MAX).fill(NOT_SET);
  /** For each node, the time until which it is considered isolated. */
  private readonly isolatedUntilMs = new Float64Array(NODE_COUNT_MAX);

  onSent(node: ActorAddress, nowMs: number): void {
    const sinceMs = this.sinceMs[node]!;
    if (sinceMs === NOT_SET) this.sinceMs[node] = nowMs + this.zoneRoundTripMs;
    // This request probes an unresponsive node. The node must stay marked as unresponsive, or all
    // other requests would go to it too.
    else if (nowMs - sinceMs >= READ_RETRY_MS) this.sinceMs[node] = nowMs - UNRESPONSIVE_MS;
  }

  /**
   * Records that a request still awaits a node's reply, although the node may have answered others
   * since it was sent. Returns the node's {@link silenceMs}.
   */
  onAwaited(node: ActorAddress, nowMs: number): number {
    if (this.sinceMs[node] === NOT_SET) this.sinceMs[node] = nowMs + this.zoneRoundTripMs;
    return this.silenceMs(node, nowMs);
  }

  /** Returns how long a node has sent nothing although a reply was outstanding. */
  silenceMs(node: ActorAddress, nowMs: number): number {
    return Math.max(0, nowMs - this.sinceMs[node]!);
  }

  /** Marks a node as responsive. Call this for every message from it, and when it starts. */
  onMessage(node: ActorAddress): void {
    this.sinceMs[node] = NOT_SET;
  }

  /** Records that a node has reported that it cannot reach a quorum. */
  onIsolated(node: ActorAddress, nowMs: number): void {
    this.isolatedUntilMs[node] = nowMs + ISOLATED_MS;
  }

  isUnresponsive(node: ActorAddress, nowMs: number): boolean {
    const silenceMs = nowMs - this.sinceMs[node]!;
    return silenceMs >= UNRESPONSIVE_MS && silenceMs < READ_RETRY_MS;
  }

  isOnlyIsolated(node: ActorAddress, nowMs: number): boolean {
    return nowMs < this.isolatedUntilMs[node]! && !this.isUnresponsive(node, nowMs);
  }

  /**
   * Returns true if the node is neither unresponsive nor isolated.
   *
   * @param retryMs An unresponsive node is probed this long after its first unanswered request.
   */
  isHealthy(node: ActorAddress, nowMs: number, retryMs: number): boolean {
    const silenceMs = nowMs - this.sinceMs[node]!;
    return (
      nowMs >= this.isolatedUntilMs[node]! && (silenceMs < UNRESPONSIVE_MS || silenceMs >= retryMs)
    );
  }
}
