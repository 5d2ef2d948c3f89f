/**
 * The fences of a process, and their records in the partition of the intents.
 *
 * A process that does not know a fence may show a write that it voids, and no later process may then delete that write.
 * Like an intent, a record is therefore valid only if its number is above `SequenceNumbers.resolvedUpTo`. Each recovery
 * raises that bound, and first stores the fences that it has found under higher numbers. This invalidates the records
 * that it has missed, and all records if an earlier release runs the recovery.
 *
 * Invariants:
 *
 * 1. Every process since the one that built a valid fence has known that fence.
 * 2. A fence stays in memory until its record is removed.
 * 3. No write of this process is below the bound of a fence, even if the record of sequence numbers is outdated. A fence's
 *    own record has a higher number than its bound, and recovery continues above that.
 */
import { FENCE_PREFIX, type PartitionId, type RecordKey } from '../../../../core/base/address.ts';
import { runInBackground, type Steps } from '../../../../core/base/steps.ts';
import type { StepTime } from '../../../../core/base/time.ts';
import { NO_EXPIRY } from '../../../../core/clock/version-set.ts';
import { isRingletError } from '../../../../core/errors.ts';
import { type FoundItem, type ItemLocation, removalWith } from '../../../contract/format/item.ts';
import { isInRange, type KeyRange } from '../../../contract/format/key-ranges.ts';
import type { FencedPage } from '../../../contract/store/item-access.ts';
import { forEachInGroups } from '../../requests/grouped-reads.ts';
import type { ItemRequests } from '../../requests/item-requests.ts';
import type { SequenceNumbers } from '../../requests/sequence-numbers.ts';
import { SharedTask, type SharedWork } from '../../requests/shared-work.ts';
import type { TimedSettings } from '../../requests/timed-settings.ts';
import { boundOf, decodeFence, encodeFence, type Fence } from './fence.ts';

export interface FenceEntry {
  readonly fence: Fence;
  readonly location: ItemLocation;
  /** The partitions whose void writes have not been deleted yet. */
  readonly unswept: Set<PartitionId>;
  /** The sequence number of the record's last write. */
  sequenceNumber: number;
  /** This process's last attempt to store the record. */
  storing?: SharedTask<void>;
}

export interface FenceTableOptions {
  readonly time: StepTime;
  readonly work: SharedWork;
  readonly requests: ItemRequests;
  readonly sequenceNumbers: SequenceNumbers;
  /** The partition of the records. */
  readonly partition: PartitionId;
  /** Returns the settings for a background request. */
  readonly settings: () => TimedSettings;
  /** Lets tests lower the limit on the number of fences. */
  readonly countMax?: number | undefined;
}

/** Beyond this number, the oldest fence is dropped. A fence takes 4 bytes for each of its 1,000 to 2,000 keys. */
const COUNT_MAX = 4096;

export class FenceTable {
  private readonly options: FenceTableOptions;
  /** The oldest fence comes first. */
  readonly entries: Map<RecordKey, FenceEntry> = new Map();

  constructor(options: FenceTableOptions) {
    this.options = options;
  }

  /** Returns the sequence number below which the writes of an item are void, or 0. */
  boundOf(location: ItemLocation): number {
    let bound = 0;
    for (const { fence } of this.entries.values())
      bound = Math.max(bound, boundOf(fence, location));
    return bound;
  }

  hasUnswept(partition: PartitionId): boolean {
    return [...this.entries.values()].some(({ unswept }) => unswept.has(partition));
  }

  /**
   * Finds fences of this process that cover the start of a page in all of its partitions.
   *
   * @returns `null` if a partition has none.
   */
  coverOf({
    partitions,
    from,
    to,
    order,
  }: FencedPage): { range: KeyRange; entries: Set<FenceEntry> } | null {
    const { earlierMax } = this.options.sequenceNumbers;
    const isAscending = order === 'ascending';
    const hasStart = (fence: Fence): boolean =>
      isAscending ? isInRange(fence, from) : fence.from < to && to <= fence.to;
    const reachesFarther = ({ fence: one }: FenceEntry, { fence: other }: FenceEntry): boolean =>
      isAscending ? one.to > other.to : one.from < other.from;
    const candidates = [...this.entries.values()]
      .filter(({ fence }) => fence.bound === earlierMax && hasStart(fence))
      .sort((one, other) => (reachesFarther(one, other) ? -1 : 1));
    const range = { from, to };
    const entries = new Set<FenceEntry>();
    for (const partition of partitions) {
      const entry = candidates.find(({ fence }) => fence.partitions.has(partition));
      if (entry === undefined) return null;
      entries.add(entry);
      if (entry.fence.from > range.from) range.from = entry.fence.from;
      if (entry.fence.to < range.to) range.to = entry.fence.to;
    }
    return { range, entries };
  }

  /** Puts a new fence into effect. A scan may rely on it only after {@link store}. */
  add(fence: Fence): void {
    const { sequenceNumbers, partition } = this.options;
    const sequenceNumber = sequenceNumbers.take(0);
    const recordKey = (FENCE_PREFIX + sequenceNumber.toString(36)) as RecordKey;
    this.set({ partition, recordKey }, fence, sequenceNumber);
  }

