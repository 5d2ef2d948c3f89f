/**
 * The shutdown snapshot, which lets a node start without scanning its store. It holds the state
 * that the node derives from its records: the Merkle trees with their counts and corrupt keys, and
 * what the tombstone search knows about each partition.
 *
 * The snapshot is stored in the node's metadata. A chunk describes {@link CHUNK_PARTITION_COUNT}
 * partitions, and is rewritten only if it has changed. The header consists of a stamp, which
 * identifies the state of the store, and the digest of each chunk.
 *
 * Invariants:
 * 1. A snapshot is used only if the commit that wrote its header is the store's last one, and the
 *    store still has the same incarnation. Writes therefore never have to invalidate it.
 * 2. A chunk is used only if it matches its digest. The partitions of any other chunk are scanned.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { ByteReader, ByteWriter, equalBytes } from '../../lib/core/base/bytes.ts';
import type { Limits } from '../../lib/core/config/limits.ts';
import { digestBytes } from '../../lib/core/store/digest.ts';
import { CORRUPT, type PartitionStore } from '../../lib/core/store/partition-store.ts';
import { PartitionTrees } from './partition-trees.ts';
import type { RangeTrees } from './range-trees.ts';
import type { TombstoneSearch } from './tombstone-search.ts';

interface ShutdownSnapshotOptions {
  readonly store: PartitionStore;
  readonly trees: Pick<RangeTrees, 'treesOf' | 'restore'>;
  readonly search: Pick<TombstoneSearch, 'firstExpiryOf' | 'restore'>;
  readonly partitionCount: number;
  readonly limits: Pick<Limits, 'spentCountMax'>;
}

/** Raise this number when the encoding or the trees' hashes change. Other formats are ignored. */
const FORMAT = 1;
const HEADER = 'snapshot' as RecordKey;
const NODE = 0 as PartitionId;
const CHUNK_PARTITION_COUNT = 64;
/** The flags in the first byte of a partition's entry, which say what follows. */
const HAS_TREES = 1;
const HAS_EXPIRY = 2;

export class ShutdownSnapshot {
  private readonly options: ShutdownSnapshotOptions;
  /** The digests of the stored chunks that were restored. */
  private readonly restored = new Map<RecordKey, Uint8Array>();

  constructor(options: ShutdownSnapshotOptions) {
    this.options = options;
  }

  /** True if the node started from at least a part of a snapshot. */
  get isRestored(): boolean {
    return this.restored.size > 0;
  }

  /** Restores the snapshot if it is current. Call this before the node's first turn. */
  restore(): void {
    const { store } = this.options;
    const header = store.notes.get(NODE, HEADER);
    if (!this.isCurrent(header)) {
      if (store.commitNumber === 0 && store.nextPartition(null) === null) this.startEmpty();
      return;
    }
    const reader = new ByteReader(header, this.stampAt(store.commitNumber).length);
    for (const [key, partitions] of this.chunks()) {
      const digest = reader.blob();
      const chunk = store.notes.get(NODE, key);
      if (!(chunk instanceof Uint8Array) || !equalBytes(digestBytes(key, chunk), digest)) continue;
      const entries = new ByteReader(chunk);
      for (const partition of partitions) this.readPartition(entries, partition);
      this.restored.set(key, digest.slice());
    }
  }

  /** Gives a new store its empty trees, so that even a very short first run can save them. */
  private startEmpty(): void {
    const { trees, partitionCount } = this.options;
    for (let index = 0; index < partitionCount; index++) {
      trees.restore(index as PartitionId, new PartitionTrees());
    }
  }

  /** Adds the snapshot to the store's last commit. It writes nothing if the stored one is current. */
  save(): void {
    const { store } = this.options;
    const header = new ByteWriter();
    header.raw(this.stampAt(store.commitNumber + 1));
    const chunk = new ByteWriter();
    for (const [key, partitions] of this.chunks()) {
      chunk.reset();
      for (const partition of partitions) this.writePartition(chunk, partition);
      const digest = digestBytes(key, chunk.peek());
      header.blob(digest);
      const stored = this.restored.get(key);
      if (stored !== undefined && equalBytes(stored, digest)) continue;
      if (!store.notes.put(NODE, key, chunk.peek())) return;
    }
    if (!store.hasUncommitted && this.isCurrent(store.notes.get(NODE, HEADER))) return;
    store.notes.put(NODE, HEADER, header.peek());
  }

  private isCurrent(header: unknown): header is Uint8Array {
    const stamp = this.stampAt(this.options.store.commitNumber);
    return header instanceof Uint8Array && equalBytes(header.subarray(0, stamp.length), stamp);
  }

  private stampAt(commitNumber: number): Uint8Array {
    const { store, partitionCount, limits } = this.options;
    const writer = new ByteWriter(64);
    writer.uint8(FORMAT);
    writer.varint(store.incarnation);
    writer.varint(commitNumber);
    writer.varint(partitionCount);
    // This limit determines which records the tombstone search looks for.
    writer.varint(limits.spentCountMax);
    return writer.take();
  }

  /** Lists the metadata key and the partitions of each chunk. */
  private *chunks(): Generator<[RecordKey, PartitionId[]]> {
    const { partitionCount } = this.options;
    for (let first = 0; first < partitionCount; first += CHUNK_PARTITION_COUNT) {
      const length = Math.min(CHUNK_PARTITION_COUNT, partitionCount - first);
      const partitions = Array.from({ length }, (_, index) => (first + index) as PartitionId);
      yield [`${HEADER} ${first}` as RecordKey, partitions];
    }
  }

  private writePartition(writer: ByteWriter, partition: PartitionId): void {
    const trees = this.options.trees.treesOf(partition);
    const expiryMs = this.options.search.firstExpiryOf(partition);
    writer.uint8((trees === null ? 0 : HAS_TREES) | (expiryMs === null ? 0 : HAS_EXPIRY));
    if (expiryMs !== null) writer.float64(expiryMs);
    trees?.write(writer);
  }

  private readPartition(reader: ByteReader, partition: PartitionId): void {
    const { store, trees, search } = this.options;
    const flags = reader.uint8();
    if ((flags & HAS_EXPIRY) !== 0) search.restore(partition, reader.float64());
    if ((flags & HAS_TREES) === 0) return;
    const saved = PartitionTrees.read(reader, (key) => store.get(partition, key) === CORRUPT);
    if (saved !== null) trees.restore(partition, saved);
  }
}
