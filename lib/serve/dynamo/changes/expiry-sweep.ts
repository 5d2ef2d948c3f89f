/**
 * Deletes the items of a table that have expired. As with the service they stay visible until then, and
 * the table's stream tells such a deletion from others.
 */
import { hostTime } from '../../../../workers/system/host-time.ts';
import { pause, repeat } from '../../background.ts';
import { keyOfItem } from '../tables/key-schema.ts';
import { changeItems, type TableItems } from '../tables/table-items.ts';
import type { TableRecord } from '../tables/table-record.ts';
import { attributeOf, type Item } from '../values/attribute-value.ts';

const PAUSE_MS = 1000;
/** A sweep reads the whole table, so after a long one the pause is this many times as long. */
const PAUSE_FACTOR = 20;

/** The service takes what expired before that for a mistake, and leaves it. */
const AGE_SECONDS_MAX = 5 * 365 * 24 * 3600;

interface SweptTable {
  readonly record: TableRecord;
  readonly items: TableItems;
}

/**
 * Looks through a table again and again, until the signal aborts.
 *
 * @param lagMs Items stay for this long after they have expired. It may change at any time.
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
  // Somebody may have given an item more time since it was read.
  const decide = (old: Item | undefined) => (old && hasExpired(old) ? undefined : old);
  const sweep = async () => {
    const { items, record } = table;
    for await (const item of items.all()) {
      if (signal.aborted) return;
      if (!hasExpired(item)) continue;
      await changeItems([{ items, key: keyOfItem(record.keys, item), decide, isExpiry: true }]);
    }
  };
  await pause(PAUSE_MS, signal);
  await repeat(sweep, PAUSE_MS, PAUSE_FACTOR, signal);
}
