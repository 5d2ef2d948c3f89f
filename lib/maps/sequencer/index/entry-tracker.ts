/**
 * Tracks which index entries match their items, so that counts and key listings need not read the
 * items. The write tracker knows which entries are *pending* (`write-tracker.ts`).
 *
 * Invariant: in an *exact* range, each live entry that is not pending belongs to the current value of
 * its item and has the same expiry, whichever majority is read.
 *
 * A range becomes exact in three ways:
 *
 * 1. This process declares the index, and no data was lost. Its ID is new, so it has no earlier entries.
 * 2. A count verifies the range (`entry-verifier.ts`).
 * 3. The previous process stored it in the record of its clean shutdown. Every release replaces that
 *    record before its first write, so a crash, a backup of a running sequencer or a write of an
 *    earlier release leaves no exact range. Neither does the replay of an intent that lists entries.
 *
 * It stays exact because only the sequencer writes entries, under their item's lock. A failed write
 * may still arrive, so its entry stays pending until a write with a higher sequence number succeeds.
 * A backfill writes only the entries of current values. Everything else discards exact ranges: a
 * write whose old or new entries are unknown, and any event in which the nodes may have lost writes.
 *
 * An index is *multi-valued* once a write, a backfill or a verification has found an item with several
 * entries in it. Until then, the entries in its exact ranges all belong to different items.
 *
 * An expired item is deleted before its entries. The invariant therefore holds only while
 * the clock is not behind any time at which that may have happened, and not for a snapshot from before that expiry.
 */

import {
  END_KEY,
  INDEXED_PREFIX,
  type RecordKey,
  splitRecordKey,
} from '../../../core/base/address.ts';
import { bytesOfText, NO_BYTES } from '../../../core/base/bytes.ts';
import type { Clocks } from '../../../core/base/time.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import type { Ring } from '../../../core/ring/ring.ts';
import { isQueueIndex } from '../../contract/format/internal-indexes.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import { type EntryRange, entireIndex } from '../../contract/format/key-ranges.ts';
import type { MapIndex } from '../../contract/format/map-index.ts';
import {
  hasFailed,
  type Loss,
  type PendingEntry,
  type WriteObserver,
  type WriteTracker,
} from '../tracking/write-tracker.ts';
import { unverifiedPart, withRange } from './exact-ranges.ts';

/** The exact index ranges of a map. Discarding them replaces this object. */
export interface TrackedMap {
  /** The exact ranges by index ID. */
  readonly ranges: Map<number, readonly EntryRange[]>;
  /** Changes whenever an entry of the map may change. */
  version: number;
}

/**
 * The form in which a clean shutdown stores the exact ranges. Of format 1, which does not say
 * whether an index is multi-valued, only the time is used. Other formats are ignored.
 */
interface SavedRanges {
  readonly format: number;
  readonly ringEpoch: number;
  readonly validFromMs: number;
  readonly indexes: [
    map: string,
    id: number,
    ranges: readonly EntryRange[],
    isMultiValued: boolean,
  ][];
  /** Further state that is valid under the same conditions (`shutdown-hints.ts`). It has its own format. */
  readonly hints?: unknown;
}

interface EntryTrackerOptions {
  readonly client: { readonly ring: Ring; readonly collectedExpiryMs?: number };
  readonly time: Clocks;
  readonly writes: WriteTracker;
  /** True if a node had crashed, lost data or been restored from a backup when the cluster was opened. */
  readonly hasLostWrites: boolean;
}

const FORMAT = 2;
/** A smaller step is harmless, because the nodes collect an item only a minute after its expiry. */
const SET_BACK_MS_MIN = 30_000;
const SAVED_LENGTH_MAX = 32 * 1024;
/** With more failed entries than this, their maps are no longer tracked. */
const FAILED_COUNT_MAX = 10_000;
/** An index keeps this many ranges, plus one for each partition. */
const RANGE_COUNT_MAX = 256;

export class EntryTracker implements WriteObserver {
  readonly from = INDEXED_PREFIX as RecordKey;
  readonly to: RecordKey = END_KEY;
  private readonly options: EntryTrackerOptions;
  /** The maps that have indexes. A map that is not tracked has the value `null`. */
  private readonly maps = new Map<string, TrackedMap | null>();
  /** The IDs of each map's multi-valued indexes. They outlive its exact ranges, as writes in flight do. */
  private readonly multiValued = new Map<string, Set<number>>();
  /** The last expiry time of each map's items that were deleted without their entries. */
  private readonly deletedMs = new Map<string, number>();
  /** Increases whenever exact ranges are discarded. */
  discardCount = 0;
  private lastVersion = 0;
  private addedCount = 0;
  private validFromMs = 0;
  private hasLostWrites: boolean;

