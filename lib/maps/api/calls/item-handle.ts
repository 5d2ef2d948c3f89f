/** Gives transactions and internal callers access to one item of a map. */

import type { RequestSettings } from '../../../client/client.ts';
import type { Codec } from '../../../core/base/codec.ts';
import type { MapKey } from '../../../core/base/key.ts';
import type { Item, ItemLocation } from '../../contract/format/item.ts';
import type { LocalIndexer } from '../../contract/format/value-indexer.ts';
import type { ItemAccess } from '../../contract/store/item-access.ts';
import type { NewValue } from '../../contract/store/item-change.ts';
import type { ExpiryOptions } from '../options/expiry.ts';
import type { ItemEntry, ItemOptions } from '../options/options.ts';
import type { MapParts } from './map-parts.ts';

/** Locates, decodes and encodes one item. A write reuses the index entries of the last decoded value. */
export interface ItemHandle<T> {
  /** The store that holds the item. */
  readonly items: ItemAccess;
  readonly location: ItemLocation;
  readonly mapName: string;
  readonly codec: Codec<T>;
  settingsOf(options: ItemOptions): RequestSettings;
  constrain(settings: RequestSettings): RequestSettings;
  /** Declares the indexes that the map was opened with. Returns `null` if they already exist. */
  ensureIndexes(settings: RequestSettings): Promise<void> | null;
  entryOf(item: Item): ItemEntry<T>;
  /** Decodes only the value, which avoids formatting the version string. */
  decode(item: Item): T | undefined;
  /** Encodes a new value. `undefined` deletes the item. */
  encode(value: T | undefined, expiry: ExpiryOptions): NewValue;
}

/** @throws {RingletError} if the key is invalid. */
export function createHandle<T>(map: MapParts<T>, key: MapKey): ItemHandle<T> {
  const { values } = map;
  const location = map.format.locate(key);
  let indexer: LocalIndexer | undefined;
  return {
    items: map.environment.items,
    location,
    mapName: map.name,
    codec: values.codec,
    settingsOf: (options) => map.reads.settingsOf(options),
    constrain: (settings) => map.constrain(settings),
    ensureIndexes: (settings) => map.ensureIndexes(settings),
    entryOf: (item) => {
      const entry = values.entryOf(key, item);
      indexer = values.indexerAfter(location.recordKey, item, entry.value);
      return entry;
    },
    decode: (item) => {
      const value = values.decode(key, item.value);
      indexer = values.indexerAfter(location.recordKey, item, value);
      return value;
    },
    encode: (value, expiry) =>
      value === undefined ? values.removal(indexer) : values.encode(value, expiry, indexer),
  };
}
