/**
 * The definitions of a map's secondary indexes: their stored form, and pure functions that add,
 * drop, complete and fail indexes.
 *
 * A failed index is stored among the dropped ones, so that writers, including those of earlier
 * releases, ignore it. It is rebuilt under a new ID, which no earlier backfill can complete.
 *
 * A unique index that has failed stays in place instead, because writers still need its entries to reject
 * further duplicates. It keeps its ID, and another backfill checks it again.
 */
import { show } from '../../../core/base/check.ts';
import { type ErrorCode, RingletError } from '../../../core/errors.ts';
import { mayCrossArray } from './field-paths.ts';
import { isInternalIndex } from './internal-indexes.ts';
import type { KeyType } from './key-type.ts';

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
  /** The positions of the fields whose case is folded, if there are any. */
  readonly folded?: readonly number[];
  /** In a partial index, the paths and values that an item must have, sorted by path. */
  readonly where?: readonly (readonly [path: string, value: RequiredValue])[];
  /** The name of the codec with which the index was declared. */
  readonly codec: string;
  /** True if the index is complete. It is false until existing items have been backfilled. */
  readonly isWhole: boolean;
  /** True if no two items may have the same entry. */
  readonly unique?: true;
  /**
   * True if a backfill of a unique index has stored all entries, even if the index has failed. A write can
   * then find a duplicate without scanning the map.
   */
  readonly isFilled?: boolean;
  /** The reason why the index has failed, if it has. */
  readonly failure?: IndexFailure;
  /**
   * True if an import or `ringlet move` has built the index with the built-in JSON codec. An
   * application's codec of the same name may decode other fields, so its first query rebuilds it.
   */
  readonly isImported?: boolean;
  /**
   * The ID of the dropped index that this one has replaced in an upgrade. Its entries are deleted after the
   * backfill, because deleting them first adds a third to the work for which queries wait.
   */
  readonly replacesId?: number;
}

/** A value in the `where` option of a partial index. */
export type RequiredValue = string | number | boolean | null;

/** The item that made an index fail. It is part of the stored definition. */
export interface IndexFailure {
  /** The item's key as it is encoded in record keys. */
  readonly key: string;
  /** The key of the other item, if the two have the same entry in a unique index. */
  readonly otherKey?: string;
  readonly code: ErrorCode;
  readonly problem: string;
}

export type FailedIndex = MapIndex & { readonly failure: IndexFailure };

/** The failure of a unique index in which a backfill has found a duplicate. */
export type Duplicate = Pick<FailedIndex, 'id' | 'failure'>;

export const INDEX_COUNT_MAX = 32;
/** The largest index ID. An ID takes two bytes in an entry's key (see `indexPrefix`). */
const ID_MAX = 0xffff;

export function nextId(id: number): number {
  return (id % ID_MAX) + 1;
}

/** An index as an application declares it, before it has an ID. */
export type WantedIndex = Pick<
  MapIndex,
  'name' | 'fields' | 'folded' | 'where' | 'codec' | 'unique' | 'isImported'
>;

/** Returns the declaration of an index, without its state. */
export function declarationOf({
  name,
  fields,
  folded,
  where,
  codec,
  unique,
}: WantedIndex): WantedIndex {
  return {
    name,
    fields,
    codec,
    ...(folded && { folded }),
    ...(where && { where }),
    ...(unique && { unique }),
  };
}

/** Returns the fields of an index as an application declares them. */
export function fieldsOf({
  fields,
  folded,
}: WantedIndex): (string | { path: string; fold: 'case' })[] {
  return fields.map((path, at) => (folded?.includes(at) ? { path, fold: 'case' } : path));
}

/** Describes the parts of a definition that determine its entries, apart from the codec. */
export function describeEntries(index: WantedIndex): string {
  const where = index.where && ` where ${JSON.stringify(Object.fromEntries(index.where))}`;
  return JSON.stringify(fieldsOf(index)) + (where ?? '');
}

