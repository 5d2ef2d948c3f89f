/**
 * The definitions of a map's secondary indexes: their stored form, the validation of the `indexes`
 * option, and pure functions that add, drop and complete indexes.
 */
import { invalidOption, show } from '../../../core/base/check.ts';
import { RingletError } from '../../../core/errors.ts';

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
}

const INDEX_COUNT_MAX = 32;
/** The largest index ID. An ID takes two bytes in an entry's key (see `indexPrefix`). */
const ID_MAX = 0xffff;
const FIELD_COUNT_MAX = 8;

export function nextId(id: number): number {
  return (id % ID_MAX) + 1;
}

/**
 * The secondary index definitions of a map. Each property maps an index name to a field path such
 * as `'owner.id'`, or to an array of up to 8 paths for a compound index. A map can have up to 32
 * indexes.
 */
export type IndexOptions = Readonly<Record<string, string | readonly string[]>>;

/** An index as an application declares it, before it has an ID. */
export type WantedIndex = Pick<MapIndex, 'name' | 'fields' | 'codec'>;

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
  /** Indexes that were dropped, and may still have entries. */
  readonly dropped: readonly MapIndex[];
}

/**
 * Returns the definitions with the wanted indexes added as incomplete, or `present` itself if it
 * has them all.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID if an index of the same name has other fields.
 */
export function withIndexes<Declared extends DeclaredIndexes>(
  present: Declared,
  wanted: readonly WantedIndex[],
): Declared {
  const added = wanted.filter(({ name, fields }) => {
    const same = present.indexes.find((index) => index.name === name);
    const [has, wants] = [same?.fields, fields].map((paths) => JSON.stringify(paths));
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
  if (present.indexes.length + added.length > INDEX_COUNT_MAX) {
    const problem = `The map has ${present.indexes.length} indexes, and ${added.length} more would exceed the limit of ${INDEX_COUNT_MAX}`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: 'Remove unused indexes with removeIndex().',
    });
  }
  let { lastId } = present;
  const indexes = added.map((index) => {
    lastId = nextId(lastId);
    return { ...index, id: lastId, isWhole: false };
  });
  return { ...present, lastId, indexes: [...present.indexes, ...indexes] };
}

/**
 * Returns the definitions with an index moved to `dropped`, or `present` itself if there is no such
 * index.
 */
export function withoutIndex<Declared extends DeclaredIndexes>(
  present: Declared,
  name: string,
): Declared {
  const gone = present.indexes.find((index) => index.name === name);
  if (gone === undefined) return present;
  const indexes = present.indexes.filter((index) => index !== gone);
  return { ...present, indexes, dropped: [...present.dropped, gone] };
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
