/**
 * The order in which the sequencers have staged their changes. The callback of a transaction can see writes that never become
 * durable, so the checker (I34) compares an attempt whose outcome is discarded with the prefixes of this order.
 */
import { splitRecordKey } from '../../../lib/core/base/address.ts';
import { publicItemKey } from '../../../lib/core/base/item-key.ts';
import { json } from '../../../lib/core/base/json.ts';
import type { StagedChange } from '../../../lib/maps/sequencer/tracking/write-tracker.ts';
import type { WrittenValue } from '../checkers/range-history.ts';
import type { StagedWrites } from '../checkers/serial-model.ts';
import { nameOfKey } from './range-keys.ts';
import type { RangeValue } from './range-queries.ts';

interface StagedEntry {
  readonly writes: readonly (readonly [string, WrittenValue | null])[];
  /** Logical times. */
  readonly staged: number;
  withdrawn: number;
}

export class StagedOrder {
  private readonly entries = new Map<StagedChange, StagedEntry>();

  record(change: StagedChange, isWithdrawn: boolean, tick: number): void {
    const entry = this.entries.get(change);
    if (entry !== undefined) entry.withdrawn = Math.min(entry.withdrawn, tick);
    if (isWithdrawn) return;
    const writes = change.writes.map(({ location, write: { value, expiresMs } }) => {
      const key = nameOfKey(publicItemKey(splitRecordKey(location.recordKey).key));
      return [key, value && { id: json<RangeValue>().decode(value).id, expiresMs }] as const;
    });
    this.entries.set(change, { writes, staged: tick, withdrawn: Number.POSITIVE_INFINITY });
  }

  /**
   * Returns the writes of each prefix that has ended between two times. A prefix omits the changes that were
   * withdrawn up to some moment in that period, because an attempt need not have read those.
   */
  prefixesBetween(began: number, ended: number): StagedWrites[] {
    const entries = [...this.entries.values()];
    const within = (times: number[]) => times.filter((time) => time > began && time < ended);
    const withdrawals = within(entries.map(({ withdrawn }) => withdrawn));
    return [began, ...within(entries.map(({ staged }) => staged))].flatMap((cut) =>
      [cut, ...withdrawals.filter((time) => time > cut)].map(
        (time) =>
          new Map(
            entries.flatMap(({ staged, withdrawn, writes }) =>
              staged <= cut && withdrawn > time ? writes : [],
            ),
          ),
      ),
    );
  }
}
