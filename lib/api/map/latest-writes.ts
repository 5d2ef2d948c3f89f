/**
 * The last writes to items. They spare the next change of an item its read, because nobody else
 * writes items. A read is spared too, but only while the nodes would answer it: see `Client.recall`.
 *
 * Invariant: after a node was down nothing is left here. It may have lost what it had, and then the
 * nodes must say what there is.
 */
import type { RecordKey } from '../../core/base/address.ts';
import { copyBytes, withOwnBuffer } from '../../core/base/bytes.ts';
import type { FoundItem } from './item.ts';

/** Half of what is kept at the most. */
const COUNT_MAX = 131_072;
const BYTES_MAX = 16 * 1024 * 1024;
const BYTES_MIN = 4096;

/** Longer values are not copied. They have a buffer of their own: see `allocateBytes`. */
const COPIED_BYTES_MAX = 4096;

/** The last write to an item. When it is taken, its bytes stay for the next one. */
interface CachedWrite {
  isTaken: boolean;
  /** A long value. `null` for others, which are in the bytes of their half. */
  long: Uint8Array | null;
  /** Where a short value begins in the bytes of its half, and how many there are for it. */
  readonly start: number;
  readonly capacity: number;
  /** -1 if the item was deleted. */
  length: number;
  sequenceNumber: number;
  expiresMs: number;
  context: FoundItem['context'];
  isOnMajority: boolean;
}

/**
 * Short values are copied into one buffer. Keeping the bytes that were sent instead costs a `set` 0.5 µs more,
 * because thousands of small arrays burden the garbage collection. And each of them would keep alive the
 * block that it shares with others: 100,000 values of 100 bytes took 200 MiB instead of 16.
 */
class Generation {
  private readonly writes = new Map<RecordKey, CachedWrite>();
  private bytes = new Uint8Array(BYTES_MIN);
  private end = 0;
  private longBytes = 0;

  /** @returns false if there is no room for it */
  add(
    key: RecordKey,
    { value, sequenceNumber, expiresMs, context, isOnMajority }: FoundItem,
  ): boolean {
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
        context,
        isOnMajority,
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
      cached.context = context;
      cached.isOnMajority = isOnMajority;
    }
    if (value !== null && long === null) this.bytes.set(value, cached.start);
    return true;
  }

  private grow(): void {
    const before = this.bytes;
    this.bytes = new Uint8Array(Math.min(BYTES_MAX, 2 * this.end));
    this.bytes.set(before);
  }

  /** Returns a write that stays as it is until the next one. */
  take(key: RecordKey): CachedWrite | null {
    const cached = this.writes.get(key);
    if (cached === undefined || cached.isTaken) return null;
    cached.isTaken = true;
    return cached;
  }

  /** @param isTaken What becomes of the write. */
  copy(key: RecordKey, isTaken: boolean): FoundItem | null {
    const cached = this.take(key);
    if (cached === null) return null;
    cached.isTaken = isTaken;
    const { long, start, length, sequenceNumber, expiresMs, context, isOnMajority } = cached;
    const held = length < 0 ? null : (long ?? this.bytes.subarray(start, start + length));
    // A codec may change the bytes that it decodes, so no reader gets those that stay here.
    const value = held === null || (isTaken && held === long) ? held : copyBytes(held);
    return { value, sequenceNumber, expiresMs, context, isOnMajority };
  }

  clear(): void {
    this.writes.clear();
    this.end = 0;
    this.longBytes = 0;
  }
}

export class LatestWrites {
  private readonly outages: { readonly outageCount: number };
  private outageCount = 0;
  /** When the younger half is full, the older one begins anew. */
  private young = new Generation();
  private old = new Generation();

  constructor(outages: LatestWrites['outages']) {
    this.outages = outages;
  }

  /** Nobody may change the bytes of a value any more. */
  put(key: RecordKey, found: FoundItem): void {
    if (this.outages.outageCount !== this.outageCount) this.invalidate();
    if (this.young.add(key, found)) return;
    [this.young, this.old] = [this.old, this.young];
    this.young.clear();
    this.young.add(key, found);
  }

  /** Removes and returns the last write; `null` if it is not known. */
  take(key: RecordKey): FoundItem | null {
    if (this.outages.outageCount !== this.outageCount) this.invalidate();
    return this.young.copy(key, true) ?? this.old.copy(key, true);
  }

  /** Returns the last write and keeps it; `null` if it is not known, or another one may be under way. */
  peek(key: RecordKey): FoundItem | null {
    if (this.outages.outageCount !== this.outageCount) this.invalidate();
    return this.young.copy(key, false) ?? this.old.copy(key, false);
  }

  /** As {@link take}, without the value. */
  takeVersion(key: RecordKey): Pick<FoundItem, 'sequenceNumber' | 'context'> | null {
    if (this.outages.outageCount !== this.outageCount) this.invalidate();
    return this.young.take(key) ?? this.old.take(key);
  }

  private invalidate(): void {
    this.outageCount = this.outages.outageCount;
    this.young.clear();
    this.old.clear();
  }
}
