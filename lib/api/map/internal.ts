/**
 * An internal entry point that the package does not export. It has the map functions that only the
 * job queue and `ringlet move` need.
 */
import { noOptions } from '../../core/base/check.ts';
import type { ItemKey } from '../../core/base/key.ts';
import { ClusterMap, environmentOfMap, handleOf } from './cluster-map.ts';
import type { WantedIndex } from './index/map-index.ts';
import type { SequencerEpoch } from './item-access.ts';
import type { MapServices, StoreEnvironment } from './map-environment.ts';
import { MapFormat } from './map-format.ts';

export { pageOptionNames, readPage } from '../bucket/page.ts';

export type Environment = Pick<
  MapServices,
  'time' | 'random' | 'limits' | 'transactionItemCountMax' | 'queues'
>;

/**
 * Returns the clocks, random numbers and limits of a map's store. Time is virtual in the simulator.
 */
export function environmentOf<T>(map: ClusterMap<T>): Environment {
  return environmentOfMap(map);
}

/**
 * Returns the bytes that a map would store for a value.
 *
 * @throws {RingletError} if the key or the value is invalid.
 */
export function encodeItem<T>(map: ClusterMap<T>, key: ItemKey, value: T): Uint8Array {
  return handleOf(map, key).encode(value, noOptions).value!;
}

/**
 * Sets whether an item is ephemeral, which means that it is deleted when the caller's thread or
 * process exits. See `ItemAccess.setEphemeral`.
 */
export function setEphemeral<T>(
  map: ClusterMap<T>,
  key: ItemKey,
  isEphemeral: boolean,
): Promise<SequencerEpoch> {
  const { items, location, settingsOf } = handleOf(map, key);
  return items.setEphemeral(location, isEphemeral, settingsOf(noOptions));
}

/** Declares that a map belongs to a job queue. Call it before the map is written or gets indexes. */
export function registerQueueMap<T>(map: ClusterMap<T>): void {
  environmentOfMap(map).queues?.register(formatOf(map).name);
}

/**
 * Returns the object through which a job queue watches one of its JSON maps. In a cluster, that is
 * the map itself. On a DynamoDB table, its `watch` polls instead of reading the table's stream.
 */
export function queueWatcherOf<T>(map: ClusterMap<T>): Pick<ClusterMap<T>, 'watch'> {
  const environment = environmentOfMap(map) as StoreEnvironment;
  const { queues, items } = environment;
  if (queues === undefined) return map;
  const polled = { ...environment, items: { ...items, watch: queues.watch } };
  return new ClusterMap<T>(map.name, noOptions, polled);
}

/**
 * Returns a function that encodes a key of any length as a unique string. Scans of all stores
 * follow the order of these strings.
 */
export function keyTextsOf<T>(map: ClusterMap<T>): (key: ItemKey) => string {
  const format = formatOf(map);
  return (key) => format.locate(key).recordKey;
}

/**
 * Returns all index definitions that are stored with a map, whoever declared them.
 *
 * @throws {RingletError} The same errors as `map.indexNames()`.
 */
export function indexesOf<T>(map: ClusterMap<T>): Promise<readonly WantedIndex[]> {
  const { items, settingsOf } = handleOf(map, 'k');
  return items.indexes.define(formatOf(map).name, [], settingsOf(noOptions));
}

function formatOf<T>(map: ClusterMap<T>): MapFormat {
  const { ring } = environmentOfMap(map);
  return new MapFormat(map.name, { ring, limits: { keyBytesMax: Number.POSITIVE_INFINITY } });
}
