/**
 * Finds the candidates for tombstone garbage collection (GC) in the partitions that this node
 * leads: deleted keys, expired keys, and records with too many unused version vector entries. It
 * scans all partitions that are due together, in small batches, and collects the keys of each
 * partition for its own GC rounds.
 *
 * A stored delete marks its partition for a scan. Expiry causes no write, and a scan has to read
 * every outline. The search therefore tracks the earliest expiry in each partition, scans the
 * partition at that time, and waits about {@link RESCAN_MS_MIN} before the next scan. The
 * interval is halved if at least 25% of the records were collectable, and is otherwise doubled, up
 * to {@link RESCAN_MS_MAX}. If many values expire, four to eight records are read for each one
 * removed, and about 25% of the stored records are expired. If few expire, each record is read once
 * an hour.
 *
 * In a large cluster, the keys that do not fill a round are left until a random time. Further deletes
 * still cause scans, so a partition keeps less than one round of them.
 *
 * Every partition is scanned once after a crash. A clean shutdown saves which ones need no scan, and
 * the progress of the running one.
 */

import {
  type ActorAddress,
  END_KEY,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import { backoffMs } from '../../lib/core/base/backoff.ts';
import {
  decodeVersionSet,
  expiryOf,
  expiryOfOnlyValue,
  NO_EXPIRY,
  unusedEntryCount,
  type VersionSet,
} from '../../lib/core/clock/version-set.ts';
import type { Background } from '../../lib/core/config/background.ts';
import type { InternalLimits } from '../../lib/core/config/limits.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { sizeOfEntry } from '../../lib/core/store/outline.ts';
import type { PartitionEntry } from '../../lib/core/store/partition-store.ts';
import { expiryOfExpiredEntry } from './gc-retention.ts';
import { RecordWalk, type WalkSource } from './record-walk.ts';

interface TombstoneSearchOptions {
  readonly self: ActorAddress;
  readonly ring: Pick<RingView, 'owners' | 'partitionsOf'>;
  readonly store: WalkSource;
  readonly limits: Pick<InternalLimits, 'collectCountMax' | 'spentCountMax'>;
  readonly background: Pick<Background, 'collectMs'>;
  /** The maximum clock skew at which the members still agree on what has expired. */
  readonly clockSkewMsMax: number;
}

/** The keys that one GC round can remove together. */
export interface FoundKeys {
  readonly partition: PartitionId;
  readonly keys: readonly RecordKey[];
}

/** A partition that may contain tombstones to collect. */
interface Candidate {
  /** The earliest time at which the partition is scanned. */
  readonly readyMs: number;
  /** The number of consecutive failed attempts. */
  readonly failureCount: number;
}

/** The scan schedule of a partition that contains expiring values. */
interface ExpiringPartition {
  /** The wall-clock time at which the first known value expires. */
  readonly firstMs: number;
  /**
   * The earliest time of the next scan for expired values, which is `rescanMs` after the last one.
   */
  readonly readyMs: number;
  readonly rescanMs: number;
}

/** The results of the running scan for one partition. */
interface PartitionScan {
  readonly partition: PartitionId;
  readonly failureCount: number;
  /** True if expired index entries are left for a later scan. */
  readonly skipsEntries: boolean;
  readCount: number;
  foundCount: number;
  /** The collectable keys that the collector has not taken yet, and their total length. */
  keys: RecordKey[];
  keysLength: number;
  /** The total size of the records of those keys. */
  recordBytes: number;
  /** True if some of the keys that were found could not be collected. */
  hasRemainder: boolean;
}

/** An unfinished scan, which the next start continues. */
export interface SavedSearch {
  /** The key through which the scan has read, or {@link END_KEY} if only GC rounds remain. */
  readonly after: RecordKey;
  readonly partitions: readonly {
    readonly partition: PartitionId;
    readonly keys: readonly RecordKey[];
    readonly firstExpiryMs: number;
    /** True if the partition needs another scan after this one. */
    readonly isCandidate: boolean;
  }[];
}

/** The number of records that one scan step reads. */
const SLICE_COUNT = 256;
/**
 * A GC round takes no more keys once their total length reaches this limit, which bounds the size
 * of its messages.
 */
const KEYS_LENGTH_MAX = 64 * 1024;
/** Once the keys of all partitions reach this length, a GC round starts without a full batch. */
const HELD_LENGTH_MAX = 4 * KEYS_LENGTH_MAX;
/**
 * The backoff after a failed attempt doubles from `collectMs` up to this multiple of `collectMs`.
 */
const RETRY_FACTOR_MAX = 8;
/** A round that frees this much space is never postponed, because expired values can be large. */
const POSTPONED_BYTES_MAX = 256 * 1024;
const RESCAN_MS_MIN = 60_000;
const RESCAN_MS_MAX = 3_600_000;
/** If at least this fraction of the scanned records was collectable, the next scan comes sooner. */
const FOUND_FRACTION = 1 / 4;
/** A partition may be scanned early by this fraction of its interval, to share another's scan. */
const EARLY_FRACTION = 1 / 4;
/** The time for which expired index entries are deferred. It ends before the next scan for expired values. */
const DEFERRAL_MS = (1 - EARLY_FRACTION) * RESCAN_MS_MIN;
/** The allowance for clock skew covers a smaller forward jump of the clock. */
const JUMP_MS_MIN = 10_000;

export class TombstoneSearch {
  private readonly options: TombstoneSearchOptions;
  /** The partitions whose garbage collection this node leads, as their first replica node. */
  readonly led = new Set<PartitionId>();
  private readonly candidates = new Map<PartitionId, Candidate>();
  private readonly expiring = new Map<PartitionId, ExpiringPartition>();
  /** The partitions whose last keys did not fill a GC round, and when that round is due. */
  private readonly postponed = new Map<PartitionId, number>();
  /** The time until which the scans of each partition skip expired index entries. */
  private readonly entriesDeferred = new Map<PartitionId, number>();
  private readonly walk: RecordWalk;
  /** The partitions that are being scanned, or whose keys are being collected. */
  private readonly scans = new Map<PartitionId, PartitionScan>();
  /** The position of the scan, or `null` once it has read all records. */
  private position: { readonly partitions: PartitionId[]; after: RecordKey | null } | null = null;
  /** The total length of the keys in {@link scans}. */
  private heldLength = 0;
  /** The partition whose keys are ready for a GC round, or are in one. */
  private ready: PartitionScan | null = null;
  /** The keys of that round. */
  private takenKeys: readonly RecordKey[] = [];
  /** The time of the collector's last tick. */
  private tickedMs = 0;
  /** The difference between the wall clock and the monotonic clock in that tick. */
  private clockOffsetMs = Number.POSITIVE_INFINITY;
  /** The time of the last tick in which the wall clock had jumped forward. */
  private jumpedMs = Number.NEGATIVE_INFINITY;

  constructor(options: TombstoneSearchOptions) {
    this.options = options;
    this.walk = new RecordWalk(options.store, 'outlines');
    this.onRingChanged();
  }

  /**
   * Recomputes which partitions this node leads. It schedules an immediate scan of the new ones,
   * and of those that were waiting for a scan.
   */
  onRingChanged(): void {
    const { self, ring } = this.options;
    for (const partition of new Set([...ring.partitionsOf(self), ...this.led])) {
      if (ring.owners(partition, 1)[0] !== self) {
        this.led.delete(partition);
        this.candidates.delete(partition);
        this.expiring.delete(partition);
        this.postponed.delete(partition);
      } else if (this.firstExpiryOf(partition) === null) {
        this.led.add(partition);
        this.candidates.set(partition, { readyMs: 0, failureCount: 0 });
      }
    }
    this.scans.clear();
  }

  /**
   * Returns the time at which the partition's first value expires, which may be {@link NO_EXPIRY}.
   * Returns `null` if only a scan can tell whether the partition has something to collect.
   */
  firstExpiryOf(partition: PartitionId): number | null {
    const isPending = this.candidates.has(partition) || this.scans.has(partition);
    if (isPending || this.postponed.has(partition) || !this.led.has(partition)) return null;
    return this.expiring.get(partition)?.firstMs ?? NO_EXPIRY;
  }

  /** Adopts a saved result of {@link firstExpiryOf}, instead of scanning the partition. */
  restore(partition: PartitionId, firstExpiryMs: number): void {
    if (this.candidates.delete(partition)) this.trackExpiry(partition, firstExpiryMs);
  }

  /** Returns the running scan, including the keys of a GC round that may not finish. */
  saveScan(): SavedSearch | null {
    const after = this.position === null ? END_KEY : this.position.after;
    if (this.scans.size === 0 || after === null) return null;
    const partitions = Array.from(this.scans.values(), (scan) => {
      const { partition, hasRemainder } = scan;
      return {
        partition,
        keys: scan === this.ready ? this.takenKeys : scan.keys,
        firstExpiryMs: this.expiring.get(partition)?.firstMs ?? NO_EXPIRY,
        isCandidate: hasRemainder || this.candidates.has(partition),
      };
    });
    return { after, partitions };
  }

  /** Continues a scan. Call this before any record changes. */
  resumeScan({ after, partitions }: SavedSearch): void {
    for (const { partition, keys, firstExpiryMs, isCandidate } of partitions) {
      if (!this.led.has(partition)) continue;
      if (!isCandidate) this.candidates.delete(partition);
      this.trackExpiry(partition, firstExpiryMs);
      const keysLength = keys.reduce((sum, { length }) => sum + length, 0);
      this.scans.set(partition, { ...newScan(partition), keys: [...keys], keysLength });
      this.heldLength += keysLength;
    }
    this.position = after === END_KEY ? null : { partitions: [...this.scans.keys()], after };
  }

  /**
   * The number of partitions that may contain tombstones to collect, including those being
   * scanned.
   */
  get candidateCount(): number {
    return this.candidates.size + this.scans.size + this.postponed.size;
  }

  /** Schedules a scan if a changed local record is collectable or will expire. */
  onChange(partition: PartitionId, after: Uint8Array): void {
    const { limits, background } = this.options;
    const expiryMs = expiryOfOnlyValue(after, limits.spentCountMax);
    if (expiryMs === NO_EXPIRY || !this.led.has(partition) || this.candidates.has(partition))
      return;
    if (expiryMs !== null) {
      this.trackExpiry(partition, expiryMs);
      return;
    }
    const set = decodeVersionSet(after);
    if (isCollectable(set, 0, limits)) {
      // The delay lets a new tombstone reach the other replica nodes before it is collected.
      // `tickedMs` is at most `collectMs` in the past, so at least `collectMs` of the delay
      // remains.
      const readyMs = this.tickedMs + 2 * background.collectMs;
      this.candidates.set(partition, { readyMs, failureCount: 0 });
    } else this.trackExpiry(partition, expiryOf(set));
  }

  private trackExpiry(partition: PartitionId, expiryMs: number): void {
    const known = this.expiring.get(partition);
    if (expiryMs >= (known?.firstMs ?? NO_EXPIRY)) return;
    const { readyMs, rescanMs } = known ?? { readyMs: 0, rescanMs: RESCAN_MS_MIN };
    this.expiring.set(partition, { firstMs: expiryMs, readyMs, rescanMs });
  }

  /**
   * Returns the latest expiry time that has passed on every member's clock, allowing for clock
   * skew.
   */
  expiredByAllMs({ wallMs }: Context): number {
    return Math.max(0, wallMs - this.options.clockSkewMsMax);
  }

  // ------------------------------------------------------------ scanning partitions for tombstones

  /** Reads the clocks. The collector calls this at the start of each tick. */
  onTick({ nowMs, wallMs }: Context): void {
    this.tickedMs = nowMs;
    if (wallMs - nowMs - this.clockOffsetMs >= JUMP_MS_MIN) this.jumpedMs = nowMs;
    this.clockOffsetMs = wallMs - nowMs;
  }

  /**
   * Scans the next batch of records. No GC round may be running.
   * @param postponeMsMax The longest delay of a round with few keys.
   * @returns `false` if no partition is due
   */
  advance(context: Context, postponeMsMax: number): boolean {
    this.ready = null;
    if (this.scans.size === 0) this.beginScan(context);
    if (this.scans.size === 0) return false;
    // Only a scan that was resumed can already have a full batch.
    for (const scan of this.scans.values()) if (this.isFull(scan)) this.ready ??= scan;
    if (this.ready !== null) return true;
    this.scanSlice(context);
    if (this.position !== null) return true;
    for (const scan of this.scans.values()) {
      if (!this.postpone(context, scan, postponeMsMax) && scan.keys.length > 0) {
        this.ready = scan;
        break;
      }
      this.endScan(context, scan);
    }
    return true;
  }

  /** Decides whether the last keys of a scan wait for a later GC round, and schedules that round. */
  private postpone({ nowMs, random }: Context, scan: PartitionScan, delayMsMax: number): boolean {
    const { partition, keys, recordBytes } = scan;
    const isSmall = keys.length > 0 && !this.isFull(scan) && recordBytes < POSTPONED_BYTES_MAX;
    const dueMs =
      isSmall && delayMsMax > 0
        ? (this.postponed.get(partition) ?? nowMs + random.float() * delayMsMax)
        : nowMs;
    if (dueMs > nowMs) this.postponed.set(partition, dueMs);
    else this.postponed.delete(partition);
    return dueMs > nowMs;
  }

  /**
   * Returns the keys for one GC round, which are a full batch or the last keys of a partition.
   * Returns `null` if the scan must continue first.
   */
  takeKeys(): FoundKeys | null {
    const { ready: scan } = this;
    if (scan === null) return null;
    const { partition, keys } = scan;
    this.takenKeys = keys;
    this.heldLength -= scan.keysLength;
    scan.keys = [];
    scan.keysLength = 0;
    scan.recordBytes = 0;
    return { partition, keys };
  }

  /** Records that some keys could not be collected, so the partition is scanned again later. */
  markRemainder(): void {
    this.currentScan.hasRemainder = true;
  }

  /**
   * Records that expired index entries wait for the collection of their items. That is normal, so
   * the next scan for expired values retries them, and the frequent scans after deletes do not.
   */
  deferEntries(context: Context): void {
    const { partition } = this.currentScan;
    this.entriesDeferred.set(partition, context.nowMs + DEFERRAL_MS);
    this.trackExpiry(partition, Math.floor(this.expiredByAllMs(context)));
  }

  /** Removes the partition of a failed GC round from the scan. It is retried after a backoff. */
  abortScan(context: Context): void {
    this.markRemainder();
    this.endScan(context, this.currentScan);
  }

  private get currentScan(): PartitionScan {
    assert(this.ready !== null, 'what is collected was looked for');
    return this.ready;
  }

  private beginScan(context: Context): void {
    this.addExpired(context);
    for (const [partition, readyMs] of this.postponed) {
      if (readyMs <= context.nowMs && !this.candidates.has(partition))
        this.candidates.set(partition, { readyMs, failureCount: 0 });
    }
    const isEarly = context.probe.buggify('tombstone GC: begin at once');
    for (const [partition, { readyMs, failureCount }] of this.candidates) {
      if (!isEarly && context.nowMs < readyMs) continue;
      // The partition is removed from the candidates before its scan, so that a delete during the
      // scan adds it again.
      this.candidates.delete(partition);
      const expiring = this.expiring.get(partition);
      if (expiring !== undefined) this.expiring.set(partition, { ...expiring, firstMs: NO_EXPIRY });
      const skipsEntries = context.nowMs < (this.entriesDeferred.get(partition) ?? 0);
      this.scans.set(partition, { ...newScan(partition), failureCount, skipsEntries });
    }
    this.position = { partitions: [...this.scans.keys()], after: null };
    this.heldLength = 0;
  }

  /** Adds the partitions in which a value has expired to the candidates. */
  private addExpired(context: Context): void {
    const expiredMs = this.expiredByAllMs(context);
    const expired = [...this.expiring].filter(([, { firstMs }]) => firstMs <= expiredMs);
    if (expired.every(([, { readyMs }]) => readyMs > context.nowMs)) return;
    for (const [partition, { readyMs, rescanMs }] of expired) {
      if (readyMs - EARLY_FRACTION * rescanMs > context.nowMs) continue;
      if (this.candidates.has(partition)) continue;
      this.candidates.set(partition, { readyMs: 0, failureCount: 0 });
    }
  }

  private scanSlice(context: Context): void {
    const { position } = this;
    if (position === null) return;
    const expiredMs = this.expiredByAllMs(context);
    const countMax = context.sliceOf(SLICE_COUNT);
    const interval = { after: position.after, through: null };
    position.after = this.walk.walk(position.partitions, interval, countMax, (entry) => {
      this.examine(entry, expiredMs);
      return this.ready === null;
    });
    if (position.after === null) this.position = null;
  }

  private examine(entry: PartitionEntry, expiredMs: number): void {
    const { partition, key, record } = entry;
    const scan = this.scans.get(partition);
    if (scan === undefined) return;
    scan.readCount++;
    if (!(record instanceof Uint8Array)) return;
    const set = decodeVersionSet(record);
    if (!isCollectable(set, expiredMs, this.options.limits)) {
      this.trackExpiry(scan.partition, expiryOf(set));
      return;
    }
    scan.foundCount++;
    // A jump can expire an entry whose item is still in flight, so that no member retains it yet.
    const hasJumped = this.tickedMs < this.jumpedMs + DEFERRAL_MS;
    if ((scan.skipsEntries || hasJumped) && expiryOfExpiredEntry(key, record, expiredMs) > 0) {
      this.trackExpiry(partition, expiryOf(set));
      return;
    }
    scan.keys.push(key);
    scan.keysLength += key.length;
    scan.recordBytes += sizeOfEntry(entry);
    this.heldLength += key.length;
    if (this.isFull(scan) || this.heldLength >= HELD_LENGTH_MAX) this.ready ??= scan;
  }

  private isFull({ keys, keysLength }: PartitionScan): boolean {
    return keys.length >= this.options.limits.collectCountMax || keysLength >= KEYS_LENGTH_MAX;
  }

  private endScan(context: Context, scan: PartitionScan): void {
    this.scans.delete(scan.partition);
    this.scheduleRescan(context, scan);
    if (!scan.hasRemainder) return;
    const { partition, failureCount } = scan;
    const { collectMs } = this.options.background;
    const backoff = { firstMs: collectMs, maxMs: RETRY_FACTOR_MAX * collectMs };
    const readyMs = context.nowMs + backoffMs(backoff, failureCount);
    this.candidates.set(partition, { readyMs, failureCount: failureCount + 1 });
  }

  private scheduleRescan({ nowMs }: Context, scan: PartitionScan): void {
    const { partition, readCount, foundCount } = scan;
    const expiring = this.expiring.get(partition);
    if (expiring === undefined) return;
    if (expiring.firstMs === NO_EXPIRY) {
      this.expiring.delete(partition);
      return;
    }
    const factor = foundCount >= FOUND_FRACTION * readCount ? 1 / 2 : 2;
    const rescanMs = Math.max(RESCAN_MS_MIN, Math.min(RESCAN_MS_MAX, factor * expiring.rescanMs));
    this.expiring.set(partition, { ...expiring, readyMs: nowMs + rescanMs, rescanMs });
  }
}

function newScan(partition: PartitionId): PartitionScan {
  const counts = { failureCount: 0, readCount: 0, foundCount: 0, keysLength: 0, recordBytes: 0 };
  return { partition, ...counts, keys: [], skipsEntries: false, hasRemainder: false };
}

/**
 * True if a record is a tombstone, had expired by `wallMs`, or has too many unused entries in its
 * version vector.
 */
export function isCollectable(
  set: VersionSet,
  wallMs: number,
  { spentCountMax }: Pick<InternalLimits, 'spentCountMax'>,
): boolean {
  return expiryOf(set) <= wallMs || unusedEntryCount(set) > spentCountMax;
}
