/** The `indexes` option of a map, and its conversion to and from stored definitions. */
import { checkBoolean, invalidOption, readOptions } from '../../../core/base/check.ts';
import { RingletError, typeName } from '../../../core/errors.ts';
import { FIELD_COUNT_MAX } from '../../../core/ring/item-locations.ts';
import { fieldsOf, INDEX_COUNT_MAX, type RequiredValue, type WantedIndex } from './map-index.ts';

/**
 * The secondary index definitions of a map. Each property maps an index name to a field path such
 * as `'owner.id'`, to an array of up to 8 paths for a compound index, or to an {@link IndexDefinition}.
 * A map can have up to 32 indexes.
 *
 * An array field has one entry for each element, and so has a path through an array, such as `'lines.sku'`.
 * Paths through the same array, in `fields` or in `where`, refer to the same element. An item can have 5,000 entries in an index, or 100
 * on a DynamoDB table. If it has more than 100, their values can total up to 1 MiB. Indexed strings
 * and bytes have the size limit of keys. A path can select an array position, as in
 * `'lines.0.sku'`.
 */
export type IndexOptions = Readonly<
  Record<string, string | readonly IndexField[] | IndexDefinition>
>;

/** An indexed field: its path, or an object with the path and its options. */
export type IndexField = string | FieldDefinition;

/** An indexed field with its options. */
export interface FieldDefinition {
  /** The path of the field, such as `'owner.id'`. */
  readonly path: string;
  /**
   * Makes the index ignore the case of this field's strings, in stored values, conditions and prefixes.
   * Canonically equivalent strings are equal too, but accents still matter. It uses the full case folding of
   * Unicode 16.0 in every version of Node.js, so `'Straße'` equals `'STRASSE'`.
   *
   * @default strings are compared exactly
   */
  readonly fold?: 'case' | undefined;
}

/** The definition of one secondary index with its options. */
export interface IndexDefinition {
  /** A field, or an array of up to 8 fields for a compound index. */
  readonly fields: IndexField | readonly IndexField[];
  /**
   * Makes the index partial: it contains only the items whose fields equal these values. Each of up to 8
   * properties maps a field path to a string, a finite number, a boolean or `null`, which also matches a
   * missing field. Queries see only these items, and `unique` applies only among them.
   *
   * @default all items
   */
  readonly where?: Readonly<Record<string, RequiredValue>> | undefined;
  /**
   * Rejects any write that would give two items the same values in these fields, with
   * RINGLET_UNIQUE_VIOLATION. Values never conflict if one of the fields is missing or `null`. The
   * constraint is stored with the map, and binds all writers until you call `removeIndex()`.
   *
   * If existing duplicates have failed the index, it still rejects new ones. A map object that declares
   * it without `unique` can still query it, and thus list the duplicates, which are adjacent.
   *
   * @default false
   */
  readonly unique?: boolean | undefined;
}

/**
 * Validates the `indexes` option of a map.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
export function checkIndexes(indexes: IndexOptions, codec: string): readonly WantedIndex[] {
  const given = isObject(indexes) ? Object.entries(indexes) : [];
  if (!isObject(indexes) || given.length > INDEX_COUNT_MAX) {
    throw invalidOption('indexes', indexes, `an object with at most ${INDEX_COUNT_MAX} indexes`);
  }
  return given.map(([name, definition]) => checkIndex(name, definition, codec));
}

function checkIndex(name: string, given: IndexOptions[string], codec: string): WantedIndex {
  const hasOptions = isObject(given);
  const option = `indexes.${name}`;
  if (hasOptions && ('path' in given || 'fold' in given)) {
    const problem = `Invalid ${option}: \`path\` and \`fold\` are options of a field, not of the index`;
    const advice = "Write the index as `{ fields: { path: 'name', fold: 'case' } }`.";
    throw new RingletError('RINGLET_OPTION_UNKNOWN', problem, { advice });
  }
  const names = { fields: true, unique: true, where: true } as const;
  const definition = hasOptions
    ? readOptions('index option', given as IndexDefinition, names)
    : { fields: given as IndexField };
  const { fields: listed, unique = false, where } = definition;
  const all = (Array.isArray(listed) ? [...listed] : [listed]).map(
    (field): FieldDefinition =>
      isObject(field) && 'path' in field
        ? readOptions('field option', field as FieldDefinition, { path: true, fold: true })
        : { path: field },
  );
  const fields = all.map(({ path }) => path);
  if (name === '' || all.length < 1 || all.length > FIELD_COUNT_MAX || !fields.every(isPath)) {
    const expected = `a field path such as 'owner.id', or an array of 1 to ${FIELD_COUNT_MAX} field paths`;
    throw invalidOption(`${option}${hasOptions ? '.fields' : ''}`, listed, expected);
  }
  const folded = all.flatMap(({ fold }, at) => {
    if (fold === undefined || fold === 'case') return fold === undefined ? [] : [at];
    throw invalidOption(`${option}.fields.fold`, fold, "'case'");
  });
  const conditions = where === undefined ? [] : checkWhere(`${option}.where`, where);
  return {
    name,
    fields,
    codec,
    ...(folded.length > 0 && { folded }),
    ...(conditions.length > 0 && { where: conditions }),
    ...(checkBoolean(`${option}.unique`, unique) && { unique: true }),
  };
}

function checkWhere(option: string, where: object): NonNullable<WantedIndex['where']> {
  const conditions = typeName(where) === 'Object' ? Object.entries(where) : null;
  if (conditions === null || conditions.length > FIELD_COUNT_MAX)
    throw invalidOption(
      option,
      where,
      `an object with up to ${FIELD_COUNT_MAX} field paths and their values`,
    );
  for (const [path, value] of conditions) {
    if (!isPath(path)) throw invalidOption(option, path, "a field path such as 'owner.id'");
    const isText = typeof value === 'string' && value.isWellFormed();
    if (value !== null && !isText && typeof value !== 'boolean' && !Number.isFinite(value))
      throw invalidOption(
        `${option}.${path}`,
        value,
        'a string, a finite number, a boolean or null',
      );
  }
  return conditions.sort(([one], [other]) => (one < other ? -1 : 1));
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isPath(path: unknown): boolean {
  return typeof path === 'string' && /^[^.]+(\.[^.]+)*$/.test(path);
}

/** Reverses {@link checkIndexes}. */
export function optionsOfIndexes(indexes: readonly WantedIndex[]): IndexOptions {
  const optionOf = (index: WantedIndex) => {
    const { unique, where } = index;
    const fields = fieldsOf(index);
    if (!unique && !where) return fields;
    return {
      fields,
      ...(unique && { unique }),
      ...(where && { where: Object.fromEntries(where) }),
    };
  };
  return Object.fromEntries(indexes.map((index) => [index.name, optionOf(index)]));
}
