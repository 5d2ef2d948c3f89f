/**
 * Keeps the entries of indexes while items change.
 *
 * An entry is stored before its item, and removed after it. So an item that exists always has its entries,
 * whatever fails in between. Entries may be left over: whoever finds one looks at the item, and then has it
 * removed.
 *
 * Invariant: while an item is written without its entries, because nobody here can read its value, its map's
 * indexes do not count as whole. They are then looked through again.
 */

import {
  INDEXED_PREFIX,
  type PartitionId,
  type RecordKey,
  splitRecordKey,
} from '../../../core/base/address.ts';
import { NO_BYTES } from '../../../core/base/bytes.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { asDefinite } from '../../../core/errors.ts';
import type { Ring } from '../../../core/ring/ring.ts';
import { type FoundItem, type ItemWrite, removalWith } from '../item.ts';
import type { ItemLocation, ItemRequests, TimedSettings } from '../item-requests.ts';
import type { LatestWrites } from '../latest-writes.ts';
import { all, runInBackground, type Steps, wait } from '../steps.ts';
import {
  type DeclaredIndexes,
  entryLocations,
  type MapIndex,
  nextId,
  type WantedIndex,
  withCompleteIndexes,
  withIndexes,
  withoutIndex,
} from './map-index.ts';

/** For each index the values by which an item is found in it: see `entriesOf`. */
export type ItemEntries = readonly (readonly string[])[];

/** Reads a stored value; `null` if its codec is not known there. */
export type Indexer = (
  value: Uint8Array,
  indexes: readonly MapIndex[],
) => ItemEntries | null | Promise<ItemEntries | null>;

/** The indexes of a map. */
interface IndexedMap extends DeclaredIndexes {
  readonly name: string;
  /** Counts the writes without entries. */
  readonly unknownCount: number;
}

/** The indexes that a fill makes whole. */
export interface IndexBackfill {
  readonly ids: readonly number[];
  /** If it has grown by the end, an item was written without entries meanwhile. */
  readonly unknownCount: number;
}

