/**
 * The interface through which maps manage secondary indexes, and its implementation on the
 * sequencer (see `index-definitions.ts` and `item-indexes.ts`). The method names are sent between processes and must not
 * change. A *fill* is a backfill.
 */

import { checkAborted, indefinite } from '../../../core/errors.ts';
import type { RequestSettings } from '../../client/client.ts';
import { closedError } from '../../client/request-errors.ts';
import type { ScannedItem } from '../sequencer/commit/written-keys.ts';
import type { ItemLocation } from '../sequencer/item-requests.ts';
import type { Sequencer } from '../sequencer/sequencer.ts';
import type { Steps } from '../sequencer/steps.ts';
import type { EntryCount, EntryCounter, EntrySelection } from './entry-counter.ts';
import type { IndexBackfill } from './index-definitions.ts';
import type { Indexer } from './item-indexes.ts';
import type { Duplicate, MapIndex, WantedIndex } from './map-index.ts';

/**
 * The index operations of a store. `map` is always a map's name as it is encoded in record keys.
 */
export interface IndexAccess {
  /**
   * Adds indexes to a map, unless it already has them.
   *
   * @param asked The only index that the caller needs. If it is complete, the result may come from
   * a cache that is a few seconds old.
   * @returns All indexes of the map, including the failed ones.
   * @throws {RingletError} RINGLET_OPTION_INVALID if an index of the same name has other fields.
   */
  define(
    map: string,
    wanted: readonly WantedIndex[],
    settings: RequestSettings,
    asked?: string,
  ): Promise<readonly MapIndex[]>;
  /**
   * Drops an index, or all indexes if `name` is `null`. Returns the matching dropped indexes whose
   * entries still have to be deleted.
   */
  drop(map: string, name: string | null, settings: RequestSettings): Promise<readonly MapIndex[]>;
  /** Declares a failed or imported index again, unless it has already been rebuilt or removed. */
  rebuild(map: string, id: number, settings: RequestSettings): Promise<void>;
  /** Removes the definition of a dropped index after all of its entries have been deleted. */
  forget(map: string, id: number, settings: RequestSettings): Promise<void>;
  /**
   * Starts a backfill. Call it before scanning the items that may be missing entries.
   *
   * @returns The state to pass to {@link endFill}, or `null` if all indexes of the map are
   * complete.
   */
  beginFill(map: string, settings: RequestSettings): Promise<IndexBackfill | null>;
  /**
   * Backfills the missing index entries of one item, and fails the indexes that cannot store it.
   *
   * @param scanned The item, which is not read again if it is still current.
   * @returns The IDs of the indexes that needed a backfill when the call started.
   */
  fill(
    item: ItemLocation,
    indexer: Indexer,
    settings: RequestSettings,
    scanned?: ScannedItem,
  ): Promise<readonly number[]>;
  /**
   * Marks the backfilled indexes as complete, unless an item was written without entries during the
   * backfill. The unique indexes that have duplicates fail instead.
   */
  endFill(
    map: string,
    fill: IndexBackfill,
    duplicates: readonly Duplicate[],
    settings: RequestSettings,
  ): Promise<void>;
  /**
   * Returns true if a live item has these encoded values in a unique index. It deletes the item if that
   * has expired, so that setting the clock back cannot make it a duplicate.
   */
  holds(
    item: ItemLocation,
    id: number,
    values: string,
    indexer: Indexer,
    settings: RequestSettings,
  ): Promise<boolean>;
  /**
   * Deletes an index entry if it is stale, which means that its item no longer has the indexed
   * values.
   */
  check(
    item: ItemLocation,
    entry: ItemLocation,
    indexer: Indexer,
    settings: RequestSettings,
  ): Promise<void>;
  /** Tries to count entries without reading their items. */
  count(
    selection: EntrySelection,
    indexer: Indexer,
    settings: RequestSettings,
  ): Promise<EntryCount>;
  /**
   * Returns a version if all selected entries are known to match their items, and otherwise `null`.
   * If two calls return the same version, no entry has changed between them.
   */
  exactVersion(selection: EntrySelection, settings: RequestSettings): Promise<string | null>;
}

