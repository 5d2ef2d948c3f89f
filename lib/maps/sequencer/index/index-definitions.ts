/**
 * Stores the index definitions and key types of a cluster's maps, and keeps them in the sequencer's memory. Each
 * change of a map's definitions runs under the lock of their record, which also has its key type.
 *
 * After a crash, a backfill can miss an in-doubt item on a node that is down. Its result is then
 * provisional: it is kept only in memory, and is discarded when in-doubt writes are resolved.
 */

import type { RequestSettings } from '../../../client/request.ts';
import {
  INDEXED_PREFIX,
  type PartitionId,
  type RecordKey,
  splitRecordKey,
} from '../../../core/base/address.ts';
import { all, awaited, type Steps } from '../../../core/base/steps.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { asDefinite, isRingletError } from '../../../core/errors.ts';
import { isQueueIndex } from '../../contract/format/internal-indexes.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import { type ItemWrite, removalWith } from '../../contract/format/item.ts';
import {
  type KeySignature,
  keyTypeOfSignature,
  signatureOf,
} from '../../contract/format/key-type.ts';
import {
  asIncomplete,
  type DeclaredIndexes,
  type Duplicate,
  type FailedIndex,
  indexesExcept,
  indexesNamed,
  listIndexes,
  type MapIndex,
  nextId,
  pendingIds,
  pendingUniqueIndexes,
  replacedIds,
  type WantedIndex,
  withCompleteIndexes,
  withFailures,
  withIndexes,
  withoutDropped,
  withoutIndex,
  withRebuiltIndex,
} from '../../contract/format/map-index.ts';
import { decodeDefinitions, encodeDefinitions } from '../../contract/format/stored-definitions.ts';
import { IndexRemovals, isInForce } from '../../contract/store/constraints.ts';
import type { IndexBackfill } from '../../contract/store/index-access.ts';
import { withoutQueueSuffix } from '../../contract/store/queue-maps.ts';
import type { ListedRecord } from '../intents/intent-records.ts';
import type { ItemRequests } from '../requests/item-requests.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import { type CollectionSource, EarlyCollections } from './early-collections.ts';
import type { EntryTracker } from './entry-tracker.ts';

/**
 * The index definitions of a map. They are stored as JSON, so the property names must not change.
 */
export interface IndexedMap extends DeclaredIndexes {
  readonly name: string;
  /** The number of writes that were stored without index entries. */
  readonly unknownCount: number;
}

interface IndexDefinitionsOptions extends CollectionSource {
  readonly requests: ItemRequests;
  readonly tracker: EntryTracker;
  /** The partition that stores the index definitions. */
  readonly partition: PartitionId;
  readonly nextSequenceNumber: (above: number, settings: TimedSettings) => number;
  /** Returns true if no in-doubt writes can exist. */
  readonly isSettled: () => boolean;
  /** Returns true if a map has items that were last written before a sequence number. */
  readonly hasOlderItems: (
    map: string,
    sequenceNumber: number,
    settings: TimedSettings,
  ) => Promise<boolean>;
  /** Acquires the lock of a key. The caller must {@link unlock} it. */
  readonly lock: (key: RecordKey, settings: TimedSettings) => Steps<void>;
  readonly unlock: (key: RecordKey) => void;
}

export class IndexDefinitions {
  private readonly options: IndexDefinitionsOptions;
  /** The maps that have indexes. Their key types are in {@link keyTypes} instead. */
  private readonly maps = new Map<string, IndexedMap>();
  private readonly keyTypes = new Map<string, KeySignature>();
  /** The maps whose records may have another key type than {@link keyTypes}. */
  private readonly unsaved = new Set<string>();
  /** The IDs of the indexes that are provisionally complete, by map. */
  private readonly provisional = new Map<string, readonly number[]>();
  /** The sequence numbers at which new indexes were declared, until their definitions change. */
  private readonly declarations = new WeakMap<MapIndex, number>();
  /** The number of calls of {@link onInDoubtResolved}. */
  private resolutionCount = 0;
  private readonly earlyCollections: EarlyCollections;
  private readonly removals = new IndexRemovals();
  readonly tracker: EntryTracker;

