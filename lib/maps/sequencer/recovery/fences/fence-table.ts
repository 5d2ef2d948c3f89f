/**
 * The fences of a process, and their records in the partition of the intents.
 *
 * A process that does not know a fence may show a write that it voids, and no later process may then delete that write.
 * Like an intent, a record is therefore valid only if its number is above `SequenceNumbers.resolvedUpTo`. Each recovery
 * raises that bound, and first stores the fences that it has found under higher numbers. This invalidates the records
 * that it has missed.
 *
 * A fence normally stays within one map, so that it voids as little as possible. Once there are many, new ones span maps,
 * and absorb those that they cover. The table therefore grows only with the number of keys.
 *
 * Invariants:
 *
 * 1. Every process since the one that built a valid fence has known that fence.
 * 2. A fence stays until it is swept or stored ones cover it, and in memory until its record is removed.
 * 3. No write of this process is below the bound of a fence, even if the record of sequence numbers is outdated. A fence's
 *    own record has a higher number than its bound, and recovery continues above that.
 */
import { FENCE_PREFIX, type PartitionId, type RecordKey } from '../../../../core/base/address.ts';
import { runInBackground, type Steps, wait } from '../../../../core/base/steps.ts';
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
import { boundOf, containsArea, decodeFence, encodeFence, type Fence, isInArea } from './fence.ts';
import { FenceIndex } from './fence-index.ts';

export interface FenceEntry {
  readonly fence: Fence;
  readonly location: ItemLocation;
  /** The partitions whose void writes have not been deleted yet. */
  readonly unswept: Set<PartitionId>;
  /** The position among the fences that this process has added, or 0 for a loaded one. */
  readonly position: number;
  /** The position of the last fence that existed when the build of this one began. */
  readonly builtAfter: number;
  /** The sequence number of the record's last write. */
  sequenceNumber: number;
  /** This process's last attempt to store the record. */
  storing?: SharedTask<void>;
  /** True once other fences have replaced it. */
  isDropped?: true;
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
  readonly limits: FenceLimits;
}

export interface FenceLimits {
  /** The number of fences from which new ones absorb the others. */
  readonly mergeCount: number;
  /** The memory of the fences that one process builds. */
  readonly bytesMax: number;
}

export function fenceLimitsOf(memoryBytesMax: number): FenceLimits {
  return { mergeCount: 256, bytesMax: memoryBytesMax / 8 };
}

export class FenceTable {
  private readonly options: FenceTableOptions;
  /** The oldest fence comes first. */
  readonly entries: Map<RecordKey, FenceEntry> = new Map();
  private readonly voiding = new FenceIndex<FenceEntry>();
  /** A marker can span all keys, which would slow down every lookup of the other fences. */
  private readonly markers = new FenceIndex<FenceEntry>();
  /** The number of fences that this process has added. */
  addedCount = 0;
  private addedBytes = 0;

  constructor(options: FenceTableOptions) {
    this.options = options;
  }

  /** The extent of new fences: 0 while there are few, and higher the more they must absorb. */
  get mergeLevel(): number {
    return Math.floor(this.entries.size / this.options.limits.mergeCount);
  }

  get isFull(): boolean {
    return this.addedBytes >= this.options.limits.bytesMax;
  }

  /** Returns the sequence number below which the writes of an item are void, or 0. */
  boundOf(location: ItemLocation): number {
    return this.voiding.size === 0 ? 0 : (this.strongestAt(location)?.fence.bound ?? 0);
  }

  /** Returns the fence that voids the most writes of an item. */
  strongestAt(location: ItemLocation): FenceEntry | undefined {
    let strongest: FenceEntry | undefined;
    for (const entry of this.voiding.at(location.recordKey))
      if (boundOf(entry.fence, location) > (strongest?.fence.bound ?? 0)) strongest = entry;
    return strongest;
  }

