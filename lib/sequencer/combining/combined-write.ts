/**
 * The decided changes that one write makes durable. It stores only the last value of each item, as a
 * transaction if there are several items, and then publishes every change.
 *
 * Invariants:
 *
 * 1. Either all of the changes take effect or none does.
 * 2. No outcome is reported before the write is on a majority. That includes reads, failed conditions
 *    and the errors of callbacks, because they depend on the values of earlier changes.
 * 3. Nothing is committed until every partition that only some of the changes need is available. If
 *    one is not, or the write fails with a definite error, each change runs again alone. An index
 *    entry is either stored before the intent, or its partition has passed the same check.
 *    Transactions that share an intent still fail together if a partition fails after that check.
 * 4. A change that adds a value to a unique index is stored alone, because a commit checks only the
 *    last value of each item. No other change may hold locks of the batch meanwhile, because the check
 *    can delete an expired item, which would supersede a write that already has its sequence number.
 */

import { type PartitionId, type RecordKey, SEQUENCE_KEY } from '../../core/base/address.ts';
import { all, type Steps, Task } from '../../core/base/steps.ts';
import type { StepTime } from '../../core/base/time.ts';
import { SharedMeter, type WorkMeter } from '../../core/base/work-counts.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import { isRingletError } from '../../core/errors.ts';
import { hasUniqueIndex } from '../../map-contract/format/map-index.ts';
import { GROUP_COUNT_MAX } from '../../map-contract/format/transaction-limits.ts';
import { CHANGE_BYTES } from '../../map-contract/store/change-queue.ts';
import type { Committer } from '../commit/committer.ts';
import type { EntryChange } from '../index/item-indexes.ts';
import type { AppliedIntents } from '../intents/applied-intents.ts';
import type { ItemRequests, TimedSettings } from '../requests/item-requests.ts';
import type { WrittenItem } from '../tracking/write-tracker.ts';
import { claimsOfWrite } from '../unique/unique-claims.ts';
import type { WaitingChange } from './waiting-change.ts';

export interface CombinedWriteOptions {
  readonly time: StepTime;
  readonly requests: ItemRequests;
  readonly appliedIntents: AppliedIntents;
  readonly intentPartition: PartitionId;
  /** True if a majority of a partition's replica nodes is known to be up and reachable. */
  readonly isHealthy: (partition: PartitionId, settings: TimedSettings) => boolean;
  readonly committer: Committer;
  readonly watchBytesMax: number;
  /** Called before a write of several changes is sent, with the number of its items. */
  readonly onCombinedWrite?: ((itemCount: number) => void) | undefined;
}

export interface DecidedWrite extends WrittenItem {
  /** The index entries before and after the write, or `null` if the map has no indexes. */
  readonly entries: EntryChange | null;
}

/** A change whose callback has run, but whose caller does not know the outcome yet. */
export interface DecidedChange {
  readonly change: WaitingChange;
  readonly writes: readonly DecidedWrite[];
  /** The sequence number of each item after the change, or `null` if it failed with `error`. */
  readonly sequenceNumbers: readonly number[] | null;
  readonly error: unknown;
}

/** The limit on the total size of the values, which all stay in memory until they are published. */
const COMBINED_BYTES_MAX = 4 * 1024 * 1024;
/** A change waits for the partitions of other changes for at most this fraction of its remaining time. */
const PREPARE_FRACTION_MAX = 0.25;
const PREPARE_MS_MAX = 2000;

export class CombinedWrite {
  private readonly options: CombinedWriteOptions;
  private readonly changes: DecidedChange[] = [];
  private readonly items = new Map<
    RecordKey,
    { readonly first: DecidedWrite; last: DecidedWrite }
  >();
  /** The keys that the changes read or write. */
  private readonly usedKeys = new Set<RecordKey>();
  private bytes = 0;

  constructor(options: CombinedWriteOptions) {
    this.options = options;
  }

