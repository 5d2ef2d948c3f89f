/**
 * Finds and describes the failed indexes of a cluster, for `status` and `ringlet inspect`.
 *
 * Invariant: a report contains no values, so it omits the stored message, which can quote one.
 */

import { allKeys, type Scan, scanRecords } from '../client/scans/scan.ts';
import {
  INDEXED_END,
  INDEXED_PREFIX,
  INTENT_PREFIX,
  type RecordKey,
} from '../core/base/address.ts';
import { publicKey } from '../core/base/key.ts';
import { EMPTY_VECTOR } from '../core/clock/version-vector.ts';
import { type ErrorCode, isRingletError, quote } from '../core/errors.ts';
import { preferenceList } from '../core/ring/preference-lists.ts';
import { partitionOf } from '../core/ring/ring.ts';
import { environmentOf } from '../maps/api/internal.ts';
import { findItem } from '../maps/contract/format/item.ts';
import { listIndexes } from '../maps/contract/format/map-index.ts';
import { majorityOf } from '../maps/contract/format/quorum.ts';
import { decodeDefinitions } from '../maps/contract/format/stored-definitions.ts';
import type { MapEnvironment } from '../maps/contract/store/map-environment.ts';
import { hostOf, type RunningCluster } from './cluster.ts';
import { nodeNames } from './ring/ring-status.ts';

export interface FailedIndexReport {
  readonly map: string;
  readonly index: string;
  /** The error code with which queries on the index fail. */
  readonly code: ErrorCode;
}

/** The failed indexes of a map according to one replica, which may be stale. */
export interface IndexState {
  readonly map: string;
  readonly version: number;
  readonly failed: readonly FailedIndexReport[];
}

/** The timeout is short, because the scan delays `status` during an outage. */
const TIMEOUT_MS = 2000;

/** Decodes the record that holds the index definitions of a map. */
export function indexStateOf(key: RecordKey, record: Uint8Array): IndexState {
  const map = publicKey(key.slice(INDEXED_PREFIX.length)) as string;
  const { value, sequenceNumber: version } = findItem(record, true);
  const indexes = value === null ? [] : listIndexes(decodeDefinitions(value));
  const failed = indexes.flatMap(({ name, failure }) =>
    failure ? [{ map, index: name, code: failure.code }] : [],
  );
  return { map, version, failed };
}

/** Returns the failed indexes in the newest state of each map. */
export function failedIndexesIn(states: readonly IndexState[]): FailedIndexReport[] {
  const oldestFirst = states.toSorted((a, b) => a.version - b.version);
  return [...new Map(oldestFirst.map(({ map, failed }) => [map, failed])).values()].flat();
}

/**
 * Reads the failed indexes without the sequencer, which needs a majority. Resolves to `null` if it cannot.
 *
 * @param runningIds The nodes that are neither down nor paused.
 */
export async function readFailedIndexes(
  cluster: RunningCluster<unknown>,
  runningIds: readonly string[],
): Promise<FailedIndexReport[] | null> {
  const environment = environmentOf(cluster.map('any', { location: null })) as MapEnvironment;
  const host = hostOf(cluster);
  const { ring } = host.membership;
  const home = partitionOf(ring, INTENT_PREFIX);
  const majority = majorityOf(cluster.config.replication);
  const nameOf = nodeNames(host);
  const replicas = preferenceList(ring, home, Math.min(majority.n, ring.members.length));
  const runningCount = replicas.filter((node) => runningIds.includes(nameOf(node))).length;
  if (runningCount === 0) return null;
  const scan: Scan = {
    ...allKeys.maps,
    ...{ from: INDEXED_PREFIX as RecordKey, to: INDEXED_END },
    ...{ home, isHomeOnly: true, onLost: () => {} },
  };
  const replication = 2 * runningCount > replicas.length ? majority : { ...majority, r: 1 };
  const settings = { replication, timeoutMs: TIMEOUT_MS, signal: null, required: EMPTY_VECTOR };
  const failed: FailedIndexReport[] = [];
  try {
    for await (const { key, record } of scanRecords(environment, scan, settings))
      failed.push(...indexStateOf(key, record).failed);
  } catch (error) {
    if (!isRingletError(error)) throw error;
    return null;
  }
  return failed;
}

export function describeFailedIndex({ map, index, code }: FailedIndexReport): string {
  const reason =
    code === 'RINGLET_UNIQUE_VIOLATION'
      ? 'two items have the same value'
      : 'an item cannot be indexed';
  return `The index ${quote(index)} of the map ${quote(map)} has failed, because ${reason}. Query it to see the cause, or to rebuild it after a fix.`;
}
