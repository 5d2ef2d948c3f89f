/**
 * The GC epochs of the partitions that a node does not replicate. Any node may hold hints, so it needs
 * the epochs of all partitions (see `actors/maintenance/collector.ts`). A metadata row for each would
 * dominate the memory and the start of a node in a large cluster, so consecutive partitions share a
 * row. It is stored under the first of them, and consists of one varint for each.
 */
import type { PartitionId } from '../../lib/core/base/address.ts';
import { ByteReader, ByteWriter } from '../../lib/core/base/bytes.ts';
import type { CollectionEpoch } from '../../lib/core/protocol/messages.ts';
import { EPOCHS } from '../../lib/core/store/epoch-keys.ts';
import { CORRUPT, type RecordSpace } from '../../lib/core/store/partition-store.ts';

const ROW_PARTITION_COUNT = 128;

export class ForeignEpochs {
  private readonly metadata: RecordSpace;
  private readonly rows = new Map<PartitionId, readonly CollectionEpoch[]>();
  /** The rows that were corrupt at the start, and have not been replaced yet. */
  private readonly corrupt = new Set<PartitionId>();

  constructor(metadata: RecordSpace) {
    this.metadata = metadata;
  }

  /** Reads the row that is stored under a partition, if there is one. */
  load(partition: PartitionId): void {
    const row = rowOf(partition) === partition ? this.metadata.get(partition, EPOCHS) : null;
    if (row === CORRUPT) this.corrupt.add(partition);
    if (!(row instanceof Uint8Array)) return;
    const reader = new ByteReader(row);
    this.rows.set(
      partition,
      Array.from({ length: ROW_PARTITION_COUNT }, () => reader.varint()),
    );
  }

  /** The ID that follows the last partition of the last row, or 0 if there is no row. */
  get end(): number {
    return this.rows.size === 0 ? 0 : Math.max(...this.rows.keys()) + ROW_PARTITION_COUNT;
  }

  get hasCorruptRow(): boolean {
    return this.corrupt.size > 0;
  }

  isCorrupt(partition: PartitionId): boolean {
    return this.corrupt.has(rowOf(partition));
  }

  get(partition: PartitionId): CollectionEpoch {
    if (this.rows.size === 0) return 0;
    return this.rows.get(rowOf(partition))?.[partition % ROW_PARTITION_COUNT] ?? 0;
  }

  /** @returns `false` if the disk is full */
  set(partition: PartitionId, epoch: CollectionEpoch): boolean {
    const first = rowOf(partition);
    const before = this.rows.get(first) ?? new Array<CollectionEpoch>(ROW_PARTITION_COUNT).fill(0);
    const epochs = before.with(partition - first, epoch);
    const writer = new ByteWriter(2 * ROW_PARTITION_COUNT);
    for (const each of epochs) writer.varint(each);
    if (!this.metadata.put(first, EPOCHS, writer.take())) return false;
    this.rows.set(first, epochs);
    this.corrupt.delete(first);
    return true;
  }
}

function rowOf(partition: PartitionId): PartitionId {
  return (partition - (partition % ROW_PARTITION_COUNT)) as PartitionId;
}