interface ItemIndexesOptions {
  readonly requests: ItemRequests;
  readonly latest: LatestWrites;
  readonly ring: Ring;
  readonly time: { readonly wallMs: number };
  /** The partition of the records that tell which indexes there are. */
  readonly partition: PartitionId;
  readonly nextSequenceNumber: (above: number, settings: TimedSettings) => number;
  /** Waits until nobody else has a key. {@link unlock} must follow. */
  readonly lock: (key: RecordKey, settings: TimedSettings) => Steps<void>;
  readonly unlock: (key: RecordKey) => void;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export class ItemIndexes {
  private readonly options: ItemIndexesOptions;
  private readonly maps = new Map<string, IndexedMap>();

  constructor(options: ItemIndexesOptions) {
    this.options = options;
  }

  get isEmpty(): boolean {
    return this.maps.size === 0;
  }

  /** The indexes of an item's map; `null` if it has none. */
  of(key: RecordKey): IndexedMap | null {
    if (this.maps.size === 0) return null;
    const { kind, name } = splitRecordKey(key);
    return kind === 'map' ? (this.maps.get(name) ?? null) : null;
  }

  /** @param map Its name as in record keys. */
  indexesOf(map: string): readonly MapIndex[] {
    return this.maps.get(map)?.indexes ?? [];
  }

  // ------------------------------------------------------------------------------ entries

  /**
   * Stores the entries that a write adds. The write must follow, and the caller must have the item.
   *
   * @returns what removes the entries that are no longer right, once the item is written
   * @throws {RingletError} definite: RINGLET_VALUE_TYPE if a field has no order; as {@link ItemRequests.store}
   */
  *add(
    map: IndexedMap,
    location: ItemLocation,
    before: FoundItem | null,
    write: ItemWrite,
    indexer: Indexer,
    settings: TimedSettings,
  ): Steps<() => void> {
    const entries = yield* this.read(map, write.value, indexer);
    // If the old value cannot be read, its entries stay until a question finds them, and has them removed.
    const oldEntries = yield* this.readOld(map, before, indexer);
    if (entries === null) yield* this.markIncomplete(map.name, settings);
    const isLonger = before === null || write.expiresMs > before.expiresMs;
    if (!isLonger && areSame(entries, oldEntries)) return removeNothing;
    const next = this.entryLocationsOf(map, location, entries);
    const old = this.entryLocationsOf(map, location, oldEntries);
    const added = [...next].filter(([key]) => isLonger || !old.has(key));
    const entry = { ...write, value: NO_BYTES };
    try {
      yield* all(added.map(([, entryLocation]) => this.store(entryLocation, entry, settings)));
    } catch (error) {
      throw asDefinite(error);
    }
    const left = [...old].filter(([key]) => !next.has(key));
    return () => {
      for (const [, entryLocation] of left)
        runInBackground(this.remove(entryLocation, write.sequenceNumber, settings));
    };
  }

  /** The entries of a value; `null` if nobody can read it. */
  private *read(
    { indexes }: IndexedMap,
    value: Uint8Array | null,
    indexer: Indexer,
  ): Steps<ItemEntries | null> {
    if (value === null || indexes.length === 0) return indexes.map(() => []);
    const read = indexer(value, indexes);
    if (!(read instanceof Promise)) return read;
    return yield* wait<ItemEntries | null>((onDone, onFailed) => read.then(onDone, onFailed));
  }

  /** As {@link read}, and `null` in place of an error. */
  private *readOld(
    map: IndexedMap,
    before: FoundItem | null,
    indexer: Indexer,
  ): Steps<ItemEntries | null> {
    try {
      return yield* this.read(map, before?.value ?? null, indexer);
    } catch {
      return null;
    }
  }

  private entryLocationsOf(
    { indexes }: IndexedMap,
    { recordKey }: ItemLocation,
    entries: ItemEntries | null,
  ): Map<RecordKey, ItemLocation> {
    if (entries === null) return new Map();
    return entryLocations(this.options.ring, recordKey, indexes, entries);
  }

  /** @param sequenceNumber Of the write that has made the entry wrong. */
  *remove(
    entryLocation: ItemLocation,
    sequenceNumber: number,
    settings: TimedSettings,
  ): Steps<void> {
    const { latest, requests, time } = this.options;
    const write = removalWith(sequenceNumber, time.wallMs);
    // Without the context of the entry it would have to be read, or a newer one could be replaced.
    const known = latest.takeVersion(entryLocation.recordKey);
    if (known === null) yield* requests.ensureStored(entryLocation, write, settings);
    // The item may have the entry again by now, so this is not remembered as the last write.
    else yield* requests.store(entryLocation, write, known.context, settings);
  }

  private *store(
    entryLocation: ItemLocation,
    entry: ItemWrite,
    settings: TimedSettings,
  ): Steps<void> {
    const { latest, requests } = this.options;
    const context = latest.takeVersion(entryLocation.recordKey)?.context ?? null;
    latest.put(
      entryLocation.recordKey,
      yield* requests.store(entryLocation, entry, context, settings),
    );
  }

  /**
   * Stores the entries that an item lacks. The caller must have the item. One that is older than the index may
   * have values without an order, and then has none in that index.
   */
  *fill(
    location: ItemLocation,
    found: FoundItem,
    indexer: Indexer,
    settings: TimedSettings,
  ): Steps<void> {
    const map = this.of(location.recordKey);
    if (map === null || found.expiresMs <= this.options.time.wallMs) return;
    const allEntries = yield* this.readOld(map, found, indexer);
    const locations = [...this.entryLocationsOf(map, location, allEntries).values()];
    for (const index of allEntries === null ? map.indexes : []) {
      const single = { ...map, indexes: [index] };
      const own = yield* this.readOld(single, found, indexer);
      locations.push(...this.entryLocationsOf(single, location, own).values());
    }
    const entry = {
      sequenceNumber: found.sequenceNumber,
      value: NO_BYTES,
      expiresMs: found.expiresMs,
    };
    const { requests } = this.options;
    yield* all(
      locations.map((entryLocation) => requests.ensureStored(entryLocation, entry, settings)),
    );
  }

  /** Removes an entry unless it is one of the item's. The caller must have the item. */
  *check(
    location: ItemLocation,
    found: FoundItem,
    entry: ItemLocation,
    indexer: Indexer,
    settings: TimedSettings,
  ): Steps<void> {
    const map = this.of(location.recordKey);
    if (map === null) return;
    const { time, nextSequenceNumber } = this.options;
    const isThere = found.expiresMs > time.wallMs;
    const entries = isThere ? yield* this.readOld(map, found, indexer) : null;
    if (this.entryLocationsOf(map, location, entries).has(entry.recordKey)) return;
    yield* this.remove(entry, nextSequenceNumber(found.sequenceNumber, settings), settings);
  }

  // ------------------------------------------------------------------------------ which there are

  /** Learns which indexes a map has. An earlier process has stored that. */
  *load({ recordKey }: ItemLocation, settings: TimedSettings): Steps<void> {
    const name = recordKey.slice(INDEXED_PREFIX.length);
    const { value } = yield* this.options.requests.read(this.definitionLocationOf(name), settings);
    if (value !== null) this.maps.set(name, JSON.parse(decoder.decode(value)) as IndexedMap);
  }

  /** Lets changes of a map's indexes follow each other. */
  private *withLock<Result>(
    map: string,
    settings: TimedSettings,
    work: () => Steps<Result>,
  ): Steps<Result> {
    const { lock, unlock } = this.options;
    const { recordKey } = this.definitionLocationOf(map);
    yield* lock(recordKey, settings);
    try {
      return yield* work();
    } finally {
      unlock(recordKey);
    }
  }

  /**
   * Adds indexes to a map. They are whole once all items have their entries.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID if it has one of the name with other fields
   */
  define(map: string, wanted: readonly WantedIndex[], settings: TimedSettings): Steps<void> {
    return this.withLock(map, settings, () => this.defineLocked(map, wanted, settings));
  }

  private *defineLocked(
    map: string,
    wanted: readonly WantedIndex[],
    settings: TimedSettings,
  ): Steps<void> {
    const present = this.maps.get(map) ?? {
      name: map,
      // The map may have had indexes before.
      lastId: nextId(this.options.nextSequenceNumber(0, settings)),
      indexes: [],
      dropped: [],
      unknownCount: 0,
    };
    const next = withIndexes(present, wanted);
    if (next !== present) yield* this.save(next, settings);
  }

  /** @returns the indexes of this name that were removed, now or before, and may still have entries */
  drop(map: string, name: string, settings: TimedSettings): Steps<readonly MapIndex[]> {
    return this.withLock(map, settings, () => this.dropLocked(map, name, settings));
  }

  private *dropLocked(
    map: string,
    name: string,
    settings: TimedSettings,
  ): Steps<readonly MapIndex[]> {
    const present = this.maps.get(map);
    if (present === undefined) return [];
    const next = withoutIndex(present, name);
    if (next !== present) yield* this.save(next, settings);
    return next.dropped.filter((index) => index.name === name);
  }

  /** Call this when a dropped index has no entries any more. */
  forget(map: string, id: number, settings: TimedSettings): Steps<void> {
    return this.withLock(map, settings, () => this.forgetLocked(map, id, settings));
  }

  private *forgetLocked(map: string, id: number, settings: TimedSettings): Steps<void> {
    const present = this.maps.get(map);
    if (present === undefined) return;
    const dropped = present.dropped.filter((index) => index.id !== id);
    yield* this.save({ ...present, dropped }, settings);
  }

  /** @returns `null` if all indexes of the map are whole */
  beginFill(map: string): IndexBackfill | null {
    const present = this.maps.get(map);
    const ids = present?.indexes.flatMap(({ id, isWhole }) => (isWhole ? [] : [id])) ?? [];
    return present === undefined || ids.length === 0
      ? null
      : { ids, unknownCount: present.unknownCount };
  }

  /** All items have their entries in the indexes of a fill, unless one was written without them meanwhile. */
  endFill(map: string, fill: IndexBackfill, settings: TimedSettings): Steps<void> {
    return this.withLock(map, settings, () => this.endFillLocked(map, fill, settings));
  }

  private *endFillLocked(
    map: string,
    { ids, unknownCount }: IndexBackfill,
    settings: TimedSettings,
  ): Steps<void> {
    const present = this.maps.get(map);
    if (present === undefined || present.unknownCount !== unknownCount) return;
    yield* this.save(withCompleteIndexes(present, ids), settings);
  }

  private markIncomplete(map: string, settings: TimedSettings): Steps<void> {
    return this.withLock(map, settings, () => this.markIncompleteLocked(map, settings));
  }

  private *markIncompleteLocked(map: string, settings: TimedSettings): Steps<void> {
    const present = this.maps.get(map);
    if (present === undefined) return;
    const unknownCount = present.unknownCount + 1;
    const indexes = present.indexes.map((index) => ({ ...index, isWhole: false }));
    const isKnown = present.indexes.every(({ isWhole }) => !isWhole);
    // Before the first of them is written, the next process must be able to learn of it.
    if (isKnown) this.maps.set(map, { ...present, unknownCount });
    else yield* this.save({ ...present, unknownCount, indexes }, settings);
  }

  private *save(map: IndexedMap, settings: TimedSettings): Steps<void> {
    const { requests, nextSequenceNumber, time } = this.options;
    const location = this.definitionLocationOf(map.name);
    const { sequenceNumber, context } = yield* requests.read(location, settings);
    const next = nextSequenceNumber(sequenceNumber, settings);
    if (map.indexes.length + map.dropped.length === 0) {
      yield* requests.store(location, removalWith(next, time.wallMs), context, settings);
      this.maps.delete(map.name);
      return;
    }
    const value = encoder.encode(JSON.stringify(map));
    const write = { sequenceNumber: next, value, expiresMs: NO_EXPIRY };
    yield* requests.store(location, write, context, settings);
    this.maps.set(map.name, map);
  }

  private definitionLocationOf(map: string): ItemLocation {
    return { partition: this.options.partition, recordKey: `${INDEXED_PREFIX}${map}` as RecordKey };
  }
}

function removeNothing(): void {}

/** True if both are known, and list the same entries in the same order. */
function areSame(one: ItemEntries | null, other: ItemEntries | null): boolean {
  if (one === null || other === null) return false;
  return one.every((values, index) => {
    const others = other[index]!;
    return values.length === others.length && values.every((value, at) => value === others[at]);
  });
}
