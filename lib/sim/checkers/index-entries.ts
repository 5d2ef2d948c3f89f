/**
 * I23: an item of a map that has indexes is found by them. While nobody changes an item, it has the entries that
 * its value wants. Entries that are left over do no harm: who finds one looks at its item.
 */

import type { RequestSettings } from '../../api/client/client.ts';
import type { Indexer } from '../../api/map/index/item-indexes.ts';
import { entryPlaces, type WantedIndex } from '../../api/map/index/map-index.ts';
import type { ItemLocation } from '../../api/map/item-requests.ts';
import type { Sequencer } from '../../api/map/sequencer.ts';
import type { Steps } from '../../api/map/steps.ts';
import { splitRecordKey } from '../../core/base/address.ts';
import { describeKey } from '../../core/protocol/describe.ts';
import type { Ring } from '../../core/ring/ring.ts';

const [first, second]: readonly WantedIndex[] = ['by value', 'also by value'].map((name) => {
  return { name, fields: ['value'], codec: 'bytes' };
});

/** Few, so that items leave entries and return to them. */
const VALUE_COUNT = 2;

export const sessionIndexer: Indexer = (value, indexes) => {
  const entry = `\x04${String.fromCharCode(1 + (value[0]! % VALUE_COUNT))}\0\x01`;
  return indexes.map(() => [entry]);
};

/** Declares two indexes of a map, unless they are there, the second one while the first one is being filled. */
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
        indexes.fill(location, found, sessionIndexer, timed),
      );
    }
    yield* indexes.endFill(map, fill, sequencer.withDeadline('define', settings));
  }
}

/** @returns what is wrong, `null` if nothing is */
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
      const [place] = entryPlaces(ring, location.recordKey, [index], entries).values();
      const found = yield* sequencer.read(place!, timed);
      if (found.value !== null) continue;
      return `the index ${index.name} has no entry for ${describeKey(location.recordKey)}`;
    }
    return null;
  });
}