/**
 * Implements {@link IndexAccess} on a sequencer.
 *
 * @param promised Runs a coroutine and returns a promise for its result.
 */
export function openIndexes(
  sequencer: Sequencer,
  counter: EntryCounter,
  promised: <Result>(steps: Steps<Result>) => Promise<Result>,
): IndexAccess {
  const { indexes, itemIndexes, holders } = sequencer;
  return {
    define: (map, wanted, settings) => promised(define(sequencer, map, wanted, settings)),
    count: (...request) => promised(counter.count(...request)),
    exactVersion: async (selection) => counter.exactVersion(selection),
    drop: (map, name, settings) =>
      promised(
        (function* () {
          yield* sequencer.ready(settings);
          const dropped = yield* indexes.drop(map, name, sequencer.withDeadline('map', settings));
          if (name !== null || dropped.length === 0) return dropped;
          try {
            // Writes in flight can still add entries, which would outlive the map.
            yield* sequencer.awaitChanges(settings);
          } catch (error) {
            throw indefinite(error);
          }
          return dropped;
        })(),
      ),
    rebuild: (map, id, settings) =>
      promised(
        (function* () {
          yield* sequencer.ready(settings);
          yield* indexes.rebuild(map, id, sequencer.withDeadline('map', settings));
        })(),
      ),
    forget: (map, id, settings) =>
      promised(indexes.forget(map, id, sequencer.withDeadline('map', settings))),
    beginFill: (map, settings) =>
      promised(
        (function* () {
          const fill = indexes.beginFill(map);
          if (fill !== null) yield* sequencer.awaitChanges(settings);
          return fill;
        })(),
      ),
    fill: (item, indexer, settings, scanned) =>
      promised(
        sequencer.withLock(
          item,
          { ...settings, isBatched: true },
          (found, timed) => itemIndexes.fill(item, found, indexer, timed),
          scanned,
        ),
      ),
    endFill: (map, fill, duplicates, settings) =>
      promised(indexes.endFill(map, fill, duplicates, sequencer.withDeadline('map', settings))),
    holds: (item, id, values, indexer, settings) =>
      promised(
        sequencer.withLock(item, settings, (found, timed) =>
          holders.holds(item, found, { id, values, indexer }, timed),
        ),
      ),
    check: (item, entry, indexer, settings) =>
      promised(
        sequencer.withLock(item, settings, (found, timed) =>
          itemIndexes.check(item, found, entry, indexer, timed),
        ),
      ),
  };
}

/** Every query runs this coroutine. As a closure, it would need a new prototype for each call. */
function* define(
  sequencer: Sequencer,
  map: string,
  wanted: readonly WantedIndex[],
  settings: RequestSettings,
): Steps<readonly MapIndex[]> {
  const { indexes } = sequencer;
  // The index definitions may come from memory without any request to the nodes, so an
  // abort or a shutdown must be detected here.
  checkAborted('Map request', settings.signal);
  if (sequencer.isClosed) throw closedError('map');
  yield* sequencer.readyToRead(settings);
  if (!sequencer.isRecovered) {
    if (indexes.isCurrent(map, wanted)) return indexes.indexesOf(map);
    yield* sequencer.ready(settings);
  }
  // Every index query calls `define` without new indexes, and must not have to wait for the
  // lock on the index definitions.
  if (wanted.length > 0) {
    yield* indexes.define(map, wanted, sequencer.withDeadline('map', settings));
  }
  if (indexes.lacksConstraint(settings)) yield* indexes.restoreConstraints(settings);
  yield* indexes.invalidateIfCollectedEarly(map, () => sequencer.withDeadline('map', settings));
  return indexes.indexesOf(map);
}
