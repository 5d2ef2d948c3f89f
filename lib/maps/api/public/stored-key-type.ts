/**
 * Tells tools the type of a map's keys. Normally, that is the type that the map records. A map has no record if its
 * keys are plain, or if only an earlier release or `keyType: 'any'` has written it, so its first and last keys decide.
 */

import { showKey } from '../../../client/value-format.ts';
import { isPlainKey, partsOfKey } from '../../../core/base/item-key.ts';
import type { MapKey } from '../../../core/base/key.ts';
import { runUncounted } from '../../../core/base/work-counts.ts';
import {
  canList,
  type KeyPartType,
  type KeySignature,
  keyTypeOfSignature,
  showKeyType,
  typeOfPart,
} from '../../contract/format/key-type.ts';
import type { ItemListOptions } from '../options/options.ts';
import { type ClusterMap, partsOf } from './cluster-map.ts';

type LookupOptions = Pick<ItemListOptions, 'copy' | 'timeoutMs' | 'signal'>;

/** What is known about the keys of a map. */
export type KnownKeys =
  | { readonly kind: 'recorded'; readonly signature: KeySignature }
  | { readonly kind: 'sampled'; readonly key: MapKey }
  | { readonly kind: 'mixed' | 'empty' | 'unknown' };

/** @throws {RingletError} if the record cannot be read */
export function recordedKeyTypeOf<T>(
  map: ClusterMap<T, MapKey>,
  { timeoutMs, signal }: LookupOptions = {},
): Promise<KeySignature | null> {
  const { environment, format, reads } = partsOf(map);
  const settings = runUncounted(() => reads.settingsOf({ timeoutMs, signal }));
  return environment.items.indexes.keyTypeOf(format.name, { ...settings, location: undefined });
}

/** Replaces the recorded type, for a tool that has copied the items of a map. */
export function recordKeyType<T>(
  map: ClusterMap<T, MapKey>,
  signature: KeySignature | null,
  { timeoutMs, signal }: LookupOptions = {},
): Promise<void> {
  const { environment, format, reads } = partsOf(map);
  const settings = reads.settingsOf({ timeoutMs, signal });
  return environment.items.indexes.setKeyType(format.name, signature, settings);
}

/**
 * @param map A map that was opened with `keyType: 'any'`.
 * @throws {RingletError} if the map has no record and cannot be listed
 */
export async function findKeyType(
  map: ClusterMap<Uint8Array, MapKey>,
  options: LookupOptions,
): Promise<KnownKeys> {
  // The record needs a majority of its replicas, whereas a scan with `copy` may still succeed.
  const recording = recordedKeyTypeOf(map, options);
  const signature = await recording.catch(() => null);
  if (signature !== null) return { kind: 'recorded', signature };
  const read = (reverse: boolean) => runUncounted(() => map.first({ ...options, reverse }));
  const first = await read(false);
  const last = first && (await read(true));
  if (first === undefined || last === undefined) return recording.then(() => ({ kind: 'empty' }));
  return shapeOf(first.key) === shapeOf(last.key)
    ? { kind: 'sampled', key: first.key }
    : { kind: 'mixed' };
}

/** Returns the types of the parts of a map's keys, or `null` if the map accepts any plain key. */
export function partTypesOf(known: KnownKeys): readonly KeyPartType[] | null {
  if (known.kind === 'recorded')
    return [keyTypeOfSignature(known.signature)].flat() as KeyPartType[];
  if (known.kind !== 'sampled' || isPlainKey(known.key)) return null;
  return partsOfKey(known.key).map(typeOfPart) as KeyPartType[];
}

/** Returns a sentence that describes why a key does not suit a map, or `null` if it does. */
export function findKeyMismatch<T>(
  map: ClusterMap<T, MapKey>,
  known: KnownKeys,
  key: MapKey,
): string | null {
  if (known.kind === 'recorded') {
    if (canList(known.signature, partsOf(map).format.locate(key).recordKey)) return null;
    return `The key ${showKey(key)} does not match the map's \`${showKeyType(keyTypeOfSignature(known.signature))}\``;
  }
  if (known.kind !== 'sampled' || shapeOf(key) === shapeOf(known.key)) return null;
  return `The key ${showKey(key)} has another type than the key ${showKey(known.key)} of the same map`;
}

/** A map without a `keyType` accepts all plain keys, so they count as one type. */
function shapeOf(key: MapKey): string {
  return isPlainKey(key) ? '' : String(partsOfKey(key).map((part) => typeof part === 'number'));
}