  constructor(options: IndexDefinitionsOptions) {
    this.options = options;
    this.tracker = options.tracker;
    this.earlyCollections = new EarlyCollections(options);
  }

  get isEmpty(): boolean {
    return this.maps.size === 0;
  }

  /**
   * Returns the index definitions of an item's map, or `null` if it has none. The auxiliary maps of a
   * job queue get empty definitions, so that their writes are checked.
   */
  of(key: RecordKey): IndexedMap | null {
    if (this.maps.size === 0) return null;
    const { kind, name } = splitRecordKey(key);
    if (kind !== 'map') return null;
    const map = this.maps.get(name);
    if (map !== undefined || !this.isQueue(withoutQueueSuffix(name))) return map ?? null;
    return { name, lastId: 0, indexes: [], dropped: [], unknownCount: 0 };
  }

  get hasKeyTypes(): boolean {
    return this.keyTypes.size > 0;
  }

  keyTypeOf(map: string): KeySignature | null {
    return this.keyTypes.get(map) ?? null;
  }

  /** Changes a key type in memory. Call {@link saveKeyType} next. */
  changeKeyType(map: string, keyType: KeySignature | null): void {
    if (keyType === this.keyTypeOf(map)) return;
    if (keyType === null) this.keyTypes.delete(map);
    else this.keyTypes.set(map, keyType);
    this.unsaved.add(map);
  }

  *saveKeyType(map: string, settings: TimedSettings): Steps<void> {
    if (this.unsaved.has(map))
      yield* this.withLock(map, settings, () => this.save(this.presentOf(map, settings), settings));
  }

  isQueue(name: string | null): boolean {
    return name !== null && this.maps.get(name)?.indexes.some(isQueueIndex) === true;
  }

  /** Returns the indexes of a map, given its name as it is encoded in record keys. */
  indexesOf(map: string): readonly MapIndex[] {
    const present = this.maps.get(map);
    if (present === undefined) return [];
    const ids = this.provisional.get(map);
    return listIndexes(ids === undefined ? present : withCompleteIndexes(present, ids));
  }

  /** True if a unique index on which a request relies is missing. */
  lacksConstraint({ constraints }: RequestSettings): boolean {
    return constraints?.some((one) => !isInForce(one, this.indexesOf(one.map))) === true;
  }

  /** Lets the sender of a request declare its missing unique indexes again. */
  *restoreConstraints({ constraints = [] }: RequestSettings): Steps<void> {
    try {
      for (const constraint of constraints) {
        if (!isInForce(constraint, this.indexesOf(constraint.map)))
          yield* awaited(this.removals.report(constraint));
      }
    } catch (error) {
      throw asDefinite(error);
    }
  }

  /** True if each item of a map that has a value in a unique index also has the entry for it. */
  hasAllEntries(map: string, id: number): boolean {
    if (this.earlyCollections.pendingEpoch(map) !== null) return false;
    return this.indexesOf(map).find((index) => index.id === id)?.isFilled === true;
  }

  /** Invalidates the backfills that are provisional or in progress, because items may have appeared. */
  onInDoubtResolved(): void {
    this.resolutionCount++;
    this.provisional.clear();
  }

  /**
   * True if an index rejects the values that it cannot store. An index on a new map does so from the
   * start, so that the outcome of a write does not depend on a race with the empty backfill.
   */
  async isEnforced(map: string, index: MapIndex, settings: TimedSettings): Promise<boolean> {
    const current = this.indexesOf(map).find(({ id }) => id === index.id);
    if (current === undefined) return false;
    const declaration = this.declarations.get(current);
    if (declaration === undefined) return current.isWhole;
    return !(await this.options.hasOlderItems(map, declaration, settings));
  }

