/**
 * Finds the keys that a collection can remove, in the partitions that this node leads: deleted
 * keys, expired ones, and records whose version vectors have too many unused entries. It reads some
 * records at a time.
 *
 * A stored delete shows where to look. A value that expires shows nothing, and reading through a
 * partition costs a read of each record. So the search remembers when the first key of each
 * partition expires, reads the partition then, and pauses for {@link RESCAN_MS_MIN} before it does
 * so again. If a quarter of the records could go, the next pause is half as long, otherwise it is
 * twice as long, up to {@link RESCAN_MS_MAX}. Where many values expire, some four to eight records
 * are read for each that goes, and about a quarter of what is stored has expired. Where few expire,
 * each record is read once an hour.
 *
 * Which partitions have deleted keys is not remembered over a restart: all are read through once.
 */

import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import { backoffMs } from '../../lib/core/base/backoff.ts';
import {
  decodeVersionSet,
  expiryOf,
  NO_EXPIRY,
  unusedEntryCount,
  type VersionSet,
} from '../../lib/core/clock/version-set.ts';
import type { Background } from '../../lib/core/config/background.ts';
import type { Limits } from '../../lib/core/config/limits.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import type { Admission } from './admission.ts';
import type { RecordSource } from './record-walk.ts';

interface TombstoneSearchOptions {
  readonly self: ActorAddress;
  readonly partitionCount: number;
  readonly ring: Pick<RingView, 'owners'>;
  readonly store: RecordSource;
  readonly admission: Pick<Admission, 'admit'>;
  readonly limits: Pick<Limits, 'collectCountMax' | 'spentCountMax'>;
  readonly background: Pick<Background, 'collectMs'>;
  /** How far the members' clocks may differ and still agree on what has expired. */
  readonly clockSkewMsMax: number;
}

/** Keys that one collection can remove together. */
export interface FoundKeys {
  readonly partition: PartitionId;
  readonly keys: readonly RecordKey[];
}

/** A partition that may have something to collect. */
interface Candidate {
  /** The key is not read before this time. */
  readonly readyMs: number;
  /** Attempts in a row that failed. */
  readonly failureCount: number;
}

/** A partition with values that expire. */
interface ExpiringPartition {
  /** When the first known value expires, by the wall clock. */
  readonly firstMs: number;
  /**
   * The partition is not read for expired values before this time, one pause after the last time.
   */
  readonly readyMs: number;
  readonly rescanMs: number;
}

/** A partition that is being read. */
interface PartitionScan {
  readonly partition: PartitionId;
  readonly failureCount: number;
  /** The last key that was read. */
  after: RecordKey | null;
  isComplete: boolean;
  readCount: number;
  foundCount: number;
  /** Keys that were found and not taken yet, and the sum of their lengths. */
  keys: RecordKey[];
  keysLength: number;
  /** Some of what was found could not be collected. */
  hasRemainder: boolean;
}

/** Records that one slice reads. */
const SLICE_COUNT = 64;
/** A collection takes no more keys once their lengths reach this sum, which bounds its messages. */
const KEYS_LENGTH_MAX = 64 * 1024;
/** The wait after a failed attempt doubles from `collectMs` up to this many times `collectMs`. */
const RETRY_FACTOR_MAX = 8;
const RESCAN_MS_MIN = 60_000;
const RESCAN_MS_MAX = 3_600_000;
/** If at least this share of the records could go, the next pause is shorter. */
const FOUND_FRACTION = 1 / 4;

export class TombstoneSearch {
  private readonly options: TombstoneSearchOptions;
  /** The partitions that this node leads. */
  private readonly led = new Set<PartitionId>();
  private readonly candidates = new Map<PartitionId, Candidate>();
  private readonly expiring = new Map<PartitionId, ExpiringPartition>();
  private scan: PartitionScan | null = null;
  /** When the collector last ran. */
  tickedMs = 0;

  constructor(options: TombstoneSearchOptions) {
    this.options = options;
    this.onRingChanged();
  }

  /** This node may lead other partitions than before. All that it leads are read through. */
  onRingChanged(): void {
    const { self, ring, partitionCount } = this.options;
    this.scan = null;
    this.expiring.clear();
    for (let index = 0; index < partitionCount; index++) {
      const partition = index as PartitionId;
      if (ring.owners(partition, 1)[0] === self) {
        this.led.add(partition);
        this.candidates.set(partition, { readyMs: 0, failureCount: 0 });
      } else {
        this.led.delete(partition);
        this.candidates.delete(partition);
      }
    }
  }

  /** Partitions that may have something to collect, the one that is being read included. */
  get candidateCount(): number {
    return this.candidates.size + (this.scan === null ? 0 : 1);
  }

