/**
 * Chooses the nodes of direct reads. A plan has a quorum for each partition that may bypass its
 * coordinator (`read-shortcuts.ts`). It asks few nodes, or the nearest ones if the read has a location
 * or a local quorum, or if the zones have latency (`nearest-quorums.ts`).
 *
 * Invariant: a plan is discarded when the ring, the read gate, the links or a node's health changes.
 */

import { type ActorAddress, allPartitions, type PartitionId } from '../core/base/address.ts';
import { quorumSize } from '../core/base/quorum-size.ts';
import type { Replication } from '../core/config/replication.ts';
import type { ClientLink } from './client-link.ts';
import { NearestQuorums, type PlanSettings, type ReadPath } from './nearest-quorums.ts';
import type { NodeSelector } from './node-selector.ts';
import { bypassesCaches, isPlaced, type ReadShortcuts } from './read-shortcuts.ts';
import type { RequestSettings } from './request.ts';

/** The quorum of each partition, or `null` if it has none. Its first node supplies the records. */
export type ReadPlan = readonly (readonly ActorAddress[] | null)[] & {
  /** The path of each partition that has a quorum, if the plan chooses the nearest nodes. */
  readonly paths?: readonly ReadPath[];
};

const SHORTEST_PATH: ReadPath = { delayMs: 0, entry: null };

/** Returns what a read of several partitions must wait for. */
export function pathOf({ paths }: ReadPlan, partitions: Iterable<number>): ReadPath {
  if (paths === undefined) return SHORTEST_PATH;
  let { delayMs, entry } = SHORTEST_PATH;
  for (const partition of partitions) {
    delayMs = Math.max(delayMs, paths[partition]?.delayMs ?? 0);
    entry ??= paths[partition]?.entry ?? null;
  }
  return { delayMs, entry };
}

/** True if two reads have the same plan, so that they can share their messages. */
export function sharePlan(one: PlanSettings, other: PlanSettings): boolean {
  const [a, b] = [one.replication, other.replication];
  const isSameQuorum = a.n === b.n && a.r === b.r && a.strict === b.strict && a.local === b.local;
  return isSameQuorum && one.location === other.location;
}

/** Each location has its own plans. Beyond this number, all are discarded. */
const PLAN_COUNT_MAX = 64;

/**
 * In a larger ring, a read of a few partitions gets a plan for only those. A complete plan would be too
 * costly during an outage, when the first hint of each partition discards it. Each use of a complete
 * plan also checks the health of all members.
 */
const SHARED_PARTITION_COUNT_MAX = 256;
const SHARED_MEMBER_COUNT_MAX = 64;

export class ReadPlans {
  private readonly nodes: NodeSelector;
  private readonly shortcuts: ReadShortcuts;
  private readonly link: ClientLink;
  private readonly plans = new Map<string, ReadPlan>();
  /** The version of the read gate at which all partitions were last found ready. */
  private readyVersion: number | null = null;
  private gateVersion = 0;
  /** Identifies the nodes that were unresponsive, isolated or slow when the plans were made. */
  private avoided = '';

  constructor(nodes: NodeSelector, shortcuts: ReadShortcuts, link: ClientLink) {
    this.link = link;
    this.nodes = nodes;
    this.shortcuts = shortcuts;
  }

  /** Call this when the host reports a change of the ring, the links or a node's status. */
  clear(): void {
    this.plans.clear();
    this.readyVersion = null;
  }

  /** True if every partition may take a shortcut. Only maps ask, so the quorums are always the same. */
  areAllReady(settings: RequestSettings): boolean {
    const { health, lists } = this.nodes;
    if (health.gate === null || bypassesCaches(settings)) return false;
    const { version } = health.gate;
    if (version === this.readyVersion) return true;
    const isReady = (partition: PartitionId) =>
      this.shortcuts.replicasOf(partition, settings) !== null;
    if (!allPartitions(lists.ring.partitionCount).every(isReady)) return false;
    this.readyVersion = version;
    return true;
  }

