/**
 * The definitions of a map's secondary indexes: their stored form, the validation of the `indexes`
 * option, and pure functions that add, drop, complete and fail indexes.
 *
 * A failed index is stored among the dropped ones, so that writers, including those of earlier
 * releases, ignore it. It is rebuilt under a new ID, which no earlier backfill can complete.
 */
import { invalidOption, show } from '../../../core/base/check.ts';
import { type ErrorCode, RingletError } from '../../../core/errors.ts';
import { FIELD_COUNT_MAX } from '../../../core/ring/item-locations.ts';
import { isInternalIndex } from './internal-indexes.ts';

/** The definition of an index. It is stored as JSON, so the property names must not change. */
export interface MapIndex {
  readonly name: string;
  /**
   * The index ID. A dropped index's ID is reused only after 65,534 other indexes have been added to
   * the map. By then, the entries of the dropped index are gone.
   */
  readonly id: number;
  /** The paths of the indexed fields in the value, such as `owner.id`. */
  readonly fields: readonly string[];
  /** The name of the codec with which the index was declared. */
  readonly codec: string;
  /** True if the index is complete. It is false until existing items have been backfilled. */
  readonly isWhole: boolean;
  /** The reason why the index has failed, if it has. */
  readonly failure?: IndexFailure;
  /**
   * True if an import or `ringlet move` has built the index with the built-in JSON codec. An
   * application's codec of the same name may decode other fields, so its first query rebuilds it.
   */
  readonly isImported?: boolean;
}

/** The item that an index could not store. It is part of the stored definition. */
export interface IndexFailure {
  /** The item's key as it is encoded in record keys. */
  readonly key: string;
  readonly code: ErrorCode;
  readonly problem: string;
}

export type FailedIndex = MapIndex & { readonly failure: IndexFailure };

const INDEX_COUNT_MAX = 32;
/** The largest index ID. An ID takes two bytes in an entry's key (see `indexPrefix`). */
const ID_MAX = 0xffff;

export function nextId(id: number): number {
  return (id % ID_MAX) + 1;
}

/**
 * The secondary index definitions of a map. Each property maps an index name to a field path such
 * as `'owner.id'`, or to an array of up to 8 paths for a compound index. A map can have up to 32
 * indexes.
 *
 * An array field has one entry for each element. An item can have 5,000 entries in an index, or 100
 * on a DynamoDB table. If it has more than 100, their values can total up to 1 MiB. Indexed strings
 * and bytes have the size limit of keys. A path can select an array position, as in
 * `'lines.0.sku'`.
 */
export type IndexOptions = Readonly<Record<string, string | readonly string[]>>;

/** An index as an application declares it, before it has an ID. */
export type WantedIndex = Pick<MapIndex, 'name' | 'fields' | 'codec' | 'isImported'>;

export function isSameDefinition(one: WantedIndex, other: WantedIndex): boolean {
  return (
    one.codec === other.codec &&
    one.fields.length === other.fields.length &&
    one.fields.every((path, at) => path === other.fields[at])
  );
}

/**
 * Validates the `indexes` option of a map.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
export function checkIndexes(indexes: IndexOptions, codec: string): readonly WantedIndex[] {
  const isObject = typeof indexes === 'object' && indexes !== null && !Array.isArray(indexes);
  const given = isObject ? Object.entries(indexes) : [];
  if (!isObject || given.length > INDEX_COUNT_MAX) {
    throw invalidOption('indexes', indexes, `an object with at most ${INDEX_COUNT_MAX} indexes`);
  }
  return given.map(([name, paths]) => {
    const fields = (Array.isArray(paths) ? [...paths] : [paths]) as string[];
    const isPath = (path: unknown) => typeof path === 'string' && /^[^.]+(\.[^.]+)*$/.test(path);
    if (
      name !== '' &&
      fields.length >= 1 &&
      fields.length <= FIELD_COUNT_MAX &&
      fields.every(isPath)
    ) {
      return { name, fields, codec };
    }
    const expected = `a field path such as 'owner.id', or an array of 1 to ${FIELD_COUNT_MAX} field paths`;
    throw invalidOption(`indexes.${name}`, paths, expected);
  });
}

/** The index definitions of a map, in their stored form. */
export interface DeclaredIndexes {
  /** The ID of the most recently added index. */
  readonly lastId: number;
  readonly indexes: readonly MapIndex[];
  /** Indexes that were dropped or have failed, and may still have entries. */
  readonly dropped: readonly MapIndex[];
}

/**
 * Returns the definitions with the wanted indexes added as incomplete, or `present` itself if it
 * has them all. A wanted index replaces a failed one that has its name but another definition.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID if an index of the same name has other fields.
 */