export function isSameDefinition(one: WantedIndex, other: WantedIndex): boolean {
  if (one.folded || one.where || other.folded || other.where)
    return one.codec === other.codec && describeEntries(one) === describeEntries(other);
  return (
    one.codec === other.codec &&
    one.fields.length === other.fields.length &&
    one.fields.every((path, at) => path === other.fields[at])
  );
}

/** True if a path of an index may lead through an array. Releases up to 0.11.0 omitted such items. */
function hasNestedPath(index: WantedIndex): boolean {
  const paths = [...index.fields, ...(index.where ?? []).map(([path]) => path)];
  return !isInternalIndex(index) && paths.some(mayCrossArray);
}

/**
 * Upgrades the definitions that a release up to 0.11.0 has stored. Each index with a nested path is replaced
 * by an incomplete one. It needs a new ID, because a query may have removed a needed entry as stale, and
 * a backfill cannot overwrite a tombstone that is newer than the item.
 *
 * The result depends only on `stored`, so it need not be saved before entries are written.
 */
export function withNestedIndexesReplaced<Declared extends DeclaredIndexes>(
  stored: Declared,
): Declared {
  const outdated = stored.indexes.filter(hasNestedPath);
  if (outdated.length === 0) return stored;
  let { lastId } = stored;
  const indexes = stored.indexes.map((index) => {
    if (!outdated.includes(index)) return index;
    lastId = nextId(lastId);
    return { ...asIncomplete(index), id: lastId, replacesId: index.id };
  });
  return {
    ...stored,
    lastId,
    indexes,
    dropped: [...stored.dropped, ...outdated.map(withoutFailure)],
  };
}

/** The index definitions and the key type of a map, in their stored form. */
export interface DeclaredIndexes {
  /** The ID of the most recently added index. */
  readonly lastId: number;
  readonly indexes: readonly MapIndex[];
  /** Indexes that were dropped or have failed, and may still have entries. */
  readonly dropped: readonly MapIndex[];
  /** Increases when an index needs another check for duplicates, which no running backfill completes. */
  readonly recheckCount?: number;
  /** The map's number or tuple type. */
  readonly keyType?: KeyType | undefined;
}

export function hasUniqueIndex({ indexes }: Pick<DeclaredIndexes, 'indexes'>): boolean {
  return indexes.some(({ unique }) => unique);
}

/**
 * Returns the definitions with the wanted indexes added as incomplete, or `present` itself if it
 * has them all. A wanted index replaces a failed one that has its name but another definition.
 * An existing index becomes unique if that is wanted, but a declaration never removes that constraint.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID if an index of the same name has other fields.
 */
export function withIndexes<Declared extends DeclaredIndexes>(
  present: Declared,
  wanted: readonly WantedIndex[],
): Declared {
  const next = withNewIndexes(present, wanted);
  const becomesUnique = ({ name, unique }: MapIndex) =>
    !unique && wanted.some((index) => index.unique && index.name === name);
  if (!next.indexes.some(becomesUnique)) return next;
  return withRecheck(next, (index) =>
    becomesUnique(index) ? asIncomplete({ ...index, unique: true }) : index,
  );
}

function withRecheck<Declared extends DeclaredIndexes>(
  present: Declared,
  change: (index: MapIndex) => MapIndex,
): Declared {
  const { indexes, recheckCount = 0 } = present;
  return { ...present, indexes: indexes.map(change), recheckCount: recheckCount + 1 };
}

/** Returns the definitions in which these unique indexes need another check for duplicates. */
export function withUncheckedIndexes<Declared extends DeclaredIndexes>(
  present: Declared,
  ids: readonly number[],
): Declared {
  return withRecheck(present, (index) =>
    ids.includes(index.id) ? { ...index, isWhole: false } : index,
  );
}

/** Returns an index as it is stored if items may lack their entries. */
export function asIncomplete({ isFilled: _, ...index }: MapIndex): MapIndex {
  return { ...index, isWhole: false };
}

