/** Implements `map.watch()`: it converts the options to a watch of the store, and decodes the changes. */

import {
  rejectIfInherited,
  rejectIfUnrestricted,
} from '../../../client/bucket/undefined-options.ts';
import { keyAfter } from '../../../core/base/address.ts';
import { checkBoolean, conflictingOptions, readOptions } from '../../../core/base/check.ts';
import type { MapKey } from '../../../core/base/key.ts';
import type { ItemRange, StoredChange } from '../../contract/store/change-source.ts';
import type { MapParts } from '../calls/map-parts.ts';
import { RANGE_NAMES } from '../format/key-bounds.ts';
import { type WatchOptions, watchOptionNames } from '../options/options.ts';
import { type ItemChange, type ItemChanges, readChanges } from './changes.ts';

export function watchMap<T, K extends MapKey>(
  map: MapParts<T>,
  options: WatchOptions,
): ItemChanges<T, K> {
  const given = readOptions('watch option', options, watchOptionNames);
  rejectIfUnrestricted(map.name, 'map.watch()', options);
  rejectIfInherited(map.name, 'map.watch()', options, ['filter']);
  const { key, group, initial = false, latestOnly = false, signal, ...bounds } = given;
  const isInitial = checkBoolean('initial', initial);
  const isLatestOnly = checkBoolean('latestOnly', latestOnly);
  const range = key === undefined ? map.reads.rangeOf(group, bounds) : rangeOfKey(map, key, given);
  const settings = map.reads.settingsOf({ signal });
  const request = { ...range, isInitial, isLatestOnly };
  const source = map.environment.items.watch(request, settings);
  return readChanges(source, map.environment.time, settings.signal, (change) =>
    changeOf<T, K>(map, change),
  );
}

function changeOf<T, K extends MapKey>(
  map: MapParts<T>,
  { recordKey, item, before, isInitial }: StoredChange,
): ItemChange<T, K> {
  const key = map.format.keyOf(recordKey) as K;
  const old = map.values.decode(key, before);
  return { key, ...map.values.entryOf(key, item), before: old, isInitial };
}

function rangeOfKey<T>(map: MapParts<T>, key: MapKey, given: WatchOptions): ItemRange {
  for (const name of ['group', ...RANGE_NAMES] as const)
    if (given[name] !== undefined) throw conflictingOptions(name, 'key');
  const { recordKey: from, partition } = map.format.locate(key);
  return { from, to: keyAfter(from), partition };
}