  // ---------------------------------------------------- ------------------ Loading and storing

  /** Loads the index definitions that an earlier process stored for a map. */
  *load(location: ListedRecord, settings: TimedSettings): Steps<void> {
    if (this.loadKeyTypeOnly(location)) return;
    this.setLoaded(location, yield* this.readDefinitions(location, settings));
  }

  /**
   * Reads a map's index definitions, and deletes them if they are lost to corruption. The application
   * then defines its indexes again, and they are rebuilt under new IDs.
   */
  private *readDefinitions(location: ItemLocation, settings: TimedSettings): Steps<ItemWrite> {
    const { requests, nextSequenceNumber, time } = this.options;
    try {
      return yield* requests.read(location, settings);
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
    }
    // A surviving replica can have a higher number if the reserved numbers were lost too.
    for (let above = 0; ; ) {
      const removal = removalWith(nextSequenceNumber(above, settings), time.wallMs);
      above = yield* requests.store(location, removal, settings);
      if (above === removal.sequenceNumber) return removal;
    }
  }

  /** Works like {@link load}, but never writes, and skips definitions that are corrupt. */
  *loadIfIntact(location: ListedRecord, settings: TimedSettings): Steps<void> {
    if (this.loadKeyTypeOnly(location)) return;
    try {
      this.setLoaded(location, yield* this.options.requests.read(location, settings));
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
    }
  }

  /** A record without indexes is not read again, because an application can have thousands of such maps. */
  private loadKeyTypeOnly(listed: ListedRecord): boolean {
    if (listed.value === null || hasDefinitions(decodeDefinitions(listed.value))) return false;
    this.setLoaded(listed, listed);
    return true;
  }

  private setLoaded({ recordKey }: ItemLocation, { value }: Pick<ItemWrite, 'value'>): void {
    const name = recordKey.slice(INDEXED_PREFIX.length);
    const stored = value && decodeDefinitions<IndexedMap>(value);
    const keyType = signatureOf(stored?.keyType);
    if (keyType === undefined) this.keyTypes.delete(name);
    else this.keyTypes.set(name, keyType);
    if (stored === null || !hasDefinitions(stored)) this.maps.delete(name);
    else this.maps.set(name, stored);
    this.tracker.onDefined(name, this.maps.get(name)?.indexes ?? [], []);
  }

  /** Forgets the definitions that an earlier attempt of recovery loaded from other records. */
  keepOnly(locations: readonly ItemLocation[]): void {
    const names = new Set(locations.map(({ recordKey }) => recordKey.slice(INDEXED_PREFIX.length)));
    for (const known of [this.maps, this.keyTypes])
      for (const name of known.keys()) if (!names.has(name)) known.delete(name);
  }

  /** Returns true if {@link define} and {@link invalidateIfCollectedEarly} have nothing to write. */
  isCurrent(map: string, wanted: readonly WantedIndex[]): boolean {
    const present = this.maps.get(map);
    if (present === undefined) return wanted.length === 0;
    return (
      (wanted.length === 0 || withIndexes(present, wanted) === present) &&
      this.earlyCollections.pendingEpoch(map) === null
    );
  }

  /** Runs `work` under the lock of a map's index definitions. */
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
   * Adds indexes to a map. They are incomplete until a backfill has covered all items.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID if an index of the same name has other fields.
   */
  *define(map: string, wanted: readonly WantedIndex[], settings: TimedSettings): Steps<void> {
    // In an outage, the attempts to store a key type hold the lock for a long time.
    if (this.unsaved.has(map) && this.isCurrent(map, wanted)) return;
    yield* this.withLock(map, settings, () => this.defineLocked(map, wanted, settings));
  }

  private presentOf(map: string, settings: TimedSettings): IndexedMap {
    return (
      this.maps.get(map) ?? {
        name: map,
        // The map may have had indexes that were since removed, so index IDs start at an arbitrary
        // point to avoid reusing an old ID.
        lastId: nextId(this.options.nextSequenceNumber(0, settings)),
        indexes: [],
        dropped: [],
        unknownCount: 0,
      }
    );
  }

