/** Decodes stored values and extracts their indexed fields. */

import { equalBytes } from '../../../core/base/bytes.ts';
import { show } from '../../../core/base/check.ts';
import {
  boundedEncodeOf,
  type Codec,
  decodeShared,
  hasCustomDecode,
} from '../../../core/base/codec.ts';
import { bytes, string } from '../../../core/base/codecs.ts';
import { json } from '../../../core/base/json.ts';
import { mapList } from '../../../core/base/map-list.ts';
import { RingletError } from '../../../core/errors.ts';
import { entriesOf } from './entry-keys.ts';
import { lacksField } from './json-fields.ts';
import type { MapIndex } from './map-index.ts';

/**
 * An `Indexer` whose codec is in this thread, so that it returns its result synchronously.
 *
 * @param decoded The value, if the codec of the indexes has just decoded it.
 */
export type LocalIndexer = (
  value: Uint8Array,
  indexes: readonly MapIndex[],
  decoded?: unknown,
) => ItemEntries | null;

const NO_ENTRIES: readonly string[] = [];

const usual = json<unknown>();

/**
 * The codecs whose values have no fields. A map that is opened with one of them may still contain
 * values of another codec.
 */
const plainCodecs: readonly object[] = [bytes, string];

export function hasFields(codec: Codec<never>): boolean {
  return !plainCodecs.includes(codec);
}

/** True if application code determines the fields of a codec's values. */
export function hasCustomFields<T>(codec: Codec<T>): boolean {
  return hasCustomDecode(codec) || codec.fieldAt !== undefined;
}

/**
 * True if a codec has the name of the JSON codec, but its own fields. Writers that use plain JSON, such
 * as the CLI, then compute other entries, and can leave stale ones that the sequencer does not track.
 */
export function isJsonVariant<T>(codec: Codec<T>): boolean {
  return codec.name === usual.name && hasCustomFields(codec);
}

const defaultIndexers = new WeakSet<Indexer>();

/**
 * True if an indexer uses the built-in JSON codec. The sequencer computes the same entries for a
 * write that provides no indexer.
 */
export function isDefaultIndexer(indexer: Indexer): boolean {
  return defaultIndexers.has(indexer);
}

/**
 * Returns an indexer for a map's values. The indexer returns `null` if the indexes need a codec
 * that is not available.
 *
 * @param codec The codec that the map was opened with. The REPL, the web UI and imports write raw
 * bytes.
 */
export function indexerOf<T>(codec: Codec<T>, keyBytesMax: number, isTable = false): LocalIndexer {
  const isJson =
    codec.name === usual.name && boundedEncodeOf(codec) !== null && !hasCustomFields(codec);
  const indexer: LocalIndexer = (value, indexes, given) => {
    // All indexes of a map use the same codec.
    const reader = readerFor(codec as Codec<unknown>, indexes[0]!);
    if (reader === null) return null;
    // Bytes from any other codec must be decoded, because a write of invalid JSON is rejected.
    const maySearch = given === undefined && isJson && reader === codec;
    if (maySearch && indexes.every(({ fields }) => lacksField(value, fields[0]!)))
      return indexes.map(() => NO_ENTRIES);
    let decoded: unknown;
    try {
      decoded = given ?? decodeShared(reader, value);
    } catch (cause) {
      const problem = `Cannot index the value, because the codec ${show(reader.name)} that the map's indexes use cannot decode it`;
      throw new RingletError('RINGLET_VALUE_UNREADABLE', problem, {
        cause,
        advice: 'Write the value in the format of that codec.',
      });
    }
    return mapList(indexes, (index) =>
      entriesOf(index, decoded, keyBytesMax, reader.fieldAt, isTable),
    );
  };
  if (isJson && codec.decode === usual.decode) defaultIndexers.add(indexer);
  return indexer;
}

/**
 * Returns an indexer that does not decode `stored` again. The entries are computed now, because the
 * application's callback may modify `decoded`. A new value has no such shortcut: `toJSON` or a custom
 * codec can store other fields than the object has, so its entries must come from its bytes.
 */
export function withKnownValue(
  indexer: LocalIndexer,
  indexes: readonly MapIndex[],
  stored: Uint8Array,
  decoded: unknown,
): LocalIndexer {
  try {
    const entries = indexer(stored, indexes, decoded);
    return (value, wanted) =>
      wanted === indexes && (value === stored || equalBytes(value, stored))
        ? entries
        : indexer(value, wanted);
  } catch {
    // The store handles a value that cannot be indexed, if the item is written at all.
    return indexer;
  }
}

/**
 * Checks that the values of an indexed map can be decoded with the available codecs.
 *
 * @throws {RingletError} RINGLET_VALUE_UNREADABLE
 */
export function checkReadable(codec: Codec<never>, index: MapIndex): void {
  if (readerFor(codec as Codec<unknown>, index) !== null) return;
  const problem = `The index ${show(index.name)} was created with the codec ${show(index.codec)}, but the map was opened with ${show(codec.name)}`;
  throw new RingletError('RINGLET_VALUE_UNREADABLE', problem, {
    advice: 'Open the map with the codec that the index was created with.',
  });
}

/**
 * Returns the codec that an index was declared with, or `null` if it is neither the map's own codec
 * nor JSON.
 */
function readerFor(own: Codec<unknown>, { codec: wanted }: MapIndex): Codec<unknown> | null {
  return [own, usual].find(({ name }) => name === wanted) ?? null;
}

/** The encoded index values of an item, with one array for each index. See `entriesOf`. */
export type ItemEntries = readonly (readonly string[])[];

/**
 * Extracts the index values from a stored value. Returns `null` if the value's codec is not
 * available.
 */
export type Indexer = (
  value: Uint8Array,
  indexes: readonly MapIndex[],
) => ItemEntries | null | Promise<ItemEntries | null>;
