/** Skips the rows of a long listing that expire before its consumer reaches them. */
import type { RequestSettings } from '../../../client/request.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { checkAborted } from '../../../core/errors.ts';
import { partitionOfItem } from '../../../core/ring/item-locations.ts';
import { mapRangeOf } from '../../contract/format/key-ranges.ts';
import { expiryOfRow, type Row, type Slice } from '../../contract/reads/slices.ts';
import type { ItemReader } from '../../contract/store/item-reads.ts';
import type { MapServices } from '../../contract/store/map-environment.ts';
import { LISTED_COUNT_MAX, type RowSource } from './row-source.ts';

type Environment = Pick<MapServices, 'items' | 'time' | 'ring'>;

/** True if rows that were read at once must pass through {@link whileLive}. */
export function mayExpireInLoop(
  { mayBeStale }: ItemReader,
  { limit }: Slice,
  rows: readonly Row[],
): boolean {
  return (
    !mayBeStale && limit > LISTED_COUNT_MAX && rows.some((row) => expiryOfRow(row) !== NO_EXPIRY)
  );
}

/**
 * Yields the rows that are live when the consumer reaches them, and returns their number. An item that has expired
 * is read again, because a write may have extended its TTL in time. Without an environment, it yields all rows.
 */
export async function* whileLive<Found extends Row>(
  environment: Environment | null,
  source: RowSource<Found>,
  rows: readonly Found[],
  settings: RequestSettings,
): AsyncGenerator<Iterable<Found>, number, void> {
  let at = 0;
  let count = rows.length;
  function* untilExpired(): Iterable<Found> {
    for (; at < rows.length; at++) {
      checkAborted('Scan', settings.signal);
      const expiresMs = expiryOfRow(rows[at]!);
      if (environment !== null && expiresMs !== NO_EXPIRY && expiresMs <= environment.time.wallMs)
        return;
      yield rows[at]!;
    }
  }
  for (;;) {
    yield untilExpired();
    const row = rows[at++];
    if (row === undefined) return count;
    const location = {
      recordKey: row.key,
      partition: partitionOfItem(environment!.ring, mapRangeOf(row.key).from, row.key),
    };
    const item = await environment!.items.read(location, settings);
    const renewed =
      item.value &&
      source
        .rowsOf(location, item)
        .find((one) => source.positionOf(one) === source.positionOf(row));
    if (renewed) yield [renewed];
    else count--;
  }
}
