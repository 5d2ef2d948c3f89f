/**
 * How the records of maps lie in a table: items, entries of indexes, and one record for each map.
 *
 * | attribute | content |
 * | --- | --- |
 * | `p` | partition key: `teas/2` for a map and a partition of it, `teas/2#1` with an index, `teas/2~` for its archived tombstones; `maps`; `ringlet` |
 * | `s` | sort key: the rest of the record key, as bytes |
 * | `v` | the value as its codec has made it; absent if it is empty |
 * | `t` | the ticket of the last write: a random number, which the next write compares |
 * | `x` | the end in milliseconds since 1970: absent if there is none, 0 after a delete |
 * | `e` | the time to live: when the table may forget the record, in seconds since 1970 |
 * | `w` | the last write of each writer: see `table-records.ts` |
 * | `o` | true if the write has replaced a value that had ended |
 * | `c` | for an index entry: when it was written, as Unix time in milliseconds; it may be absent |
 * | `g` | true if the item was created with a guard: see `tombstone-archive.ts` |
 *
 * Format 2 added archived tombstones, `g`, and the prefix of a queue's map records (`map-catalog.ts`).
 * A table of format 1 is valid as it is, and is raised to format 2 before the first of these is written.
 *
 * A change of any of this, or of the hash that gives partitions, raises {@link FORMAT_VERSION}.
 */
import type { AttributeValue } from '@aws-sdk/client-dynamodb';
import type { Item, ItemValue } from '../api/map/item.ts';
import type { ItemLocation } from '../api/map/item-requests.ts';
import {
  INDEXED_PREFIX,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  splitRecordKey,
} from '../core/base/address.ts';
import { binaryStringOf, bytesOfBinaryString, NO_BYTES } from '../core/base/bytes.ts';
import { createHashSeed } from '../core/base/hash.ts';
import { publicKey } from '../core/base/key.ts';
import { NO_EXPIRY } from '../core/clock/version-set.ts';
import { RingletError } from '../core/errors.ts';
import { createMembers, createRing, type Ring } from '../core/ring/ring.ts';

export const FORMAT_VERSION = 2;

export type Attributes = Record<string, AttributeValue>;

/** A record as the table has it, ended or not. */
export interface TableRecord extends ItemValue {
  /** A random number that identifies the last write, or 0 if there is no record. */
  readonly etag: number;
  readonly writers: Uint8Array;
  readonly replacesExpired?: boolean;
  readonly writtenMs?: number | undefined;
  readonly isGuarded?: boolean | undefined;
  /** When the record may be removed without a trace. It is set only on records that were read. */
  readonly removableMs?: number | undefined;
}

/** The location of a record, or of the archived tombstone of an item. */
export interface TableLocation extends ItemLocation {
  readonly isArchived?: boolean;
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
  return { ticket: etag, value, expiresMs };
}

/** Returns a record as an item as of the given time, with a `null` value if it has expired by then. */
export function recordAt({ etag, value, expiresMs }: TableRecord, wallMs: number): Item {
  return { ticket: etag, value: expiresMs > wallMs ? value : null, expiresMs };
}

export const TIME_TO_LIVE = 'e';

/** The attributes that a list of keys needs. */
export const KEY_PROJECTION = 'p, s, t, x, e, g';

/** A limit of the service. */
export const SORT_BYTES_MAX = 1024;

/** The service takes items of 400 KB. Keys, writers and the other attributes need less than 2. */
export const VALUE_BYTES_MAX = 398 * 1024;

/**
 * No request is under way for longer: its deadline is an hour at most. A record that has ended stays so long,
 * so that a write which comes late, or a second time, finds that it does.
 */
export const REQUEST_MS_MAX = 2 * 3_600_000;

/** The record with the settings of the table. */
export const SETTINGS_KEY: Attributes = { p: { S: 'ringlet' }, s: { B: Uint8Array.of(0) } };

/** The partition key of an item: the name of its map, and its partition. */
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

/** The beginning of a record key that the partition key stands for. */
export function startOf(key: RecordKey): string {
  if (key.startsWith(INDEXED_PREFIX)) return INDEXED_PREFIX;
  const { kind, key: rest } = splitRecordKey(key);
  // The number of an index has two bytes.
  return key.slice(0, key.length - rest.length + (kind === 'index' ? 2 : 0));
}

export function partitionKeyOf(start: string, partition: PartitionId): AttributeValue {
  if (start === INDEXED_PREFIX) return { S: 'maps' };
  const { kind, name, key: id } = splitRecordKey(start as RecordKey);
  const index = kind === 'index' ? `#${256 * id.charCodeAt(0) + id.charCodeAt(1)}` : '';
  return { S: `${publicKey(name)}/${partition}${index}` };
}

function sortBytesOf({ recordKey }: ItemLocation): number {
  return recordKey.length - startOf(recordKey).length;
}

/** False if a table can have no such record. */
export function fits(location: ItemLocation): boolean {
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
  const p = partitionKeyOf(start, partition);
  return { p: location.isArchived ? { S: `${p.S}~` } : p, s: { B: bytesOfBinaryString(rest) } };
}

/** The inverse of {@link keyOf}; `null` for records that are no items of maps. */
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

/** @throws {RingletError} RINGLET_TABLE if another program has written it */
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

/** The condition that a record is still as it was found. */
export function conditionOf({ etag }: TableRecord) {
  if (etag === 0) return { ConditionExpression: 'attribute_not_exists(p)' };
  return { ConditionExpression: 't = :t', ExpressionAttributeValues: { ':t': numberOf(etag) } };
}

function numberOf(value: number): AttributeValue {
  return { N: String(value) };
}
