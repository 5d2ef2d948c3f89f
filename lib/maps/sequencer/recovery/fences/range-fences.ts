/**
 * Makes the absence of keys final when a range is read after a crash while a replica node is down. That node may
 * have an in-doubt write (`in-doubt-writes.ts`) of a key that no other node can list.
 *
 * Before a scan lists such a range from a majority, the sequencer fences it (`fence.ts`):
 *
 * 1. It lists a page of keys on either side of the scan's position, so that nearby reads share the fence.
 * 2. It stores each write on which the replicas differ on a majority.
 * 3. It voids the writes of earlier processes to all other keys in that range, and stores this decision
 *    (`fence-table.ts`).
 *
 * The decision depends only on a write's key and sequence number, so it holds wherever anti-entropy or a read repair
 * copies that write. It names the keys that it spares, so it stays correct whatever the nodes lose afterward. A void
 * write is only hidden, until the sweep saves and deletes it (`fence-sweep.ts`).
 *
 * Invariants:
 *
 * 1. A fence never voids a write that was acknowledged or has been read. Such a write is on a majority, so either the
 *    listing has its key, or a read has passed it to {@link RangeFences.admit} during the build.
 * 2. Once a scan relies on a fence, each key that it spares is on a majority, so every later listing finds that key.
 * 3. No fence is built from a listing that may lack acknowledged writes. The scan then shows what a majority has, as
 *    it does if a full disk keeps the fence from being stored.
 * 4. A scan that needs a fence beyond the table's limit fails.
 */

import type { Client } from '../../../../client/client.ts';
import { allKeys } from '../../../../client/scans/scan.ts';
import { keyAfter, type PartitionId, type RecordKey } from '../../../../core/base/address.ts';
import { MAJORITY, quorumSize } from '../../../../core/base/quorum-size.ts';
import { all, type Steps, sleep } from '../../../../core/base/steps.ts';
import type { StepTime } from '../../../../core/base/time.ts';
import { isTransient } from '../../../../core/base/transient.ts';
import { asDefinite, isRingletError, RingletError } from '../../../../core/errors.ts';
import type {
  FoundItem,
  ItemLocation,
  ItemWrite,
  LocatedWrite,
} from '../../../contract/format/item.ts';
import { type KeyRange, mapRangeOf } from '../../../contract/format/key-ranges.ts';
import { RETRY_MS, SilentReplicas } from '../../../contract/reads/silent-replicas.ts';
import type { FencedPage } from '../../../contract/store/item-access.ts';
import { forEachInGroups } from '../../requests/grouped-reads.ts';
import type { ItemRequests } from '../../requests/item-requests.ts';
import type { SequenceNumbers } from '../../requests/sequence-numbers.ts';
import { SharedTask, type SharedWork } from '../../requests/shared-work.ts';
import type { TimedSettings } from '../../requests/timed-settings.ts';
import { type Area, createFence, isInArea, removalBelow } from './fence.ts';
import type { FenceTable } from './fence-table.ts';
import { type KeyPage, listKeys, mayBeVoid } from './key-pages.ts';

interface RangeFencesOptions {
  readonly client: Pick<Client, 'ring' | 'startScan' | 'outageCount' | 'isAnyExcluded'> &
    Partial<Pick<Client, 'replicaCountsOf'>>;
  readonly time: StepTime;
  readonly requests: ItemRequests;
  readonly table: FenceTable;
  readonly work: SharedWork;
  readonly sequenceNumbers: SequenceNumbers;
  /** True if a replica node of a partition may have a key of an earlier process that a majority lacks. */
  readonly mayHideKeys: (partition: PartitionId) => boolean;
}

/** The keys that a fence in progress must spare. */
type Kept = Map<RecordKey, ItemLocation>;

export class RangeFences {
  private readonly options: RangeFencesOptions;
  private readonly kept = new Set<Kept>();
  /** The running builds, by the start of their scope and their first partition. */
  private readonly builds = new Map<string, SharedTask<boolean>>();
  /** The values that reads have found on a minority, until they are known to be on a majority. */
  private readonly unconfirmed = new Map<RecordKey, LocatedWrite>();

  constructor(options: RangeFencesOptions) {
    this.options = options;
  }

  // -------------------------------------------------------------------------------------- Reads

  /**
   * Returns the write that a read may show. If the one that it has found is void, that is a delete, in the form of a
   * rewrite that leaves the value in its record. Call it without yielding before the write is returned, or passed to
   * {@link confirm}.
   */
  admit<Found extends ItemWrite>(location: ItemLocation, found: Found): Found | FoundItem {
    if (found.value === null) return found;
    const bound = this.admitKey(location, found.sequenceNumber);
    if (found.sequenceNumber >= bound) return found;
    return { ...removalBelow(bound), isOnMajority: false, rewriteOf: 0 };
  }