  /** Returns a fence or a marker for which the sweep will visit an item, preferably a stored one. */
  unsweptAt(location: ItemLocation): FenceEntry | undefined {
    const { partition, recordKey } = location;
    const found = [...this.voiding.at(recordKey), ...this.markers.at(recordKey)].filter(
      ({ fence, unswept, isDropped }) =>
        !isDropped && unswept.has(partition) && isInArea(fence, location),
    );
    return found.find(isStored) ?? found[0];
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
    const candidates = this.voiding
      .at(isAscending ? from : to)
      .filter(({ fence, isDropped }) => fence.bound === earlierMax && !isDropped && hasStart(fence))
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

  /**
   * Puts a new fence into effect. A read may rely on it only after {@link store}.
   *
   * @param builtAfter The value of {@link addedCount} before its keys were listed.
   */
  add(fence: Fence, builtAfter: number = this.addedCount): FenceEntry {
    const { sequenceNumbers, partition } = this.options;
    const sequenceNumber = sequenceNumbers.take(0);
    const recordKey = (FENCE_PREFIX + sequenceNumber.toString(36)) as RecordKey;
    const location = { partition, recordKey };
    this.addedBytes += bytesOf(fence);
    return this.set({ fence, location, sequenceNumber, position: ++this.addedCount, builtAfter });
  }

  private set(given: Omit<FenceEntry, 'unswept'>): FenceEntry {
    const entry = { ...given, unswept: new Set(given.fence.partitions) };
    this.entries.set(entry.location.recordKey, entry);
    this.indexOf(entry).add(entry);
    return entry;
  }

  private indexOf({ fence }: FenceEntry): FenceIndex<FenceEntry> {
    return fence.bound === 0 ? this.markers : this.voiding;
  }

  /** Waits until a majority has the record of a fence, as a write of this process. */
  store(entry: FenceEntry, settings: TimedSettings): Steps<void> {
    const start = (own: TimedSettings): SharedTask<void> => {
      entry.storing = new SharedTask(this.write(entry, own));
      entry.storing.onEnd(() => isStored(entry) && this.dropReplaced(entry));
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

  /** Removes the record of a fence once it has no void writes left. Scans in progress may still need the fence itself. */
  *onSwept(entry: FenceEntry, partitions: ReadonlySet<PartitionId>): Steps<void> {
    if (entry.unswept.isSubsetOf(partitions)) yield* this.removeRecord(entry);
    for (const partition of partitions) entry.unswept.delete(partition);
  }

  private removeRecord({
    location,
    sequenceNumber,
  }: Pick<FenceEntry, 'location' | 'sequenceNumber'>): Steps<number> {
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
    const isCurrent = !isClean && sequenceNumber > resolvedUpTo;
    if (fence === null || !isCurrent)
      return runInBackground(this.removeRecord({ location, sequenceNumber }));
    // A fence that may be invalid voids nothing, but the sweep must still pass the rewrites in its area.
    const bound = isIntact ? fence.bound : 0;
    if (!this.entries.has(location.recordKey))
      this.set({
        fence: { ...fence, bound },
        location,
        sequenceNumber,
        position: 0,
        builtAfter: 0,
      });
  }

  /** Stores the loaded fences under new sequence numbers. A repeated call continues that work. */
  renew(settings: TimedSettings): Steps<void> {
    return forEachInGroups([...this.entries.values()], (entry) => this.store(entry, settings));
  }

  // ------------------------------------------------------------------------------------ Merging

  /** Drops the fences that a new one contains, and those of earlier processes that it has helped to cover. */
  private dropReplaced(added: FenceEntry): void {
    if (added.position === 0 || added.isDropped) return;
    const own = added.fence;
    const isReplaced = ({ fence, position }: FenceEntry): boolean => {
      // A concurrent build may have spared a key that this fence voids.
      if (position > added.builtAfter || fence.bound > own.bound) return false;
      if (fence.from >= own.to || own.from >= fence.to) return false;
      return containsArea(own, fence) || (fence.bound < own.bound && this.isCovered(fence));
    };
    for (const entry of [...this.entries.values()].filter(isReplaced))
      runInBackground(this.drop(entry));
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
    entry.isDropped = true;
    const { storing } = entry;
    if (storing?.outcome === null) yield* wait<void>((resume) => storing.onEnd(resume));
    yield* this.removeRecord(entry);
    if (!this.entries.delete(entry.location.recordKey)) return;
    this.indexOf(entry).delete(entry);
    if (entry.position > 0) this.addedBytes -= bytesOf(entry.fence);
  }
}

/** Estimates the memory of a fence, which has two sets of its partitions. */
function bytesOf({ from, to, partitions, spared }: Fence): number {
  return 1024 + from.length + to.length + 48 * partitions.size + spared.byteLength;
}

export function isStored({ storing }: FenceEntry): boolean {
  return storing !== undefined && storing.outcome !== null && !storing.hasFailed;
}
