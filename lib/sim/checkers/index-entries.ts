/**
 * Checks that the secondary indexes of a map contain every item (I23). While no write to an item is
 * in flight, each complete index must have the entry for the item's value. `index-counts.ts`
 * checks that no stale entry is counted.
 */

import type { RequestSettings } from '../../client/client.ts';
import { splitRecordKey } from '../../core/base/address.ts';
import type { Steps } from '../../core/base/steps.ts';
import { describeKey } from '../../core/protocol/describe.ts';
import type { Ring } from '../../core/ring/ring.ts';
import { entryLocations } from '../../maps/contract/format/entry-keys.ts';
import type { ItemLocation } from '../../maps/contract/format/item.ts';
import type { WantedIndex } from '../../maps/contract/format/map-index.ts';
import type { Indexer } from '../../maps/contract/format/value-indexer.ts';
import type { Sequencer } from '../../maps/sequencer/sequencer.ts';

const [first, second]: readonly WantedIndex[] = ['by value', 'also by value'].map((name) => {
  return { name, fields: ['value'], codec: 'bytes' };
});

/**
 * The number of distinct indexed values. It is small so that an item often changes back to a value
 * for which it had an index entry before.
 */
const VALUE_COUNT = 2;

/** Returns the encoded index value of what an operation writes. */
export function entryOfWriter(operation: number): string {
  return `\x04${String.fromCharCode(1 + (operation % VALUE_COUNT))}\0\x01`;
}

export const sessionIndexer: Indexer = (value, indexes) =>
  indexes.map(() => [entryOfWriter(value[0]!)]);

/**
 * Defines and backfills two indexes on a map, unless they exist. The second index is defined while
 * the first is being backfilled.
 */
export function* defineIndexes(
  sequencer: Sequencer,
  map: string,
  locations: readonly ItemLocation[],
  settings: RequestSettings,
): Steps<void> {
  const { indexes } = sequencer;
  yield* sequencer.ready(settings);
  yield* indexes.define(map, [first!], sequencer.withDeadline('define', settings));
  for (let fill = indexes.beginFill(map); fill !== null; fill = indexes.beginFill(map)) {
    yield* sequencer.awaitChanges(settings);
    for (const [index, location] of locations.entries()) {
      if (index === locations.length - 1) {
        yield* indexes.define(map, [second!], sequencer.withDeadline('define', settings));
      }
      yield* sequencer.withLock(location, settings, (found, timed) =>
        sequencer.itemIndexes.fill(location, found, sessionIndexer, timed),
      );
    }
    yield* indexes.endFill(map, fill, [], sequencer.withDeadline('define', settings));
  }
}

/**
 * Looks up the item's entry in every index whose backfill is complete.
 * @returns a description of the first missing entry, or `null` if none is missing
 */
export function missingEntry(
  sequencer: Sequencer,
  ring: Ring,
  location: ItemLocation,
  settings: RequestSettings,
): Steps<string | null> {
  const { name } = splitRecordKey(location.recordKey);
  return sequencer.withLock(location, settings, function* ({ value }, timed) {
    const whole = sequencer.indexes.indexesOf(name).filter(({ isWhole }) => isWhole);
    if (value === null) return null;
    for (const index of whole) {
      const entries = sessionIndexer(value, [index]) as [[string]];
      const [entryLocation] = entryLocations(ring, location.recordKey, [index], entries).values();
      const found = yield* sequencer.read(entryLocation!, timed);
      if (found.value !== null) continue;
      return `the index ${index.name} has no entry for ${describeKey(location.recordKey)}`;
    }
    return null;
  });
}
