/** Reads known items of one map at the position of the call among the client's other calls (`call-order.ts`). */

import type { RequestSettings } from '../../../client/client.ts';
import { Latch } from '../../../core/base/latch.ts';
import { RingletError } from '../../../core/errors.ts';
import type { Query } from '../../contract/admission/admission.ts';
import type { Item, ItemLocation } from '../../contract/format/item.ts';
import { Read } from '../../contract/order/call.ts';
import { ownCopy } from '../../contract/reads/named-items.ts';
import type { ItemAccess } from '../../contract/store/item-access.ts';
import { resultOf } from './overlapping-gets.ts';
import { PinnedRead } from './pinned-read.ts';

/** The sequencer takes this many items in one request. A larger read waits until their writes have finished. */
const ORDERED_COUNT_MAX = 1024;
/** Stands for a write that its caller has given up. */
const FINISHED = new Latch();
FINISHED.release();

/**
 * @param items The store of a client with admission control.
 * @param read Reads the items without regard to other calls.
 */
export function readInOrder(
  items: ItemAccess,
  { caller, map, settings }: Query,
  locations: readonly ItemLocation[],
  read: (settings: RequestSettings) => Promise<readonly Item[]>,
): Promise<readonly Item[]> {
  const admission = items.admission!;
  const { order } = admission;
  const cached = order.isFree(locations) ? items.readCached?.(locations, settings) : null;
  if (cached) return cached;
  const mayLock = locations.length <= ORDERED_COUNT_MAX && settings.enclosing === undefined;
  // The snapshot of a pinned read would not show the outcome of a write in doubt.
  const isInDoubt = () => locations.length > 1 && order.isInDoubt(locations);
  const write = mayLock ? (order.writeBefore(locations) ?? (isInDoubt() ? FINISHED : null)) : null;
  const call = new Read(caller, settings, map, locations, write);
  const { writeCount } = order;
  let pinned = null as PinnedRead | null;
  const start = async (own: RequestSettings): Promise<readonly Item[]> => {
    if (pinned?.needsSnapshot) return pinned.read(own);
    const isLocked = write !== null || (mayLock && order.isInDoubt(locations));
    const locked = isLocked ? await readLocked(items, locations, own) : null;
    const found = locked ?? (await read(own));
    if (pinned?.needsSnapshot) return pinned.read(own);
    // Later writes do not wait for an ordered read, so an ordinary one in its place may have seen them.
    if (locked === null && write !== null && order.writeCount !== writeCount)
      throw new RingletError(
        'RINGLET_DISK_FULL',
        `${caller}(): a full disk prevents the read from keeping its position among the writes of its client`,
      );
    const overlaps = call.earlierGet !== null || call.result !== null || !order.isLast(call);
    if (!overlaps || write !== null || found.length !== 1) return found;
    const result = resultOf(call, found[0]!, async () => (await read(own))[0]!);
    return [result instanceof Promise ? await result : result];
  };
  if (write !== null || locations.length < 2) return admission.read(call, start);
  return admission.read(call, start, (cause, place) => {
    if (typeof cause !== 'number' || pinned !== null || isInDoubt()) return;
    pinned = new PinnedRead(items, call, place, writeCount);
    call.releaseEarly();
  });
}

/** Works like `ItemAccess.readInOrder`, but an item may be named several times. */
async function readLocked(
  items: ItemAccess,
  locations: readonly ItemLocation[],
  settings: RequestSettings,
): Promise<readonly Item[] | null> {
  if (locations.length === 1) return await items.readInOrder!(locations, settings);
  const distinct = [...new Map(locations.map((one) => [one.recordKey, one])).values()];
  const found = await items.readInOrder!(distinct, settings);
  if (found === null || distinct.length === locations.length) return found;
  const byKey = new Map(distinct.map(({ recordKey }, at) => [recordKey, found[at]!]));
  return locations.map(({ recordKey }) => ownCopy(byKey.get(recordKey)!));
}