export function withIndexes<Declared extends DeclaredIndexes>(
  present: Declared,
  wanted: readonly WantedIndex[],
): Declared {
  const listed = listIndexes(present);
  const added = wanted.filter(({ name, fields, codec }) => {
    const same = listed.find((index) => index.name === name);
    const [has, wants] = [same?.fields, fields].map((paths) => JSON.stringify(paths));
    if (same?.failure !== undefined) return has !== wants || same.codec !== codec;
    if (same === undefined || has === wants) return same === undefined;
    const problem = `The index ${show(name)} already exists with the fields ${has}, but the map was opened with ${wants}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: 'Give the new index another name, or remove the old one with removeIndex() first.',
    });
  });
  const [other] = present.indexes;
  if (other !== undefined && wanted.some(({ codec }) => codec !== other.codec)) {
    const problem = `The map's indexes were created with the codec ${show(other.codec)}, but it was opened with ${show(wanted[0]!.codec)}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice:
        'Open the map with the original codec, or remove its indexes with removeIndex() first.',
    });
  }
  if (added.length === 0) return present;
  const isReplaced = ({ name }: MapIndex) => added.some((index) => index.name === name);
  const keptCount = listed.filter((index) => !isReplaced(index)).length;
  if (keptCount + added.length > INDEX_COUNT_MAX) {
    const problem = `The map has ${keptCount} indexes, and ${added.length} more would exceed the limit of ${INDEX_COUNT_MAX}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: 'Remove unused indexes with removeIndex().',
    });
  }
  let { lastId } = present;
  const indexes = added.map((index) => {
    lastId = nextId(lastId);
    return { ...index, id: lastId, isWhole: false };
  });
  const dropped = present.dropped.map((index) =>
    isReplaced(index) ? withoutFailure(index) : index,
  );
  return { ...present, lastId, indexes: [...present.indexes, ...indexes], dropped };
}

/** Returns the indexes that the application sees, which include the failed ones. */
export function listIndexes({ indexes, dropped }: DeclaredIndexes): readonly MapIndex[] {
  if (dropped.length === 0) return indexes;
  // On a table, a process of an earlier release can declare a failed index again.
  const failed = dropped.filter(
    ({ name, failure }) => failure !== undefined && indexes.every((index) => index.name !== name),
  );
  return [...indexes, ...failed];
}

/** Selects the indexes with a name, or all of them if it is `null`. */
export function indexesNamed(
  indexes: readonly MapIndex[],
  name: string | null,
): readonly MapIndex[] {
  return indexes.filter((index) => name === null || index.name === name);
}

/** Returns the indexes except those that have the ID of one in `excluded`. */
export function indexesExcept(
  indexes: readonly MapIndex[],
  excluded: readonly MapIndex[],
): readonly MapIndex[] {
  return indexes.filter(({ id }) => excluded.every((index) => index.id !== id));
}

/** Returns the IDs of the indexes that need a backfill. */
export function pendingIds(indexes: readonly MapIndex[]): number[] {
  return indexes.flatMap(({ id, isWhole, failure }) => (isWhole || failure ? [] : [id]));
}

/** Returns the IDs of the dropped indexes whose name now belongs to another index. */
export function replacedIds({ indexes, dropped }: DeclaredIndexes): number[] {
  return dropped.flatMap(({ id, name }) => (indexesNamed(indexes, name).length > 0 ? [id] : []));
}

/**
 * Returns the definitions with an index moved to `dropped`, or `present` itself if there is no such
 * index.
 *
 * @param name The name of the index, or `null` for all indexes.
 */
export function withoutIndex<Declared extends DeclaredIndexes>(
  present: Declared,
  name: string | null,
): Declared {
  const gone = indexesNamed(listIndexes(present), name);
  if (gone.length === 0) return present;
  const dropped = [...indexesExcept(present.dropped, gone), ...gone.map(withoutFailure)];
  return { ...present, indexes: indexesExcept(present.indexes, gone), dropped };
}

function withoutFailure({ failure: _, ...index }: MapIndex): MapIndex {
  return index;
}

/**
 * Returns the definitions with these failures, or `present` itself if none of them is new. The failures
 * of internal indexes are ignored.
 */
export function withFailures<Declared extends DeclaredIndexes>(
  present: Declared,
  failed: readonly FailedIndex[],
): Declared {
  const added = failed
    .filter(({ id }) => present.indexes.some((index) => index.id === id && !isInternalIndex(index)))
    .map((index) => ({ ...index, isWhole: false }));
  if (added.length === 0) return present;
  const indexes = indexesExcept(present.indexes, added);
  return { ...present, indexes, dropped: [...present.dropped, ...added] };
}

/**
 * Returns the definitions with a failed or imported index declared again, or `present` itself if that
 * index has already been rebuilt or removed.
 */
export function withRebuiltIndex<Declared extends DeclaredIndexes>(
  present: Declared,
  id: number,
): Declared {
  const old = listIndexes(present).find((index) => index.id === id);
  if (old === undefined || (old.failure === undefined && !old.isImported)) return present;
  const { name, fields, codec } = old;
  return withIndexes(withoutIndex(present, name), [{ name, fields, codec }]);
}

export function withCompleteIndexes<Declared extends DeclaredIndexes>(
  present: Declared,
  ids: readonly number[],
): Declared {
  const indexes = present.indexes.map((index) =>
    ids.includes(index.id) ? { ...index, isWhole: true } : index,
  );
  return { ...present, indexes };
}
