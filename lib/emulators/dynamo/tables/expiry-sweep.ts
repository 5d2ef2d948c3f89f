/**
 * DynamoDB's time to live (TTL): a background sweep that deletes the expired items of a table. As
 * in DynamoDB, an expired item stays visible until it is deleted, and its stream record is marked
 * as a TTL deletion.
 */
import { hostTime } from '../../../../workers/system/host-time.ts';
import { runPeriodically, sleepUnlessAborted } from '../../background.ts';
import { attributeOf, type Item } from '../values/attribute-value.ts';
import { keyOfItem } from '../values/key-schema.ts';
import { changeItems, type TableItems } from './table-items.ts';
import type { TableRecord } from './table-record.ts';

const PAUSE_MS = 1000;
/**
 * A sweep scans the whole table, so the pause after a slow sweep is this multiple of its duration.
 */
const PAUSE_FACTOR = 20;

/** DynamoDB does not delete items whose expiry time is more than five years in the past. */
const AGE_SECONDS_MAX = 5 * 365 * 24 * 3600;

interface SweptTable {
  readonly record: TableRecord;
  readonly items: TableItems;
}

/**
 * Scans a table repeatedly and deletes its expired items, until the signal aborts.
 * @param lagMs Returns how long items remain after they expire. The value can change at any time.
 */
export async function sweepExpired(
  table: SweptTable,
  lagMs: () => number,
  signal: AbortSignal,
): Promise<void> {
  const hasExpired = (item: Item) => {
    const { expiryAttribute } = table.record;
    const value = expiryAttribute === null ? undefined : attributeOf(item, expiryAttribute);
    if (value === undefined || !('N' in value)) return false;
    const ageSeconds = hostTime.wallMs / 1000 - Number(value.N);
    return ageSeconds > lagMs() / 1000 && ageSeconds < AGE_SECONDS_MAX;
  };
  // The expiry is checked again in the transaction, because a client may have extended it since the
  // scan.
  const decide = (old: Item | undefined) => (old && hasExpired(old) ? undefined : old);
  const sweep = async () => {
    const { items, record } = table;
    for await (const item of items.all()) {
      if (signal.aborted) return;
      if (!hasExpired(item)) continue;
      await changeItems([{ items, key: keyOfItem(record.keys, item), decide, isExpiry: true }]);
    }
  };
  await sleepUnlessAborted(PAUSE_MS, signal);
  await runPeriodically(
    `Deleting the expired items of the table ${table.record.name}`,
    sweep,
    PAUSE_MS,
    PAUSE_FACTOR,
    signal,
  );
}
