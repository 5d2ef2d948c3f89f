/** Implements `map.watch()`: it converts the options to a watch of the store, and decodes the changes. */

import { rejectIfInherited, rejectIfUnrestricted } from '../../../client/undefined-options.ts';
import { keyAfter } from '../../../core/base/address.ts';
import { checkBoolean, conflictingOptions, readOptions } from '../../../core/base/check.ts';
import type { MapKey } from '../../../core/base/key.ts';
import type { ChangeSource, ItemRange, StoredChange } from '../../contract/store/change-source.ts';
import type { MapParts } from '../calls/map-parts.ts';
import { RANGE_NAMES } from '../format/key-bounds.ts';
import { type WatchOptions, watchOptionNames } from '../options/options.ts';
import type { TypeCheck } from '../reads/recorded-type.ts';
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
  const { recordedType } = map.reads;
  const check = () =>
    key === undefined
      ? recordedType.checkRange(group, bounds, {})
      : recordedType.checkKeys([key], {});
  return readChanges(
    checkedSource(source, check),
    map.environment.time,
    settings.signal,
    (change) => changeOf<T, K>(map, change),
  );
}

/** Returns a source whose first batch waits for a check, and fails with it. */
function checkedSource(source: ChangeSource, check: () => TypeCheck): ChangeSource {
  let isChecked = false;
  return {
    started: source.started,
    take: async () => {
      // The record is known once the watch has started.
      if (!isChecked) await Promise.resolve(source.started).then(check);
      isChecked = true;
      return source.take();
    },
    close: () => source.close(),
  };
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
