/**
 * The nodes that a node's requests go to, also while one ring follows another (Dynamo §4.3, §4.9).
 * Without a plan these are the preference lists of the settled ring. With a plan, writes go to the
 * owners of both rings, and reads to the owners of one of them, as `lib/core/ring/membership.ts`
 * decides.
 *
 * Invariants:
 * 1. The nodes that a read asks are among the owners that writes go to.
 * 2. Removed members are in no list.
 */
import type { ActorAddress, PartitionId } from '../base/address.ts';
import { RingDisks } from './disks.ts';
import type { MembershipView } from './membership.ts';
import { PRIMARY_COUNT_MAX, type PreferenceLists } from './preference-lists.ts';
import type { Ring, RingMember } from './ring.ts';
import type { RingCache } from './ring-cache.ts';

type List = readonly ActorAddress[];

interface MergedLists {
  readonly owners: List;
  readonly readers: List;
}

interface MergedFallbacks {
  readonly fallbacks: List;
  readonly readFallbacks: List;
}

/** The preference lists that one node goes by. {@link update} sets what follows from its view. */
export class RingView {
  /** Each view is another object. */
  current!: MembershipView;
  /** The ring whose owners are read from. */
  ring!: Ring;
  /** The members of both rings, in the order of their addresses. */
  members!: readonly RingMember[];
  /** `null` unless the members are on several disks. */
  disks!: RingDisks | null;
  private readonly cache: RingCache;
  private settled!: PreferenceLists;
  private planned!: PreferenceLists | null;
  /**
   * There is no plan and no removed member, so that the lists of the settled ring can be used as
   * they are.
   */
  private isPlain!: boolean;
  /** Lists by partition and N, used only while the view is not plain. */
  private readonly merged = new Map<number, MergedLists>();
  /**
   * Kept apart from the owners, because fallback lists name nearly all members and few are needed.
   */
  private readonly mergedFallbacks = new Map<number, MergedFallbacks>();

  constructor(view: MembershipView, cache: RingCache) {
    this.cache = cache;
    this.update(view);
  }

  update(view: MembershipView): void {
    const { settled, planned, isReading, removed } = view;
    this.current = view;
    this.ring = isReading && planned !== null ? planned : settled;
    this.members = membersOf(view);
    this.disks = RingDisks.of(this.members);
    this.settled = this.cache.listsOf(settled);
    this.planned = planned === null ? null : this.cache.listsOf(planned);
    this.isPlain = planned === null && removed.size === 0;
    this.merged.clear();
    this.mergedFallbacks.clear();
  }

  isMember(address: ActorAddress): boolean {
    return this.members.some((member) => member.address === address);
  }

  /**
   * The owners of a partition's records with N = `n`. Writes go to all of them. Those that are read
   * from come first.
   */
  owners(partition: PartitionId, n: number): List {
    if (this.isPlain) return this.settled.of(partition, n);
    return this.merge(partition, n).owners;
  }

  /** The owners that a read asks: the first `n` of {@link owners}, or all if there are fewer. */
  readers(partition: PartitionId, n: number): List {
    if (this.isPlain) return this.settled.of(partition, n);
    return this.merge(partition, n).readers;
  }

  /** The nodes that stand in for owners that a write cannot reach, in this order. */
  fallbacks(partition: PartitionId, n: number): List {
    if (this.isPlain) return this.settled.fallbacks(partition, n);
    return this.mergeFallbacks(partition, n).fallbacks;
  }

  /**
   * The nodes that stand in for {@link readers}. Owners that are not read from yet come first,
   * because they have most of the records.
   */
  readFallbacks(partition: PartitionId, n: number): List {
    if (this.isPlain) return this.settled.fallbacks(partition, n);
    return this.mergeFallbacks(partition, n).readFallbacks;
  }

  /**
   * The least N with which a node is an owner of the partition; more than {@link PRIMARY_COUNT_MAX}
   * if it never is.
   */
  firstFactor(partition: PartitionId, node: ActorAddress): number {
    const factor = firstFactorIn(this.settled, partition, node);
    return this.planned === null
      ? factor
      : Math.min(factor, firstFactorIn(this.planned, partition, node));
  }

  /** As {@link firstFactor}, but by the settled ring alone. */
  settledFactor(partition: PartitionId, node: ActorAddress): number {
    return firstFactorIn(this.settled, partition, node);
  }

  /** True if the planned ring gives a node more of a partition than the settled ring does. */
  isNewOwner(partition: PartitionId, node: ActorAddress): boolean {
    if (this.planned === null) return false;
    return firstFactorIn(this.planned, partition, node) < this.settledFactor(partition, node);
  }

  private get read(): PreferenceLists {
    return this.current.isReading && this.planned !== null ? this.planned : this.settled;
  }

  /** The lists of both rings. The ring that is read from comes first. */
  private get all(): PreferenceLists[] {
    return [this.read, this.settled, ...(this.planned === null ? [] : [this.planned])];
  }

  private merge(partition: PartitionId, n: number): MergedLists {
    const id = partition * (PRIMARY_COUNT_MAX + 1) + n;
    const known = this.merged.get(id);
    if (known !== undefined) return known;
    const current = this.withoutRemoved(this.all.flatMap((lists) => [...lists.of(partition, n)]));
    // If every owner was removed, the next nodes of the list take over.
    const owners = current.length > 0 ? current : this.othersOf(partition, n).slice(0, n);
    const reading = this.withoutRemoved(this.read.of(partition, n));
    const merged = { owners, readers: reading.length > 0 ? reading : owners };
    this.merged.set(id, merged);
    return merged;
  }

  private mergeFallbacks(partition: PartitionId, n: number): MergedFallbacks {
    const id = partition * (PRIMARY_COUNT_MAX + 1) + n;
    const known = this.mergedFallbacks.get(id);
    if (known !== undefined) return known;
    const { owners, readers } = this.merge(partition, n);
    const others = this.othersOf(partition, n).filter((node) => !owners.includes(node));
    const fallbacks = Object.freeze(others);
    const readFallbacks = Object.freeze([...owners.slice(readers.length), ...fallbacks]);
    const merged = { fallbacks, readFallbacks };
    this.mergedFallbacks.set(id, merged);
    return merged;
  }

  private othersOf(partition: PartitionId, n: number): List {
    return this.withoutRemoved(this.all.flatMap((lists) => [...lists.fallbacks(partition, n)]));
  }

  /** Each node once. */
  private withoutRemoved(nodes: List): List {
    const { removed } = this.current;
    return Object.freeze([...new Set(nodes)].filter((node) => !removed.has(node)));
  }
}

function membersOf({ settled, planned, removed }: MembershipView): readonly RingMember[] {
  const members = new Map(settled.members.map((member) => [member.address, member]));
  for (const member of planned?.members ?? []) members.set(member.address, member);
  const present = [...members.values()].filter(({ address }) => !removed.has(address));
  return Object.freeze(present.sort((a, b) => a.address - b.address));
}

function firstFactorIn(lists: PreferenceLists, partition: PartitionId, node: ActorAddress): number {
  const index = lists.of(partition, PRIMARY_COUNT_MAX).indexOf(node);
  return index < 0 ? PRIMARY_COUNT_MAX + 1 : index + 1;
}
