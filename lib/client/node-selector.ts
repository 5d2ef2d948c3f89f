/**
 * Selects the coordinator for a client's request, based on the ring and on each node's health and
 * load.
 *
 * `node-health.ts` tracks which nodes are down, unresponsive, isolated or slow. A slow node is used
 * after all other healthy nodes.
 *
 * Invariants:
 * 1. A node that is down is never selected.
 * 2. Unresponsive and isolated nodes are selected only if there are no others. Isolated nodes are
 *    then preferred, since they may only have been waiting for the unresponsive one.
 * 3. A read does not use fallback nodes while a replica node that they would replace is restarting.
 *    They do not have its data, and it will be back shortly.
 *
 * Selection runs for every request, so it normally allocates nothing. The loops use indexes,
 * because V8 allocates memory for each step of an iterator over a frozen array.
 */
import type { ActorAddress, PartitionId } from '../core/base/address.ts';
import type { Prng } from '../core/base/prng.ts';
import { type Quorum, quorumSize } from '../core/base/quorum-size.ts';
import { nodesAt } from '../core/config/location.ts';
import type { Replication } from '../core/config/replication.ts';
import { RingDisks } from '../core/ring/disks.ts';
import { PreferenceLists } from '../core/ring/preference-lists.ts';
import type { Ring } from '../core/ring/ring.ts';
import type { Probe } from '../core/runtime/actor.ts';
import { LoadEstimates } from '../core/runtime/load.ts';
import type { ClientLink } from './client-link.ts';
import { LocationRouter } from './location-router.ts';
import { NodeHealth, type NodeStatus } from './node-health.ts';

/**
 * The delay from which a slow node loses the writes that prefer it. Changing their coordinator
 * costs more than a short wait, because concurrent sets on two coordinators become siblings.
 */
export const SLOW_WRITER_MS = 100;

/** One in this many selections ignores lag, because only a reply can show that it has ended. */
const PROBE_PERIOD = 128;

interface NodeSelectorOptions {
  readonly ring: Ring;
  readonly random: Prng;
  readonly link: Pick<ClientLink, 'threadOf'>;
  readonly probe?: Pick<Probe, 'choose'> | undefined;
}

