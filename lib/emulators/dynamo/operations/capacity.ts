/** Computes `ConsumedCapacity`, the capacity units that DynamoDB would charge for a request. */

import { entryKeyOf, projected, type SecondaryIndex } from '../tables/secondary-index.ts';
import type { Changed } from '../tables/table-items.ts';
import type { TableRecord } from '../tables/table-record.ts';
import type { Item } from '../values/attribute-value.ts';
import { equalValues } from '../values/compare.ts';
import { itemSize } from '../values/item-size.ts';
import { nameOfKey } from '../values/key-schema.ts';

const READ_BYTES = 4096;
const WRITE_BYTES = 1024;

export type CapacityMode = 'INDEXES' | 'TOTAL' | 'NONE';

/**
 * Returns the read capacity units for a size. An eventually consistent read costs half, and a
 * missing item costs as much as a small one.
 */
export function readUnits(size: number, isConsistent: boolean | undefined): number {
  return Math.max(1, Math.ceil(size / READ_BYTES)) * (isConsistent ? 1 : 0.5);
}

/**
 * Returns the write capacity units for an item.
 * @param sizes The item's size before and after the write. The larger one is charged.
 */
export function writeUnits(...sizes: readonly number[]): number {
  return Math.max(1, ...sizes.map((size) => Math.ceil(size / WRITE_BYTES)));
}

export function returnsCapacity(mode: CapacityMode | undefined): boolean {
  return mode !== undefined && mode !== 'NONE';
}

/** The capacity units that a request consumed in one index. */
export interface IndexUnits {
  readonly index: Pick<SecondaryIndex, 'name' | 'kind'>;
  readonly units: number;
}

/**
 * Returns the cost of a write in each index. An entry that is updated under the same key is charged
 * once, an entry whose key changes is charged twice, and an unchanged entry is free.
 */
export function indexWriteUnits(
  { indexes, keys }: Pick<TableRecord, 'indexes' | 'keys'>,
  before: Item | undefined,
  after: Item | undefined,
): IndexUnits[] {
  return indexes.flatMap((index) => {
    const [old, next] = [before, after].map((item) => {
      const key = item && entryKeyOf(index, keys, item);
      return key ? { key: nameOfKey(key), item: projected(index, keys, item!) } : null;
    });
    if (old && next && old.key === next.key) {
      if (equalValues({ M: old.item }, { M: next.item })) return [];
      return { index, units: writeUnits(itemSize(old.item), itemSize(next.item)) };
    }
    const sizes = [old, next].flatMap((entry) => (entry ? itemSize(entry.item) : []));
    if (sizes.length === 0) return [];
    return { index, units: sizes.reduce((sum, size) => sum + writeUnits(size), 0) };
  });
}

/**
 * Builds a `ConsumedCapacity` object.
 * @param units The units consumed by the table, excluding its indexes.
 */
export function capacityOf(
  mode: CapacityMode | undefined,
  table: string,
  units: number,
  indexes: readonly IndexUnits[] = [],
): object {
  const sum = indexes.reduce((sum, one) => sum + one.units, units);
  const total = { TableName: table, CapacityUnits: sum };
  if (mode !== 'INDEXES') return total;
  const unitsOf = (kind: SecondaryIndex['kind']) =>
    indexes
      .filter(({ index }) => index.kind === kind)
      .map(({ index, units }) => [index.name, { CapacityUnits: units }] as const);
  const [local, global] = [unitsOf('local'), unitsOf('global')];
  return {
    ...total,
    Table: { CapacityUnits: units },
    ...(local.length > 0 && { LocalSecondaryIndexes: Object.fromEntries(local) }),
    ...(global.length > 0 && { GlobalSecondaryIndexes: Object.fromEntries(global) }),
  };
}

/**
 * Returns the `ConsumedCapacity` field of a response, or an empty object if it was not requested.
 */
export function consumed(
  mode: CapacityMode | undefined,
  table: string,
  units: number,
  indexes: readonly IndexUnits[] = [],
): object {
  return returnsCapacity(mode) ? { ConsumedCapacity: capacityOf(mode, table, units, indexes) } : {};
}

/**
 * Returns the `ConsumedCapacity` field for a single-item write, or an empty object if it was not
 * requested.
 */
export function consumedByWrite(
  mode: CapacityMode | undefined,
  table: TableRecord,
  { before, after }: Changed,
): { readonly ConsumedCapacity?: object } {
  if (!returnsCapacity(mode)) return {};
  const units = writeUnits(...[before, after].map((item) => (item ? itemSize(item) : 0)));
  return consumed(mode, table.name, units, indexWriteUnits(table, before, after));
}

/**
 * Sums the consumed capacity of several responses for one table. Returns `undefined` if none
 * reports it.
 */
export function addCapacities(
  responses: readonly { readonly ConsumedCapacity?: object }[],
): object | undefined {
  const capacities = responses.flatMap(({ ConsumedCapacity: one }) => one ?? []);
  return capacities.length === 0 ? undefined : (capacities.reduce(addMembers) as object);
}

function addMembers(first: object, second: object): object {
  const sum: Record<string, unknown> = { ...first };
  for (const [name, value] of Object.entries(second)) {
    const other = sum[name];
    if (typeof value === 'number') sum[name] = value + ((other as number | undefined) ?? 0);
    else sum[name] = typeof value === 'object' && other ? addMembers(other, value) : value;
  }
  return sum;
}
