/**
 * The stored format of maps in a DynamoDB table: items, index entries, the claim records of unique
 * indexes, and a catalog record for each map.
 *
 * | attribute | content |
 * | --- | --- |
 * | `p` | partition key: `teas/2` for partition 2 of a map, `teas/2#1` for its index 1, `teas/2#1!` for the claim records of that index, `teas/2~` for its archived tombstones; `maps` for the catalog; `ringlet` for the settings |
 * | `s` | sort key: the rest of the record key, as bytes |
 * | `v` | the value as its codec encoded it; absent if it is empty |
 * | `t` | the etag: a random number that each write replaces, and that the next write's condition checks |
 * | `x` | the expiry as Unix time in milliseconds; absent if there is none, and 0 for a tombstone |
 * | `e` | the TTL attribute: when DynamoDB may remove the record, as Unix time in seconds |
 * | `w` | the last write of each recent writer: see `recent-writers.ts` |
 * | `o` | true if the write replaced an expired value |
 * | `c` | for an index entry: when it was written, as Unix time in milliseconds; it may be absent |
 * | `g` | true if the item was created with a guard: see `tombstone-archive.ts` |
 *
 * Format 2 added archived tombstones, `g`, and the prefix of a queue's map records
 * (`map-catalog.ts`). Format 3 added `failure` and `isImported` to index definitions. Format 4 added unique
 * indexes, with their claim records (`claim-records.ts`) and another prefix of map records. Format 5 added
 * folded and partial indexes, again with a prefix. Format 6 added `cursorKey` and `isUpgraded` to the settings,
 * and the entries for paths through arrays, again with a prefix. A table of an earlier format is valid as it is,
 * and the first store that may write to it raises its format.
 *
 * Any change to this format, or to the hash that assigns partitions, must raise
 * {@link FORMAT_VERSION}.
 */
import type { AttributeValue } from '@aws-sdk/client-dynamodb';
import {
  INDEXED_PREFIX,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  splitRecordKey,
} from '../../core/base/address.ts';
import { binaryStringOf, bytesOfBinaryString, NO_BYTES } from '../../core/base/bytes.ts';
import { createHashSeed } from '../../core/base/hash.ts';
import { publicKey } from '../../core/base/key.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import { RingletError } from '../../core/errors.ts';
import { createMembers, createRing, type Ring } from '../../core/ring/ring.ts';
import type { Item, ItemLocation, ItemValue } from '../../maps/contract/format/item.ts';

export const FORMAT_VERSION = 6;

export type Attributes = Record<string, AttributeValue>;

/** A record as it is stored in the table. It may be expired or a tombstone. */
export interface TableRecord extends ItemValue {
  /** A random number that identifies the last write, or 0 if there is no record. */
  readonly etag: number;
  readonly writers: Uint8Array;
  readonly replacesExpired?: boolean;
  readonly writtenMs?: number | undefined;
  readonly isGuarded?: boolean | undefined;
  /**
   * The Unix time in milliseconds from which the record may be physically deleted. It is set only
   * on records that were read from the table.
   */
  readonly removableMs?: number | undefined;
}

/** The location of a record, of the archived tombstone of an item, or of a claim record. */
export interface TableLocation extends ItemLocation {
  readonly isArchived?: boolean;
  readonly isClaim?: boolean;
}

export function archivedAt({ partition, recordKey }: ItemLocation): TableLocation {
  return { partition, recordKey, isArchived: true };
}

export const NO_RECORD: TableRecord = Object.freeze({
  etag: 0,
  value: null,
  expiresMs: 0,
  writers: NO_BYTES,
});

/** Returns a record as an item, whose version is the etag. */
export function recordAsItem({ etag, value, expiresMs }: TableRecord): Item {
  return { itemVersion: etag, value, expiresMs };
}

/** Returns a record as an item as of the given time, with a `null` value if it has expired by then. */
export function recordAt({ etag, value, expiresMs }: TableRecord, wallMs: number): Item {
  return { itemVersion: etag, value: expiresMs > wallMs ? value : null, expiresMs };
}

export const TIME_TO_LIVE = 'e';

/** The attributes that a keys-only scan reads. */
export const KEY_PROJECTION = 'p, s, t, x, e, g';

/** DynamoDB's limit on the size of a sort key. */
export const SORT_BYTES_MAX = 1024;

/**
 * DynamoDB limits an item to 400 KB. The keys, the writers and the other attributes need less than
 * 2 KB of that.
 */
export const VALUE_BYTES_MAX = 398 * 1024;

/**
 * An upper bound on how long a request can be in flight, given that a timeout is at most one hour.
 * Tombstones and expired records are retained this long, so that a delayed or duplicate write fails
 * its condition.
 */
export const REQUEST_MS_MAX = 2 * 3_600_000;

/** The primary key of the record that holds the table's settings. */
export const SETTINGS_KEY: Attributes = { p: { S: 'ringlet' }, s: { B: Uint8Array.of(0) } };

/**
 * Matches the partition key of a map item, and captures the map's name and the partition number.
 */
const ITEM_PARTITION = /^(.+)\/(\d+)$/s;

const encoder = new TextEncoder();

/** Creates the ring that assigns keys to partitions, identically in all processes. */
export function createTableRing(partitionCount: number): Ring {
  return createRing({
    partitionCount,
    replicationFactor: 1,
    hashSeed: createHashSeed(0),
    members: createMembers([{ id: 'table', weight: 1, rack: null }]),
  });
}

/** Returns the prefix of a record key that the partition key encodes. The rest is the sort key. */
export function startOf(key: RecordKey): string {
  if (key.startsWith(INDEXED_PREFIX)) return INDEXED_PREFIX;
  const { kind, key: rest } = splitRecordKey(key);
  // For an index entry, the prefix also includes the two bytes of the index ID.
  return key.slice(0, key.length - rest.length + (kind === 'index' ? 2 : 0));
}

