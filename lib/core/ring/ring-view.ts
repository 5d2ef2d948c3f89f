/**
 * Request routing: the nodes to which a node sends reads and writes, including during a ring change
 * (Dynamo §4.3, §4.9).
 *
 * Without pending changes, these are the preference lists of the settled ring. During a change,
 * writes go to the replica nodes (`owners`) of both rings, and reads to those of one ring, which
 * `lib/core/ring/membership.ts` selects.
 *
 * Invariants:
 * 1. The nodes that a read queries are a subset of the nodes that writes go to.
 * 2. Removed members appear in no list.
 */
import type { ActorAddress, PartitionId } from '../base/address.ts';
import type { RingDisks } from './disks.ts';
import type { MembershipView } from './membership.ts';
import { PRIMARY_COUNT_MAX, type PreferenceLists } from './preference-lists.ts';
import { memberAt, type Ring, type RingMember } from './ring.ts';
import type { RingCache } from './ring-cache.ts';
import type { MergedFallbacks, MergedLists, ViewTables } from './view-tables.ts';
import { type ZoneReplicas, zoneReplicas } from './zone-replicas.ts';

type List = readonly ActorAddress[];

/**
 * The preference lists that one node uses for routing. {@link update} derives them from its
 * membership view.
 */
export class RingView {
  /** The current membership view. Each change creates a new object. */
  current: MembershipView;
  /** The ring whose replica nodes serve reads. */
  ring!: Ring;
  /** The members of the settled and planned rings, sorted by address. */
  members!: readonly RingMember[];
  /** The addresses of the {@link members}. */
  addresses!: List;
  /** The members' disks, or `null` unless they are on several disks. */
  disks!: RingDisks | null;
  private readonly cache: RingCache;
  private settled!: PreferenceLists;
  private planned!: PreferenceLists | null;
  /** The lists from before the last ring change, or `null` if this view has seen none complete. */
  private former: PreferenceLists | null = null;
  /**
   * True if no ring change is in progress and no member was removed, so the current ring's
   * preference lists can be used unchanged.
   */
  private isPlain!: boolean;
  private tables!: ViewTables;

  constructor(view: MembershipView, cache: RingCache) {
    this.cache = cache;
    this.current = view;
    this.update(view);
  }

  update(view: MembershipView): void {
    const { settled, planned, isReading, removed } = view;
    if (settled.epoch !== this.current.settled.epoch) this.former = this.settled;
    this.current = view;
    this.ring = isReading && planned !== null ? planned : settled;
    this.tables = this.cache.tablesOf(view);
    this.members = this.tables.members;
    this.addresses = this.tables.addresses;
    this.disks = this.tables.disks;
    this.settled = this.cache.listsOf(settled);
    this.planned = planned === null ? null : this.cache.listsOf(planned);
    this.isPlain = planned === null && removed.size === 0;
  }

  isMember(address: ActorAddress): boolean {
    return memberAt(this.members, address) !== undefined;
  }

  /**
   * Returns the replica nodes of a partition for replication factor `n`. Writes go to all of them,
   * and the nodes that serve reads come first.
   */
  owners(partition: PartitionId, n: number): List {
    if (this.isPlain) return this.settled.of(partition, n);
    return this.merge(partition, n).owners;
  }

  /**
   * Returns the replica nodes that serve reads: the first `n` of {@link owners}, or all of them if
   * there are fewer.
   */
  readers(partition: PartitionId, n: number): List {
    if (this.isPlain) return this.settled.of(partition, n);
    return this.merge(partition, n).readers;
  }

  /** Returns the {@link owners}, starting with those that the last completed ring change added. */
  ownersNewestFirst(partition: PartitionId, n: number): List {
    const former = this.former?.of(partition, n) ?? [];
    const rankOf = (owner: ActorAddress): number => Number(former.includes(owner));
    return [...this.owners(partition, n)].sort((a, b) => rankOf(a) - rankOf(b));
  }

  /** Returns the {@link owners} for a local quorum in `zone`, or `null` without a zone. */
  localOwners(partition: PartitionId, n: number, zone: string | null): ZoneReplicas | null {
    if (zone === null) return null;
    return zoneReplicas(this.owners(partition, n), this.all, partition, n, zone);
  }

  /** Returns the {@link readers} for a local quorum in `zone`, or `null` without a zone. */
  localReaders(partition: PartitionId, n: number, zone: string | null): ZoneReplicas | null {
    if (zone === null) return null;
    return zoneReplicas(this.readers(partition, n), [this.read], partition, n, zone);
  }

  /**
   * Returns the fallback nodes for writes, in the order in which they replace unreachable replica
   * nodes.
   */
  fallbacks(partition: PartitionId, n: number): List {
    if (this.isPlain) return this.settled.fallbacks(partition, n);
    return this.mergeFallbacks(partition, n).fallbacks;
  }