  private set(location: ItemLocation, fence: Fence, sequenceNumber: number): void {
    const unswept = new Set(fence.partitions);
    this.entries.set(location.recordKey, { fence, location, unswept, sequenceNumber });
  }

  /** Waits until a majority has the record of a fence, as a write of this process. */
  store(entry: FenceEntry, settings: TimedSettings): Steps<void> {
    const start = (own: TimedSettings): SharedTask<void> => {
      entry.storing = new SharedTask(this.write(entry, own));
      entry.storing.onEnd(() => isStored(entry) && this.dropReplaced(entry.fence));
      return entry.storing;
    };
    return this.options.work.join(entry.storing, start, settings, 'earlier');
  }

  private *write(entry: FenceEntry, settings: TimedSettings): Steps<void> {
    const { requests, sequenceNumbers } = this.options;
    const sequenceNumber = sequenceNumbers.take(entry.sequenceNumber);
    entry.sequenceNumber = sequenceNumber;
    const write = { sequenceNumber, value: encodeFence(entry.fence), expiresMs: NO_EXPIRY };
    yield* requests.store(entry.location, write, settings);
  }

  /** Removes the record of a fence that has no void writes left. Scans in progress may still need the fence itself. */
  removeRecord({ location, sequenceNumber }: Omit<FenceEntry, 'fence' | 'unswept'>): Steps<number> {
    const { requests, time, settings } = this.options;
    return requests.store(location, removalWith(sequenceNumber + 1, time.wallMs), settings());
  }

  // ----------------------------------------------------------------------------------- Recovery

  /**
   * Loads the valid fences among the records that earlier processes have left, and removes the others in the background.
   *
   * @returns The records that are corrupt.
   */
  *load(locations: readonly ItemLocation[], settings: TimedSettings): Steps<ItemLocation[]> {
    const unknown = locations.filter(({ recordKey }) => !this.entries.has(recordKey));
    const corrupt: ItemLocation[] = [];
    yield* forEachInGroups(unknown, (location) => this.loadOne(location, corrupt, settings));
    return corrupt;
  }

  private *loadOne(
    location: ItemLocation,
    corrupt: ItemLocation[],
    settings: TimedSettings,
  ): Steps<void> {
    const { requests, sequenceNumbers } = this.options;
    let found: FoundItem;
    try {
      found = yield* requests.read(location, settings);
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
      corrupt.push(location);
      return;
    }
    const { value, sequenceNumber } = found;
    if (value === null) return;
    const { isClean, isIntact, resolvedUpTo } = sequenceNumbers;
    const fence = decodeFence(value);
    // A clean shutdown follows the deletion of all void writes.
    const isCurrent = !isClean && isIntact && sequenceNumber > resolvedUpTo;
    if (fence !== null && isCurrent) this.set(location, fence, sequenceNumber);
    else runInBackground(this.removeRecord({ location, sequenceNumber }));
  }

  /** Stores the loaded fences under new sequence numbers. A repeated call continues that work. */
  renew(settings: TimedSettings): Steps<void> {
    return forEachInGroups([...this.entries.values()], (entry) => this.store(entry, settings));
  }

  // ------------------------------------------------------------------------------------- Limits

  /** Drops the fences of earlier processes that a new fence has helped to replace, and those beyond the limit. */
  private dropReplaced(added: Fence): void {
    const { sequenceNumbers, time, countMax = COUNT_MAX } = this.options;
    if (added.bound !== sequenceNumbers.earlierMax) return;
    const entries = [...this.entries.values()];
    const isReplaced = ({ fence }: FenceEntry): boolean =>
      fence.bound < added.bound &&
      fence.from < added.to &&
      added.from < fence.to &&
      this.isCovered(fence);
    const replaced = entries.filter(isReplaced);
    const excess = replaced.length === 0 ? entries.slice(0, -countMax) : [];
    if (excess.some(({ unswept }) => unswept.size > 0))
      time.warn?.('RINGLET_FENCE_LIMIT', LIMIT_WARNING);
    for (const entry of [...replaced, ...excess]) runInBackground(this.drop(entry));
  }

  private isCovered({ partitions, from, to }: Fence): boolean {
    const page = { partitions: [...partitions], from, to, order: 'ascending' as const };
    while (page.from < to) {
      const cover = this.coverOf(page);
      if (cover === null || ![...cover.entries].every(isStored)) return false;
      page.from = cover.range.to;
    }
    return true;
  }

  private *drop(entry: FenceEntry): Steps<void> {
    yield* this.removeRecord(entry);
    this.entries.delete(entry.location.recordKey);
  }
}

const LIMIT_WARNING =
  'Too many keys or maps have been listed since a crash while a replica node was missing. An unacknowledged write that only this node has may appear when it returns. Restart or replace the node.';

function isStored({ storing }: FenceEntry): boolean {
  return storing !== undefined && storing.outcome !== null && !storing.hasFailed;
}
