/** Converts the stored keys of records to the keys that an application has used. */

import { type RecordKey, splitRecordKey } from './address.ts';
import { GROUP_SEPARATOR, type ItemKey, type Key, publicKey } from './key.ts';
import { unescapeZeros } from './ordered-value.ts';

/**
 * The bucket or map name and the key of a record, as an application sees them. Internal records
 * (transaction intents, the sequence number reservation and indexes) have only a kind.
 */
type PublicNames =
  | { readonly kind: 'bucket'; readonly name: string; readonly key: Key }
  | { readonly kind: 'map'; readonly name: string; readonly key: ItemKey }
  | { readonly kind: 'transaction' | 'tickets' | 'index' };

export function publicNames(recordKey: RecordKey): PublicNames {
  const { kind, name, key } = splitRecordKey(recordKey);
  if (kind !== 'bucket' && kind !== 'map') return { kind };
  // The names of buckets and maps are always valid UTF-8.
  const named = { name: publicKey(name) as string };
  return kind === 'bucket'
    ? { kind, ...named, key: publicKey(key) }
    : { kind, ...named, key: publicItemKey(key) };
}

/** Converts a stored map key to its public form, applying {@link publicKey} to each part. */
export function publicItemKey(stored: string): ItemKey {
  const end = stored.indexOf(GROUP_SEPARATOR);
  if (end < 0) return publicKey(unescapeZeros(stored));
  const own = stored.slice(end + GROUP_SEPARATOR.length);
  return [publicKey(unescapeZeros(stored.slice(0, end))), publicKey(own)];
}

/** Splits a stored map key into `[key]` or `[group, key]`. */
function itemKeyParts(stored: string): string[] {
  const end = stored.indexOf(GROUP_SEPARATOR);
  if (end < 0) return [unescapeZeros(stored)];
  return [unescapeZeros(stored.slice(0, end)), stored.slice(end + GROUP_SEPARATOR.length)];
}

/**
 * Formats a record key for a message, such as `carts/cart:42`.
 *
 * @param show Converts a binary string to printable text.
 */
export function describeNames(recordKey: RecordKey, show: (binary: string) => string): string {
  const { kind, name, key } = splitRecordKey(recordKey);
  if (kind === 'bucket') return `${show(name)}/${show(key)}`;
  if (kind === 'transaction') return `transaction ${show(key)}`;
  if (kind === 'tickets') return 'tickets of maps';
  if (kind === 'index') return `index of map ${show(name)}, ${show(key)}`;
  return `map ${[name, ...itemKeyParts(key)].map(show).join('/')}`;
}
