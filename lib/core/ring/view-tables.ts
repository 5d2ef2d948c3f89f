/**
 * The tables that are derived from a membership view. They grow with the cluster, so all nodes of a
 * thread that have the same view share them.
 */
import type { ActorAddress } from '../base/address.ts';
import { RingDisks } from './disks.ts';
import type { MembershipView } from './membership.ts';
import type { RingMember } from './ring.ts';

type List = readonly ActorAddress[];

export interface MergedLists {
  readonly owners: List;
  readonly readers: List;
}

export interface MergedFallbacks {
  readonly fallbacks: List;
  readonly readFallbacks: List;
}

export class ViewTables {
  readonly members: readonly RingMember[];
  readonly addresses: List;
  readonly disks: RingDisks | null;
  /** The cached replica nodes of both rings of a change, by partition and N. */
  readonly merged: Map<number, MergedLists> = new Map();
  /**
   * The cached fallback lists. They are computed separately because each contains nearly all
   * members, and few are needed.
   */
  readonly mergedFallbacks: Map<number, MergedFallbacks> = new Map();

  constructor(view: MembershipView) {
    this.members = membersOf(view);
    this.addresses = this.members.map(({ address }) => address);
    this.disks = RingDisks.of(this.members);
  }
}

function membersOf({ settled, planned, removed }: MembershipView): readonly RingMember[] {
  const members = new Map(settled.members.map((member) => [member.address, member]));
  for (const member of planned?.members ?? []) members.set(member.address, member);
  const present = [...members.values()].filter(({ address }) => !removed.has(address));
  return Object.freeze(present.sort((a, b) => a.address - b.address));
}
