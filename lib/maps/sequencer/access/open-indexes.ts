/** Implements the index operations of a cluster (see `index-definitions.ts` and `item-indexes.ts`). */

import type { RequestSettings } from '../../../client/client.ts';
import { closedError } from '../../../client/request-errors.ts';
import { keyAfterPrefix } from '../../../client/scans/scan.ts';
import { indexPrefix, type RecordKey } from '../../../core/base/address.ts';
import type { Steps } from '../../../core/base/steps.ts';
import { checkAborted, indefinite } from '../../../core/errors.ts';
import type { MapIndex, WantedIndex } from '../../contract/format/map-index.ts';
import type { IndexAccess } from '../../contract/store/index-access.ts';
import type { EntryCounter } from '../counts/entry-counter.ts';
import type { BackfillLeases } from '../index/backfill-leases.ts';
import type { Sequencer } from '../sequencer.ts';

/**
 * Implements {@link IndexAccess} on a sequencer.
 *
 * @param promised Runs a coroutine and returns a promise for its result.
 */
export function openIndexes(
  sequencer: Sequencer,
  counter: EntryCounter,
  promised: <Result>(steps: Steps<Result>) => Promise<Result>,
  leases: BackfillLeases,
): IndexAccess {
  const { indexes, itemIndexes, holders } = sequencer;
  return {
    define: (map, wanted, settings) => promised(define(sequencer, map, wanted, settings)),
    // The caller may not have asked for the definitions, which would have invalidated the index.
    count: (selection, indexer, settings) =>
      indexes.isCurrent(selection.map, [])
        ? promised(counter.count(selection, indexer, settings))
        : Promise.resolve(null),
    exactVersion: async (selection) => counter.exactVersion(selection),
    drop: (map, name, settings) =>
      promised(
        (function* () {
          yield* sequencer.ready(settings);
          if (name === null) sequencer.keyTypes.onDrop(map);
          const dropped = yield* indexes.drop(map, name, sequencer.withDeadline('map', settings));
          if (dropped.length === 0) return dropped;
          try {
            // Writes in flight can still add entries, which would outlive the map.
            if (name === null) yield* sequencer.awaitChanges(settings);
            // The purge would not see an entry whose removal is deferred, and a crash could lose that removal.
            const from = indexPrefix(map, 1) as RecordKey;
            const to = keyAfterPrefix(indexPrefix(map, 0xffff)) as RecordKey;
            yield* sequencer.awaitDeferred({ from, to }, settings);
          } catch (error) {
            throw indefinite(error);
          }
          return dropped;
        })(),
      ),
    keyTypeOf: (map, settings) =>
      promised(
        (function* () {
          if (sequencer.isClosed) throw closedError('map');
          yield* sequencer.readyToRead(settings);
          return indexes.keyTypeOf(map);
        })(),
      ),
    setKeyType: (map, keyType, settings) =>
      promised(
        (function* () {
          yield* sequencer.ready(settings);
          indexes.changeKeyType(map, keyType);
          yield* indexes.saveKeyType(map, sequencer.withDeadline('map', settings));
        })(),
      ),
    flushKeyTypes: async () => void (await sequencer.keyTypes.flush()),
    rebuild: (map, id, settings) =>
      promised(
        (function* () {
          yield* sequencer.ready(settings);
          yield* indexes.rebuild(map, id, sequencer.withDeadline('map', settings));
        })(),
      ),
    forget: (map, id, settings) =>
      promised(indexes.forget(map, id, sequencer.withDeadline('map', settings))),
    leaseFill: async (map, own) => {
      if (sequencer.isClosed) throw closedError('map');
      return leases.take(map, own);
    },
    releaseFill: async (map, id) => leases.release(map, id),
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
