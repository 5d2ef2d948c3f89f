/**
 * The disks of a ring. A disk is a rack whose name starts with {@link DISK_PREFIX}. Its nodes store
 * their files on the same device, so they lose them together. Other racks only affect replica
 * placement.
 */
import type { ActorAddress } from '../base/address.ts';
import type { RingMember } from './ring.ts';

export const DISK_PREFIX = 'disk:';

/** Returns the full name of a member's rack if that rack is a disk, and `null` otherwise. */
export function diskOf({ rack }: { readonly rack: string | null }): string | null {
  return rack?.startsWith(DISK_PREFIX) === true ? rack : null;
}

/**
 * Records which members of a ring share a disk. All members without a disk are treated as sharing
 * one.
 */
export class RingDisks {
  readonly count: number;
  /** The disk name of each member, indexed by address. */
  private readonly names: (string | null)[] = [];

  private constructor(members: readonly RingMember[], count: number) {
    this.count = count;
    for (const member of members) this.names[member.address] = diskOf(member);
  }

  /** Returns the disks of these members, or `null` if they are on fewer than two disks. */
  static of(members: readonly RingMember[]): RingDisks | null {
    const disks = new Set(members.flatMap((member) => diskOf(member) ?? []));
    return disks.size < 2 ? null : new RingDisks(members, disks.size);
  }

  /** True if two members are on different disks. */
  areApart(node: ActorAddress, other: ActorAddress): boolean {
    const disk = this.names[node];
    const otherDisk = this.names[other];
    return disk !== undefined && otherDisk !== undefined && disk !== otherDisk;
  }
}
