/** An inner entry, which the package does not export: what the job queue needs of maps, and no application does. */
import { noOptions } from '../base/check.ts';
import type { ItemKey } from '../base/key.ts';
import { type ClusterMap, environmentOfMap, partOf } from './cluster-map.ts';
import type { KeeperTerm } from './item-access.ts';
import type { MapParts } from './map-environment.ts';

export type Surroundings = Pick<MapParts, 'time' | 'random' | 'limits'>;

/** The clocks and random numbers of a map's cluster, which are virtual in the simulator. */
export function surroundingsOf<T>(map: ClusterMap<T>): Surroundings {
  return environmentOfMap(map);
}

/** The bytes that a map would store. @throws {RingletError} what is wrong with the key or the value */
export function encodeItem<T>(map: ClusterMap<T>, key: ItemKey, value: T): Uint8Array {
  return partOf(map, key).encode(value, noOptions).value!;
}

/** See `ItemAccess.tie`. */
export function tie<T>(map: ClusterMap<T>, key: ItemKey, isTied: boolean): Promise<KeeperTerm> {
  const { items, location, settingsOf } = partOf(map, key);
  return items.tie(location, isTied, settingsOf(noOptions));
}

/** Waits until the watches of a map have been told of the changes so far. */
export async function awaitTold<T>(map: ClusterMap<T>): Promise<void> {
  const { items, settingsOf } = partOf(map, map.name);
  await (items.awaitTold?.(settingsOf(noOptions)) ?? map.indexNames());
}
