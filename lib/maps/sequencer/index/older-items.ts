/** Detects whether a cluster's map had items before an index was declared. */
import { keyAfterPrefix, type ScanEnvironment, scanRecords } from '../../../client/bucket/scan.ts';
import type { RequestSettings } from '../../../client/client.ts';
import { mapPrefix, type RecordKey } from '../../../core/base/address.ts';
import { newestSequenceNumber } from '../../../core/clock/sequenced-record.ts';

/** Bounds the scan, because a write waits for it while it holds its item's lock. */
const SAMPLE_COUNT = 64;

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
