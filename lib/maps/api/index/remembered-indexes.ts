/**
 * The index definitions that a client last received. A query in another thread or process starts with them, so
 * that it needs no round trip for its definition. The sequencer serves it only if the index still has its ID.
 */
import type { MapIndex } from '../../contract/format/map-index.ts';
import type { IndexAccess } from '../../contract/store/index-access.ts';

/** Makes a query start again with the current definition. It never reaches the application. */
export const INDEX_CHANGED: Error = new Error('The remembered index has changed');

const MAP_COUNT_MAX = 10_000;
const byClient = new WeakMap<IndexAccess, Map<string, readonly MapIndex[]>>();

export function rememberIndexes(
  client: IndexAccess,
  map: string,
  indexes: readonly MapIndex[],
): void {
  const known = byClient.get(client) ?? new Map();
  if (known.size >= MAP_COUNT_MAX) known.clear();
  byClient.set(client, known.set(map, indexes));
}

export function rememberedIndexesOf(client: IndexAccess, map: string): readonly MapIndex[] {
  return byClient.get(client)?.get(map) ?? [];
}
