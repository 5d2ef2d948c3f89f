/**
 * Lets later writes use the items of a `getMany` that waits for a partition. The call must not see those writes, so a
 * snapshot is opened before the first of them, and the call returns the items of that snapshot if any of them is written.
 */
import type { RequestSettings } from '../../../client/client.ts';
import { TIMEOUT_ADVICE } from '../../../client/request-errors.ts';
import { Latch } from '../../../core/base/latch.ts';
import { isRingletError, RingletError } from '../../../core/errors.ts';
import type { Admission } from '../../contract/admission/admission.ts';
import type { Place } from '../../contract/admission/place.ts';
import type { Item } from '../../contract/format/item.ts';
import type { Read } from '../../contract/order/call.ts';
import { ownCopy } from '../../contract/reads/named-items.ts';
import { openClusterSnapshot } from '../../contract/store/cluster-snapshot.ts';
import type { ItemAccess } from '../../contract/store/item-access.ts';
import type { SnapshotSource } from '../../contract/store/snapshot-source.ts';

/** The call closes its snapshot, so this only limits the memory that a frozen client keeps in use. */
const LEASE_MS = 600_000;

export class PinnedRead {
  private readonly admission: Admission;
  private readonly call: Read;
  private readonly open: () => void;
  private readonly hadSuccessor: boolean;
  private source: Promise<SnapshotSource> | null = null;

  /** @param writeCount The client's `CallOrder.writeCount` at the time of the call. */
  constructor(items: ItemAccess, call: Read, place: Place, writeCount: number) {
    const admission = items.admission!;
    const { order } = admission;
    const request = { leaseMs: LEASE_MS, reserved: null, isImmediate: true };
    this.admission = admission;
    this.call = call;
    this.hadSuccessor = order.hasSuccessor(call);
    order.laterWrites.watch(call);
    this.open = () => {
      const settings = { ...call.settings, origin: admission.createOrigin() };
      this.source = openClusterSnapshot(items, request, settings, () => {});
      this.source.catch(() => {});
    };
    place.ended ??= new Latch();
    place.ended.onOpen = () => this.close();
    if (order.writeCount === writeCount) order.deferred.add(this.open);
    else this.open();
  }

  /** True if the current state of the items may have later writes. */
  get needsSnapshot(): boolean {
    const { laterWrites } = this.admission.order;
    return this.source !== null && (this.hadSuccessor || laterWrites.hasAny(this.call));
  }

  async read(settings: RequestSettings): Promise<readonly Item[]> {
    try {
      const source = await this.source!;
      return (await source.read(this.call.items, settings)).map(ownCopy);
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

  private close(): void {
    this.admission.order.laterWrites.unwatch(this.call);
    this.admission.order.deferred.delete(this.open);
    this.source?.then((source) => source.close()).catch(() => {});
  }
}