  /** A record of this node has changed. It may be a tombstone, or expire. */
  onChange(partition: PartitionId, after: Uint8Array): void {
    if (!this.led.has(partition) || this.candidates.has(partition)) return;
    const { limits, background } = this.options;
    const set = decodeVersionSet(after);
    if (isCollectable(set, 0, limits)) {
      // A new tombstone is still on its way to the other owners. The collector runs again at most
      // `collectMs` after the last time.
      const readyMs = this.tickedMs + 2 * background.collectMs;
      this.candidates.set(partition, { readyMs, failureCount: 0 });
    } else this.trackExpiry(partition, set);
  }

  private trackExpiry(partition: PartitionId, set: VersionSet): void {
    const expiryMs = expiryOf(set);
    const known = this.expiring.get(partition);
    if (expiryMs >= (known?.firstMs ?? NO_EXPIRY)) return;
    const { readyMs, rescanMs } = known ?? { readyMs: 0, rescanMs: RESCAN_MS_MIN };
    this.expiring.set(partition, { firstMs: expiryMs, readyMs, rescanMs });
  }

  /** Values that expire by this time have expired by the clock of every member. */
  expiredByAllMs({ wallMs }: Context): number {
    return Math.max(0, wallMs - this.options.clockSkewMsMax);
  }

  // ----------------------------------------------------------------------------------------- reading

  /** Reads a slice, if it is admitted. @returns `false` if no partition is due */
  advance(context: Context): boolean {
    this.scan ??= this.beginScan(context);
    const { scan } = this;
    if (scan === null) return false;
    if (!scan.isComplete) {
      if (!this.options.admission.admit('collection', SLICE_COUNT, context.nowMs)) return true;
      this.scanSlice(context, scan);
    }
    if (scan.isComplete && scan.keys.length === 0) this.endScan(context, scan);
    return true;
  }

  /**
   * Keys for one collection: as many as it may have, or the last ones of a partition. `null`: read
   * on first.
   */
  takeKeys(): FoundKeys | null {
    const { scan } = this;
    if (scan === null || scan.keys.length === 0) return null;
    if (!scan.isComplete && !this.isFull(scan)) return null;
    const { partition, keys } = scan;
    scan.keys = [];
    scan.keysLength = 0;
    return { partition, keys };
  }

  /** Some keys that were taken could not be collected: the partition is read again later. */
  markRemainder(): void {
    this.currentScan.hasRemainder = true;
  }

  /** The collection failed: the partition is left alone for a while. */
  abortScan(context: Context): void {
    this.markRemainder();
    this.endScan(context, this.currentScan);
  }

  private get currentScan(): PartitionScan {
    assert(this.scan !== null, 'what is collected was looked for');
    return this.scan;
  }

  private beginScan(context: Context): PartitionScan | null {
    this.addExpired(context);
    const isEarly = context.probe.buggify('collector: begin at once');
    for (const [partition, { readyMs, failureCount }] of this.candidates) {
      if (!isEarly && context.nowMs < readyMs) continue;
      // Keys that are deleted from now on make the partition a candidate again.
      this.candidates.delete(partition);
      const expiring = this.expiring.get(partition);
      if (expiring !== undefined) this.expiring.set(partition, { ...expiring, firstMs: NO_EXPIRY });
      return {
        partition,
        failureCount,
        after: null,
        isComplete: false,
        readCount: 0,
        foundCount: 0,
        keys: [],
        keysLength: 0,
        hasRemainder: false,
      };
    }
    return null;
  }

  /** Makes candidates of the partitions in which a value has expired. */
  private addExpired(context: Context): void {
    for (const [partition, { firstMs, readyMs }] of this.expiring) {
      if (firstMs > this.expiredByAllMs(context) || readyMs > context.nowMs) continue;
      if (this.candidates.has(partition)) continue;
      this.candidates.set(partition, { readyMs: 0, failureCount: 0 });
    }
  }

  private scanSlice(context: Context, scan: PartitionScan): void {
    const { store, limits } = this.options;
    const expiredMs = this.expiredByAllMs(context);
    const entries = store.entries(scan.partition, scan.after, SLICE_COUNT);
    for (const { key, record } of entries) {
      if (this.isFull(scan)) return;
      scan.after = key;
      scan.readCount++;
      if (!(record instanceof Uint8Array)) continue;
      const set = decodeVersionSet(record);
      if (!isCollectable(set, expiredMs, limits)) {
        this.trackExpiry(scan.partition, set);
        continue;
      }
      scan.foundCount++;
      scan.keys.push(key);
      scan.keysLength += key.length;
    }
    scan.isComplete = entries.length < SLICE_COUNT;
  }

  private isFull({ keys, keysLength }: PartitionScan): boolean {
    return keys.length >= this.options.limits.collectCountMax || keysLength >= KEYS_LENGTH_MAX;
  }

  private endScan(context: Context, scan: PartitionScan): void {
    this.scan = null;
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

/**
 * True if a record is a tombstone or had expired by then, or if its version vector has too many
 * entries that only guard against what was replaced.
 */
export function isCollectable(
  set: VersionSet,
  wallMs: number,
  { spentCountMax }: Pick<Limits, 'spentCountMax'>,
): boolean {
  return expiryOf(set) <= wallMs || unusedEntryCount(set) > spentCountMax;
}
