/**
 * Makes ranges of an index exact (see `entry-tracker.ts`). It compares their entries with the items,
 * and rewrites those that differ or whose last write has failed.
 *
 * An untracked write, such as one of an earlier process, may have reached only a minority, so a
 * listing could miss it. Verification therefore starts only after anti-entropy has made all replicas
 * equal. Later writes are tracked, so an entry that matches its item needs no lock.
 */

import type { RequestSettings } from '../../../client/client.ts';
import { allPartitions, mapPrefix, type RecordKey, recordKey } from '../../../core/base/address.ts';
import { all, awaited, type Steps, Task } from '../../../core/base/steps.ts';
import { partitionOfItem } from '../../../core/ring/item-locations.ts';
import { splitEntry } from '../../contract/format/entry-keys.ts';
import type { ItemLocation, ItemWrite } from '../../contract/format/item.ts';
import type { EntryRange } from '../../contract/format/key-ranges.ts';
import type { MapIndex } from '../../contract/format/map-index.ts';
import type { Indexer } from '../../contract/format/value-indexer.ts';
import { ReadWindow } from '../../contract/reads/read-window.ts';
import type { TrackedMap } from '../index/entry-tracker.ts';
import { unverifiedPart } from '../index/exact-ranges.ts';
import type { Sequencer } from '../sequencer.ts';
import type { SequencerEnvironment } from '../sequencer-parts.ts';
import { hasFailed } from '../tracking/write-tracker.ts';
import {
  type EntryPage,
  everyPartition,
  type GroupRange,
  listDirectly,
  listEntries,
} from './entry-pages.ts';

/** One attempt to count ranges of an index. */
export interface CountAttempt {
  readonly map: string;
  readonly tracked: TrackedMap;
  readonly index: MapIndex;
  readonly ranges: readonly EntryRange[];
  readonly indexer: Indexer;
  readonly settings: RequestSettings;
  /** The monotonic time after which the attempt starts no more work. */
  readonly endMs: number;
}

const PARALLEL_COUNT = 4;
/** The pause after a comparison of the replicas has failed. */
const RETRY_MS = 5000;

export class EntryVerifier {
  private readonly sequencer: Sequencer;
  private readonly environment: SequencerEnvironment;
  /** The tracker's `discardCount` at the start of the last successful comparison. */
  private comparedCount = -1;
  private nextComparisonMs = 0;

  constructor(sequencer: Sequencer, environment: SequencerEnvironment) {
    this.sequencer = sequencer;
    this.environment = environment;
  }

  /** Returns true if verification is not needed or can start. It waits for a comparison that it starts. */
  *prepare({ tracked, index, ranges, settings, endMs }: CountAttempt): Steps<boolean> {
    const { time } = this.environment;
    const exact = tracked.ranges.get(index.id) ?? [];
    if (ranges.every((range) => unverifiedPart(exact, range) === null)) return true;
    if (!this.isCompared && time.nowMs >= this.nextComparisonMs) {
      const task = new Task(this.compareReplicas(settings));
      if (!task.isDone) yield* task.waitAtMost(time, Math.max(1, endMs - time.nowMs));
    }
    return this.isCompared;
  }

  private get isCompared(): boolean {
    return this.comparedCount === this.sequencer.indexes.tracker.discardCount;
  }

  private *compareReplicas(settings: RequestSettings): Steps<void> {
    const { sequencer } = this;
    const { client, ring, replication, time } = this.environment;
    const partitions = allPartitions(ring.partitionCount);
    if (partitions.some((id) => client.replicaHealthOf(id, replication.n) !== 'healthy')) return;
    const { discardCount } = sequencer.indexes.tracker;
    this.nextComparisonMs = Number.POSITIVE_INFINITY;
    try {
      // A write whose entries are unknown may still be in flight.
      yield* sequencer.awaitChanges(settings);
      if (yield* sequencer.compareReplicas(partitions)) this.comparedCount = discardCount;
    } finally {
      this.nextComparisonMs = this.isCompared ? 0 : time.nowMs + RETRY_MS;
    }
  }

