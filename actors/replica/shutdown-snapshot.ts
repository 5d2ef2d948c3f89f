/**
 * The shutdown snapshot, which lets a node start without scanning its store. It holds the state
 * that the node derives from its records: the Merkle trees with their counts and corrupt keys, and
 * what the tombstone search knows about each partition.
 *
 * The snapshot is stored in the node's metadata. A chunk describes {@link CHUNK_PARTITION_COUNT}
 * partitions, and is rewritten only if it has changed. The header consists of a stamp, which
 * identifies the state of the store, and the digest of each chunk. A chunk of empty partitions is
 * recognized by its digest, so a node neither writes nor reads it. The unfinished scans follow
 * the digests (`saved-scans.ts`).
 *
 * Invariants:
 * 1. A snapshot is used only if the commit that wrote its header is the store's last one, and the
 *    store still has the same incarnation. Writes therefore never have to invalidate it.
 * 2. A chunk is used only if it matches its digest. The partitions of any other chunk are scanned.
 */
import { allPartitions, type PartitionId, type RecordKey } from '../../lib/core/base/address.ts';
import { ByteReader, ByteWriter, equalBytes, NO_BYTES } from '../../lib/core/base/bytes.ts';
import type { InternalLimits } from '../../lib/core/config/limits.ts';
import { digestBytes } from '../../lib/core/store/digest.ts';
import {
  CORRUPT,
  type PartitionStore,
  type RecordSpace,
} from '../../lib/core/store/partition-store.ts';
import { PartitionTrees } from './partition-trees.ts';
import type { RangeTrees } from './range-trees.ts';
import { decodeScans, encodeScans } from './saved-scans.ts';
import type { TombstoneSearch } from './tombstone-search.ts';

interface ShutdownSnapshotOptions {
  readonly store: PartitionStore;
  readonly trees: Pick<
    RangeTrees,
    'treesOf' | 'restore' | 'trackedPartitions' | 'areUntrackedEmpty' | 'saveScan' | 'resumeScan'
  >;
  readonly search: Pick<
    TombstoneSearch,
    'firstExpiryOf' | 'restore' | 'led' | 'saveScan' | 'resumeScan'
  >;
  readonly partitionCount: number;
  readonly limits: Pick<InternalLimits, 'spentCountMax'>;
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

/** The parts of a store from which a snapshot is read. */
export interface SnapshotSource extends Pick<PartitionStore, 'incarnation' | 'commitNumber'> {
  readonly notes: Pick<RecordSpace, 'get'>;
}

interface Chunk {
  readonly key: RecordKey;
  readonly partitions: readonly PartitionId[];
  /** The digest that the chunk has if its partitions have no records and no saved expiry time. */
  readonly emptyDigest: Uint8Array;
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
  /** The digests of the chunks that were restored. */
  private readonly restored = new Map<RecordKey, Uint8Array>();
  private restoredScans: Uint8Array = NO_BYTES;

  constructor(options: ShutdownSnapshotOptions) {
    this.options = options;
  }

  /** True if the node started from at least a part of a snapshot. */
  get isRestored(): boolean {
    return this.restored.size > 0;
  }

  /** Restores the snapshot if it is current. Call this before the node's first turn. */
  restore(): void {
    const { store, trees, search, partitionCount } = this.options;
    const header = store.notes.get(NODE, HEADER);
    if (!this.isCurrent(header)) {
      // A new store needs no scan, so even a very short first run can save its trees.
      trees.areUntrackedEmpty = store.commitNumber === 0 && store.nextPartition(null) === null;
      return;
    }
    const reader = new ByteReader(header, encodeStamp(this.stampAt(store.commitNumber)).length);
    let isComplete = true;
    for (const chunk of chunksOf(partitionCount)) {
      if (!this.restoreChunk(chunk, reader.blob())) isComplete = false;
    }
    trees.areUntrackedEmpty = isComplete;
    this.restoredScans = header.slice(header.length - reader.remaining);
    const scans = decodeScans(reader, (partition, key) => store.get(partition, key) === CORRUPT);
    if (scans.trees !== null && !isComplete) trees.resumeScan(scans.trees);
    if (scans.search !== null) search.resumeScan(scans.search);
  }

  /** @returns `false` if any of the chunk's partitions needs a scan */
  private restoreChunk({ key, partitions, emptyDigest }: Chunk, digest: Uint8Array): boolean {
    if (equalBytes(digest, emptyDigest)) return true;
    const entries = openChunk(this.options.store, key, digest);
    if (entries === null) return false;
    this.restored.set(key, digest.slice());
    return partitions.filter((partition) => !this.readPartition(entries, partition)).length === 0;
  }