  constructor(options: EntryTrackerOptions) {
    this.options = options;
    this.hasLostWrites = options.hasLostWrites;
    options.writes.add(this);
  }

  // ------------------------------------------------------------------------------- Exact ranges

  /** Returns the exact ranges of a map, or `null` if none of its entries can be trusted now. */
  of(map: string): TrackedMap | null {
    this.checkLosses();
    return this.observeClock() ? (this.maps.get(map) ?? null) : null;
  }

  /** Call this before an expired item is deleted without its entries. */
  onExpired(map: string, expiresMs: number): void {
    this.observeClock();
    if (this.maps.has(map) && expiresMs !== NO_EXPIRY)
      this.deletedMs.set(map, Math.max(expiresMs, this.deletedMs.get(map) ?? 0));
  }

  /** True if the entries that are live at an earlier Unix time all belong to the current values of their items. */
  isExactAt(map: string, asOfMs: number | undefined): boolean {
    return asOfMs === undefined || asOfMs >= (this.deletedMs.get(map) ?? 0);
  }

  /** Records that expired records may be ignored or deleted. Returns false if the clock is behind. */
  observeClock(): boolean {
    const { time, client } = this.options;
    const wallMs = Math.floor(time.wallMs);
    this.validFromMs = Math.max(this.validFromMs, wallMs, client.collectedExpiryMs ?? 0);
    return wallMs >= this.validFromMs;
  }

  /** Discards all ranges after a possible data loss. Returns true if there has ever been one. */
  checkLosses(): boolean {
    this.options.writes.checkLosses();
    return this.hasLostWrites;
  }

  onLoss({ cause }: Loss): void {
    // A repair only copies the newest writes, and verification itself starts with one.
    if (cause === 'repair') return;
    for (const map of this.maps.keys()) this.discard(map);
    this.hasLostWrites ||= cause === 'outage';
  }

  /** @param added The indexes that this process has just declared. */
  onDefined(map: string, indexes: readonly MapIndex[], added: readonly MapIndex[]): void {
    this.checkLosses();
    if (indexes.length === 0)
      for (const known of [this.multiValued, this.deletedMs]) known.delete(map);
    if (indexes.length === 0) this.maps.delete(map);
    // A job queue creates items without reading their previous values.
    else if (indexes.some(isQueueIndex)) this.maps.set(map, null);
    else if (!this.maps.has(map)) this.maps.set(map, this.newMap());
    const tracked = this.maps.get(map);
    if (!tracked) return;
    for (const id of tracked.ranges.keys())
      if (!indexes.some((index) => index.id === id)) tracked.ranges.delete(id);
    // If the definitions were rolled back, the ID of a new index may already have entries.
    if (this.hasLostWrites) return;
    for (const { id } of added) tracked.ranges.set(id, [entireIndex(map, id)]);
  }

  markExact({ ranges }: TrackedMap, id: number, range: EntryRange): void {
    const countMax = RANGE_COUNT_MAX + this.options.client.ring.partitionCount;
    ranges.set(id, withRange(ranges.get(id) ?? [], range, countMax));
  }

  /** Records the entries that an item has in some indexes. */
  onIndexed(
    map: string,
    indexes: readonly MapIndex[],
    entries: readonly ArrayLike<string>[],
  ): void {
    for (let at = 0; at < indexes.length; at++)
      if (entries[at]!.length > 1) this.markMultiValued(map, indexes[at]!.id);
  }

  markMultiValued(map: string, id: number): void {
    this.multiValued.set(map, (this.multiValued.get(map) ?? new Set<number>()).add(id));
  }

  isMultiValued(map: string, id: number): boolean {
    return this.multiValued.get(map)?.has(id) === true;
  }

  /** Discards the exact ranges of a map, including those that are being verified. */
  discard(map: string): void {
    if (!this.maps.get(map)) return;
    this.maps.set(map, this.newMap());
    this.discardCount++;
  }

  /** Stops trusting a map's entries in this process, because an untracked write may arrive at any time. */
  untrack(map: string): void {
    if (this.maps.has(map)) this.maps.set(map, null);
  }

