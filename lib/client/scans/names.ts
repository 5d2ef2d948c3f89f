/**
 * Lists the buckets or maps that have keys. Nodes keep no catalog, so this is a skip scan: it finds
 * the first key, then the first key after that bucket or map, and so on.
 */

import { type RecordKey, splitRecordKey } from '../../core/base/address.ts';
import { readOptions } from '../../core/base/check.ts';
import { publicKey } from '../../core/base/key.ts';
import { ALL_REPLICAS, MAJORITY } from '../../core/base/quorum-size.ts';
import { resolveLocation } from '../../core/config/location.ts';
import type { ListingAdmission } from './listing-admission.ts';
import {
  type AllBucketsEnvironment,
  allKeys,
  keyAfterPrefix,
  readAllBucketsSettings,
  type Scan,
  scanRecords,
} from './scan.ts';

/** The options of `cluster.buckets()` and `cluster.maps()`. */
export interface BucketsOptions {
  /**
   * The number of replica nodes that must respond for each partition. With fewer than all of them,
   * the result can miss a bucket whose replication factor is lower than the cluster's.
   *
   * @default a majority for maps, and all replica nodes for buckets
   */
  readonly r?: number | undefined;
  /**
   * The timeout in milliseconds for each page of keys.
   *
   * @default the cluster's `requestTimeoutMs`
   */
  readonly timeoutMs?: number | undefined;
  /**
   * The zone or node from which the listing is requested, or `null` for no location.
   *
   * @default the cluster's `location`
   */
  readonly location?: string | null | undefined;
  /** A signal that cancels the listing with RINGLET_ABORTED. @default none */
  readonly signal?: AbortSignal | undefined;
}

const namesOptionNames = { r: true, timeoutMs: true, location: true, signal: true } as const;

export async function listNames(
  kind: 'buckets' | 'maps',
  environment: AllBucketsEnvironment,
  options: BucketsOptions,
  admission?: ListingAdmission,
): Promise<string[]> {
  const given = readOptions(`${kind} option`, options, namesOptionNames);
  const location = resolveLocation(
    given.location,
    environment.client.ring.members,
    environment.location,
  );
  const quorum = kind === 'maps' ? MAJORITY : ALL_REPLICAS;
  const settings = { ...readAllBucketsSettings(environment, given, quorum), location };
  await admission?.awaitEarlier(kind, settings);
  const names: string[] = [];
  const all = allKeys[kind];
  let from: RecordKey | null = all.from;
  while (from !== null) {
    const first: Scan = { ...all, from, limit: 1, keysOnly: true };
    from = null;
    for await (const { key } of scanRecords(environment, first, settings)) {
      const { name } = splitRecordKey(key);
      // The names of buckets and maps are always valid UTF-8, so `publicKey` returns a string.
      names.push(publicKey(name) as string);
      from = keyAfterPrefix(key.slice(0, 1 + name.length)) as RecordKey;
    }
  }
  return names.sort();
}
