/** The types with which the compiler checks `group`, `prefix` and the range bounds against a map's key type. */
import type { GroupedKey, ItemKey, Key, KeyPart } from '../../../core/base/key.ts';
import type { WithIndexName } from './options.ts';

/**
 * The options of a scan or an index query on a map with the key type `K`, the index names `I` and the
 * checked conditions `Q`.
 */
export type Selection<Scan, Query, K, I extends string, Q> =
  | WithIndexName<KeyOptions<Scan, K>, I>
  | WithIndexName<Query, I, Q>
  // This member matches nothing. It lets the check for excess properties accept `group` in generic code.
  | WithIndexName<Scan & { readonly group: never }, I>;

/** The given options, with the group, the prefix and the bounds that suit the key type `K`. */
export type KeyOptions<Options, K> =
  | ForPlainKeys<Options, K>
  | (Omit<Options, 'key' | 'group' | keyof KeyBounds<never, never>> & RangeOfKeys<K>);

// Unlike a conditional type, an indexed access lets generic code with `K extends ItemKey` pass the options.
/** The given options if `K` includes strings, bytes or pairs of these. */
export type ForPlainKeys<Options, K> = { plain: Options; other: never }[KindOfKey<K>];

/** The keys that a scan of one group yields. */
export type KeyInGroup<K> = { plain: Extract<K, GroupedKey>; other: K }[KindOfKey<K>];

type KindOfKey<K> = K extends ItemKey ? 'plain' : 'other';

// `K` appears only before `extends`, because a map would otherwise be invariant in it.
type RangeOfKeys<K> = [K] extends [number]
  ? { readonly group?: undefined } & KeyBounds<number, never>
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

/** The options of `map.watch()` for one item whose key is a number or a tuple. */
export type WatchedKey<Options, K> = [K] extends [ItemKey]
  ? never
  : Omit<Options, 'key'> & { readonly key: Exclude<K, ItemKey> };
