/**
 * Creates the indexes and key types that the lines of an import define.
 *
 * Invariant: indexes are created after all items are written. An item that cannot be indexed, or is a
 * duplicate in a unique index, is therefore still imported, and only the index fails.
 */

import type { RequestSettings } from '../client/client.ts';
import { show } from '../core/base/check.ts';
import { adviceOf, isRingletError, problemOf, RingletError } from '../core/errors.ts';
import { MapFormat } from '../maps/api/format/map-format.ts';
import { ClusterMap } from '../maps/api/public/cluster-map.ts';
import type { KeySignature } from '../maps/contract/format/key-type.ts';
import type { WantedIndex } from '../maps/contract/format/map-index.ts';
import type { MapEnvironment } from '../maps/contract/store/map-environment.ts';
import { JSON_CODEC } from './metadata-line.ts';

export interface ImportedIndex {
  readonly map: string;
  readonly index: WantedIndex;
  /** The number of the line that defines the index. */
  readonly line: number;
}

/**
 * Records the key type of a map, unless it has one.
 *
 * @throws {RingletError} if a request fails
 */
export async function restoreKeyType(
  environment: MapEnvironment,
  map: string,
  keyType: KeySignature,
  settings: RequestSettings,
): Promise<void> {
  const { name } = new MapFormat(map, environment);
  const { indexes } = environment.items;
  // A retry finds the type of the failed attempt, and must store it again.
  await indexes.setKeyType(name, (await indexes.keyTypeOf(name, settings)) ?? keyType, settings);
}

/**
 * Declares an index, and returns an error if it conflicts with the map's existing indexes.
 *
 * @throws {RingletError} if a request fails
 */
export function declareIndex(
  environment: MapEnvironment,
  imported: ImportedIndex,
  settings: RequestSettings,
): Promise<RingletError | null> {
  const { name } = new MapFormat(imported.map, environment);
  const index = { ...imported.index, isImported: imported.index.codec === JSON_CODEC };
  return problemOfIndex(imported, environment.items.indexes.define(name, [index], settings));
}

/**
 * Waits for the backfill of an index, and returns an error if the index fails. Only the
 * application has codecs other than JSON, so its first query builds their indexes.
 *
 * @throws {RingletError} if a request fails
 */
export async function buildIndex(
  environment: MapEnvironment,
  imported: ImportedIndex,
  { signal }: RequestSettings,
): Promise<RingletError | null> {
  const { map, index } = imported;
  if (index.codec !== JSON_CODEC) return null;
  const query = { index: index.name, limit: 1, signal: signal ?? undefined };
  return problemOfIndex(imported, new ClusterMap(map, { keyType: 'any' }, environment).page(query));
}

/** Returns true for the error of a value that an index cannot accept. */
export function isRejectedValue(error: unknown): error is RingletError {
  return isRingletError(error) && /^RINGLET_(VALUE|KEY|UNIQUE)_/.test(error.code);
}

async function problemOfIndex(
  { map, index }: ImportedIndex,
  work: Promise<unknown>,
): Promise<RingletError | null> {
  try {
    await work;
    return null;
  } catch (cause) {
    if (!isRejectedValue(cause) && !isRingletError(cause, 'RINGLET_OPTION_INVALID')) throw cause;
    const problem = `The items of the map ${show(map)} were imported, but its index ${show(index.name)} could not be restored. ${problemOf(cause)}`;
    const item =
      cause.code === 'RINGLET_UNIQUE_VIOLATION' ? 'one of these items' : 'the imported item';
    const advice =
      cause.code === 'RINGLET_OPTION_INVALID'
        ? adviceOf(cause)
        : `Correct or delete ${item}, and the next query rebuilds the index. If you do not need the index, call removeIndex().`;
    return new RingletError('RINGLET_LINE_INVALID', problem, { cause, advice });
  }
}
