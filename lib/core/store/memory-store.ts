/**
 * The in-memory implementation of a node's store. Clusters with `durability: 'memory'` use it, and
 * tests use it as the reference model for other stores.
 *
 * A {@link MemoryImage} holds the state that a disk would keep. To simulate a crash, discard the
 * store and open another one on the same image.
 */

import type { PartitionId, RecordKey } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import { copyBytes } from '../base/bytes.ts';
import { bufferCursors } from './buffer-layer.ts';
import type { KeyspaceId, SpaceName } from './keyspace-id.ts';
import { listKeyspace, nextLivePartition, type StoreLayers } from './keyspace-listing.ts';
import { KeyspaceStore, type PageBounds } from './keyspace-store.ts';
import { inPartition, isEmptyScan, mergeCursors } from './merged-scan.ts';
import { ObjectBuffer } from './object-buffer.ts';
import type {
  PartitionEntry,
  PartitionStore,
  StoredRecord,
  StoreEntry,
  StoreScan,
  StoreStats,
} from './partition-store.ts';
import { isRemoval, REMOVAL } from './removal-marker.ts';

/**
 * The state of an in-memory store that survives a simulated crash: all commits, and the incarnation
 * ID that appears in the dots of the node's writes.
 */
export interface MemoryImage {
  /**
   * The incarnation ID in the dots of the node's writes, or `null` until a store is first opened on
   * this state.
   */
  incarnation: number | null;
  /**
   * The number of the last commit. Other nodes remember it, so resetting it would make the store
   * look rolled back.
   */
  commitNumber: number;
  readonly committed: ObjectBuffer;
}

export function createMemoryImage(): MemoryImage {
  return { incarnation: null, commitNumber: 0, committed: new ObjectBuffer() };
}

interface MemoryStoreOptions {
  /**
   * The incarnation ID for the dots of the node's writes. It is ignored if `image` holds the state
   * of an earlier store, which keeps its own.
   */
  readonly incarnation: number;
  /** The image to open. @default an empty image */
  readonly image?: MemoryImage | undefined;
}

/** Opens an in-memory store. Only one store at a time may be open on an image. */
export function openMemoryStore(options: MemoryStoreOptions): PartitionStore {
  const image = options.image ?? createMemoryImage();
  image.incarnation ??= options.incarnation;
  return new MemoryStore(image);
}

class MemoryStore extends KeyspaceStore implements PartitionStore {
  isPatient = false;
  private readonly image: MemoryImage;
  /** The uncommitted changes. */
  private pending = new ObjectBuffer();
  onDurable: PartitionStore['onDurable'] = null;
  private isOpen = true;
  private commitCount = 0;
  private putCount = 0;
  private getCount = 0;

  constructor(image: MemoryImage) {
    super();
    this.image = image;
  }

  get incarnation(): number {
    return this.image.incarnation!;
  }

  get hasUncommitted(): boolean {
    return this.pending.count > 0;
  }

  get commitNumber(): number {
    return this.image.commitNumber;
  }

  get durableNumber(): number {
    return this.image.commitNumber;
  }

  get(keyspaceId: KeyspaceId, key: RecordKey): StoredRecord {
    assert(this.isOpen, 'the store is closed');
    this.getCount++;
    return this.find(keyspaceId, key);
  }

  private find(keyspaceId: KeyspaceId, key: RecordKey): Uint8Array | null {
    const record = this.pending.get(keyspaceId, key) ?? this.image.committed.get(keyspaceId, key);
    return record === null || isRemoval(record) ? null : record;
  }

  put(keyspaceId: KeyspaceId, key: RecordKey, record: Uint8Array): boolean {
    assert(this.isOpen, 'the store is closed');
    assert(!isRemoval(record), 'no record is empty');
    this.putCount++;
    this.pending.put(keyspaceId, key, copyBytes(record));
    return true;
  }

  remove(keyspaceId: KeyspaceId, key: RecordKey): boolean {
    assert(this.isOpen, 'the store is closed');
    if (this.find(keyspaceId, key) !== null) this.pending.put(keyspaceId, key, REMOVAL);
    return true;
  }

  commit(): boolean {
    assert(this.isOpen, 'the store is closed');
    if (!this.hasUncommitted) return false;
    this.image.committed.applyAll(this.pending);
    this.pending = new ObjectBuffer();
    this.image.commitNumber++;
    this.commitCount++;
    return false;
  }

  maintain(): boolean {
    return false;
  }

  entries(keyspaceId: KeyspaceId, ...page: PageBounds): StoreEntry[] {
    assert(this.isOpen, 'the store is closed');
    return listKeyspace(this.layers(), keyspaceId, page, 'record');
  }

  scanOutlines(scan: StoreScan): PartitionEntry[] {
    assert(this.isOpen, 'the store is closed');
    if (isEmptyScan(scan)) return [];
    const cursors = bufferCursors(this.layers().buffers, scan.partitions, scan, 'outline');
    return mergeCursors(cursors, scan, inPartition);
  }

  keyAhead(from: RecordKey, count: number): RecordKey | null {
    return this.image.committed.sorted.keyAhead(from, count);
  }

  nextPartitionIn(space: SpaceName, after: PartitionId | null): PartitionId | null {
    assert(this.isOpen, 'the store is closed');
    if (!this.hasUncommitted) return this.image.committed.nextPartition(space, after);
    return nextLivePartition(this.layers(), space, after);
  }

  private layers(): StoreLayers {
    const { committed } = this.image;
    return { buffers: this.hasUncommitted ? [this.pending, committed] : [committed] };
  }

  allowLoss(): boolean {
    return true;
  }

  requestSync(): void {}

  renewIncarnation(incarnation: number): void {
    assert(this.isOpen, 'the store is closed');
    this.image.incarnation = incarnation;
  }

  stats(): StoreStats {
    return {
      commitCount: this.commitCount,
      putCount: this.putCount,
      getCount: this.getCount,
      bufferedCount: this.image.committed.count + this.pending.count,
      bufferedBytes: this.image.committed.bytes + this.pending.bytes,
      journalBytes: 0,
      corruptCount: 0,
      isReadOnly: false,
    };
  }

  close(): void {
    this.commit();
    this.discard();
  }

  discard(): void {
    this.isOpen = false;
  }
}
