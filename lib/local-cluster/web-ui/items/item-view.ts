/**
 * The JSON messages of the Keys panel between the server and the browser. Keys and pagination
 * cursors are opaque values that only their store interprets.
 */

/** The kind of a store. `table` is a DynamoDB table, and `redis` is one Redis database. */
export type StoreKind = 'bucket' | 'map' | 'table' | 'redis';

export interface StoreName {
  readonly kind: StoreKind;
  readonly name: string;
}

/** The JSON form of an item's key, which depends on the kind of store. */
export type ItemKeyJson = unknown;

/** The types of the parts of a map's keys, or `null` if a key is a string with an optional group. */
export type KeyTypes = readonly ('string' | 'number' | 'bytes')[] | null;

/** An item as it appears in the list. */
export interface ItemSummary {
  readonly key: ItemKeyJson;
  /** The key for display, with one string for each part of the key. */
  readonly label: readonly string[];
  /** The beginning of the item's value. */
  readonly preview: string;
  /** The number of concurrent values, which is 1 if there is no conflict. */
  readonly siblingCount: number;
  /** The expiry time as Unix time in milliseconds, or `null` if the item never expires. */
  readonly expiresMs: number | null;
}

export interface ItemPage {
  readonly items: readonly ItemSummary[];
  /** The cursor of the next page, or `null` if this is the last page. */
  readonly next: unknown;
  /** The display names of the key's parts. The panel shows a filter for each. */
  readonly keyNames: readonly string[];
  /** For each part of the key, true if its filter must match the whole part, as for a number. The default is false. */
  readonly exactParts?: readonly boolean[];
  /** The names of the indexes that can be queried, if there are any. */
  readonly indexes?: readonly string[];
}

/** A query for the items that have a given value in an index. */
export interface WantedByIndex {
  readonly name: string;
  /** The value to match, as JSON or as a plain string. */
  readonly value: string;
}

/**
 * The format in which a value is shown and edited as text.
 *
 * | Format | Text |
 * | --- | --- |
 * | `json` | JSON that JavaScript can parse without loss |
 * | `text` | The value as a UTF-8 string |
 * | `base64` | The value's bytes in Base64 |
 * | `hash` | A Redis hash, as a JSON object with a property for each field |
 * | `dynamodb` | DynamoDB JSON, in which each attribute has a type |
 */
export type ValueFormat = 'json' | 'text' | 'base64' | 'hash' | 'dynamodb';

export interface ValueText {
  readonly format: ValueFormat;
  readonly text: string;
}

/** An item with its full values, as the editor needs it. */
export interface ItemView extends ItemSummary {
  /** The item's value, or several values if it has siblings. */
  readonly values: readonly ValueText[];
  /** The reason why the item is read-only, or `null` if it can be edited. */
  readonly lock: string | null;
  /**
   * The version to send with a change, which is rejected if the item has changed since
   * (compare-and-set).
   */
  readonly version: string;
}

export interface ReadModeRequest {
  /**
   * True to read from a single replica, which may be stale, because no quorum is reachable.
   * Defaults to false.
   */
  readonly isOneCopy?: boolean;
}

export interface ListRequest extends ReadModeRequest {
  readonly store: StoreName;
  /**
   * A prefix for each part of the key, or its value for {@link ItemPage.exactParts}. If the second part has a prefix, the first part must match
   * exactly.
   */
  readonly filter: readonly string[];
  /** Queries a map by index instead of by key, and ignores `filter`. */
  readonly index?: WantedByIndex | undefined;
  /** The `next` cursor of the previous page, or `null` for the first page. */
  readonly after: unknown;
}

export interface ItemRequest {
  readonly store: StoreName;
  readonly key: ItemKeyJson;
}

export interface SaveRequest extends ItemRequest {
  /** The version that the editor read, or `null` for a new item. */
  readonly version: string | null;
  readonly value: ValueText;
  /**
   * The TTL in milliseconds, or `null` for no expiry. If omitted, the expiry time is unchanged.
   * Tables use their TTL attribute instead.
   */
  readonly ttlMs?: number | null;
  /** True to save the value even if its encoding or its key type differs from that of the existing items. */
  readonly isConfirmed?: boolean;
}

export interface RemoveRequest extends ItemRequest {
  readonly version: string;
}

/** Ends the error for an item that is saved only if the user confirms it. */
export const UNREADABLE_NOTE =
  'It was not saved, because your application may be unable to read it.';