export class NodeSelector {
  readonly load = new LoadEstimates();
  readonly health = new NodeHealth();
  /** Selects the coordinators of requests that have a location. */
  readonly locations: LocationRouter;
  private readonly options: NodeSelectorOptions;
  lists: PreferenceLists;
  /** The assignment of nodes to disks, or `null` if the cluster uses a single disk. */
  disks: RingDisks | null;
  /**
   * The replica nodes and the quorum of the request whose coordinator is being selected. They are
   * fields so that no closure is allocated for each request.
   */
  private owners: readonly ActorAddress[] = [];
  private needed = 0;
  private selectionCount = 0;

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
    this.health.onStatus(member, status);
    if (status !== 'up') this.load.reset(member);
  }

  /**
   * Returns the quorums of a request, capped at the number of replica nodes that still count. A
   * node whose disk has failed is excluded from quorums. Returns `asked` itself if nothing is
   * lowered.
   */
  quorumsOf(partition: PartitionId, asked: Replication): Replication {
    if (!this.health.isAnyExcluded) return asked;
    const { n, r, w, dw = w, pr, pw } = asked;
    const owners = this.lists.of(partition, n);
    const count = owners.filter((owner) => !this.health.isExcluded(owner)).length;
    const exceeds = (quorum: Quorum) => quorumSize(quorum, owners.length) > count;
    if (count === owners.length || !(exceeds(r) || exceeds(w))) return asked;
    const lower = (quorum: Quorum) => (exceeds(quorum) ? Math.max(1, count) : quorum);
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
    const { lists, health } = this;
    const quorum = operation === 'get' ? r : w;
    const all = lists.of(partition, n);
    const owners =
      local === true
        ? this.localVotersOf(operation, all, quorum, avoided, nowMs)
        : health.upOf(all);
    const zone = local === true && owners.length > 0 ? lists.rackOf(owners[0]!) : null;
    const needed = quorumSize(
      quorum,
      (zone === null ? all : lists.inRack(partition, n, zone)).length,
    );
    const primariesNeeded = Math.min(operation === 'get' ? pr : pw, needed);
    if (owners.length < primariesNeeded) return null;
    if (owners.length < needed) {
      if (operation === 'get' && all.some((owner) => health.isReturning(owner))) return null;
      const fallbacks = strict || local === true ? [] : health.upOf(lists.fallbacks(partition, n));
      if (owners.length + fallbacks.length < needed) return null;
      if (owners.length === 0) {
        const isFallback = preferred !== 'first' && fallbacks.includes(preferred!);
        return isFallback ? preferred : fallbacks[0]!;
      }
    }
    const eligible = health.healthiestOf(operation, owners, avoided, nowMs);
    for (let index = 0; preferred !== null && index < eligible.length; index++) {
      const node = eligible[index]!;
      if (preferred !== 'first' && preferred !== node) continue;
      if (health.delayOf(node, nowMs) < SLOW_WRITER_MS) return node;
      if (!health.isDelayed(node, eligible, nowMs)) return node;
    }
    const isProbe = ++this.selectionCount % PROBE_PERIOD === 0;
    const candidates = isProbe
      ? health.withoutDelayed(eligible, nowMs)
      : health.withoutSlow(eligible, nowMs);
    this.owners = owners;
    this.needed = needed;
    const { probe, random } = this.options;
    return (
      probe?.choose?.(candidates) ?? this.load.choose(candidates, random, this.needsOtherThread)
    );
  }

  /**
   * Chooses the zone of a local quorum for a client without a location, and returns its live nodes among
   * `owners`. The first healthy zone with a quorum wins, so a key's reads and writes normally meet.
   */
  localVotersOf(
    operation: 'get' | 'put',
    owners: readonly ActorAddress[],
    quorum: Quorum,
    avoided: readonly ActorAddress[],
    nowMs: number,
  ): readonly ActorAddress[] {
    const byZone = Map.groupBy(owners, (node) => this.lists.rackOf(node));
    byZone.delete(null);
    const zones = [...byZone.values()]
      .map((all) => ({ voters: this.health.upOf(all), needed: quorumSize(quorum, all.length) }))
      .filter(({ voters, needed }) => voters.length >= needed);
    const candidates = zones.flatMap(({ voters }) => voters);
    const healthy = this.health.healthiestOf(operation, candidates, avoided, nowMs);
    const countHealthy = (voters: readonly ActorAddress[]) =>
      voters.filter((node) => healthy.includes(node)).length;
    return (
      zones.find(({ voters, needed }) => countHealthy(voters) >= needed)?.voters ??
      zones.find(({ voters }) => countHealthy(voters) > 0)?.voters ??
      []
    );
  }

  /** Returns the member with this ID, or the first live one in this zone, or `null` if none is up. */
  memberNamed(name: string): ActorAddress | null {
    const named = nodesAt(name, this.lists.ring.members);
    return named.find(({ address }) => this.health.isUp(address))?.address ?? null;
  }

  /** Selects the replica node that runs a repair. Returns `null` if all are down or avoided. */
  firstOwner(
    partition: PartitionId,
    replicationFactor: number,
    avoided: readonly ActorAddress[],
    nowMs: number,
  ): ActorAddress | null {
    const owners = this.health.upOf(this.lists.of(partition, replicationFactor));
    return this.bestConnectedOf(owners, avoided, nowMs)[0] ?? null;
  }

  /** Selects a random member for a ring change. Returns `null` if all are down or avoided. */
  member(avoided: readonly ActorAddress[], nowMs: number): ActorAddress | null {
    const best = this.bestConnectedOf(this.membersUp, avoided, nowMs);
    return best.length === 0 ? null : this.options.random.pick(best);
  }

  /**
   * Returns the nodes outside `avoided` that reach the most others. Unresponsive and isolated nodes
   * are considered only if there are no others.
   */
  private bestConnectedOf(
    up: readonly ActorAddress[],
    avoided: readonly ActorAddress[],
    nowMs: number,
  ): readonly ActorAddress[] {
    const allowed = up.filter((node) => !avoided.includes(node));
    const responsive = this.health.responsiveOf(allowed, avoided, nowMs);
    const counts = responsive.map((node) => this.locations.links.reachedFrom(node, up).length);
    const countMax = Math.max(...counts);
    return responsive.filter((_, index) => counts[index] === countMax);
  }

  get membersUp(): readonly ActorAddress[] {
    return this.health.upOf(this.lists.ring.members.map(({ address }) => address));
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
}
