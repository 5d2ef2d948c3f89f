/**
 * The progress of all members through a ring change. Members are nearly always in one of two adjacent
 * stages, so the table has one bit set of members for each distinct progress. Merging, comparing and
 * sending it therefore take a few operations, even with a thousand members.
 *
 * Invariant: each member is in at most one group, no group is empty, and no two have the same progress.
 */
import type { ActorAddress } from '../base/address.ts';
import { hashString } from '../base/hash.ts';

export const Stage = { writing: 0, ready: 1, reading: 2 } as const;
export type Stage = (typeof Stage)[keyof typeof Stage];

/** A member's progress through the stages of a ring change. */
export interface Progress {
  /** The epoch of the ring that is in effect at the member, without pending changes. */
  readonly epoch: number;
  /**
   * The number of pending changes that the member is applying (its plan). `changeSum` is the sum of
   * their hashes modulo 2^52.
   */
  readonly changeCount: number;
  readonly changeSum: number;
  readonly stage: Stage;
}

/** A set of members, with one bit for each address. */
export type MemberSet = bigint;

export interface ProgressGroup {
  readonly progress: Progress;
  readonly members: MemberSet;
}

export class ProgressTable {
  groups: readonly ProgressGroup[];

  constructor(groups: readonly ProgressGroup[]) {
    this.groups = groups;
  }

  get(member: ActorAddress): Progress | undefined {
    const bit = 1n << BigInt(member);
    return this.groups.find(({ members }) => (members & bit) !== 0n)?.progress;
  }

  /** Returns the members whose progress satisfies a condition. */
  where(matches: (progress: Progress) => boolean): MemberSet {
    let found = 0n;
    for (const { progress, members } of this.groups) if (matches(progress)) found |= members;
    return found;
  }

  /** Records the progress of those members that are behind it. Returns `true` if there were any. */
  raise(members: MemberSet, progress: Progress): boolean {
    const behind = members & ~this.where((known) => compareProgress(known, progress) >= 0);
    if (behind === 0n) return false;
    const group = behind | this.where((known) => isSameProgress(known, progress));
    this.retain(~group);
    this.groups = [...this.groups, { progress, members: group }];
    return true;
  }

  /** Forgets all other members. */
  retain(kept: MemberSet): void {
    this.groups = this.groups
      .map(({ progress, members }) => ({ progress, members: members & kept }))
      .filter(({ members }) => members !== 0n);
  }

  toMap(): Map<ActorAddress, Progress> {
    const map = new Map<ActorAddress, Progress>();
    for (const { progress, members } of this.groups) {
      for (const member of addressesIn(members)) map.set(member, progress);
    }
    return map;
  }
}

/** Groups the members that have the same progress. */
export function groupsOf(byMember: ReadonlyMap<ActorAddress, Progress>): ProgressGroup[] {
  const groups: { progress: Progress; members: ActorAddress[] }[] = [];
  byMember.forEach((progress, member) => {
    const group = groups.find((known) => isSameProgress(known.progress, progress));
    if (group === undefined) groups.push({ progress, members: [member] });
    else group.members.push(member);
  });
  return groups.map(({ progress, members }) => ({ progress, members: memberSetOf(members) }));
}

/** Returns a hash of about 52 bits. */
export function hashOfGroup({ progress, members }: ProgressGroup): number {
  const { epoch, changeCount, changeSum, stage } = progress;
  const text = `${members.toString(32)} ${epoch} ${changeCount} ${changeSum} ${stage}`;
  return hashString(text, 0) * 2 ** 20 + (hashString(text, 1) >>> 12);
}

export function memberSetOf(addresses: Iterable<ActorAddress>): MemberSet {
  // Each operation on a bigint copies it, so the bits are first collected in words.
  const words: number[] = [];
  for (const address of addresses)
    words[address >>> 5] = (words[address >>> 5] ?? 0) | (1 << (address & 31));
  return words.reduce(
    (members, word, index) => members | (BigInt(word >>> 0) << BigInt(32 * index)),
    0n,
  );
}

/** Returns the addresses of a set in ascending order. */
export function addressesIn(members: MemberSet): ActorAddress[] {
  const bits = members.toString(2);
  const addresses: ActorAddress[] = [];
  for (let address = 0; address < bits.length; address++) {
    if (bits[bits.length - 1 - address] === '1') addresses.push(address as ActorAddress);
  }
  return addresses;
}

/** Compares two members' progress. The result is positive if `a` is further ahead. */
function compareProgress(a: Progress, b: Progress): number {
  return a.epoch - b.epoch || a.changeCount - b.changeCount || a.stage - b.stage;
}

function isSameProgress(a: Progress, b: Progress): boolean {
  return compareProgress(a, b) === 0 && a.changeSum === b.changeSum;
}
