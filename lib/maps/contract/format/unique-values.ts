/**
 * The rules of unique indexes that clusters and tables share. A unique index has the same entries as any
 * other, so the entries that start with a value lead to all items that may have it.
 */
import { indexPrefix, type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import { show } from '../../../core/base/check.ts';
import { publicItemKey } from '../../../core/base/item-key.ts';
import { formatItemKey } from '../../../core/base/json-form.ts';
import { GROUP_SEPARATOR, publicKey } from '../../../core/base/key.ts';
import { FIRST_NON_NULL } from '../../../core/base/ordered-value.ts';
import { RingletError } from '../../../core/errors.ts';
import type { MapIndex } from './map-index.ts';

/** A value of a unique index that a write gives to an item. */
export interface Claim {
  readonly item: RecordKey;
  readonly index: MapIndex;
  /** The encoded values of the index's fields. */
  readonly values: string;
  /** The common prefix of the entries of all items that have these values. */
  readonly prefix: RecordKey;
}

type Entries = readonly (readonly string[])[];

/** False if one of the encoded values is `null`, which is distinct from every value, as in SQL. */
export function mustBeUnique(values: string): boolean {
  return values.split(GROUP_SEPARATOR).every((value) => value === '' || value >= FIRST_NON_NULL);
}

/**
 * Returns the values of unique indexes that a write adds. It may keep a value that is a duplicate already.
 *
 * @param entries The item's encoded values for each index after the write.
 * @param held The same before the write, or `null` if they are unknown or the item has expired.
 */
export function claimsOf(
  item: RecordKey,
  indexes: readonly MapIndex[],
  entries: Entries,
  held: Entries | null,
): Claim[] {
  const claims: Claim[] = [];
  for (const [at, index] of indexes.entries()) {
    if (!index.unique) continue;
    const kept = new Set(held?.[at]);
    for (const values of entries[at]!) {
      if (kept.has(values) || !mustBeUnique(values)) continue;
      const prefix = (indexPrefix(splitRecordKey(item).name, index.id) + values) as RecordKey;
      claims.push({ item, index, values, prefix });
    }
  }
  return claims;
}

/** Returns the error of a write whose claim conflicts with another item. It does not reveal the value. */
export function violationError({ item, index }: Claim, holder: RecordKey): RingletError {
  const { name, key } = splitRecordKey(item);
  const conflictingKey = publicItemKey(splitRecordKey(holder).key);
  const [own, other] = [publicItemKey(key), conflictingKey].map(formatItemKey);
  const problem = `Item ${own} of the map ${show(publicKey(name))} would have the same ${describeFields(index)} as item ${other}, which the unique index ${show(index.name)} does not allow`;
  return new RingletError('RINGLET_UNIQUE_VIOLATION', problem, {
    advice: 'Use another value, or first change or delete the other item.',
    violation: { index: index.name, conflictingKey },
  });
}

export function describeFields({ fields, folded }: MapIndex): string {
  const describe = (path: string, at: number) =>
    show(path) + (folded?.includes(at) ? ' (ignoring case)' : '');
  return fields.map(describe).join(' and ');
}
