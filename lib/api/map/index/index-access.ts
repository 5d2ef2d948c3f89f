/** The calls by which maps reach the keeper of their indexes: see {@link ItemIndexes}. */

import { checkAborted } from '../../../core/errors.ts';
import type { RequestSettings } from '../../client/client.ts';
import { closedError } from '../../client/request-errors.ts';
import type { ItemLocation } from '../item-requests.ts';
import type { Sequencer } from '../sequencer.ts';
import type { Steps } from '../steps.ts';
import type { IndexBackfill, Indexer } from './item-indexes.ts';
import type { MapIndex, WantedIndex } from './map-index.ts';

/** `map` is the name of a map as record keys have it. */
export interface IndexAccess {
  /**
   * Adds indexes to a map, unless it has them.
   *
   * @param asked The caller wants only this index. If that is whole, the answer may be a few seconds old.
   * @returns all that it has
   * @throws {RingletError} RINGLET_OPTION_INVALID if one has other fields
   */
  define(
    map: string,
    wanted: readonly WantedIndex[],
    settings: RequestSettings,
    asked?: string,
  ): Promise<readonly MapIndex[]>;
  /** Removes an index. @returns those of this name, also earlier ones, whose entries are left */
  drop(map: string, name: string, settings: RequestSettings): Promise<readonly MapIndex[]>;
  /** A dropped index has no entries any more. */
  forget(map: string, id: number, settings: RequestSettings): Promise<void>;
  /**
   * Call this before the items are listed that may lack entries.
   *
   * @returns what {@link endFill} needs; `null` if all indexes of the map are whole
   */
  beginFill(map: string, settings: RequestSettings): Promise<IndexBackfill | null>;
  /** Stores the entries that an item lacks. */
  fill(item: ItemLocation, indexer: Indexer, settings: RequestSettings): Promise<void>;
  /** The indexes of the fill are whole, unless an item was written without entries meanwhile. */
  endFill(map: string, fill: IndexBackfill, settings: RequestSettings): Promise<void>;
  /** Removes an entry if its item does not have these values any more. */
  check(
    item: ItemLocation,
    entry: ItemLocation,
    indexer: Indexer,
    settings: RequestSettings,
  ): Promise<void>;
}

/** @param promised Runs a procedure. */
export function openIndexes(
  sequencer: Sequencer,
  promised: <Result>(steps: Steps<Result>) => Promise<Result>,
): IndexAccess {
  const { indexes } = sequencer;
  return {
    define: (map, wanted, settings) =>
      promised(
        (function* () {
          // The answer may come from memory, where no request would notice these two.
          checkAborted('Map request', settings.signal);
          if (sequencer.isClosed) throw closedError('map');
          yield* sequencer.ready(settings);
          // Each question asks for the indexes, and need not wait for others then.
          if (wanted.length > 0) {
            yield* indexes.define(map, wanted, sequencer.withDeadline('map', settings));
          }
          return indexes.indexesOf(map);
        })(),
      ),
    drop: (map, name, settings) =>
      promised(
        (function* () {
          yield* sequencer.ready(settings);
          return yield* indexes.drop(map, name, sequencer.withDeadline('map', settings));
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
    fill: (item, indexer, settings) =>
      promised(
        sequencer.withLock(item, settings, (found, timed) =>
          indexes.fill(item, found, indexer, timed),
        ),
      ),
    endFill: (map, fill, settings) =>
      promised(indexes.endFill(map, fill, sequencer.withDeadline('map', settings))),
    check: (item, entry, indexer, settings) =>
      promised(
        sequencer.withLock(item, settings, (found, timed) =>
          indexes.check(item, found, entry, indexer, timed),
        ),
      ),
  };
}