  /**
   * Returns the fallback nodes for reads. Replica nodes that receive writes but do not serve reads
   * yet come first, because they have most of the records.
   */
  readFallbacks(partition: PartitionId, n: number): List {
    if (this.isPlain) return this.settled.fallbacks(partition, n);
    return this.mergeFallbacks(partition, n).readFallbacks;
  }

  /** Returns the partitions that a node replicates at any replication factor in either ring, in order. */
  partitionsOf(node: ActorAddress): readonly PartitionId[] {
    const partitions = new Set(this.all.flatMap((lists) => lists.partitionsOf(node)));
    return [...partitions].sort((a, b) => a - b);
  }

  /**
   * Returns the lowest replication factor at which a node replicates the partition in either ring.
   * The result exceeds {@link PRIMARY_COUNT_MAX} if it never does.
   */
  firstFactor(partition: PartitionId, node: ActorAddress): number {
    const factor = firstFactorIn(this.settled, partition, node);
    return this.planned === null
      ? factor
      : Math.min(factor, firstFactorIn(this.planned, partition, node));
  }

  /**
   * Returns the lowest replication factor at which a node replicates the partition in the ring that
   * is in effect, ignoring pending changes.
   */
  settledFactor(partition: PartitionId, node: ActorAddress): number {
    return firstFactorIn(this.settled, partition, node);
  }

  /**
   * Returns true if the pending ring change assigns a node more of a partition's records than it
   * replicates now.
   */
  isNewOwner(partition: PartitionId, node: ActorAddress): boolean {
    if (this.planned === null) return false;
    return firstFactorIn(this.planned, partition, node) < this.settledFactor(partition, node);
  }

  /**
   * Returns true if the pending change takes a replica from a node without replacing it, either in the
   * cluster or in the node's zone.
   */
  shrinksAt(partition: PartitionId, n: number, node: ActorAddress): boolean {
    const { settled, planned } = this;
    if (planned === null) return false;
    return [null, settled.rackOf(node)].some((zone) => {
      const before = settled.voters(partition, n, zone);
      const after = planned.voters(partition, n, zone);
      const shrinks = after.length > 0 && after.length < before.length;
      return shrinks && before.includes(node) && !after.includes(node);
    });
  }

  /** The preference lists of the ring that serves reads. */
  get read(): PreferenceLists {
    return this.current.isReading && this.planned !== null ? this.planned : this.settled;
  }

  /** The preference lists of both rings, starting with the ring that serves reads. */
  get all(): PreferenceLists[] {
    return [this.read, this.settled, ...(this.planned === null ? [] : [this.planned])];
  }

  private merge(partition: PartitionId, n: number): MergedLists {
    const id = partition * (PRIMARY_COUNT_MAX + 1) + n;
    const known = this.tables.merged.get(id);
    if (known !== undefined) return known;
    const current = this.withoutRemoved(this.all.flatMap((lists) => [...lists.of(partition, n)]));
    // If all replica nodes were removed, the next nodes in the preference list replace them.
    const owners = current.length > 0 ? current : this.othersOf(partition, n).slice(0, n);
    const reading = this.withoutRemoved(this.read.of(partition, n));
    const merged = { owners, readers: reading.length > 0 ? reading : owners };
    this.tables.merged.set(id, merged);
    return merged;
  }

  private mergeFallbacks(partition: PartitionId, n: number): MergedFallbacks {
    const id = partition * (PRIMARY_COUNT_MAX + 1) + n;
    const known = this.tables.mergedFallbacks.get(id);
    if (known !== undefined) return known;
    const { owners, readers } = this.merge(partition, n);
    const others = this.othersOf(partition, n).filter((node) => !owners.includes(node));
    const fallbacks = Object.freeze(others);
    const readFallbacks = Object.freeze([...owners.slice(readers.length), ...fallbacks]);
    const merged = { fallbacks, readFallbacks };
    this.tables.mergedFallbacks.set(id, merged);
    return merged;
  }

  private othersOf(partition: PartitionId, n: number): List {
    return this.withoutRemoved(this.all.flatMap((lists) => [...lists.fallbacks(partition, n)]));
  }

  /** Filters out removed members and duplicates. */
  private withoutRemoved(nodes: List): List {
    const { removed } = this.current;
    return Object.freeze([...new Set(nodes)].filter((node) => !removed.has(node)));
  }
}

function firstFactorIn(lists: PreferenceLists, partition: PartitionId, node: ActorAddress): number {
  const index = lists.of(partition, PRIMARY_COUNT_MAX).indexOf(node);
  return index < 0 ? PRIMARY_COUNT_MAX + 1 : index + 1;
}