function withNewIndexes<Declared extends DeclaredIndexes>(
  present: Declared,
  wanted: readonly WantedIndex[],
): Declared {
  const listed = listIndexes(present);
  const added = wanted.filter((declared) => {
    const { name, codec, unique } = declared;
    const same = listed.find((index) => index.name === name);
    const [has, wants] = [same && describeEntries(same), describeEntries(declared)];
    if (same?.failure !== undefined)
      return has !== wants || same.codec !== codec || (unique && !same.unique);
    if (same === undefined || has === wants) return same === undefined;
    const problem = `The index ${show(name)} already exists on ${has}, but the map was opened with ${wants}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: 'Give the new index another name, or remove the old one with removeIndex() first.',
    });
  });
  const isReplaced = ({ name }: MapIndex) => added.some((index) => index.name === name);
  const kept = present.indexes.filter((index) => !isReplaced(index));
  const [other] = kept;
  if (other !== undefined && wanted.some(({ codec }) => codec !== other.codec)) {
    const problem = `The map's indexes were created with the codec ${show(other.codec)}, but it was opened with ${show(wanted[0]!.codec)}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice:
        'Open the map with the original codec, or remove its indexes with removeIndex() first.',
    });
  }
  if (added.length === 0) return present;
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
  const dropped = [...present.dropped, ...present.indexes.filter(isReplaced)].map((index) =>
    isReplaced(index) ? withoutFailure(index) : index,
  );
  return { ...present, lastId, indexes: [...kept, ...indexes], dropped };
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
  const isPending = ({ isWhole, failure, unique, isFilled }: MapIndex) =>
    failure === undefined ? !isWhole : unique && !isFilled;
  return indexes.filter(isPending).map(({ id }) => id);
}

/** Returns the unique indexes that need a backfill. */
export function pendingUniqueIndexes(indexes: readonly MapIndex[]): MapIndex[] {
  const ids = pendingIds(indexes);
  return indexes.filter(({ id, unique }) => unique && ids.includes(id));
}

/** Returns the IDs of the dropped indexes whose name now belongs to another index, apart from any `replacesId`. */
export function replacedIds({ indexes, dropped }: DeclaredIndexes): number[] {
  return dropped.flatMap(({ id, name }) =>
    indexesNamed(indexes, name).some(({ replacesId }) => replacesId !== id) ? [id] : [],
  );
}

/** Returns the definitions without a dropped index whose entries have been deleted. */
export function withoutDropped<Declared extends DeclaredIndexes>(
  present: Declared,
  id: number,
): Declared {
  const unlink = (index: MapIndex): MapIndex => {
    const { replacesId, ...rest } = index;
    return replacesId === id ? rest : index;
  };
  const dropped = present.dropped.filter((index) => index.id !== id).map(unlink);
  return { ...present, indexes: present.indexes.map(unlink), dropped };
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
  failed: readonly Pick<FailedIndex, 'id' | 'failure'>[],
): Declared {
  const failureOf = (index: MapIndex) =>
    index.failure === undefined && !isInternalIndex(index)
      ? failed.find(({ id }) => id === index.id)?.failure
      : undefined;
  if (!present.indexes.some(failureOf)) return present;
  const all = present.indexes.map((index) => {
    const failure = failureOf(index);
    return failure === undefined ? index : { ...index, isWhole: false, failure };
  });
  const moved = all.filter(({ failure, unique }) => failure !== undefined && !unique);
  return {
    ...present,
    indexes: indexesExcept(all, moved),
    dropped: [...present.dropped, ...moved],
  };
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
  const { name, unique, isImported } = old;
  if (unique && !isImported)
    return withRecheck(present, (index) => (index === old ? withoutFailure(index) : index));
  return withIndexes(withoutIndex(present, name), [declarationOf(old)]);
}

/** Returns the definitions after a backfill of these indexes has ended. */
export function withCompleteIndexes<Declared extends DeclaredIndexes>(
  present: Declared,
  ids: readonly number[],
): Declared {
  const indexes = present.indexes.map((index) => {
    if (!ids.includes(index.id)) return index;
    const isWhole = index.failure === undefined;
    return index.unique ? { ...index, isWhole, isFilled: true } : { ...index, isWhole };
  });
  return { ...present, indexes };
}
