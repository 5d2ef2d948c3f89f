/**
 * Divides a budget among partitions, as a network switch divides its buffer among ports. A partition may take more while
 * it has less than what is free.
 *
 * Invariant: partitions that never release their shares leave room for the others. One takes at most about half of the
 * budget, and a partition without a share always has room.
 */
import type { PartitionId } from '../../../core/base/address.ts';

export class PartitionShares {
  private readonly sizeMax: number;
  private readonly shares = new Map<PartitionId, number>();
  private size = 0;

  constructor(sizeMax: number) {
    this.sizeMax = sizeMax;
  }

  hasRoom(partition: PartitionId): boolean {
    const share = this.shares.get(partition) ?? 0;
    return share === 0 || share < this.sizeMax - this.size;
  }

  /** A negative size releases a part of the partition's share. */
  add(partition: PartitionId, size: number): void {
    this.shares.set(partition, (this.shares.get(partition) ?? 0) + size);
    this.size += size;
  }
}
