/**
 * The types with which `map.withIndexes()` checks field paths at compile time. They follow the given
 * path instead of listing all paths of a value, so recursive types need no depth limit.
 */

import type { IndexedValue } from '../../../core/base/ordered-value.ts';
import type { FieldDefinition, IndexDefinition } from '../../contract/format/index-options.ts';
import type { RequiredValue } from '../../contract/format/map-index.ts';

/**
 * Index definitions whose field paths are checked against the value type `T`. An invalid path is
 * replaced by its alternatives, which the compiler then lists in its error.
 */
export type CheckedIndexes<T, Indexes> = {
  readonly [Name in keyof Indexes]: Indexes[Name] extends string | readonly unknown[]
    ? CheckedFields<T, Indexes[Name]>
    : CheckedDefinition<T, Indexes[Name]>;
};

/** A definition with options, in which an unknown option is an error. */
type CheckedDefinition<T, Definition> = {
  readonly [Option in keyof Definition]: Option extends 'fields'
    ? CheckedFields<T, Definition[Option]>
    : Option extends 'where'
      ? CheckedWhere<T, Definition[Option]>
      : Option extends keyof IndexDefinition
        ? Definition[Option]
        : never;
};

type CheckedFields<T, Fields> = [Fields] extends [string]
  ? CheckedPath<T, Fields>
  : Fields extends readonly unknown[]
    ? { readonly [At in keyof Fields]: CheckedFields<T, Fields[At]> }
    : {
        readonly [Option in keyof Fields]: Option extends 'path'
          ? CheckedFields<T, Fields[Option]>
          : Option extends keyof FieldDefinition
            ? Fields[Option]
            : never;
      };

type CheckedWhere<T, Where> = { readonly [Path in keyof Where]: RequiredValueAt<T, Path> };

/** The values that `where` accepts for a path. There are none if the path is invalid. */
type RequiredValueAt<T, Path> = unknown extends T
  ? RequiredValue
  : Path extends `${infer Name}.${infer Rest}`
    ? RequiredValueAt<FieldType<T, Name>, Rest>
    : [FieldType<T, Path>] extends [never]
      ? never
      :
          | (unknown extends FieldType<T, Path>
              ? RequiredValue
              : Extract<FieldType<T, Path>, RequiredValue>)
          | null;

/**
 * The given field path if it is valid for the value type `T`, and otherwise its alternatives. `Prefix` is
 * the path that has led to `T`, including its final dot.
 */
export type CheckedPath<T, Path extends string, Prefix extends string = ''> = unknown extends T
  ? `${Prefix}${Path}`
  : Path extends `${infer Name}.${infer Rest}`
    ? Name extends FieldName<T>
      ? CheckedPath<FieldType<T, Name>, Rest, `${Prefix}${Name}.`>
      : PathsInto<T, Prefix>
    : Path extends FieldName<T>
      ? true extends IsIndexable<FieldType<T, Path>>
        ? `${Prefix}${Path}`
        : `${Prefix}${Path}.${FieldName<FieldType<T, Path>>}`
      : PathsInto<T, Prefix>;

/** The paths of the fields of `T`, or the path of `T` itself if it has no fields. */
type PathsInto<T, Prefix extends string> = [FieldName<T>, Prefix] extends [never, `${infer Path}.`]
  ? Path
  : `${Prefix}${FieldName<T>}`;

/** The names that a path can select in any member of the union `T`. */
type FieldName<T> = T extends IndexedValue | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>
  ? never
  : T extends readonly unknown[]
    ? ArrayName<T> | PropertyName<InnermostElement<T>>
    : PropertyName<T>;

type ArrayName<T extends readonly unknown[]> =
  | 'length'
  | (number extends T['length'] ? `${number}` : Extract<keyof T, `${number}`>);

type PropertyName<T> = unknown extends T
  ? string
  : T extends
        | IndexedValue
        | ReadonlyMap<unknown, unknown>
        | ReadonlySet<unknown>
        | readonly unknown[]
    ? never
    : Exclude<`${Exclude<keyof T, symbol>}`, `${string}.${string}`>;

/** The elements of an array, or of an array of arrays. The depth is limited because `T` can be recursive. */
type InnermostElement<T> = ElementOf<ElementOf<ElementOf<T>>>;

export type ElementOf<Field> = Field extends readonly (infer Element)[] ? Element : Field;

/** The type of a field in those members of the union `T` that have it. */
export type FieldType<T, Name> = T extends readonly unknown[]
  ? Name extends ArrayName<T>
    ? PropertyType<T, Name>
    : ElementFieldType<InnermostElement<T>, Name>
  : ElementFieldType<T, Name>;

type ElementFieldType<T, Name> = unknown extends T
  ? unknown
  : T extends unknown
    ? Name extends PropertyName<T>
      ? PropertyType<T, Name>
      : never
    : never;

type PropertyType<T, Name> = T[keyof T &
  (Name extends keyof T ? Name : Name extends `${infer N extends number}` ? N : never)];

/** Includes `true` if a member of the union `T` can be indexed, apart from `null`. */
type IsIndexable<T> = T extends readonly (infer Element)[] ? IsSortable<Element> : IsSortable<T>;

type IsSortable<T> = unknown extends T
  ? true
  : T extends NonNullable<IndexedValue> | { toJSON(key: string): IndexedValue }
    ? true
    : false;