  /**
   * Works like {@link admit}, but returns the sequence number below which the writes of the item are void.
   *
   * @param sequenceNumber The number of the write that was found. If it is unknown, the write counts as void.
   */
  admitKey(location: ItemLocation, sequenceNumber = 0): number {
    const bound = this.options.table.boundOf(location);
    // A new fence must not spare a void write, because it may replace the fence that voids it.
    if (sequenceNumber >= bound)
      for (const kept of this.kept) kept.set(location.recordKey, location);
    return bound;
  }

  /**
   * Runs the steps that store a write which may be on a minority. If they are slow or fail, the write can appear at any
   * time, so the next scan that relies on a fence completes it.
   */
  *confirm(location: ItemLocation, write: ItemWrite, store: Steps<unknown>): Steps<void> {
    const { recordKey } = location;
    const located = { location, write };
    if (write.value !== null) this.unconfirmed.set(recordKey, located);
    yield* store;
    if (this.unconfirmed.get(recordKey) === located) this.unconfirmed.delete(recordKey);
  }

  /** Call this when the replicas of a partition have become equal. */
  onEqual(partition: PartitionId): void {
    for (const [key, { location }] of this.unconfirmed)
      if (location.partition === partition) this.unconfirmed.delete(key);
  }

  // -------------------------------------------------------------------------------------- Scans

  /** See `ItemAccess.fence`. */
  *fence(wanted: FencedPage, settings: TimedSettings): Steps<KeyRange> {
    const { from, to } = wanted;
    try {
      return (yield* this.cover(wanted, settings)) ?? { from, to };
    } catch (error) {
      const isCorrupt = isRingletError(error, 'RINGLET_RECORD_CORRUPT');
      if (isCorrupt || this.options.requests.isOfFullDisk(error)) return { from, to };
      throw asDefinite(error);
    }
  }

