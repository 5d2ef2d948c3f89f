/**
 * The disks of a ring. A disk is a rack whose name begins with {@link DISK_PREFIX}: its nodes keep
 * their files in one place, and lose them together. Other racks only keep copies apart.
 */
import type { ActorAddress } from '../base/address.ts';
import type { RingMember } from './ring.ts';

export const DISK_PREFIX = 'disk:';

/** The whole name of the member's rack if that is a disk. */
export function diskOf({ rack }: { readonly rack: string | null }): string | null {
  return rack?.startsWith(DISK_PREFIX) === true ? rack : null;
}

/** Tells which members of a ring share a disk. Members without a disk count as sharing one. */
export class RingDisks {
  readonly count: number;
  /** Indexed by address. */
  private readonly names: (string | null)[] = [];

  private constructor(members: readonly RingMember[], count: number) {
    this.count = count;
    for (const member of members) this.names[member.address] = diskOf(member);
  }

  /** `null` unless the members are on two disks or more. */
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
