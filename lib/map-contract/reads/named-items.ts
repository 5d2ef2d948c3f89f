/** Reads several named items as of one state, by applying the commits that overlap their reads. */
import type { RequestSettings } from '../../api/client/request.ts';
import { keyAfter } from '../../core/base/address.ts';
import { copyBytes } from '../../core/base/bytes.ts';
import type { Item, ItemLocation } from '../format/item.ts';
import { stampOf } from '../format/stamp-counters.ts';
import { LOOKUP_COUNT_MAX } from '../store/host-access.ts';
import type { ItemAccess } from '../store/item-access.ts';
import type { ItemReader } from '../store/item-reads.ts';
import type { MapServices } from '../store/map-environment.ts';

/** After a failover or a flood of writes, a read starts over this many times before it keeps its result. */
export const RESTART_COUNT_MAX = 1;

/** Runs a read in a worker thread, and returns its result unless a write has overlapped it. */
export async function unlessWritten<Result>(
  { writeStamps }: ItemAccess,
  names: readonly string[],
  read: () => Promise<Result>,
): Promise<Result | null> {
  const stamp = stampOf(writeStamps!, names);
  if (stamp === null) return null;
  const result = await read();
  return stampOf(writeStamps!, names) === stamp ? result : null;
}

/** Reads items of one map. */
export async function readInOneState(
  { items, time }: Pick<MapServices, 'items' | 'time'>,
  reader: ItemReader,
  locations: readonly ItemLocation[],
  settings: RequestSettings,
): Promise<Item[]> {
  const read = () => reader.readMany(locations, 'keys');
  const { isolation } = items;
  if (isolation === undefined || reader.mayBeStale || locations.length < 2) return read();
  const cached = items.readCached?.(locations, settings) ?? null;
  if (cached !== null) return cached;
  const keys = locations.map(({ recordKey }) => recordKey);
  let found: readonly Item[] | null = items.writeStamps
    ? await unlessWritten(items, keys, read)
    : null;
  if (reader.listAtOnce !== undefined && locations.length <= LOOKUP_COUNT_MAX)
    found ??= await isolation.readMany(locations, settings);
  for (let restartCount = 0; found === null; restartCount++) {
    const from = keys.reduce((one, other) => (other < one ? other : one));
    const to = keyAfter(keys.reduce((one, other) => (other > one ? other : one)));
    const session = await isolation.follow({ from, to }, settings);
    try {
      const result = await read();
      const states = await isolation.commitsOf(session, null, settings);
      if (states === null && restartCount < RESTART_COUNT_MAX) continue;
      const byKey = new Map(states?.map(({ location, item }) => [location.recordKey, item!]));
      found =
        byKey.size === 0 ? result : result.map((item, at) => ownCopy(byKey.get(keys[at]!)) ?? item);
    } finally {
      void isolation.close(session, settings);
    }
  }
  const { wallMs } = time;
  return found.map((item) =>
    item.value !== null && item.expiresMs <= wallMs ? { ...item, value: null } : item,
  );
}

/** A codec may pass the bytes to the application, and other readers share those of a commit. */
export function ownCopy<Found extends Item | undefined>(item: Found): Found {
  return item?.value ? { ...item, value: copyBytes(item.value) } : item;
}