  get isEmpty(): boolean {
    return this.changes.length === 0;
  }

  get members(): WaitingChange[] {
    return this.changes.map(({ change }) => change);
  }

  /** True if the write must be stored before the batch takes another change. */
  get isExclusive(): boolean {
    return this.changes.length === 1 && hasClaims(this.changes[0]!);
  }

  uses(key: RecordKey): boolean {
    return this.usedKeys.has(key);
  }

  /** True if a change can be added. Otherwise this write has to be stored first. */
  accepts(decided: DecidedChange): boolean {
    if (this.isEmpty) return true;
    const { change, writes } = decided;
    if (hasClaims(decided) || writes.some(this.mayClaimIfMerged)) return false;
    // A write of one item needs no intent record, so it never becomes a transaction. It joins a
    // transaction only if that writes the same item, because it then depends on the intent anyway.
    const addsItem = writes.some(({ location }) => !this.items.has(location.recordKey));
    if (addsItem && (this.items.size === 1 || writes.length === 1)) return false;
    let keyCount = this.usedKeys.size;
    for (const key of change.request.keys) if (!this.uses(key)) keyCount++;
    // A watch receives all changes at once, with their old values, and must have room for them.
    const bytesMax = Math.min(COMBINED_BYTES_MAX, this.options.watchBytesMax / 8);
    return keyCount <= GROUP_COUNT_MAX && this.bytes + bytesOf(decided) <= bytesMax;
  }

  /** True if {@link merge} would forget an item's old unique values, so that the commit claims them again. */
  private readonly mayClaimIfMerged = ({ location, entries }: DecidedWrite): boolean => {
    const first = this.items.get(location.recordKey)?.first;
    if (first === undefined || entries === null) return false;
    return first.entries?.map !== entries.map && hasUniqueIndex(entries.map);
  };

  /** Adds a change. If it writes nothing and saw only durable values, it is reported at once. */
  add(decided: DecidedChange): void {
    const { change, writes } = decided;
    if (writes.length === 0 && !change.request.keys.some((key) => this.items.has(key))) {
      report(decided);
      return;
    }
    this.changes.push(decided);
    for (const key of change.request.keys) this.usedKeys.add(key);
    this.bytes += bytesOf(decided);
    for (const staged of writes) {
      change.mayBeStored = true;
      const { recordKey } = staged.location;
      const item = this.items.get(recordKey);
      if (item === undefined) this.items.set(recordKey, { first: staged, last: staged });
      else item.last = staged;
    }
  }

  /** Extends the deadlines of the changes that have been added so far. */
  extendDeadlines(durationMs: number): void {
    for (const { change } of this.changes) change.endMs += durationMs;
  }

  /**
   * Stores the write, and reports the outcome of each change.
   *
   * @returns False if it did not succeed. The changes that have no outcome then had no effect, and
   * must run again.
   */
  *commit(): Steps<boolean> {
    const { changes } = this;
    // The write continues until the last deadline, and no single caller can abort it.
    const { request, endMs } = changes.reduce((one, other) =>
      other.change.endMs > one.change.endMs ? other : one,
    ).change;
    // A write for several locations has none, so that a problem at one cannot fail the others.
    const own = request.settings.location;
    const isMixed = changes.some(({ change }) => change.request.settings.location !== own);
    const location = isMixed ? undefined : own;
    const settings = {
      ...request.settings,
      signal: null,
      endMs,
      location,
      ...observersOf(changes),
    };
    if (changes.length > 1) this.options.onCombinedWrite?.(this.items.size);
    const writes = Array.from(this.items.values(), ({ first, last }) => merge(first, last));
    const combination = {
      changes: changes.flatMap((decided) => decided.writes),
      prepare: (storeEntries: Steps<void>) => this.prepareInTime(storeEntries, settings),
    };
    try {
      const { committer } = this.options;
      if (!(yield* committer.commit(writes, settings, combination, null, this.usedKeys)))
        return false;
    } catch (error) {
      if (changes.length > 1 && isRingletError(error) && error.definite) return false;
      for (const { change } of changes) change.rejectShared(error, settings.caller);
      return false;
    }
    for (const { change, writes } of changes)
      this.options.committer.countCombined(writes, change.request.settings);
    for (const decided of changes) report(decided);
    return true;
  }

