/**
 * Lets the reads of a snapshot use the caches and the counts of the current state, which differs from the
 * snapshot only in the items that have been written since. A transaction has no such shortcuts, because
 * it must record what it has read, and when that expires.
 *
 * Invariant: the differences are requested after the current state was read, so they cover every write in it.
 *
 * Without them, a page and a count of 1,000 items need 3.8 times the CPU time (ablation `snapshot-shortcuts`).
 */

import type { RequestSettings } from '../../../client/client.ts';
import type { RecordKey } from '../../../core/base/address.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import type { Item, ItemState } from '../../contract/format/item.ts';
import type { KeyRange } from '../../contract/format/key-ranges.ts';
import type { ItemAccess } from '../../contract/store/item-access.ts';
import type { SnapshotCount, SnapshotReads } from '../../contract/store/item-reads.ts';
import type { ViewState } from './view-state.ts';

/** With more differences than this, or after this many attempts, a count lists its range instead. */
const DIFFERENCE_COUNT_MAX = 256;
const ATTEMPT_COUNT_MAX = 4;

export class SnapshotShortcuts implements SnapshotReads {
  readonly wallMs: number;
  private readonly view: ViewState;
  private readonly items: ItemAccess;
  private readonly settings: RequestSettings;

  constructor(view: ViewState, items: ItemAccess, settings: RequestSettings) {
    this.wallMs = view.source.wallMs;
    this.view = view;
    this.items = items;
    this.settings = settings;
  }

  differencesIn(scanned: readonly KeyRange[]): Promise<readonly ItemState[]> {
    return this.view.replacedIn(scanned, this.settings);
  }

  async count(count: SnapshotCount): Promise<number | null> {
    for (let attempt = 0; attempt <= ATTEMPT_COUNT_MAX; attempt++) {
      const total = await (attempt === 0 ? this.countIfUnchanged(count) : this.countChanged(count));
      if (total !== 'retry') return total;
    }
    return null;
  }

  private async countIfUnchanged(count: SnapshotCount): Promise<number | null | 'retry'> {
    return (await this.view.use(count.countAtOnce(this.view.source.session!))) ?? 'retry';
  }

  /** Replaces the changed items in the current count. Their reads and the count must not overlap a commit. */
  private async countChanged(count: SnapshotCount): Promise<number | null | 'retry'> {
    const { items, settings, wallMs } = this;
    const isolation = items.isolation!;
    const rowCountOf = (key: RecordKey, item: Item): number =>
      item.value !== null && item.expiresMs > wallMs ? count.rowCountOf(key, item) : 0;
    const session = await isolation.follow(count.items, settings);
    try {
      const changed = await this.differencesIn(count.scanned);
      if (changed.length > DIFFERENCE_COUNT_MAX) return null;
      let adjustment = 0;
      for (const { location, item } of changed) {
        const current = await items.read(location, settings).catch(() => null);
        // A value that has expired since the snapshot is counted, but a read does not return it.
        if (current === null || mayHaveExpired(current, wallMs)) return null;
        const key = location.recordKey;
        adjustment += rowCountOf(key, item!) - rowCountOf(key, current);
      }
      const total = await count.countCurrent();
      if (total === null) return null;
      const commits = await isolation.commitsOf(session, [count.items], false, settings);
      // This call fails if the snapshot has expired, or a write has replaced an unknown value.
      await this.differencesIn(count.scanned);
      return commits?.states.length === 0 ? total + adjustment : 'retry';
    } finally {
      void isolation.close(session, settings);
    }
  }
}

function mayHaveExpired({ value, expiresMs }: Item, sinceMs: number): boolean {
  return value === null && expiresMs > sinceMs && expiresMs !== NO_EXPIRY;
}
