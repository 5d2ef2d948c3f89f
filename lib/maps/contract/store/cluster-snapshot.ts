/** The caller's side of a cluster's snapshot. */

import type { RequestSettings } from '../../../client/client.ts';
import { splitBySize } from '../../../core/base/lists.ts';
import type { Item, ItemLocation, ItemState } from '../format/item.ts';
import type { KeyRange } from '../format/key-ranges.ts';
import {
  type ExpiringRange,
  type IsolationAccess,
  pollSession,
  type SnapshotRequest,
} from './isolation-access.ts';
import type { ItemAccess } from './item-access.ts';
import type { ListRequest, ListResult } from './listing.ts';
import type { PlannedWrite } from './many-writes.ts';
import type { SnapshotSource } from './snapshot-source.ts';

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

  private readonly isolation: IsolationAccess;
  readonly session: number;
  private isClosed = false;
  private readonly settings: RequestSettings;

  constructor(items: ItemAccess, session: number, wallMs: number, settings: RequestSettings) {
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

  replacedIn(
    scanned: readonly KeyRange[],
    settings: RequestSettings,
  ): Promise<readonly ItemState[]> {
    return this.isolation.replacedIn(this.session, scanned, settings);
  }

  list(request: ListRequest, settings: RequestSettings): Promise<ListResult> {
    return this.isolation.list(request, this.session, settings);
  }

  async commit(
    writes: readonly PlannedWrite[],
    expiring: readonly ExpiringRange[],
    settings: RequestSettings,
  ): Promise<void> {
    await this.isolation.commit(this.session, writes, expiring, settings);
    this.isClosed = true;
  }

  takeConflicts(): Promise<readonly KeyRange[]> {
    return this.isolation.takeConflicts(this.session, this.settings).catch(() => {
      this.close();
      return [];
    });
  }

  close(): void {
    if (!this.isClosed) void this.isolation.close(this.session, this.settings);
  }
}
