/**
 * How messages name nodes, clients, partitions, requests and records. The types are branded numbers
 * and strings, so that the compiler refuses one in the place of another.
 *
 * An address is a number of 16 bits, as frames carry it. Nodes count from 0 in the order in which
 * they joined; clients count from {@link CLIENT_ADDRESS_MIN}.
 */
import { assert } from './assert.ts';

/** The numeric address of a node or a client within a cluster. */
export type ActorAddress = number & { readonly brand: 'ActorAddress' };

/** The index of a ring partition, from 0 to the number of partitions minus 1. */
export type PartitionId = number & { readonly brand: 'PartitionId' };

/**
 * Matches a reply with its request. The sender counts up from a random number, so that a late reply
 * to a request from before its restart matches nothing.
 */
export type RequestId = number & { readonly brand: 'RequestId' };

/**
 * The internal key of a record: a binary string that joins the name of a bucket or map with a key.
 * See {@link recordKey}.
 */
export type RecordKey = string & { readonly brand: 'RecordKey' };

export const CLIENT_ADDRESS_MIN = 0x8000;

export const ADDRESS_MAX = 0xffff;

/** The most nodes that a cluster can have, counting those that have left. */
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

/**
 * The prefix of all record keys of a bucket: the length of its name in one byte, then the name.
 *
 * @param bucket A binary string of 1 to 64 bytes.
 */
export function bucketPrefix(bucket: string): string {
  assert(bucket.length >= 1 && bucket.length <= 64, 'length of a bucket name');
  return String.fromCharCode(bucket.length) + bucket;
}

/** Added to the length of a name in the keys of a map, so that they differ from those of buckets. */
const MAP_MARK = 64;

/** Before all keys of maps, and after all keys of buckets. */
export const MAP_START = String.fromCharCode(MAP_MARK + 1);

/** {@link bucketPrefix} for a map. */
export function mapPrefix(name: string): string {
  assert(name.length >= 1 && name.length <= 64, 'length of the name of a map');
  return String.fromCharCode(MAP_MARK + name.length) + name;
}

/**
 * The beginning of the keys of transactions that are being carried out. No bucket and no map has such
 * keys.
 */
export const INTENT_PREFIX = String.fromCharCode(2 * MAP_MARK + 1);

/**
 * The key of the record whose ticket is the last that maps have reserved. It comes before those of
 * all transactions.
 */
export const SEQUENCE_KEY = `${INTENT_PREFIX}!` as RecordKey;

/** Before all keys that indexes of maps have, and after all others. */
const INDEX_START = String.fromCharCode(2 * MAP_MARK + 2);

/** The beginning of the keys that tell which indexes maps have. They follow those of transactions. */
export const INDEXED_PREFIX = `${INDEX_START}\0`;

/**
 * The beginning of the keys of an index.
 *
 * @param map The name of its map, as in {@link mapPrefix}.
 * @param id From 1 to 65535.
 */
export function indexPrefix(map: string, id: number): string {
  return (
    INDEX_START + String.fromCharCode(map.length) + map + String.fromCharCode(id >>> 8, id & 255)
  );
}

/** False for keys of maps and their transactions. */
export function isBucketKey(key: RecordKey): boolean {
  return key.charCodeAt(0) <= MAP_MARK;
}

/** Joins a bucket's prefix and a binary key. Record keys sort by bucket, then by key. */
export function recordKey(prefix: string, key: string): RecordKey {
  return (prefix + key) as RecordKey;
}

/** Orders in which keys can be listed. Keys compare by their bytes. */
export const keyOrders = ['ascending', 'descending'] as const;
export type KeyOrder = (typeof keyOrders)[number];

/** The first key after this one. */
export function keyAfter(key: string): RecordKey {
  return `${key}\0` as RecordKey;
}

export function isBefore(a: RecordKey, b: RecordKey, order: KeyOrder): boolean {
  return order === 'ascending' ? a < b : a > b;
}

/** The parts of a record key. */
interface RecordNames {
  readonly kind: 'bucket' | 'map' | 'transaction' | 'tickets' | 'index';
  /** The name of the bucket or map; empty for other keys. */
  readonly name: string;
  readonly key: string;
}

/** The inverse of {@link recordKey}. */
export function splitRecordKey(key: RecordKey): RecordNames {
  if (key.startsWith(INTENT_PREFIX)) {
    return { kind: key === SEQUENCE_KEY ? 'tickets' : 'transaction', name: '', key: key.slice(1) };
  }
  if (key.startsWith(INDEX_START)) {
    const end = 2 + key.charCodeAt(1);
    return { kind: 'index', name: key.slice(2, end), key: key.slice(end) };
  }
  const first = key.charCodeAt(0);
  const kind = first > MAP_MARK ? 'map' : 'bucket';
  const end = 1 + first - (kind === 'map' ? MAP_MARK : 0);
  return { kind, name: key.slice(1, end), key: key.slice(end) };
}