  /**
   * @param isSpread True to load all threads evenly, and false to save requests by asking few nodes.
   * @param wanted The partitions that the plan must cover, or `null` for all.
   */
  planFor(
    settings: PlanSettings,
    isSpread: boolean,
    nowMs: number,
    wanted: readonly { readonly partition: PartitionId }[] | null,
  ): ReadPlan {
    const { health, lists } = this.nodes;
    const { partitionCount, members } = lists.ring;
    const isLarge =
      partitionCount > SHARED_PARTITION_COUNT_MAX || members.length > SHARED_MEMBER_COUNT_MAX;
    if (wanted !== null && isLarge) {
      const ids = new Set(wanted.map(({ partition }) => partition));
      return this.createPlan(settings, isSpread, nowMs, ids);
    }
    const gateVersion = health.gate?.version ?? 0;
    let avoided = '';
    for (const { address } of members) {
      if (health.isUnresponsive(address, nowMs)) avoided += `${address} is silent,`;
      else if (!health.isHealthy(address, nowMs, 0)) avoided += `${address} is isolated,`;
      if (health.isStraggler(address, nowMs)) avoided += `${address} straggles,`;
      const penaltyMs = health.penaltyMs(address, nowMs);
      if (penaltyMs > 0) avoided += `${address} is slow by ${Math.clz32(penaltyMs)},`;
    }
    if (gateVersion !== this.gateVersion || avoided !== this.avoided) this.clear();
    this.gateVersion = gateVersion;
    this.avoided = avoided;
    const { n, r, strict, local = false } = settings.replication;
    const name = `${n} ${r} ${+strict}${+local}${+isSpread} ${settings.location ?? ''}`;
    if (!this.plans.has(name)) {
      if (this.plans.size >= PLAN_COUNT_MAX) this.plans.clear();
      this.plans.set(
        name,
        this.createPlan(settings, isSpread, nowMs, Array(partitionCount).keys()),
      );
    }
    return this.plans.get(name)!;
  }

  private createPlan(
    settings: PlanSettings,
    isSpread: boolean,
    nowMs: number,
    ids: Iterable<number>,
  ): ReadPlan {
    if (!isPlaced(settings) && this.nodes.health.zoneRoundTripMs === 0)
      return this.planFewest(settings.replication, isSpread, nowMs, ids);
    const quorums = new NearestQuorums(this.nodes, this.shortcuts, settings, nowMs);
    const plan: ReadPlan[number][] = [];
    const paths: ReadPath[] = [];
    for (const id of ids) {
      const quorum = quorums.of(id as PartitionId);
      plan[id] = quorum !== null && this.spansDisks(quorum.readers) ? quorum.readers : null;
      if (plan[id] !== null) paths[id] = quorum!;
    }
    return Object.assign(plan, { paths });
  }

  private spansDisks(readers: readonly ActorAddress[]): boolean {
    const { disks } = this.nodes;
    return disks === null || readers.some((node) => disks.areApart(readers[0]!, node));
  }

  private planFewest(
    replication: Replication,
    isSpread: boolean,
    nowMs: number,
    ids: Iterable<number>,
  ): ReadPlan {
    const { health, lists, disks } = this.nodes;
    const choices = Array.from(ids, (id) => {
      const owners = lists.of(id as PartitionId, replication.n);
      const needed = quorumSize(replication.r, owners.length);
      const ready = this.shortcuts.readyOf(id as PartitionId, owners, replication) ?? [];
      const responsive = ready.filter((node) => health.isResponsive(node, nowMs));
      const fast = health.promptOf(responsive, nowMs);
      return { id, needed, nodes: fast.length >= needed ? fast : responsive };
    });
    const byNode = new Map<ActorAddress, typeof choices>();
    for (const choice of choices) {
      for (const node of choice.nodes) {
        if (!byNode.has(node)) byNode.set(node, []);
        byNode.get(node)!.push(choice);
      }
    }
    const candidates = [...byNode.keys()].sort((a, b) => b - a);
    // With several disks, the order of the ring is kept, because it alternates between them.
    const threads = new Set(candidates.map((address) => this.link.threadOf(address)));
    if ((!isSpread || threads.size === 1) && disks === null) {
      for (const address of candidates) {
        const own = byNode.get(address)!;
        if (own.some(({ nodes, needed }) => nodes.length === needed)) continue;
        for (const choice of own) choice.nodes = choice.nodes.filter((node) => node !== address);
      }
      for (const choice of choices) choice.nodes = choice.nodes.toSorted((a, b) => a - b);
    }
    const plan: ReadPlan[number][] = [];
    for (const { id, nodes, needed } of choices) {
      const readers = nodes.slice(0, needed);
      plan[id] = readers.length === needed && this.spansDisks(readers) ? readers : null;
    }
    return plan;
  }
}
