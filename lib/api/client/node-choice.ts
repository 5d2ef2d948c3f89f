/**
 * Chooses the node that a client sends a request to. It knows the ring, and which nodes are down,
 * silent, cut off or busy.
 *
 * Invariants:
 * 1. It never chooses a node that is down.
 * 2. Nodes that are silent (they owe an answer for too long) or cut off (they say that others do not
 *    answer them) get requests only if there are no others. Then those that are cut off come first: they
 *    may only have waited for the silent one.
 * 3. A read does not turn to fallbacks while an owner that they would replace starts again. They lack
 *    what it has, and it will be back in a moment.
 * 4. A node that answers anything is no longer silent. One that does not is tried again from time to
 *    time: with a read every {@link READ_RETRY_MS}, because another node can still answer it; with a
 *    write only every {@link WRITE_RETRY_MS}, because nobody would know whether it was applied.
 *
 * A choice is made for each request, so it allocates nothing in the usual case. Loops count indexes,
 * because the engine allocates memory for each step of an iterator over a frozen list.
 */
import { type ActorAddress, NODE_COUNT_MAX, type PartitionId } from '../../core/base/address.ts';
import type { Prng } from '../../core/base/prng.ts';
import type { Replication } from '../../core/config/replication.ts';
import { RingDisks } from '../../core/ring/disks.ts';
import { PreferenceLists } from '../../core/ring/preference-lists.ts';
import type { Ring } from '../../core/ring/ring.ts';
import { LoadEstimates } from '../../core/runtime/load.ts';
import type { ClientLink } from './client-link.ts';

/** A node is silent if it owes an answer for this long. */
export const SILENT_MS = 500;
const READ_RETRY_MS = 5000;
export const WRITE_RETRY_MS = 60_000;

/** A node that cannot reach enough others is tried again after this time. */
export const CUT_OFF_MS = 1000;

interface NodeChoiceOptions {
  readonly ring: Ring;
  readonly random: Prng;
  readonly link: Pick<ClientLink, 'threadOf'>;
}

/**
 * A node that is `returning` is down, and the host is starting it again. One that is `excused` is down,
 * and will come back as behind, so quorums do without it: see `lib/core/runtime/disk-cover.ts`.
 */
export type NodeStatus = 'up' | 'down' | 'returning' | 'excused';

export class NodeChoice {
  readonly load = new LoadEstimates();
  readonly silence = new Silence();
  private readonly options: NodeChoiceOptions;
  private readonly isDown = new Uint8Array(NODE_COUNT_MAX);
  downCount = 0;
  /** Nodes that are down, and that the host is starting again. */
  private readonly returning = new Set<ActorAddress>();
  /** Nodes that are down, and that quorums do without. */
  private readonly excused = new Set<ActorAddress>();
  /** How often a node went down. */
  outageCount = 0;
  lists: PreferenceLists;
  /** `null` unless the ring is on several disks. */
  disks: RingDisks | null;
  /** The owners of the key that a node is being chosen for, and how many must answer. */
  private owners: readonly ActorAddress[] = [];
  private needed = 0;

  constructor(options: NodeChoiceOptions) {
    this.options = options;
    this.lists = new PreferenceLists(options.ring);
    this.disks = RingDisks.of(options.ring.members);
    this.learnWeights();
  }

