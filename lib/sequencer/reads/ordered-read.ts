/**
 * Reads items at their turn among the writes, as a change that writes nothing. If several items are read, those that
 * are not in memory come from a snapshot that begins at that turn. A slow item then keeps no other item locked.
 */
import type { RequestSettings } from '../../api/client/client.ts';
import type { Steps } from '../../core/base/steps.ts';
import type { StepTime } from '../../core/base/time.ts';
import { isRingletError } from '../../core/errors.ts';
import type { Item, ItemLocation } from '../../map-contract/format/item.ts';
import type { Decide } from '../../map-contract/store/item-change.ts';
import type { SnapshotSession } from '../isolation/snapshot-session.ts';
import type { Snapshots } from '../isolation/snapshots.ts';

interface OrderedReadContext {
  readonly time: StepTime;
  readonly snapshots: Pick<Snapshots, 'take' | 'readFrom'>;
  /** @param unread See `ChangeRequest.unread`. */
  change(decide: Decide, unread: number[] | undefined): Steps<unknown>;
  onRead(item: Item): void;
}

/** Returns `null` if the snapshot has lost the value of an item. */
export function* readAtTurn(
  { time, snapshots, change, onRead }: OrderedReadContext,
  locations: readonly ItemLocation[],
  settings: RequestSettings,
): Steps<readonly Item[] | null> {
  const endMs = time.nowMs + settings.timeoutMs;
  const unread: number[] = [];
  let found: Item[] = [];
  let session = null as SnapshotSession | null;
  const decide: Decide = (items) => {
    found = [...items];
    session?.expire('unknown');
    session = unread.length > 0 ? snapshots.take() : null;
    return items.map(() => null);
  };
  try {
    yield* change(decide, locations.length > 1 ? unread : undefined);
    const skipped = new Set(session === null ? [] : unread);
    for (const [at, item] of found.entries()) if (!skipped.has(at)) onRead(item);
    if (session === null) return found;
    const items = yield* snapshots.readFrom(
      session,
      unread.map((at) => locations[at]!),
      { ...settings, timeoutMs: Math.max(1, endMs - time.nowMs) },
    );
    for (const [index, at] of unread.entries()) found[at] = items[index]!;
    return found;
  } catch (error) {
    if (isRingletError(error, 'RINGLET_SNAPSHOT_EXPIRED')) return null;
    throw error;
  } finally {
    session?.expire('unknown');
  }
}
