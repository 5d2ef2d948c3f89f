/**
 * The sequencer's cache of the latest write to each item. Only the sequencer writes items, so the
 * next change of a cached item needs no read. Reads use the cache too, but only while the nodes
 * would be able to respond (see `Client.recall`).
 *
 * The cache has two generations, and evicts the older one when the younger one is full.
 *
 * Invariant: the cache is cleared after any node outage. The node may have lost data, so the nodes
 * must be read again.
 */
import type { RecordKey } from '../../core/base/address.ts';
import { copyBytes, withOwnBuffer } from '../../core/base/bytes.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import type { FoundItem, ItemWrite } from './item.ts';

/** The maximum number of writes in each of the two generations. */
const COUNT_MAX = 131_072;
const BYTES_MAX = 16 * 1024 * 1024;
const BYTES_MIN = 4096;
/**
 * Beyond this size, a generation's buffer grows to {@link BYTES_MAX} in one step. Each further
 * doubling would stall the application's thread for a copy and a major garbage collection.
 */
const DOUBLED_BYTES_MAX = 256 * 1024;

/**
 * The maximum size of a value that is copied into the cache's buffer. Longer values are kept by
 * reference, because they already have their own buffer (see `allocateBytes`).
 */
const COPIED_BYTES_MAX = 4096;

/**
 * The cached latest write of an item. When the item starts to change, this entry is marked with
 * `isTaken` and counts as removed. The item's next write then reuses the entry's space.
 */
interface CachedWrite {
  isTaken: boolean;
  /**
   * The value if it is longer than {@link COPIED_BYTES_MAX}, or `null` if it was copied into the
   * cache's buffer.
   */
  long: Uint8Array | null;
  /**
   * The offset of a short value in the generation's buffer, where `capacity` bytes are reserved for
   * it.
   */
  readonly start: number;
  readonly capacity: number;
  /** The length of the value in bytes, or -1 if the item was deleted. */
  length: number;
  sequenceNumber: number;
  expiresMs: number;
}

/**
 * One generation of the cache, which copies short values into a single buffer. Retaining the
 * original arrays instead makes a `set` 0.5 µs slower, because thousands of small arrays burden the
 * garbage collector. Each array would also keep its shared slab alive: 100,000 values of 100 bytes
 * took 200 MiB instead of 16.
 */
class Generation {
  private readonly writes = new Map<RecordKey, CachedWrite>();
  private bytes = new Uint8Array(BYTES_MIN);
  private end = 0;
  private longBytes = 0;

  /** Caches a write. Returns false if the generation is full. */
  add(key: RecordKey, { value, sequenceNumber, expiresMs }: ItemWrite): boolean {
    const length = value === null ? -1 : value.length;
    if (this.writes.size >= COUNT_MAX) return false;
    if (this.end + this.longBytes + length > BYTES_MAX) return false;
    const long = value !== null && length > COPIED_BYTES_MAX ? withOwnBuffer(value) : null;
    const capacity = long === null ? Math.max(0, length) : 0;
    let cached = this.writes.get(key);
    this.longBytes += (long?.length ?? 0) - (cached?.long?.length ?? 0);
    if (cached === undefined || cached.capacity < capacity) {
      cached = {
        isTaken: false,
        long,
        start: this.end,
        capacity,
        length,
        sequenceNumber,
        expiresMs,
      };
      this.writes.set(key, cached);
      this.end += capacity;
      if (this.end > this.bytes.length) this.grow();
    } else {
      cached.isTaken = false;
      cached.long = long;
      cached.length = length;
      cached.sequenceNumber = sequenceNumber;
      cached.expiresMs = expiresMs;
    }
    if (value !== null && long === null) this.bytes.set(value, cached.start);
    return true;
  }

  private grow(): void {
    const before = this.bytes;
    this.bytes = new Uint8Array(this.end > DOUBLED_BYTES_MAX ? BYTES_MAX : 2 * this.end);
    this.bytes.set(before);
  }

  /**
   * Returns an item's cached write and marks it as removed. The result is valid until the item's
   * next write is added, which reuses its space.
   */
  take(key: RecordKey): CachedWrite | null {
    const cached = this.writes.get(key);
    if (cached === undefined || cached.isTaken) return null;
    cached.isTaken = true;
    return cached;
  }

  /**
   * Returns a copy of a cached write, or `null` if there is none.
   *
   * @param isTaken Whether to remove the write from the cache.
   */
  copy(key: RecordKey, isTaken: boolean): FoundItem | null {
    const cached = this.take(key);
    if (cached === null) return null;
    cached.isTaken = isTaken;
    const { long, start, length, sequenceNumber, expiresMs } = cached;
    const held = length < 0 ? null : (long ?? this.bytes.subarray(start, start + length));
    // Bytes that stay in the cache are copied, because its buffer is reused.
    const value = held === null || (isTaken && held === long) ? held : copyBytes(held);
    return { value, sequenceNumber, expiresMs, isOnMajority: true };
  }

  clear(): void {
    this.writes.clear();
    this.end = 0;
    this.longBytes = 0;
  }
}

export class LatestWrites {
  private readonly nodes: { readonly outageCount: number; readonly collectedExpiryMs?: number };
  private readonly isEnabled: boolean;
  private outageCount = 0;
  /**
   * The generation that receives new writes. When it is full, the old generation is cleared and the
   * two swap.
   */
  private young = new Generation();
  private old = new Generation();

  constructor(nodes: LatestWrites['nodes'], isEnabled = true) {
    this.isEnabled = isEnabled;
    this.nodes = nodes;
  }

  /**
   * Caches the latest write of an item, which a majority of the replicas must have. The caller must
   * not modify the value's bytes afterwards.
   */
  put(key: RecordKey, write: ItemWrite): void {
    if (!this.isEnabled) return;
    if (this.nodes.outageCount !== this.outageCount) this.invalidate();
    if (this.young.add(key, write)) return;
    [this.young, this.old] = [this.old, this.young];
    this.young.clear();
    this.young.add(key, write);
  }

  /** Removes and returns the latest write of an item, or `null` if it is not cached. */
  take(key: RecordKey): FoundItem | null {
    if (this.nodes.outageCount !== this.outageCount) this.invalidate();
    return this.unlessCollected(this.young.copy(key, true) ?? this.old.copy(key, true));
  }

  /**
   * Returns an item's latest write without removing it from the cache. Returns `null` if it is not
   * cached, which includes a write that {@link take} has removed.
   */
  peek(key: RecordKey): FoundItem | null {
    if (this.nodes.outageCount !== this.outageCount) this.invalidate();
    return this.unlessCollected(this.young.copy(key, false) ?? this.old.copy(key, false));
  }

  /** Removes an item's latest write from the cache. */
  forget(key: RecordKey): void {
    if (this.young.take(key) === null) this.old.take(key);
  }

  /**
   * Returns `null` for a value that the nodes may have garbage-collected. If their clocks were ahead,
   * it can still look live here, although no listing returns it.
   */
  private unlessCollected(found: FoundItem | null): FoundItem | null {
    if (found === null || found.value === null || found.expiresMs === NO_EXPIRY) return found;
    return found.expiresMs > (this.nodes.collectedExpiryMs ?? 0) ? found : null;
  }

  private invalidate(): void {
    this.outageCount = this.nodes.outageCount;
    this.young.clear();
    this.old.clear();
  }
}