  private *defineLocked(
    map: string,
    wanted: readonly WantedIndex[],
    settings: TimedSettings,
  ): Steps<void> {
    const present = this.presentOf(map, settings);
    const next = withIndexes(present, wanted);
    if (next === present) return;
    const sequenceNumber = yield* this.save(next, settings);
    for (const index of indexesExcept(next.indexes, present.indexes))
      this.declarations.set(index, sequenceNumber);
  }

  /** Changes a map's definitions, if it has any. `change` returns its argument to write nothing. */
  private *update(
    map: string,
    settings: TimedSettings,
    change: (present: IndexedMap) => IndexedMap,
  ): Steps<void> {
    yield* this.withLock(map, settings, () => this.updateLocked(map, settings, change));
  }

  private *updateLocked(
    map: string,
    settings: TimedSettings,
    change: (present: IndexedMap) => IndexedMap,
  ): Steps<void> {
    const present = this.maps.get(map);
    if (present === undefined) return;
    const next = change(present);
    if (next !== present) yield* this.save(next, settings);
  }

  /**
   * Drops an index, or all indexes and the key type if `name` is `null`. Returns the matching dropped indexes that may
   * still have entries.
   */
  *drop(map: string, name: string | null, settings: TimedSettings): Steps<readonly MapIndex[]> {
    this.removals.add(map, name, indexesNamed(this.indexesOf(map), name));
    yield* this.update(map, settings, (present) => withoutIndex(present, name));
    if (name === null) {
      this.changeKeyType(map, null);
      yield* this.saveKeyType(map, settings);
    }
    return indexesNamed(this.maps.get(map)?.dropped ?? [], name);
  }

  /**
   * Removes the definition of a dropped index. Call it after all of its entries have been deleted.
   */
  forget(map: string, id: number, settings: TimedSettings): Steps<void> {
    return this.update(map, settings, (present) => withoutDropped(present, id));
  }

  *fail(map: string, failed: readonly FailedIndex[], settings: TimedSettings): Steps<void> {
    try {
      yield* this.update(map, settings, (present) => withFailures(present, failed));
    } catch (error) {
      throw asDefinite(error);
    }
  }

  /** Redeclares a failed or imported index under a new ID, which no running backfill completes. */
  rebuild(map: string, id: number, settings: TimedSettings): Steps<void> {
    return this.update(map, settings, (present) => withRebuiltIndex(present, id));
  }

  /** Starts a backfill, or returns `null` if all indexes of the map are complete. */
  beginFill(map: string): IndexBackfill | null {
    const present = this.maps.get(map);
    const indexes = this.indexesOf(map);
    const ids = pendingIds(indexes);
    if (present === undefined || ids.length === 0) return null;
    return {
      ids,
      uniqueIndexes: pendingUniqueIndexes(indexes),
      replacedIds: replacedIds(present),
      unknownCount: this.unknownCountOf(present),
    };
  }

  private unknownCountOf({ unknownCount, recheckCount = 0 }: IndexedMap): number {
    return unknownCount + recheckCount + this.resolutionCount;
  }

  /** See `IndexAccess.endFill`. */
  endFill(
    map: string,
    fill: IndexBackfill,
    duplicates: readonly Duplicate[],
    settings: TimedSettings,
  ): Steps<void> {
    return this.withLock(map, settings, () => this.endFillLocked(map, fill, duplicates, settings));
  }

  private *endFillLocked(
    map: string,
    { ids, unknownCount }: IndexBackfill,
    duplicates: readonly Duplicate[],
    settings: TimedSettings,
  ): Steps<void> {
    const present = this.maps.get(map);
    if (present === undefined || this.unknownCountOf(present) !== unknownCount) return;
    const checked = withFailures(present, duplicates);
    if (this.options.isSettled()) yield* this.save(withCompleteIndexes(checked, ids), settings);
    else {
      if (checked !== present) yield* this.save(checked, settings);
      if (this.unknownCountOf(present) !== unknownCount) return;
      this.provisional.set(map, [...(this.provisional.get(map) ?? []), ...ids]);
    }
    this.earlyCollections.onBackfilled(map);
  }

