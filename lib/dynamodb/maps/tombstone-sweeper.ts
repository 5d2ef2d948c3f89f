/**
 * Removes the tombstones and expired items that scans come across, so that later scans do not pay
 * for them again. It works on the maps of job queues, and on all maps if the server's TTL is unsafe.
 *
 * Invariant: sweeping is advisory. It runs in the background, and no scan fails because of it.
 */

import { hostTime } from '../../../workers/system/host-time.ts';
import type { RequestSettings } from '../../client/client.ts';
import { isIndexKey, type RecordKey, splitRecordKey } from '../../core/base/address.ts';
import { runDetached } from '../../core/base/async-context.ts';
import { FailureStreak } from '../../core/base/failure-streak.ts';
import { isRingletError } from '../../core/errors.ts';
import { possibleItemsOf } from '../../core/ring/item-locations.ts';
import type { Ring } from '../../core/ring/ring.ts';
import type { ItemLocation } from '../../maps/contract/format/item.ts';
import type { MapCatalog } from './map-catalog.ts';
import { REQUEST_MS_MAX, type TableRecord } from './table-format.ts';
import type { TableRecords } from './table-records.ts';
import { type Call, callOf } from './table-requests.ts';
import { mayArchive, type TombstoneArchive } from './tombstone-archive.ts';

interface SweeperOptions {
  readonly ring: Ring;
  readonly records: TableRecords;
  readonly catalog: MapCatalog;
  readonly archive: TombstoneArchive;
  readonly settings: RequestSettings;
  /** False if the server's TTL is not used, so that the store must remove old records itself. */
  readonly hasSafeTtl: boolean;
}

/**
 * The maximum number of records that wait to be removed or archived. Further records are left for a
 * later scan.
 */
const BACKLOG_COUNT_MAX = 10_000;
const IN_FLIGHT_COUNT_MAX = 8;

/**
 * A tombstone younger than this is skipped, because its writer normally archives it immediately.
 */
const GRACE_MS = 10_000;

/**
 * How long sweeping pauses after a failure. For example, the process may have no permission to
 * write.
 */
const PAUSE_MS = 60_000;

export class TombstoneSweeper {
  private readonly options: SweeperOptions;
  private readonly backlog = new Map<RecordKey, readonly [ItemLocation, TableRecord]>();
  private readonly failures = new FailureStreak(hostTime, 'Removing tombstones from the table');
  private inFlightCount = 0;
  private pausedUntilMs = 0;

  constructor(options: SweeperOptions) {
    this.options = options;
  }

  /** Queues a tombstone or an expired item that a scan has read, possibly without its value. */
  enqueue(location: ItemLocation, record: TableRecord): void {
    const { catalog, hasSafeTtl } = this.options;
    const { value, isGuarded, removableMs = Number.POSITIVE_INFINITY } = record;
    const { wallMs, nowMs } = hostTime;
    const isNew = value === null && wallMs < removableMs - REQUEST_MS_MAX + GRACE_MS;
    const isWanted =
      removableMs <= wallMs
        ? !hasSafeTtl || catalog.queueMaps.has(splitRecordKey(location.recordKey).name)
        : isGuarded === true && !isNew;
    if (!isWanted || nowMs < this.pausedUntilMs || this.backlog.size >= BACKLOG_COUNT_MAX) return;
    this.backlog.set(location.recordKey, [location, record]);
    if (this.inFlightCount < IN_FLIGHT_COUNT_MAX) void runDetached(() => this.sweepBacklog());
  }

  private async sweepBacklog(): Promise<void> {
    this.inFlightCount++;
    try {
      for (const [key, [location, record]] of this.backlog) {
        this.backlog.delete(key);
        await this.sweep(location, record);
        this.failures.reset();
      }
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_CLOSED')) this.failures.add(error);
      this.backlog.clear();
      this.pausedUntilMs = hostTime.nowMs + PAUSE_MS;
    }
    this.inFlightCount--;
  }

  private async sweep(location: ItemLocation, listed: TableRecord): Promise<void> {
    const { records, archive, settings } = this.options;
    const call = callOf('scan', settings);
    if (listed.removableMs! <= hostTime.wallMs) {
      const isExpiredEntry = isIndexKey(location.recordKey) && listed.value !== null;
      if (isExpiredEntry && !(await this.removeItemOf(location, listed, call))) return;
      return records.delete({ location, before: listed }, call);
    }
    if (!mayArchive(await archive.mapOf(location, call))) return;
    // The record is read in full, because a keys-only scan omits the list of recent writers, which
    // the archived tombstone must keep.
    const record = await records.get(location, call);
    if (record.etag === listed.etag) await archive.move(location, record, call);
  }

  /**
   * Removes the expired item of an index entry, which would otherwise reappear without the entry if
   * the clock were set back. Returns `false` if the item, and thus the entry, must be kept for now.
   */
  private async removeItemOf(
    entry: ItemLocation,
    { expiresMs }: TableRecord,
    call: Call,
  ): Promise<boolean> {
    const { ring, records } = this.options;
    for (const location of possibleItemsOf(ring, entry.recordKey)) {
      const before = await records.get(location, call);
      if (before.value === null || before.expiresMs > expiresMs) continue;
      if ((before.removableMs ?? Number.POSITIVE_INFINITY) > hostTime.wallMs) return false;
      await records.delete({ location, before }, call);
      // The delete has no effect if another process has just written the item.
      if ((await records.get(location, call)).value !== null) return false;
    }
    return true;
  }
}
