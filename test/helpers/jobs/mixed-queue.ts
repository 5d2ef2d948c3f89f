/** Reproduces the data of releases up to 0.6.0, in which a queue could share a map with other items. */
import { declareIndexes, type Maps, QUEUE_INDEX } from '../../../lib/api/map/internal.ts';

/** Declares the index of a queue without looking at the items of its maps. */
export function declareQueueIndex(store: Maps, name: string): Promise<void> {
  return declareIndexes(store.map(name), [{ ...QUEUE_INDEX, codec: 'json' }]);
}