  /** Adds the snapshot to the store's last commit. It writes nothing if the stored one is current. */
  save(): void {
    const { store, trees, search } = this.options;
    const used = new Set([...trees.trackedPartitions(), ...search.led].map(chunkIndexOf));
    const scans = encodeScans({ trees: trees.saveScan(), search: search.saveScan() });
    const entries = snapshotEntries(
      this.stampAt(store.commitNumber + 1),
      (partition) => ({
        trees: trees.treesOf(partition),
        expiryMs: search.firstExpiryOf(partition),
      }),
      (index) => trees.areUntrackedEmpty && !used.has(index),
      scans,
    );
    for (const { key, record } of entries) {
      const isStored =
        this.isStored(key, record) && (key !== HEADER || equalBytes(scans, this.restoredScans));
      if (!isStored && !store.notes.put(NODE, key, record)) return;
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

  /** @returns `false` if the partition needs a scan */
  private readPartition(reader: ByteReader, partition: PartitionId): boolean {
    const { store, trees, search } = this.options;
    const isCorrupt = (key: RecordKey): boolean => store.get(partition, key) === CORRUPT;
    const { trees: saved, expiryMs } = readState(reader, isCorrupt);
    if (expiryMs !== null) search.restore(partition, expiryMs);
    if (saved === null) return false;
    if (saved.count + saved.corruptCount > 0) trees.restore(partition, saved);
    return true;
  }
}

/** Returns the saved trees of a store, or none if its snapshot is not current. Empty ones may be omitted. */
export function readSavedTrees(store: SnapshotSource): Map<PartitionId, PartitionTrees> {
  const saved = new Map<PartitionId, PartitionTrees>();
  const header = store.notes.get(NODE, HEADER);
  if (!(header instanceof Uint8Array) || header[0] !== FORMAT) return saved;
  const reader = new ByteReader(header, 1);
  if (reader.varint() !== store.incarnation || reader.varint() !== store.commitNumber) return saved;
  const partitionCount = reader.varint();
  // The rest of the stamp does not affect the trees.
  reader.skipVarints(1);
  for (const { key, partitions } of chunksOf(partitionCount)) {
    const entries = openChunk(store, key, reader.blob());
    if (entries === null) continue;
    for (const partition of partitions) {
      const { trees } = readState(entries, () => true);
      if (trees !== null) saved.set(partition, trees);
    }
  }
  return saved;
}

/** Returns `null` if a chunk is missing or does not match its digest. */
function openChunk(
  { notes }: SnapshotSource,
  key: RecordKey,
  digest: Uint8Array,
): ByteReader | null {
  const chunk = notes.get(NODE, key);
  const isIntact = chunk instanceof Uint8Array && equalBytes(digestBytes(key, chunk), digest);
  return isIntact ? new ByteReader(chunk) : null;
}

/** Decodes the output of {@link writePartition}. */
function readState(
  reader: ByteReader,
  isCorrupt: (key: RecordKey) => boolean,
): { trees: PartitionTrees | null; expiryMs: number | null } {
  const flags = reader.uint8();
  const expiryMs = (flags & HAS_EXPIRY) === 0 ? null : reader.float64();
  const trees = (flags & HAS_TREES) === 0 ? null : PartitionTrees.read(reader, isCorrupt);
  return { trees, expiryMs };
}

/** Encodes a snapshot as metadata entries of partition 0. The header comes last. */
export function* snapshotEntries(
  stamp: Stamp,
  stateOf: (partition: PartitionId) => PartitionState,
  isChunkEmpty: (index: number) => boolean = () => false,
  scans: Uint8Array = NO_BYTES,
): Generator<{ readonly key: RecordKey; readonly record: Uint8Array }> {
  const header = new ByteWriter();
  header.raw(encodeStamp(stamp));
  for (const [index, { key, partitions, emptyDigest }] of chunksOf(
    stamp.partitionCount,
  ).entries()) {
    const record = isChunkEmpty(index) ? null : encodeChunk(partitions.map(stateOf));
    const digest = record === null ? emptyDigest : digestBytes(key, record);
    header.blob(digest);
    if (record !== null && !equalBytes(digest, emptyDigest)) yield { key, record };
  }
  header.raw(scans);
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

/** The chunks for each number of partitions, which all nodes of the thread share. */
const chunkLists = new Map<number, readonly Chunk[]>();

function chunksOf(partitionCount: number): readonly Chunk[] {
  const known = chunkLists.get(partitionCount);
  if (known !== undefined) return known;
  const empty = { trees: new PartitionTrees(), expiryMs: null };
  const groups = Map.groupBy(allPartitions(partitionCount), chunkIndexOf);
  const chunks = Array.from(groups.values(), (partitions) => {
    const key = `${HEADER} ${partitions[0]}` as RecordKey;
    return {
      key,
      partitions,
      emptyDigest: digestBytes(key, encodeChunk(partitions.map(() => empty))),
    };
  });
  chunkLists.set(partitionCount, chunks);
  return chunks;
}

function chunkIndexOf(partition: PartitionId): number {
  return Math.floor(partition / CHUNK_PARTITION_COUNT);
}

function encodeChunk(states: readonly PartitionState[]): Uint8Array {
  const writer = new ByteWriter();
  for (const state of states) writePartition(writer, state);
  return writer.peek();
}

function writePartition(writer: ByteWriter, { trees, expiryMs }: PartitionState): void {
  writer.uint8((trees === null ? 0 : HAS_TREES) | (expiryMs === null ? 0 : HAS_EXPIRY));
  if (expiryMs !== null) writer.float64(expiryMs);
  trees?.write(writer);
}
