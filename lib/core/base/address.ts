/**
 * The identifiers of nodes, clients, partitions, requests and records, and the layout of record
 * keys. The types are branded numbers and strings, so the compiler does not accept one where
 * another is expected.
 *
 * An address is a 16-bit number, because that is its size in a frame. Nodes are numbered from 0 in
 * the order in which they joined, and clients from {@link CLIENT_ADDRESS_MIN}.
 *
 * The first byte of a record key determines its kind. In key order, the kinds are: buckets, maps,
 * the settled mark, fences, the sequence number reservation, transaction intents and secondary indexes.
 */
import { assert } from './assert.ts';

/** The numeric address of a node or a client within a cluster. */
export type ActorAddress = number & { readonly brand: 'ActorAddress' };

/** The index of a ring partition, from 0 to the number of partitions minus 1. */
export type PartitionId = number & { readonly brand: 'PartitionId' };

/**
 * The ID that matches a reply with its request. A sender counts up from a random number, so a late
 * reply to a request from before its restart matches no current request.
 */
export type RequestId = number & { readonly brand: 'RequestId' };

/**
 * The internal key of a record: a binary string that joins the name of a bucket or map with a key.
 * See {@link recordKey}.
 */
export type RecordKey = string & { readonly brand: 'RecordKey' };

export const CLIENT_ADDRESS_MIN = 0x8000;

export const ADDRESS_MAX = 0xffff;

/** The maximum number of nodes in a cluster, including nodes that have left. */
export const NODE_COUNT_MAX = 1024;

export function isClientAddress(address: ActorAddress): boolean {
  return address >= CLIENT_ADDRESS_MIN;
}

export function nodeAddress(index: number): ActorAddress {
  assert(index >= 0 && index < NODE_COUNT_MAX, 'node index');
  return index as ActorAddress;
}

export function clientAddress(index: number): ActorAddress {
  assert(index >= 0 && index <= ADDRESS_MAX - CLIENT_ADDRESS_MIN, 'client index');
  return (CLIENT_ADDRESS_MIN + index) as ActorAddress;
}

const partitionLists = new Map<number, readonly PartitionId[]>();

/** Returns the IDs of all partitions of a ring, in an array that all nodes of the thread share. */
export function allPartitions(length: number): readonly PartitionId[] {
  const list = partitionLists.get(length) ?? Array.from({ length }, (_, id) => id as PartitionId);
  partitionLists.set(length, list);
  return list;
}

/**
 * Returns the prefix of all record keys of a bucket: the length of its name in one byte, followed
 * by the name.
 *
 * @param bucket The bucket's name, as a binary string of 1 to 64 bytes.
 */
export function bucketPrefix(bucket: string): string {
  assert(bucket.length >= 1 && bucket.length <= 64, 'length of a bucket name');
  return String.fromCharCode(bucket.length) + bucket;
}

/**
 * The offset that is added to the length byte of a map's keys, to distinguish them from a bucket's
 * keys.
 */
const MAP_MARK = 64;

/** A key that sorts after all bucket keys and before all map keys. */
export const MAP_START = String.fromCharCode(MAP_MARK + 1);

/** Returns the prefix of all record keys of a map, in the format of {@link bucketPrefix}. */
export function mapPrefix(name: string): string {
  assert(name.length >= 1 && name.length <= 64, 'length of the name of a map');
  return String.fromCharCode(MAP_MARK + name.length) + name;
}

/**
 * The key prefix of intent records, which hold the writes of transactions in progress. No bucket or
 * map key has this prefix.
 */
export const INTENT_PREFIX = String.fromCharCode(2 * MAP_MARK + 1);

/** Intent records are numbered from 0, so a lost range of keys that ends here has taken none of them. */
export const FIRST_INTENT_KEY = `${INTENT_PREFIX}0` as RecordKey;

/** A bound above all keys. It is not a binary string, so it must not be passed to SQLite. */
export const END_KEY = '\uffff' as RecordKey;

/**
 * The key of the record that stores the highest sequence number that maps have reserved. It sorts
 * before all intent records.
 */
export const SEQUENCE_KEY = `${INTENT_PREFIX}!` as RecordKey;

/** The key of the record of `settled-mark.ts`, which sorts before the fences. */
export const SETTLED_KEY = `${INTENT_PREFIX}\x1f` as RecordKey;

/** The key prefix of the records of fences (`range-fences.ts`), which sort directly before {@link SEQUENCE_KEY}. */
export const FENCE_PREFIX = `${INTENT_PREFIX} `;

/** A key that sorts before all keys of secondary indexes and after all other keys. */
const INDEX_START = String.fromCharCode(2 * MAP_MARK + 2);

/**
 * The key prefix of the records that list each map's indexes. These records sort directly after the
 * intent records.
 */
export const INDEXED_PREFIX = `${INDEX_START}\0`;

/** The first key after those records. The index entries follow it. */
export const INDEXED_END = `${INDEX_START}\x01` as RecordKey;

/**
 * Returns the prefix of all record keys of a secondary index.
 *
 * @param map The name of the indexed map, as passed to {@link mapPrefix}.
 * @param id The index ID, from 1 to 65535.
 */
export function indexPrefix(map: string, id: number): string {
  return (
    INDEX_START + String.fromCharCode(map.length) + map + String.fromCharCode(id >>> 8, id & 255)
  );
}

/**
 * Returns true if the key belongs to a bucket, and false if it belongs to a map, an index or a
 * transaction.
 */
export function isBucketKey(key: RecordKey): boolean {
  return key.charCodeAt(0) <= MAP_MARK;
}

/** Returns true if the key belongs to a secondary index. */
export function isIndexKey(key: RecordKey): boolean {
  return key[0] === INDEX_START;
}

/** Joins a bucket's prefix and a binary key. Record keys sort by bucket, then by key. */
export function recordKey(prefix: string, key: string): RecordKey {
  return (prefix + key) as RecordKey;
}

/** The orders in which keys can be scanned. Keys are compared bytewise. */
export const keyOrders = ['ascending', 'descending'] as const;
export type KeyOrder = (typeof keyOrders)[number];

/** Returns the smallest key that is greater than `key`. */
export function keyAfter(key: string): RecordKey {
  return `${key}\0` as RecordKey;
}

export function isBefore(a: RecordKey, b: RecordKey, order: KeyOrder): boolean {
  return order === 'ascending' ? a < b : a > b;
}

/** The parts of a record key. */
interface RecordNames {
  readonly kind: 'bucket' | 'map' | 'transaction' | 'tickets' | 'index';
  /** The name of the bucket or map, or an empty string for other kinds of keys. */
  readonly name: string;
  readonly key: string;
}

/** Splits a record key into its parts. This is the inverse of {@link recordKey}. */
export function splitRecordKey(key: RecordKey): RecordNames {
  if (key.startsWith(INTENT_PREFIX)) {
    return { kind: key <= SEQUENCE_KEY ? 'tickets' : 'transaction', name: '', key: key.slice(1) };
  }
  if (isIndexKey(key)) {
    const end = 2 + key.charCodeAt(1);
    return { kind: 'index', name: key.slice(2, end), key: key.slice(end) };
  }
  const first = key.charCodeAt(0);
  const kind = first > MAP_MARK ? 'map' : 'bucket';
  const end = 1 + first - (kind === 'map' ? MAP_MARK : 0);
  return { kind, name: key.slice(1, end), key: key.slice(end) };
}