  /** Returns `null` if the page needs no fence, or cannot have one. */
  private *cover(given: FencedPage, settings: TimedSettings): Steps<KeyRange | null> {
    const { table, work, requests, mayHideKeys } = this.options;
    for (let maySpanMaps = true; ; ) {
      const wanted = { ...given, partitions: given.partitions.filter(mayHideKeys) };
      if (wanted.partitions.length === 0) return null;
      const cover = table.coverOf(wanted);
      if (cover !== null) {
        const area = { ...cover.range, partitions: new Set(wanted.partitions) };
        yield* forEachInGroups([...cover.entries], (entry) => table.store(entry, settings));
        yield* forEachInGroups(this.unconfirmedIn(area), ({ location, write }) =>
          this.confirm(location, write, requests.ensureStored(location, write, settings)),
        );
        return cover.range;
      }
      if (table.isFull) throw limitError();
      const spansMaps = maySpanMaps && table.mergeLevel > 0;
      const scope = spansMaps ? allKeys.maps : scopeOf(wanted);
      const name = `${wanted.partitions[0]} ${scope.from}`;
      const running = this.builds.get(name);
      if (running !== undefined) {
        yield* work.waitInTime(settings, (resume) => running.onEnd(resume), 'recovery');
        continue;
      }
      const start = (own: TimedSettings): SharedTask<boolean> => {
        const task = new SharedTask(this.buildFromRunning(wanted, scope, own));
        if (task.outcome !== null) return task;
        this.builds.set(name, task);
        task.onEnd(() => this.builds.delete(name));
        return task;
      };
      try {
        if (!(yield* work.join(undefined, start, settings, 'read'))) return null;
      } catch (error) {
        // The lost keys of another map must not leave this one without a fence.
        if (!spansMaps || !isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
        maySpanMaps = false;
      }
    }
  }

  private unconfirmedIn(area: Area): LocatedWrite[] {
    return [...this.unconfirmed.values()].filter(({ location }) => isInArea(area, location));
  }

  /**
   * Works like {@link build}, but includes all running nodes if one is down. With five or more replicas, a majority could
   * leave out a node that is only slow. A node that stays silent is left out after the same time as in a scan.
   */
  private *buildFromRunning(
    wanted: FencedPage,
    scope: KeyRange,
    settings: TimedSettings,
  ): Steps<boolean> {
    const { client, table, time } = this.options;
    const { partitions } = wanted;
    const { replication, timeoutMs } = settings;
    const { total = 0, running = 0 } =
      client.replicaCountsOf?.(partitions[0]!, replication.n) ?? {};
    const silences = SilentReplicas.of(client.ring);
    const startMs = time.nowMs;
    const waitMs = silences.waitMsOf(partitions[0]!, timeoutMs, startMs);
    if (running === total || running <= quorumSize(MAJORITY, total) || waitMs <= 0)
      return yield* this.build(wanted, scope, settings);
    try {
      const endMs = Math.min(settings.endMs, startMs + waitMs);
      const own = { ...settings, endMs, replication: { ...replication, r: running } };
      const isWhole = yield* this.build(wanted, scope, own);
      silences.onReply(partitions);
      return isWhole;
    } catch (error) {
      if (!isTransient(error)) throw error;
      silences.onSilence(partitions, startMs, time.nowMs);
      if (time.nowMs + RETRY_MS >= settings.endMs) throw error;
    }
    yield* sleep(time, RETRY_MS);
    // The build of another scan may have fenced the page in the meantime.
    if (table.coverOf(wanted) !== null) return true;
    return yield* this.buildFromRunning(wanted, scope, settings);
  }

  /** Tries to add a fence around the start of a page. Returns false if the nodes may have lost writes there. */
  private *build(wanted: FencedPage, scope: KeyRange, settings: TimedSettings): Steps<boolean> {
    const { client, table, sequenceNumbers, mayHideKeys } = this.options;
    const { outageCount } = client;
    const { addedCount } = table;
    // If one of two disks continues alone, it may be the outdated one.
    if (client.isAnyExcluded) return false;
    const kept: Kept = new Map();
    for (const [key, { location }] of this.unconfirmed) kept.set(key, location);
    this.kept.add(kept);
    try {
      const page = yield* this.listAround(wanted, scope, settings);
      if (!page.isWhole) return false;
      const disputed: ItemLocation[] = [];
      for (const key of page.keys) {
        if (key.record === null || mayBeVoid(key, table.boundOf(key))) disputed.push(key);
        else kept.set(key.recordKey, key);
      }
      yield* forEachInGroups(disputed, (location) => this.settle(location, settings));
      // A node that has restarted may have lost a disputed write before it was read again.
      if (client.outageCount !== outageCount) return true;
      const area = { ...page.range, partitions: new Set(wanted.partitions.filter(mayHideKeys)) };
      if (area.partitions.size === 0) return true;
      const spared = [...kept.values()].filter((location) => isInArea(area, location));
      const keys = spared.map(({ recordKey }) => recordKey);
      table.add(createFence(area, sequenceNumbers.earlierMax, keys), addedCount);
      return true;
    } finally {
      this.kept.delete(kept);
    }
  }

  /** Lists the keys from the start of a page on, and those before it unless they are fenced. */
  private *listAround(
    { partitions, from, to, order }: FencedPage,
    scope: KeyRange,
    settings: TimedSettings,
  ): Steps<KeyPage> {
    const { client, requests, table } = this.options;
    const start = order === 'ascending' ? from : to;
    const sides: FencedPage[] = [
      { partitions, from: scope.from, to: start, order: 'descending' },
      { partitions, from: start, to: scope.to, order: 'ascending' },
    ];
    const own = scopeOf({ from, to });
    // The fences of other maps are listed again, so that the new one absorbs them.
    const isAtBorder = start === own.from || start === own.to;
    const needed = sides.filter(
      (side) => side.from < side.to && (isAtBorder || table.coverOf(side) === null),
    );
    const pages = yield* all(
      needed.map((side) => listKeys(client, side, () => requests.remaining(settings))),
    );
    return {
      range: { from: pages[0]!.range.from, to: pages.at(-1)!.range.to },
      keys: pages.flatMap(({ keys }) => keys),
      isWhole: pages.every(({ isWhole }) => isWhole),
    };
  }

  /** Stores the newest write of a key on a majority, unless it is void. */
  private *settle(location: ItemLocation, settings: TimedSettings): Steps<void> {
    const { requests } = this.options;
    try {
      const found = yield* requests.read(location, settings);
      if (this.admit(location, found) !== found) return;
      yield* this.confirm(location, found, requests.writeBack(location, found, settings));
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
      this.admitKey(location, Number.POSITIVE_INFINITY);
    }
  }
}

function limitError(): RingletError {
  const problem =
    'Too many keys have been listed since a crash while a replica node is down, and the fences that keep these listings consistent have reached their memory limit';
  const advice = 'Restart or replace the node, or raise `limits.memoryBytesMax`.';
  return new RingletError('RINGLET_UNAVAILABLE', problem, { definite: true, advice });
}

/** Returns the smallest range that a fence for a page may cover, which is the page's map unless it spans several. */
function scopeOf({ from, to }: KeyRange): KeyRange {
  const map = from < keyAfter(allKeys.maps.from) ? null : mapRangeOf(from);
  return map !== null && map.from <= from && to <= map.to ? map : allKeys.maps;
}
