/** The caller's side of a cluster's snapshot. */
import { isIndexKey, type RecordKey } from '../../../core/base/address.ts';
import { splitBySize } from '../../../core/base/lists.ts';
import type { Item, ItemLocation } from '../../../map-contract/format/item.ts';
import { isInRange, type KeyRange, mapRangeOf } from '../../../map-contract/format/key-ranges.ts';
import {
  closeSession,
  type IsolationAccess,
  type ItemState,
  pollSession,
  type SnapshotRequest,
} from '../../../map-contract/store/isolation-access.ts';
import { expiredError } from '../../../map-contract/store/isolation-errors.ts';
import type { ItemAccess } from '../../../map-contract/store/item-access.ts';
import type { PlannedWrite } from '../../../map-contract/store/many-writes.ts';
import type { SnapshotSource } from '../../../map-contract/store/snapshot-source.ts';
import type { RequestSettings } from '../../client/client.ts';

/** The number of items that one call reads. */
const READ_COUNT_MAX = 256;

/** @param checkWaiting Called while the snapshot waits for its reservation. It throws to stop waiting. */
export async function openClusterSnapshot(
  items: ItemAccess,
  request: SnapshotRequest,
  settings: RequestSettings,
  checkWaiting: () => void,
): Promise<SnapshotSource> {
  const isolation = items.isolation!;
  const { session, result } = await pollSession(isolation, settings, (session) => {
    checkWaiting();
    return isolation.openSnapshot(request, session, settings);
  });
  return new ClusterSnapshot(items, session, result, settings);
}

class ClusterSnapshot implements SnapshotSource {
  readonly wallMs: number;
  private readonly items: ItemAccess;
  private readonly isolation: IsolationAccess;
  private readonly session: number;
  private readonly settings: RequestSettings;
  /** The replaced items that the sequencer has returned so far, by the key prefix of their map. */
  private readonly replaced = new Map<RecordKey, Map<RecordKey, ItemState>>();

  constructor(items: ItemAccess, session: number, wallMs: number, settings: RequestSettings) {
    this.items = items;
    this.isolation = items.isolation!;
    this.session = session;
    this.wallMs = wallMs;
    this.settings = settings;
  }

  async read(
    locations: readonly ItemLocation[],
    settings: RequestSettings,
  ): Promise<readonly Item[]> {
    const { isolation, session } = this;
    if (locations.length <= READ_COUNT_MAX)
      return isolation.readSnapshot(session, locations, settings);
    const items: Item[] = [];
    for (const part of splitBySize(locations, () => 0, READ_COUNT_MAX))
      items.push(...(await isolation.readSnapshot(session, part, settings)));
    return items;
  }

  async replacedIn(
    scanned: KeyRange,
    settings: RequestSettings,
  ): Promise<ReadonlyMap<RecordKey, ItemState>> {
    const { from } = mapRangeOf(scanned.from);
    const known = this.replaced.get(from) ?? new Map<RecordKey, ItemState>();
    this.replaced.set(from, known);
    for (const state of await this.isolation.replacedIn(
      this.session,
      scanned,
      known.size,
      settings,
    ))
      known.set(state.location.recordKey, state);
    for (const [key, { item }] of known) {
      // An item whose value is unknown may have had any index entry.
      if (item === null && (isIndexKey(scanned.from) || isInRange(scanned, key)))
        throw expiredError('item');
    }
    return known;
  }

  async commit(
    writes: readonly PlannedWrite[],
    check: () => void,
    settings: RequestSettings,
  ): Promise<void> {
    const decide = (found: readonly Item[]) => {
      check();
      return writes.map(({ next }, at) =>
        next.value === null && found[at]!.value === null ? null : next,
      );
    };
    const locations = writes.map(({ location }) => location);
    await this.items.change('transaction', locations, decide, {
      ...settings,
      snapshot: this.session,
    });
  }

  close(): Promise<readonly KeyRange[]> {
    return closeSession(this.isolation, this.session, this.settings);
  }
}
