/**
 * Tells a short listing, which was read in one call and has no snapshot, which of its expiring items have been written.
 * After an expiry, a read cannot tell whether the item was deleted in time. If the loop still runs halfway to its first
 * expiry, it therefore takes a snapshot of its expiring items, and reads which of them have already changed.
 */
import type { RequestSettings } from '../../../client/request.ts';
import type { RecordKey } from '../../../core/base/address.ts';
import type { Deadline } from '../../../core/base/deadlines.ts';
import { partitionOfItem } from '../../../core/ring/item-locations.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import { mapRangeOf } from '../../contract/format/key-ranges.ts';
import { rangeOfKey } from '../../contract/format/range-set.ts';
import { expiryOfRow, type Row } from '../../contract/reads/slices.ts';
import type { MapServices } from '../../contract/store/map-environment.ts';
import { ListingPin } from './listing-pin.ts';

type Environment = Pick<MapServices, 'items' | 'time' | 'ring'>;

export function locationOf({ ring }: Environment, { key }: Row): ItemLocation {
  return { recordKey: key, partition: partitionOfItem(ring, mapRangeOf(key).from, key) };
}

export class LatePin {
  private readonly environment: Environment;
  private readonly deadline: Deadline | null;
  private pin: ListingPin | null = null;
  /** The items that were written before the snapshot, or `null` until that is due. */
  private written: Promise<ReadonlySet<RecordKey>> | null = null;

  /** The caller must {@link release} the pin. */
  constructor(environment: Environment, expiring: readonly Row[], settings: RequestSettings) {
    const { items, time } = environment;
    this.environment = environment;
    const firstMs = expiring.reduce((first, row) => Math.min(first, expiryOfRow(row)), Infinity);
    const dueMs = time.nowMs + (firstMs - time.wallMs) / 2;
    const open = (): void => {
      this.written = this.open(expiring, settings);
      // Only a listing that needs the result reports its failure.
      this.written.catch(() => {});
    };
    this.deadline =
      expiring.length === 0 ? null : (items.admission?.deadlines.add(dueMs, open) ?? null);
  }

  private async open(
    expiring: readonly Row[],
    settings: RequestSettings,
  ): Promise<ReadonlySet<RecordKey>> {
    const { environment } = this;
    const ranges = [...new Set(expiring.map(({ key }) => key))].map(rangeOfKey);
    const options = { read: 'listing', ranges, needsExpired: false, isDrained: false } as const;
    this.pin = new ListingPin(environment, options, settings);
    await this.pin.open();
    const written = new Set<RecordKey>();
    const check = async (row: Row): Promise<void> => {
      const { value, expiresMs } = await environment.items.read(
        locationOf(environment, row),
        settings,
      );
      const isEarly = environment.time.wallMs < expiryOfRow(row);
      if (value === null ? isEarly : expiresMs !== expiryOfRow(row)) written.add(row.key);
    };
    await Promise.all(expiring.map(check));
    return written;
  }

  /** See `PinnedLoop.wasWritten`. */
  async wasWritten(key: RecordKey): Promise<boolean> {
    if (this.written === null) return false;
    if ((await this.written).has(key)) return true;
    return (await this.pin!.advance({ scanned: rangeOfKey(key) })).before.length > 0;
  }

  readonly release = (): void => {
    this.environment.items.admission?.deadlines.cancel(this.deadline);
    this.pin?.release();
  };
}