  /** Uses this ring from now on, unless it is older than the present one. */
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
    this.silence.onHeard(member);
    if (isDown === 1) this.load.reset(member);
  }

  /**
   * The quorums of a request, lowered to the number of the key's owners that are not excused. The same
   * object if they need not be lowered.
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
   * Chooses the coordinator of a read or a write:
   *
   * 1. The preferred owner if it is up.
   * 2. Otherwise the less busy of two random owners that are up. Those that are silent or cut off
   *    count only if all are.
   * 3. If no owner is up and `strict` is off, a fallback.
   *
   * With `'first'` it is the first owner that is up. Writes that replace everything use it, so that
   * those of all clients meet at one node and leave no siblings.
   *
   * @returns `null` if fewer nodes are up than must answer, or a read should wait for an owner
   */
  coordinator(
    operation: 'get' | 'put',
    partition: PartitionId,
    { n, r, w, pr, pw, strict }: Replication,
    preferred: ActorAddress | 'first' | null,
    avoided: readonly ActorAddress[],
    nowMs: number,
  ): ActorAddress | null {
    const { lists } = this;
    const needed = operation === 'get' ? r : w;
    const primariesNeeded = operation === 'get' ? pr : pw;
    const all = lists.of(partition, n);
    const owners = this.downCount === 0 ? all : this.upOf(all);
    if (owners.length < primariesNeeded) return null;
    if (owners.length < needed) {
      if (operation === 'get' && all.some((owner) => this.returning.has(owner))) return null;
      const fallbacks = strict ? [] : this.upOf(lists.fallbacks(partition, n));
      if (owners.length + fallbacks.length < needed) return null;
      if (owners.length === 0) {
        const isFallback = preferred !== 'first' && fallbacks.includes(preferred!);
        return isFallback ? preferred : fallbacks[0]!;
      }
    }
    const retryMs = operation === 'get' ? READ_RETRY_MS : WRITE_RETRY_MS;
    const awake = this.responsiveOf(owners, avoided, nowMs, retryMs);
    const others = avoided.length === 0 ? awake : awake.filter((node) => !avoided.includes(node));
    const candidates = others.length > 0 ? others : awake;
    if (preferred === 'first') return candidates[0]!;
    if (preferred !== null && candidates.includes(preferred)) return preferred;
    this.owners = owners;
    this.needed = needed;
    return this.load.choose(candidates, this.options.random, this.needsOtherThread);
  }

  /** True while the host starts nodes again. A request that finds none may wait for them. */
  get isAnyReturning(): boolean {
    return this.returning.size > 0;
  }

  /** True if a node is up, and does not owe an answer for too long. It may be cut off from others. */
  isAnswering(node: ActorAddress, nowMs: number): boolean {
    return this.isDown[node] === 0 && !this.silence.isSilent(node, nowMs);
  }

  /** The member of this id if it is up, else `null`. */
  memberById(id: string): ActorAddress | null {
    const member = this.lists.ring.members.find((candidate) => candidate.id === id);
    return member === undefined || this.isDown[member.address] === 1 ? null : member.address;
  }

  /** The first owner that is up; `null` if there is none. */
  firstOwner(partition: PartitionId, replicationFactor: number): ActorAddress | null {
    return this.upOf(this.lists.of(partition, replicationFactor))[0] ?? null;
  }

  /**
   * A random member that is up. Those that are silent or cut off count only if all are. `null` if
   * there is none but `avoided`.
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
   * True unless the thread of `node` has as many owners as must answer. Then a request needs no
   * other thread.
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

  /** The nodes that are neither silent nor cut off; else those that are only cut off, and not avoided; else all. */
  private responsiveOf(
    nodes: readonly ActorAddress[],
    avoided: readonly ActorAddress[],
    nowMs: number,
    retryMs: number,
  ): readonly ActorAddress[] {
    for (let index = 0; index < nodes.length; index++) {
      if (this.silence.isAwake(nodes[index]!, nowMs, retryMs)) continue;
      const others = nodes.filter((node) => this.silence.isAwake(node, nowMs, retryMs));
      if (others.length > 0) return others;
      const heard = nodes.filter(
        (node) => this.silence.isOnlyCutOff(node, nowMs) && !avoided.includes(node),
      );
      return heard.length > 0 ? heard : nodes;
    }
    return nodes;
  }

  private upOf(nodes: readonly ActorAddress[]): readonly ActorAddress[] {
    return this.downCount === 0 ? nodes : nodes.filter((node) => this.isDown[node] === 0);
  }
}

/** The node owes no answer. */
const NOT_SET = Number.POSITIVE_INFINITY;

/** Remembers which nodes are silent, and which are cut off. */
export class Silence {
  /** For each node, when the first request was sent since its last answer. */
  private readonly sinceMs = new Float64Array(NODE_COUNT_MAX).fill(NOT_SET);
  /** For each node, until when it counts as cut off from the others. */
  private readonly cutOffUntilMs = new Float64Array(NODE_COUNT_MAX);

  onSent(node: ActorAddress, nowMs: number): void {
    const sinceMs = this.sinceMs[node]!;
    if (sinceMs === NOT_SET) this.sinceMs[node] = nowMs;
    // This request tries the node again. The node stays silent, or all other requests would follow.
    else if (nowMs - sinceMs >= READ_RETRY_MS) this.sinceMs[node] = nowMs - SILENT_MS;
  }

  /** Call this for any message from the node, and when it starts. */
  onHeard(node: ActorAddress): void {
    this.sinceMs[node] = NOT_SET;
  }

  /** The node has said that it cannot reach enough others. */
  onCutOff(node: ActorAddress, nowMs: number): void {
    this.cutOffUntilMs[node] = nowMs + CUT_OFF_MS;
  }

  isSilent(node: ActorAddress, nowMs: number): boolean {
    const silenceMs = nowMs - this.sinceMs[node]!;
    return silenceMs >= SILENT_MS && silenceMs < READ_RETRY_MS;
  }

  isOnlyCutOff(node: ActorAddress, nowMs: number): boolean {
    return nowMs < this.cutOffUntilMs[node]! && !this.isSilent(node, nowMs);
  }

  /**
   * True if the node is neither silent nor cut off.
   *
   * @param retryMs The node is tried again this long after its first unanswered request.
   */
  isAwake(node: ActorAddress, nowMs: number, retryMs: number): boolean {
    const silenceMs = nowMs - this.sinceMs[node]!;
    return nowMs >= this.cutOffUntilMs[node]! && (silenceMs < SILENT_MS || silenceMs >= retryMs);
  }
}
