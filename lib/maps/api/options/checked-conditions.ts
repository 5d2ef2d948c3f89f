/**
 * The types with which the compiler checks the values of a query's conditions. The conditions of an index
 * form a union, which has members for each number of fields that `equals` or `anyOf` can cover.
 *
 * No member accepts every value, not even for `mixedTypes`. The compiler would choose that member to explain
 * a wrong value, instead of naming the expected type.
 */
import type { IndexedValue } from '../../../core/base/ordered-value.ts';
import type { ElementOf, FieldType } from './checked-indexes.ts';
import type { IndexConditions } from './options.ts';

/**
 * The conditions that the given indexes accept on a map with the value type `T`. With `checkConditions`,
 * `map.withIndexes()` makes this the fourth type argument of its result.
 */
export type CheckedConditions<T, Indexes> = Extract<
  // A query without conditions can choose its index at run time.
  | ({ readonly index: NameOf<keyof Indexes> } & Equality<[]> & Bounds<never, never>)
  | {
      [Name in keyof Indexes]-?: { readonly index: NameOf<Name> } & ConditionsOn<
        ValuesAt<T, PathsOf<Indexes[Name]>>
      >;
    }[keyof Indexes],
  IndexConditions
>;

type NameOf<Key> = `${Extract<Key, string | number>}`;

type PathsOf<Definition> = Definition extends { readonly fields: infer Paths }
  ? PathsOf<Paths>
  : Definition extends string | { readonly path: string }
    ? [Definition]
    : Definition;

type PathOf<Field> = Field extends { readonly path: infer Path } ? Path : Field;

type ValuesAt<T, Paths> = { [At in keyof Paths]: ValueAt<T, PathOf<Paths[At]>> };

/** The values that an index can have for a field path. */
type ValueAt<T, Path> = unknown extends T
  ? IndexedValue
  : Path extends `${infer Name}.${infer Rest}`
    ? ValueAt<FieldType<T, Name>, Rest>
    : Indexed<ElementOf<FieldType<T, Path>>>;

type Indexed<Field> = unknown extends Field
  ? IndexedValue
  : Field extends Uint8Array
    ? Uint8Array
    : Field extends IndexedValue
      ? Field
      : Field extends { toJSON(key: string): infer Stored }
        ? Extract<Stored, IndexedValue>
        : never;

/** @template Matched The types of the fields that precede `Fields`, which `equals` or `anyOf` covers. */
type ConditionsOn<Fields, Matched extends unknown[] = []> = Fields extends readonly []
  ? Partial<Equals<Matched> & AnyOf<Matched>> & Bounds<never, never>
  : Fields extends readonly [infer First, ...infer Rest]
    ?
        | (Equality<Matched> & Bounds<Bound<Fields>, PrefixOf<First>>)
        | ConditionsOn<Rest, [...Matched, First]>
    : // The number of fields is unknown.
      Omit<IndexConditions, 'index'>;

type Equality<Matched extends unknown[]> = Matched extends []
  ? { readonly equals?: never; readonly anyOf?: never }
  : (Equals<Matched> & { readonly anyOf?: never }) | (AnyOf<Matched> & { readonly equals?: never });

type Equals<Matched extends unknown[]> = { readonly equals: Tuple<Matched> };

type AnyOf<Matched extends unknown[]> = { readonly anyOf: readonly Tuple<Matched>[] };

/** A single value needs no array. As a conditional type, this appears in errors as its result, not by name. */
type Tuple<Values extends unknown[]> = Values extends [infer Value]
  ? Value | Readonly<Values>
  : Readonly<Values>;

type Bounds<Value, Prefix> = {
  readonly gt?: Value | undefined;
  readonly gte?: Value | undefined;
  readonly lt?: Value | undefined;
  readonly lte?: Value | undefined;
  readonly prefix?: Prefix | undefined;
  readonly mixedTypes?: boolean | undefined;
};

/** A bound on any number of leading fields. */
type Bound<Fields, Before extends unknown[] = []> = Fields extends readonly [
  infer First,
  ...infer Rest,
]
  ? Tuple<[...Before, Widened<First> | null]> | Bound<Rest, [...Before, Widened<First> | null]>
  : never;

/** A bound can lie between the values of a field, so it needs only their basic type. */
type Widened<Value, Basic = IndexedValue> = Basic extends unknown
  ? Value extends Basic
    ? Basic extends boolean
      ? boolean
      : Basic
    : never
  : never;

type PrefixOf<Value> = Widened<Value, string | Uint8Array>;