  /** Returns the version of a map if some ranges are exact and have no pending entry, or else `null`. */
  versionOf(map: string, id: number, ranges: readonly EntryRange[]): number | null {
    const tracked = this.of(map);
    if (tracked === null || this.pendingIn(ranges).length > 0) return null;
    const exact = tracked.ranges.get(id) ?? [];
    return ranges.every((range) => unverifiedPart(exact, range) === null) ? tracked.version : null;
  }

  private newMap(): TrackedMap {
    return { ranges: new Map(), version: ++this.lastVersion };
  }

  // ---------------------------------------------------------------------------- Pending entries

  onBegin({ recordKey }: ItemLocation): void {
    const tracked = this.maps.get(splitRecordKey(recordKey).name);
    if (tracked) tracked.version = ++this.lastVersion;
    if (++this.addedCount > FAILED_COUNT_MAX) this.limitFailures();
  }

  pendingIn(ranges: readonly EntryRange[]): PendingEntry[] {
    return [
      ...new Set(
        ranges.flatMap(({ from, to }) => [...this.options.writes.pendingEntries.between(from, to)]),
      ),
    ];
  }

  get hasWritesInFlight(): boolean {
    return !this.pending.every(hasFailed);
  }

  private get pending(): PendingEntry[] {
    return Array.from(this.options.writes.pendingEntries.entries(), ([, pending]) => pending);
  }

  /** Forgets the failed entries of untracked maps, and stops tracking the others if they have too many. */
  private limitFailures(): void {
    this.addedCount = 0;
    const mapOf = ({ entry }: PendingEntry) => splitRecordKey(entry.recordKey).name;
    const failed = this.pending.filter(({ state }) => state === 'failed');
    const tracked = failed.filter((pending) => this.maps.get(mapOf(pending)));
    if (tracked.length > FAILED_COUNT_MAX) for (const one of tracked) this.untrack(mapOf(one));
    for (const pending of failed)
      if (!this.maps.get(mapOf(pending))) this.options.writes.endEntry(pending);
  }

  // ----------------------------------------------------------------------------- Clean shutdown

  /** Encodes the time, and the exact ranges that have no pending entries. No write may start afterward. */
  save(hints?: unknown): Uint8Array {
    const indexes: SavedRanges['indexes'] = [];
    let leftLength = SAVED_LENGTH_MAX;
    for (const map of this.maps.keys()) {
      for (const [id, ranges] of this.of(map)?.ranges ?? []) {
        const saved: SavedRanges['indexes'][number] = [
          map,
          id,
          ranges,
          this.isMultiValued(map, id),
        ];
        const { length } = JSON.stringify(saved);
        if (length > leftLength || this.pendingIn(ranges).length > 0) continue;
        indexes.push(saved);
        leftLength -= length;
      }
    }
    this.observeClock();
    const { validFromMs } = this;
    const ringEpoch = this.options.client.ring.epoch;
    const saved: SavedRanges = { format: FORMAT, ringEpoch, validFromMs, indexes, hints };
    const isNeeded =
      hints !== undefined || this.maps.size > 0 || (this.options.client.collectedExpiryMs ?? 0) > 0;
    return isNeeded ? bytesOfText(JSON.stringify(saved)) : NO_BYTES;
  }

  /** True if the clock has been set back so far since {@link save} that collected items may be live. */
  isClockSetBack(bytes: Uint8Array): boolean {
    return (decodeSaved(bytes)?.validFromMs ?? 0) - SET_BACK_MS_MIN > this.options.time.wallMs;
  }

  /** Adopts the result of the previous process's {@link save}, and returns its hints if they are valid. */
  load(bytes: Uint8Array, indexesOf: (map: string) => readonly MapIndex[]): unknown {
    if (bytes.length === 0 || this.checkLosses()) return;
    const saved = decodeSaved(bytes);
    if (saved?.format !== FORMAT || saved.ringEpoch !== this.options.client.ring.epoch) return;
    if (saved.validFromMs > this.options.time.wallMs) return;
    this.observeClock();
    for (const [map, id, ranges, isMultiValued] of saved.indexes) {
      if (isMultiValued) this.markMultiValued(map, id);
      // `ringlet recover` marks the indexes that a loss affects as incomplete.
      const isComplete = indexesOf(map).some((index) => index.id === id && index.isWhole);
      if (isComplete) this.maps.get(map)?.ranges.set(id, ranges);
    }
    return saved.hints;
  }
}

function decodeSaved(bytes: Uint8Array): SavedRanges | null {
  if (bytes.length === 0) return null;
  const saved = JSON.parse(new TextDecoder().decode(bytes)) as SavedRanges;
  return saved.format <= FORMAT ? saved : null;
}