  /**
   * Requires a backfill if the nodes have garbage-collected values that have not expired yet, because
   * their clocks were ahead. They may have collected an entry whose item was still in flight.
   */
  *invalidateIfCollectedEarly(map: string, settingsOf: () => TimedSettings): Steps<void> {
    const epoch = this.earlyCollections.pendingEpoch(map);
    if (epoch === null) return;
    yield* this.markIncomplete(map, settingsOf());
    this.earlyCollections.onInvalidated(map, epoch);
  }

  /**
   * Stores all indexes as incomplete after an early garbage collection, which the next process could
   * not detect. It takes no locks, so call it only at shutdown, when no change is in flight.
   */
  *recordEarlyCollections(settings: TimedSettings): Steps<void> {
    if (!this.earlyCollections.hasOccurred) return;
    yield* all([...this.maps.keys()].map((map) => this.markIncompleteLocked(map, settings)));
  }

  markIncomplete(map: string, settings: TimedSettings): Steps<void> {
    return this.withLock(map, settings, () => this.markIncompleteLocked(map, settings));
  }

  private *markIncompleteLocked(map: string, settings: TimedSettings): Steps<void> {
    const present = this.maps.get(map);
    if (present === undefined) return;
    this.provisional.delete(map);
    this.tracker.discard(map);
    const unknownCount = present.unknownCount + 1;
    const indexes = present.indexes.map(asIncomplete);
    const isKnown = present.indexes.every(({ isWhole, isFilled }) => !isWhole && !isFilled);
    // The indexes must be stored as incomplete before the first item is written without entries, so
    // that the next process backfills them. Further such writes only need to be counted in memory.
    if (isKnown) this.maps.set(map, { ...present, unknownCount });
    else yield* this.save({ ...present, unknownCount, indexes }, settings);
  }

  /** Stores a map's definitions, and returns the sequence number of that write. */
  private *save(map: IndexedMap, settings: TimedSettings): Steps<number> {
    const { requests, nextSequenceNumber, time } = this.options;
    const location = this.definitionLocationOf(map.name);
    const { sequenceNumber } = yield* this.readDefinitions(location, settings);
    const next = nextSequenceNumber(sequenceNumber, settings);
    const keyType = this.keyTypeOf(map.name);
    const stored = { ...map, keyType: keyType === null ? undefined : keyTypeOfSignature(keyType) };
    const write =
      hasDefinitions(map) || keyType !== null
        ? { sequenceNumber: next, value: encodeDefinitions(stored), expiresMs: NO_EXPIRY }
        : removalWith(next, time.wallMs);
    yield* requests.store(location, write, settings);
    if (keyType === this.keyTypeOf(map.name)) this.unsaved.delete(map.name);
    if (!hasDefinitions(map)) {
      this.tracker.onDefined(map.name, [], []);
      this.maps.delete(map.name);
      this.provisional.delete(map.name);
      return next;
    }
    const added = indexesExcept(map.indexes, this.maps.get(map.name)?.indexes ?? []);
    this.tracker.onDefined(map.name, map.indexes, added);
    if (map.recheckCount !== this.maps.get(map.name)?.recheckCount)
      this.provisional.delete(map.name);
    this.maps.set(map.name, map);
    return next;
  }

  private definitionLocationOf(map: string): ItemLocation {
    return { partition: this.options.partition, recordKey: `${INDEXED_PREFIX}${map}` as RecordKey };
  }
}

function hasDefinitions({ indexes, dropped }: DeclaredIndexes): boolean {
  return indexes.length + dropped.length > 0;
}