  /** Runs {@link prepare}, but gives up and returns false while the changes still have time to run alone. */
  private *prepareInTime(storeEntries: Steps<void>, settings: TimedSettings): Steps<boolean> {
    if (this.changes.length === 1) {
      yield* storeEntries;
      return true;
    }
    const { time } = this.options;
    const task = new Task(this.prepare(storeEntries, settings));
    if (!task.isDone) {
      const endMs = Math.min(...this.members.map(({ endMs }) => endMs));
      const waitMs = Math.min(PREPARE_MS_MAX, (endMs - time.nowMs) * PREPARE_FRACTION_MAX);
      yield* task.waitAtMost(time, Math.max(1, waitMs));
    }
    if (!task.isDone) return false;
    yield* task.join();
    return true;
  }

  /**
   * Sends the requests that only some of the changes would need alone. None of them changes an item, so
   * they can be abandoned.
   */
  private *prepare(storeEntries: Steps<void>, settings: TimedSettings): Steps<void> {
    const { requests, appliedIntents, intentPartition, isHealthy } = this.options;
    const entries = new Task(storeEntries);
    const written = Array.from(this.items.values(), ({ last }) => last);
    if (written.length === 1) {
      const { location, write } = written[0]!;
      if (write.expiresMs !== NO_EXPIRY)
        yield* appliedIntents.removeOf(location.recordKey, settings);
    } else if (written.length > this.changes[0]!.writes.length) {
      // An intent cannot be withdrawn, so one unavailable partition would block all of its items.
      const probes = new Map(written.map(({ location }) => [location.partition, location]));
      probes.set(intentPartition, { partition: intentPartition, recordKey: SEQUENCE_KEY });
      const unknown = [...probes.values()].filter(
        ({ partition }) => !isHealthy(partition, settings),
      );
      yield* all(unknown.map((location) => requests.read(location, settings)));
    }
    yield* entries.join();
  }
}

/** Returns the one write that has the effect of all writes of an item. */
function merge(first: DecidedWrite, last: DecidedWrite): DecidedWrite {
  if (first === last) return last;
  // Entries that were computed for other index definitions count as unknown.
  const oldEntries = first.entries?.map === last.entries?.map ? first.entries?.oldEntries : null;
  const entries = last.entries && { ...last.entries, oldEntries: oldEntries ?? null };
  return { ...first, write: last.write, entries };
}

/** Returns the settings with which the requests of a write count for each of its changes. */
function observersOf(changes: readonly DecidedChange[]): Pick<TimedSettings, 'meter' | 'traces'> {
  const meters: WorkMeter[] = [];
  const traces = new Set<unknown>();
  for (const { change } of changes) {
    const { settings } = change.request;
    if (settings.meter !== undefined) meters.push(settings.meter);
    for (const trace of settings.traces ?? []) traces.add(trace);
  }
  return {
    meter: meters.length === 0 ? undefined : new SharedMeter(meters),
    // The simulator lists no traces, because its only trace records every request.
    traces: changes[0]!.change.request.settings.traces && [...traces],
  };
}

function hasClaims({ writes }: DecidedChange): boolean {
  return writes.some((one) => one.entries !== null && claimsOfWrite(one, one.entries).length > 0);
}

function report({ change, sequenceNumbers, error }: DecidedChange): void {
  if (sequenceNumbers === null) change.reject(error);
  else change.resolve(sequenceNumbers);
}

function bytesOf({ writes }: DecidedChange): number {
  return writes.reduce((sum, { write }) => sum + CHANGE_BYTES + (write.value?.length ?? 0), 0);
}
