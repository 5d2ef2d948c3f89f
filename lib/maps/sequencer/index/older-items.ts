/** Detects whether a cluster had items before an index was declared, or before this process. */

import type { RequestSettings } from '../../../client/client.ts';
import {
  allKeys,
  keyAfterPrefix,
  type ScanEnvironment,
  scanRecords,
} from '../../../client/scans/scan.ts';
import { mapPrefix, type RecordKey } from '../../../core/base/address.ts';
import { newestSequenceNumber } from '../../../core/clock/sequenced-record.ts';
import { isRingletError } from '../../../core/errors.ts';

/** Bounds the scan, because a write waits for it while it holds its item's lock. */
const SAMPLE_COUNT = 64;
/** Recovery waits at most this long to learn that a cluster has no items. */
const ANY_ITEM_MS_MAX = 1000;

/** True if one of the map's first items was last written before this sequence number. */
export async function hasOlderItems(
  environment: ScanEnvironment,
  map: string,
  sequenceNumber: number,
  settings: RequestSettings,
): Promise<boolean> {
  const prefix: string = mapPrefix(map);
  const range = { from: prefix as RecordKey, to: keyAfterPrefix(prefix) as RecordKey };
  const scan = { ...range, order: 'ascending', limit: SAMPLE_COUNT, keysOnly: false } as const;
  for await (const { record } of scanRecords(environment, scan, settings)) {
    if (newestSequenceNumber(record) < sequenceNumber) return true;
  }
  return false;
}

/** False if a scan shows that no map has an item, not even an expired one. */
export async function mayHaveItems(
  environment: ScanEnvironment,
  settings: RequestSettings,
): Promise<boolean> {
  const scan = { ...allKeys.maps, limit: 1, keysOnly: true, includesExpired: true };
  const timeoutMs = Math.min(ANY_ITEM_MS_MAX, settings.timeoutMs / 4);
  try {
    for await (const _ of scanRecords(environment, scan, { ...settings, timeoutMs })) return true;
    return false;
  } catch (error) {
    if (!isRingletError(error)) throw error;
    return true;
  }
}
