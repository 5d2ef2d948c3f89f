/** The types with which the compiler checks `group`, `prefix` and the range bounds against a map's key type. */
import type { GroupedKey, ItemKey, Key, KeyPart, MapKey } from '../../../core/base/key.ts';
import type { WithIndexName } from './options.ts';

/**
 * The options of a scan or an index query on a map with the key type `K`, the index names `I` and the
 * checked conditions `Q`. Both accept the options `Shared`.
 */
export type Selection<Scan, Query, K, I extends string, Q, Shared = unknown> =
  // In generic code, the compiler rejects `{ ...options, limit }` if `KeyOptions` is part of an intersection.
  | KeyOptions<WithIndexName<Scan, I> & Shared, K>
  | WithIndexName<Query & Shared, I, Q>
  // This member matches nothing. It lets the check for excess properties accept `group` in generic code.
  | WithIndexName<Scan & Shared & { readonly group: never }, I>;

/** The given options, with the group, the prefix and the bounds that suit the key type `K`. */
export type KeyOptions<Options, K> =
  | ByConstraint<Options, K, K>['options']
  | ForTypeParameter<WithRange<Options, K, BetweenKeys<K>>, K>;

// With `never` itself, `group` would be a discriminant, and the check for excess properties would reject it.
type BetweenKeys<K> = { readonly group?: DeferredNever<K> } & KeyBounds<K, DeferredNever<K>>;

type DeferredNever<K> = [K] extends [MapKey] ? never : never;

// As long as the condition is unresolved, the compiler uses both of its branches.
/** The given options while `K` is a type parameter, and `never` for a type that has keys. */
type ForTypeParameter<Options, K> = { options: Options }[[K] extends [never]
  ? 'options'
  : [K] extends [MapKey]
    ? never
    : 'options'];

// No value is assignable to a conditional type of a type parameter, but the compiler resolves an indexed
// access to one with the parameter's constraint. Generic code can thus pass what suits the constraint of `K`.
/** The options for each `Member` of the key type `K`. */
type ByConstraint<Options, Member, K> = Member extends ItemKey
  ? { options: Options | WithRange<Options, Member, RangeOfPairs<Member, K>> }
  : {
      options:
        | WithRange<Options, Member, RangeOfKeys<Member>>
        | WithRange<Options, K, RangeOfKeys<K>>;
    };

/** Replaces the group and the bounds of the options, and the option `key` of `map.watch()`. */
type WithRange<Options, K, Range> = Omit<Options, 'key' | 'group' | keyof KeyBounds<never, never>> &
  ('key' extends keyof Options ? { readonly key?: K | undefined } : unknown) &
  Range;

/** The leading parts that a map accepts as bounds if all of its keys are pairs of strings or bytes. */
type RangeOfPairs<Member, K> = { range: RangeOfKeys<Member> & PlainBounds }[[K] extends [GroupedKey]
  ? 'range'
  : never];

/**
 * Makes options assignable to the types for plain keys, such as `MapPageOptions`, which accept neither numbers
 * nor leading parts. The other members of an intersection still check the values that a caller passes.
 */
// biome-ignore lint/suspicious/noExplicitAny: no other type accepts an array and is assignable to `Key`.
type PlainBounds = KeyBounds<any, any> & (object | Unmatched);

// A bound can be a discriminant of a union, which the compiler would compare with `any` alone. It then also
// requires a match of all members that have the same discriminants.
type Unmatched = { readonly unmatched: never };

// Unlike a conditional type, an indexed access lets generic code with `K extends ItemKey` pass the options.
/** The given options if `K` includes strings, bytes or pairs of these. */
export type ForPlainKeys<Options, K> = { plain: Options; other: never }[KindOfKey<K>];

/** The keys that a scan of one group yields. */
export type KeyInGroup<K> = { plain: Extract<K, GroupedKey>; other: K }[KindOfKey<K>];

type KindOfKey<K> = K extends ItemKey ? 'plain' : 'other';

// `K` appears only before `extends`, because a map would otherwise be invariant in it.
type RangeOfKeys<K> = [K] extends [number]
  ? { readonly group?: undefined } & KeyBounds<number, never> & PlainBoundsIfAny<K>
  : [K] extends [readonly [infer Group, ...infer Rest]]
    ?
        | ({ readonly group?: undefined } & BoundsOnParts<[Group, ...Rest], never>)
        | ({ readonly group: Group } & BoundsOnParts<Rest, readonly [Group, ...Rest]>)
    : [K] extends [ItemKey]
      ? never
      : { readonly group?: KeyPart | undefined } & KeyBounds<
          KeyPart | readonly KeyPart[],
          Key | readonly KeyPart[]
        >;

// Only `any` is both a number and a string.
type PlainBoundsIfAny<K> = [K] extends [string] ? PlainBounds : unknown;

type BoundsOnParts<Parts extends unknown[], Entire> = KeyBounds<
  Parts[0] | LeadingParts<Parts> | Entire,
  | (Parts[0] extends infer First ? (First extends string ? string : Extract<First, Key>) : never)
  | LeadingParts<Parts>
>;

type LeadingParts<Parts extends unknown[]> = number extends Parts['length']
  ? readonly Parts[number][]
  : Parts extends [...infer Leading, unknown]
    ? Readonly<Parts> | LeadingParts<Leading>
    : never;

type KeyBounds<Bound, Prefix> = {
  readonly gt?: Bound | undefined;
  readonly gte?: Bound | undefined;
  readonly lt?: Bound | undefined;
  readonly lte?: Bound | undefined;
  readonly prefix?: Prefix | undefined;
};