export function partitionKeyOf(
  start: string,
  partition: PartitionId,
  isClaim = false,
): AttributeValue {
  if (start === INDEXED_PREFIX) return { S: 'maps' };
  const { kind, name, key: id } = splitRecordKey(start as RecordKey);
  const index = kind === 'index' ? `#${256 * id.charCodeAt(0) + id.charCodeAt(1)}` : '';
  return { S: `${publicKey(name)}/${partition}${index}${isClaim ? '!' : ''}` };
}

function sortBytesOf({ recordKey }: Pick<ItemLocation, 'recordKey'>): number {
  return recordKey.length - startOf(recordKey).length;
}

/** True if the record's sort key is within DynamoDB's size limit. */
export function fits(location: Pick<ItemLocation, 'recordKey'>): boolean {
  return sortBytesOf(location) <= SORT_BYTES_MAX;
}

/** @throws {RingletError} RINGLET_KEY_TOO_LARGE */
export function checkFits(location: ItemLocation): void {
  if (fits(location)) return;
  const isEntry = splitRecordKey(location.recordKey).kind === 'index';
  const others = isEntry ? 'the indexed values' : 'its group';
  const problem = `The key is too long: together with ${others} it takes ${sortBytesOf(location)} bytes, and the limit in a DynamoDB table is ${SORT_BYTES_MAX}`;
  const advice = `Shorten the key or ${others}.`;
  throw new RingletError('RINGLET_KEY_TOO_LARGE', problem, { advice });
}

/** @throws {RingletError} RINGLET_KEY_TOO_LARGE */
export function keyOf(location: TableLocation): Attributes {
  checkFits(location);
  const { partition, recordKey } = location;
  const start = startOf(recordKey);
  const rest = recordKey.slice(start.length);
  const p = partitionKeyOf(start, partition, location.isClaim);
  return { p: location.isArchived ? { S: `${p.S}~` } : p, s: { B: bytesOfBinaryString(rest) } };
}

/** Reverses {@link keyOf}. Returns `null` for records that are not map items. */
export function itemLocationOf({ p, s }: Attributes): ItemLocation | null {
  const [, map, partition] = ITEM_PARTITION.exec(p?.S ?? '') ?? [];
  const name = binaryStringOf(encoder.encode(map));
  if (map === undefined || name.length > 64 || s?.B === undefined) return null;
  const recordKey = (mapPrefix(name) + binaryStringOf(s.B)) as RecordKey;
  return { partition: Number(partition) as PartitionId, recordKey };
}

export function attributesOf(
  location: ItemLocation,
  { etag, value, expiresMs, writers, replacesExpired, writtenMs, isGuarded }: TableRecord,
  wallMs: number,
): Attributes {
  const attributes: Attributes = { ...keyOf(location), t: numberOf(etag) };
  if (value !== null && value.length > 0) attributes.v = { B: value };
  if (value === null || expiresMs !== NO_EXPIRY) {
    const forgottenMs = Math.max(wallMs, value === null ? 0 : expiresMs) + REQUEST_MS_MAX;
    attributes.x = numberOf(value === null ? 0 : expiresMs);
    attributes[TIME_TO_LIVE] = numberOf(Math.ceil(forgottenMs / 1000));
  }
  if (writers.length > 0) attributes.w = { B: writers };
  if (replacesExpired === true) attributes.o = { BOOL: true };
  if (writtenMs !== undefined) attributes.c = numberOf(writtenMs);
  if (isGuarded === true) attributes.g = { BOOL: true };
  return attributes;
}

export function isRecord(attributes: Attributes | undefined): boolean {
  return attributes === undefined || attributes.t?.N !== undefined;
}

/**
 * Decodes a DynamoDB item, or returns {@link NO_RECORD} if there is none.
 *
 * @throws {RingletError} RINGLET_TABLE if another application wrote the item.
 */
export function recordOf(attributes: Attributes | undefined): TableRecord {
  if (attributes === undefined) return NO_RECORD;
  const { p, t, v, x, w, o, c, e, g } = attributes;
  if (!isRecord(attributes)) {
    const problem = `The table contains an item that Ringlet did not write, under the partition key ${JSON.stringify(p?.S)}`;
    const advice = 'Delete that item, and use a separate table for other applications.';
    throw new RingletError('RINGLET_TABLE', problem, { advice });
  }
  const expiresMs = x === undefined ? NO_EXPIRY : Number(x.N);
  return {
    etag: Number(t!.N),
    value: expiresMs === 0 ? null : (v?.B ?? NO_BYTES),
    expiresMs,
    writers: w?.B ?? NO_BYTES,
    replacesExpired: o !== undefined,
    writtenMs: c === undefined ? undefined : Number(c.N),
    isGuarded: g !== undefined,
    removableMs: e === undefined ? undefined : 1000 * Number(e.N),
  };
}

/** Returns the condition expression which checks that a record is unchanged since it was read. */
export function conditionOf({ etag }: TableRecord) {
  if (etag === 0) return { ConditionExpression: 'attribute_not_exists(p)' };
  return { ConditionExpression: 't = :t', ExpressionAttributeValues: { ':t': numberOf(etag) } };
}

/** Returns the condition expression which checks that a record is absent or has this value. */
export function valueConditionOf(value: Uint8Array) {
  const ConditionExpression = 'attribute_not_exists(p) OR v = :v';
  return { ConditionExpression, ExpressionAttributeValues: { ':v': { B: value } } };
}

function numberOf(value: number): AttributeValue {
  return { N: String(value) };
}
