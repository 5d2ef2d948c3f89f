/**
 * Ordered scans of a bucket. A bucket's keys are spread over all partitions, and are sorted within
 * each one. A scan therefore merges pages from every partition (`scan-reader.ts`), and then fetches
 * the large or corrupt records that those pages have omitted.
 *
 * Invariants:
 * 1. A key that exists throughout the scan is yielded exactly once, in order. A key that is added
 *    or deleted concurrently may or may not be yielded.
 * 2. Memory use does not grow with the bucket, because a scan holds only a few bounded pages for
 *    each partition.
 */

import {
  FENCE_PREFIX,
  INTENT_PREFIX,
  type KeyOrder,
  keyAfter,
  MAP_START,
  type PartitionId,
  type RecordKey,
  SEQUENCE_KEY,
} from '../../core/base/address.ts';
import { type Batches, flatten } from '../../core/base/batches.ts';
import { checkBoolean, checkInteger, checkSignal, readOptions } from '../../core/base/check.ts';
import { binaryKey, type Key } from '../../core/base/key.ts';
import { ALL_REPLICAS, type Quorum } from '../../core/base/quorum-size.ts';
import type { HostTime } from '../../core/base/time.ts';
import { hasNoValue } from '../../core/clock/item-tag.ts';
import { EMPTY_VECTOR } from '../../core/clock/version-vector.ts';
import { checkTimeout } from '../../core/config/durations.ts';
import type { Given } from '../../core/config/option-group.ts';
import { type Replication, resolveReplication } from '../../core/config/replication.ts';
import { checkAborted, isRingletError } from '../../core/errors.ts';
import type { PageRequest } from '../../core/protocol/messages.ts';
import { partitionOf, type Ring } from '../../core/ring/ring.ts';
import type { FoundRecord } from '../../core/scan/compare-rows.ts';
import type { Client, RequestSettings } from '../client.ts';
import type { ScanTime } from './live-records.ts';
import { LiveRecords, type ScannedRecord } from './live-records.ts';
import { PAGE_BYTES_MAX, type PageClient, ScanReader } from './scan-reader.ts';

/**
 * The options of a bucket scan, such as `bucket.entries()`. Keys are compared by their bytes, and
 * string keys by their UTF-8 encoding.
 */
export interface ScanOptions {
  /** Includes only keys greater than this one. @default no bound */
  readonly gt?: Key | undefined;
  /** Includes only keys greater than or equal to this one. @default no bound */
  readonly gte?: Key | undefined;
  /** Includes only keys less than this one. @default no bound */
  readonly lt?: Key | undefined;
  /** Includes only keys less than or equal to this one. @default no bound */
  readonly lte?: Key | undefined;
  /** Includes only keys that start with this prefix. @default all keys */
  readonly prefix?: Key | undefined;
  /** The maximum number of results. @default no limit */
  readonly limit?: number | undefined;
  /** Whether to scan in descending order. @default false */
  readonly reverse?: boolean | undefined;
  /**
   * The number of replica nodes that must respond for each partition. Fallback nodes do not count.
   *
   * @default the bucket's `replication.r`
   */
  readonly r?: number | undefined;
  /**
   * Whether `r` counts only the replica nodes in one zone. See {@link Replication.local}.
   *
   * @default the bucket's `replication.local`
   */
  readonly local?: boolean | undefined;
  /**
   * The timeout in milliseconds for each page of keys.
   *
   * @default the cluster's `requestTimeoutMs`
   */
  readonly timeoutMs?: number | undefined;
  /** A signal that cancels the scan with RINGLET_ABORTED. @default none */
  readonly signal?: AbortSignal | undefined;
}

/** The parameters of a scan. Its range includes `from` and excludes `to`. */
export interface Scan extends ScanTime {
  readonly from: RecordKey;
  readonly to: RecordKey;
  readonly order: KeyOrder;
  readonly limit: number;
  /** The number of keys after which the caller will probably stop. @default the limit */
  readonly expectedCount?: number;
  /** True if replicas should omit the values from the records that they return. */
  readonly keysOnly: boolean;
  /**
   * The only partition that can contain the key `from`. @default the partition of that key's hash
   */
  readonly home?: PartitionId;
  /**
   * True if all keys of the range are in one partition (`home`), so that no other is scanned.
   * @default false
   */
  readonly isHomeOnly?: boolean;
  /** True to also yield the expired values that the nodes still store. @default false */
  readonly includesExpired?: boolean;
  /** If set, the scan reports and skips each single key that is lost to corruption. */
  readonly onLost?: ((key: RecordKey) => void) | undefined;
  readonly listener?: PageListener | undefined;
}

