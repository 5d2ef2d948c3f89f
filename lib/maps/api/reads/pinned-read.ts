/**
 * Lets later writes use the items of a `getMany` that waits for a partition. The call must not see those writes, so a
 * snapshot is opened before the first of them, and the call then returns the items of that snapshot.
 */
import type { WaitCause } from '../../../client/call-origin.ts';
import type { RequestSettings } from '../../../client/client.ts';
import { TIMEOUT_ADVICE } from '../../../client/request-errors.ts';
import { isRingletError, RingletError } from '../../../core/errors.ts';
import type { Item } from '../../contract/format/item.ts';
import type { Read } from '../../contract/order/call.ts';
import { ownCopy } from '../../contract/reads/named-items.ts';
import { openClusterSnapshot } from '../../contract/store/cluster-snapshot.ts';
import type { ItemAccess } from '../../contract/store/item-access.ts';
import type { SnapshotSource } from '../../contract/store/snapshot-source.ts';

/** The call closes its snapshot, so this only limits the memory that a frozen client keeps in use. */
const LEASE_MS = 600_000;

export class PinnedRead {
  private readonly items: ItemAccess;
  private readonly call: Read;
  private readonly writeCount: number;
  private open: (() => void) | null = null;
  private source: Promise<SnapshotSource> | null = null;

  constructor(items: ItemAccess, call: Read) {
    this.items = items;
    this.call = call;
    this.writeCount = items.admission!.order.writeCount;
  }

  onHeldUp(cause: WaitCause): void {
    if (typeof cause !== 'number' || this.open !== null) return;
    const { items, call } = this;
    const admission = items.admission!;
    const { order } = admission;
    const request = { leaseMs: LEASE_MS, reserved: null, isImmediate: true };
    this.open = () => {
      const settings = { ...call.settings, origin: admission.createOrigin() };
      this.source = openClusterSnapshot(items, request, settings, () => {});
      this.source.catch(() => {});
    };
    if (order.writeCount === this.writeCount) order.deferred.add(this.open);
    else this.open();
    call.release();
  }

  /** @param readCurrent Reads the current state of the items. */
  async read(
    settings: RequestSettings,
    readCurrent: (settings: RequestSettings) => Promise<readonly Item[]>,
  ): Promise<readonly Item[]> {
    const { time } = this.items.admission!;
    const endMs = time.nowMs + settings.timeoutMs;
    const current = this.source === null ? await readCurrent(settings) : null;
    if (this.source === null) return current!;
    const timeoutMs = settings.countsWaiting ? Math.max(1, endMs - time.nowMs) : settings.timeoutMs;
    try {
      const source = await this.source;
      return (await source.read(this.call.items, { ...settings, timeoutMs })).map(ownCopy);
    } catch (cause) {
      if (!isRingletError(cause, 'RINGLET_SNAPSHOT_EXPIRED')) throw cause;
      const problem =
        'getMany(): an item was unavailable for so long that later writes have replaced the values of the call';
      throw new RingletError('RINGLET_TIMEOUT', problem, {
        definite: true,
        cause,
        advice: TIMEOUT_ADVICE,
      });
    }
  }

  close(): void {
    if (this.open === null) return;
    this.items.admission!.order.deferred.delete(this.open);
    this.source?.then((source) => source.close()).catch(() => {});
  }
}