  /** Returns true if all ranges are now exact. Otherwise, the next attempt continues the work. */
  *verify(attempt: CountAttempt): Steps<boolean> {
    const { tracked, index, ranges, endMs } = attempt;
    const { tracker } = this.sequencer.indexes;
    const { time, limits } = this.environment;
    for (const range of ranges) {
      if (unverifiedPart(tracked.ranges.get(index.id) ?? [], range) === null) continue;
      if (!(yield* this.verifyRange(attempt, range, new ReadWindow(limits)))) return false;
      tracker.markExact(tracked, index.id, range);
    }
    const failed = tracker.pendingIn(ranges).filter(hasFailed);
    while (failed.length > 0 && time.nowMs < endMs) {
      const batch = failed.splice(-PARALLEL_COUNT);
      yield* all(batch.map(({ item, entry }) => this.repair(attempt, item, entry)));
    }
    return failed.length === 0;
  }

  private *verifyRange(
    attempt: CountAttempt,
    range: EntryRange,
    window: ReadWindow,
  ): Steps<boolean> {
    const { map, tracked, index, settings, endMs } = attempt;
    const { client, time } = this.environment;
    const { tracker } = this.sequencer.indexes;
    for (;;) {
      const rest = unverifiedPart(tracked.ranges.get(index.id) ?? [], range);
      if (rest === null) return true;
      if (time.nowMs >= endMs || tracker.of(map) !== tracked) return false;
      const page = yield* listDirectly(client, rest, time.wallMs, settings);
      if (page === null) return false;
      for (const part of page.omitted)
        if (!(yield* this.verifyPart(attempt, part, window))) return false;
      const end = yield* this.verifyPage(attempt, page, window);
      tracker.markExact(tracked, index.id, { ...rest, to: end });
    }
  }

  /** Verifies a part that a direct page has left out. */
  private *verifyPart(attempt: CountAttempt, part: GroupRange, window: ReadWindow): Steps<boolean> {
    const { map, tracked, index, settings, endMs } = attempt;
    const { client, time } = this.environment;
    const { tracker } = this.sequencer.indexes;
    const { partitions, to } = part;
    for (;;) {
      const exact = tracked.ranges.get(index.id) ?? [];
      const [from] = partitions
        .flatMap((partition) => unverifiedPart(exact, { ...part, partition })?.from ?? [])
        .sort();
      if (from === undefined) return true;
      const { wallMs } = time;
      if (time.nowMs >= endMs || tracker.of(map) !== tracked) return false;
      const page = yield* listEntries(client, { partitions, from, to }, wallMs, settings);
      if (page === 'split')
        return yield* everyPartition(part, (one) => this.verifyPart(attempt, one, window));
      if (page === null) return false;
      const end = yield* this.verifyPage(attempt, page, window);
      for (const partition of partitions)
        tracker.markExact(tracked, index.id, { partition, from, to: end });
    }
  }

  /** Returns the key before which all entries of the page are verified when the attempt's time ends. */
  private *verifyPage(
    attempt: CountAttempt,
    page: EntryPage,
    window: ReadWindow,
  ): Steps<RecordKey> {
    const left = [...page.entries];
    do {
      const batch = left.splice(0, window.countMax);
      yield* all(
        batch.map(([key, { partition, write }]) =>
          this.verifyEntry(attempt, { partition, recordKey: key }, write, window),
        ),
      );
    } while (left.length > 0 && this.environment.time.nowMs < attempt.endMs);
    return left[0]?.[0] ?? page.end;
  }

  private *verifyEntry(
    attempt: CountAttempt,
    entry: ItemLocation,
    write: ItemWrite,
    window: ReadWindow,
  ): Steps<void> {
    const { map, index, indexer, settings } = attempt;
    const { values, itemKey } = splitEntry(map, index, entry.recordKey);
    const prefix = mapPrefix(map);
    const key = recordKey(prefix, itemKey);
    const location = {
      partition: partitionOfItem(this.environment.ring, prefix, key),
      recordKey: key,
    };
    const item = yield* this.sequencer.read(location, { ...settings, isBatched: true });
    window.onValue(item.value);
    if (item.value !== null && item.expiresMs === write.expiresMs) {
      const read = indexer(item.value, [index]);
      const entries = read instanceof Promise ? yield* awaited(read) : read;
      if (entries !== null) this.sequencer.indexes.tracker.onIndexed(map, [index], entries);
      if (entries?.[0]?.includes(values)) return;
    }
    yield* this.repair(attempt, location, entry);
  }

  /** Rewrites an entry. If that does not succeed, it throws or leaves the entry marked as failed. */
  private repair(
    { indexer, settings }: CountAttempt,
    item: ItemLocation,
    entry: ItemLocation,
  ): Steps<void> {
    const { sequencer } = this;
    return sequencer.withLock(item, settings, (found, timed) =>
      sequencer.itemIndexes.check(item, found, entry, indexer, timed, true),
    );
  }
}