/** Receives the pages of a scan as the nodes return them, including records that the scan omits. */
export interface PageListener {
  /** Called before any record of the following pages is requested. */
  onRequest(): void;
  /** @param position The new start of the remaining range, or its new end in a descending scan. */
  onPage(page: readonly FoundRecord[], position: RecordKey): void;
}

/** Reports a key that is lost to corruption. Rethrows other errors, or any without `onLost`. */
export function skipLost(error: unknown, key: RecordKey, onLost: Scan['onLost']): null {
  if (onLost === undefined || !isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
  onLost(key);
  return null;
}

export interface ScanEnvironment {
  readonly client: Pick<Client, 'get'> & Partial<Pick<Client, 'lostKeys'>> & PageClient;
  readonly ring: Ring;
  readonly time: Pick<HostTime, 'nowMs' | 'wallMs'>;
}

/** The environment of a scan across all buckets, which may have different replication factors. */
export interface AllBucketsEnvironment extends ScanEnvironment {
  readonly replication: Replication;
  readonly requestTimeoutMs: number;
  /** The client's default location. @default none */
  readonly location?: string | null;
}

const ALL: Omit<Scan, 'from' | 'to'> = {
  order: 'ascending',
  limit: Number.POSITIVE_INFINITY,
  keysOnly: false,
};

/** The key ranges of all buckets, of all maps, of fences, and of the intents of unfinished transactions. */
export const allKeys: Readonly<Record<'buckets' | 'maps' | 'fences' | 'transactions', Scan>> = {
  buckets: { ...ALL, from: '\x01' as RecordKey, to: MAP_START as RecordKey },
  maps: { ...ALL, from: MAP_START as RecordKey, to: INTENT_PREFIX as RecordKey },
  fences: { ...ALL, from: FENCE_PREFIX as RecordKey, to: SEQUENCE_KEY },
  transactions: {
    ...ALL,
    from: keyAfter(SEQUENCE_KEY),
    to: keyAfterPrefix(INTENT_PREFIX) as RecordKey,
  },
};

export const scanOptionNames: Record<keyof ScanOptions, true> = {
  gt: true,
  gte: true,
  lt: true,
  lte: true,
  prefix: true,
  limit: true,
  reverse: true,
  r: true,
  local: true,
  timeoutMs: true,
  signal: true,
};

/**
 * Validates scan options, and splits them into the key range and the request options.
 *
 * @param bucketStart The prefix of the bucket's record keys.
 * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_INVALID, or a RINGLET_KEY_* error
 * for an invalid bound
 */
export function readScanOptions(bucketStart: string, options: ScanOptions, keyBytesMax: number) {
  const given = readOptions('scan option', options, scanOptionNames);
  const { gt, gte, lt, lte, prefix = '', limit, reverse = false, ...request } = given;
  const keyOf = (bound: Key) => bucketStart + (bound === '' ? '' : binaryKey(bound, keyBytesMax));
  const start = keyOf(prefix);
  const starts = [start];
  if (gte !== undefined) starts.push(keyOf(gte));
  if (gt !== undefined) starts.push(keyAfter(keyOf(gt)));
  const ends = [keyAfterPrefix(start)];
  if (lt !== undefined) ends.push(keyOf(lt));
  if (lte !== undefined) ends.push(keyAfter(keyOf(lte)));
  const scan: Scan = {
    from: starts.sort().at(-1) as RecordKey,
    to: ends.sort()[0] as RecordKey,
    order: checkBoolean('reverse', reverse) ? 'descending' : 'ascending',
    limit:
      limit === undefined
        ? Number.POSITIVE_INFINITY
        : checkInteger('limit', limit, 0, Number.MAX_SAFE_INTEGER),
    keysOnly: false,
  };
  return { scan, request };
}

/**
 * Returns the settings for a scan of buckets whose replication factors are unknown. It reads all
 * replicas unless `r` or `defaultQuorum` is given.
 */
export function readAllBucketsSettings(
  { replication, requestTimeoutMs, location }: AllBucketsEnvironment,
  given: Given<{ r: number; timeoutMs: number; signal: AbortSignal }>,
  defaultQuorum: Quorum = ALL_REPLICAS,
): RequestSettings {
  const { r, timeoutMs = requestTimeoutMs, signal } = given;
  const own = resolveReplication({ r, pr: 0, strict: true, local: false }, replication);
  return {
    replication: r === undefined ? { ...own, r: defaultQuorum } : own,
    timeoutMs: checkTimeout('timeoutMs', timeoutMs),
    signal: checkSignal(signal),
    required: EMPTY_VECTOR,
    location: location ?? undefined,
  };
}

/**
 * Returns the smallest key that is greater than all keys with the prefix `start`. Such a key exists
 * because `start` contains a bucket name, which is UTF-8 and so cannot be all 0xff.
 */
export function keyAfterPrefix(start: string): string {
  const kept = start.replace(/\xff+$/, '');
  return kept.slice(0, -1) + String.fromCharCode(kept.charCodeAt(kept.length - 1) + 1);
}

/**
 * Yields the live keys of a range in order.
 *
 * @throws {RingletError} the errors of `Client.scan`, and RINGLET_RECORD_CORRUPT for a key whose
 * replicas are all corrupt
 */
export async function* scanRecordBatches(
  environment: ScanEnvironment,
  scan: Scan,
  settings: RequestSettings,
): Batches<ScannedRecord> {
  if (scan.from >= scan.to || scan.limit === 0) return;
  const home = scan.isHomeOnly ? (scan.home ?? partitionOf(environment.ring, scan.from)) : null;
  const reader = new ScanReader(environment, home, scan, settings);
  const { client, time } = environment;
  const live = new LiveRecords(scan, time, settings.signal, (found) =>
    readListedRecord(client, found, settings).catch((error: unknown) =>
      skipLost(error, found.key, scan.onLost),
    ),
  );
  let fetchedMs = 0;
  while (!reader.isComplete && !live.isAtLimit) {
    if (!reader.mayHoldRecords) {
      fetchedMs = time.wallMs;
      scan.listener?.onRequest();
    }
    const page = await reader.read();
    scan.listener?.onPage(page, reader.position);
    checkAborted('Scan', settings.signal);
    yield* live.of(page, fetchedMs);
  }
}

/** Works like {@link scanRecordBatches}, but yields one key at a time. */
export function scanRecords(
  environment: ScanEnvironment,
  scan: Scan,
  settings: RequestSettings,
): AsyncGenerator<ScannedRecord, void, void> {
  return flatten(scanRecordBatches(environment, scan, settings));
}

/** Reads a listed key with the same guarantees as a page. Returns `null` if the key is deleted. */
export async function readListedRecord(
  client: ScanEnvironment['client'],
  { partition, key }: Pick<ScannedRecord, 'partition' | 'key'>,
  given: RequestSettings,
): Promise<Uint8Array | null> {
  // A fallback node does not have the key, so its response would make the key look deleted.
  const settings = given.replication.strict
    ? given
    : { ...given, replication: { ...given.replication, strict: true } };
  try {
    const { record } = await client.get(partition, key, 'quorum', settings);
    return record === null || hasNoValue(key, record, 0) ? null : record;
  } catch (error) {
    client.lostKeys?.onReadFailed(key, error);
    throw error;
  }
}

/** Returns the request that counts a slice of a map's items, without those expired at `wallMs`. */
export function countRequest(
  { partitions, from, to, countMax }: Pick<PageRequest, 'partitions' | 'from' | 'to' | 'countMax'>,
  wallMs: number,
): PageRequest {
  return {
    partitions,
    from,
    to,
    order: 'ascending',
    countMax,
    bytesMax: PAGE_BYTES_MAX,
    content: 'count',
    wallMs: Math.max(0, Math.floor(wallMs)),
  };
}
