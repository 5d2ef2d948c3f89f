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

/** The saved Merkle trees and first expiry time of a partition. A `null` member requires a scan. */
export interface PartitionState {
  readonly trees: Pick<PartitionTrees, 'write'> | null;
  /** See {@link TombstoneSearch.firstExpiryOf}. */
  readonly expiryMs: number | null;
}

/** The state of a store and the settings for which a snapshot is valid. */
interface Stamp {
  readonly incarnation: number;
  readonly commitNumber: number;
  readonly partitionCount: number;
  /** This limit determines which records the tombstone search looks for. */
  readonly spentCountMax: number;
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
    const reader = new ByteReader(header, encodeStamp(this.stampAt(store.commitNumber)).length);
    for (const [key, partitions] of chunksOf(this.options.partitionCount)) {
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
    const { store, trees, search } = this.options;
    const entries = snapshotEntries(this.stampAt(store.commitNumber + 1), (partition) => ({
      trees: trees.treesOf(partition),
      expiryMs: search.firstExpiryOf(partition),
    }));
    for (const { key, record } of entries) {
      if (!this.isStored(key, record) && !store.notes.put(NODE, key, record)) return;
    }
  }

  private isStored(key: RecordKey, record: Uint8Array): boolean {
    const { store } = this.options;
    if (key === HEADER) return !store.hasUncommitted && this.isCurrent(store.notes.get(NODE, key));
    const stored = this.restored.get(key);
    return stored !== undefined && equalBytes(stored, digestBytes(key, record));
  }

  private isCurrent(header: unknown): header is Uint8Array {
    const stamp = encodeStamp(this.stampAt(this.options.store.commitNumber));
    return header instanceof Uint8Array && equalBytes(header.subarray(0, stamp.length), stamp);
  }

  private stampAt(commitNumber: number): Stamp {
    const { store, partitionCount, limits } = this.options;
    const { spentCountMax } = limits;
    return { incarnation: store.incarnation, commitNumber, partitionCount, spentCountMax };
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

/** Encodes a snapshot as metadata entries of partition 0. The header comes last. */
export function* snapshotEntries(
  stamp: Stamp,
  stateOf: (partition: PartitionId) => PartitionState,
): Generator<{ readonly key: RecordKey; readonly record: Uint8Array }> {
  const header = new ByteWriter();
  header.raw(encodeStamp(stamp));
  for (const [key, partitions] of chunksOf(stamp.partitionCount)) {
    const chunk = new ByteWriter();
    for (const partition of partitions) writePartition(chunk, stateOf(partition));
    header.blob(digestBytes(key, chunk.peek()));
    yield { key, record: chunk.peek() };
  }
  yield { key: HEADER, record: header.peek() };
}

function encodeStamp({
  incarnation,
  commitNumber,
  partitionCount,
  spentCountMax,
}: Stamp): Uint8Array {
  const writer = new ByteWriter(64);
  writer.uint8(FORMAT);
  writer.varint(incarnation);
  writer.varint(commitNumber);
  writer.varint(partitionCount);
  writer.varint(spentCountMax);
  return writer.take();
}

/** Lists the metadata key and the partitions of each chunk. */
function* chunksOf(partitionCount: number): Generator<[RecordKey, PartitionId[]]> {
  for (let first = 0; first < partitionCount; first += CHUNK_PARTITION_COUNT) {
    const length = Math.min(CHUNK_PARTITION_COUNT, partitionCount - first);
    const partitions = Array.from({ length }, (_, index) => (first + index) as PartitionId);
    yield [`${HEADER} ${first}` as RecordKey, partitions];
  }
}

function writePartition(writer: ByteWriter, { trees, expiryMs }: PartitionState): void {
  writer.uint8((trees === null ? 0 : HAS_TREES) | (expiryMs === null ? 0 : HAS_EXPIRY));
  if (expiryMs !== null) writer.float64(expiryMs);
  trees?.write(writer);
}
