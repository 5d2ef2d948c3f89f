/** Synchronous access to cached index state, for queries on the sequencer's thread. */
import type { RequestSettings } from '../../client/client.ts';
import type { Sequencer } from '../sequencer/sequencer.ts';
import type { EntryCounter, EntrySelection } from './entry-counter.ts';
import type { MapIndex } from './map-index.ts';

export interface CachedIndexes {
  /**
   * Returns what `IndexAccess.define` would, or `null` if that call could wait or fail, or if the
   * sequencer's caches may not be read now.
   */
  indexesOf(map: string, settings: RequestSettings): readonly MapIndex[] | null;
  /** True if all selected entries are known to match their items. */
  isExact(selection: EntrySelection): boolean;
}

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
