/** Synchronous access to cached index state, for queries on the sequencer's thread. */
import type { MapIndex } from '../../map-contract/format/map-index.ts';
import type { CachedIndexes } from '../../map-contract/store/host-access.ts';
import type { EntryCounter } from '../counts/entry-counter.ts';
import type { Sequencer } from '../sequencer.ts';

const NO_INDEXES: readonly MapIndex[] = [];

export function openCachedIndexes(sequencer: Sequencer, counter: EntryCounter): CachedIndexes {
  const { cached, indexes } = sequencer;
  return {
    indexesOf: (map, settings) =>
      !sequencer.isClosed && cached?.accepts(null, settings) && indexes.isCurrent(map, NO_INDEXES)
        ? indexes.indexesOf(map)
        : null,
    isExact: (selection) => counter.exactVersion(selection) !== null,
  };
}
