/**
 * The path of every write. It locks the keys, reads their latest values, decides, computes the index entries, claims
 * unique values, validates, stages the writes, unlocks the keys, and waits for the commit (`pipeline.ts`).
 *
 * Invariant: a caller gets no result, and no error of its callback, until everything that it has seen is durable.
 */

import { appended } from '../../../client/appended.ts';
import { type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import type { KeyQueue } from '../../../core/base/key-queue.ts';
import { mapList } from '../../../core/base/map-list.ts';
import { all, awaited, type Steps, Task, wait } from '../../../core/base/steps.ts';
import { TimeSlices } from '../../../core/base/time-slices.ts';
import { isRingletError } from '../../../core/errors.ts';
import {
  type FoundItem,
  type Item,
  type ItemLocation,
  itemAt,
  NO_ITEM,
} from '../../contract/format/item.ts';
import { RangeSet, rangeOfKey } from '../../contract/format/range-set.ts';
import { GROUP_COUNT_MAX } from '../../contract/format/transaction-limits.ts';
import type { Indexer } from '../../contract/format/value-indexer.ts';
import { ownCopy } from '../../contract/reads/named-items.ts';
import { type Decision, type NewValue, writeOf } from '../../contract/store/item-change.ts';
import type { EndCheck } from '../../contract/store/key-type-guard.ts';
import type { IndexDefinitions } from '../index/index-definitions.ts';
import type { ItemIndexes } from '../index/item-indexes.ts';
import type { KeyTypes } from '../index/key-types.ts';
import type { UnfinishedChanges } from '../intents/unfinished-changes.ts';
import type { LockedReads } from '../reads/locked-reads.ts';
import { abandonedWaitError, SharedTask } from '../requests/shared-work.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import type { ExpiryHold, ExpiryHolds } from '../tracking/expiry-holds.ts';
import { ABSENT_MS } from '../tracking/write-tracker.ts';
import { confirmScanned, confirmScannedKey } from '../tracking/written-keys.ts';
import type { StagedWrite } from '../unique/unique-claims.ts';
import { Change, NONE, type Outcome } from './batch.ts';
import type { ChangeRequest } from './change-request.ts';
import { BATCH_CHANGE_COUNT_MAX, type Pipeline, type PipelineOptions } from './pipeline.ts';
import { Prefetcher, type PrefetcherOptions } from './prefetcher.ts';
import type { Reservations } from './reservations.ts';

interface ChangeRunnerOptions
  extends PrefetcherOptions,
    Pick<
      PipelineOptions,
      'time' | 'work' | 'requests' | 'tracker' | 'history' | 'claims' | 'isHealthy' | 'orderedReads'
    > {
  readonly queue: KeyQueue;
  readonly pipeline: Pipeline;
  readonly lockedReads: LockedReads;
  readonly holds: ExpiryHolds;
  readonly reservations: Reservations;
  readonly unfinished: UnfinishedChanges;
  readonly indexes: IndexDefinitions;
  readonly keyTypes: KeyTypes;
  readonly itemIndexes: ItemIndexes;
  /** The indexer for writes that do not provide one, such as writes of raw bytes. */
  readonly bytesIndexer: Indexer;
  readonly nextSequenceNumber: (above: number, settings: TimedSettings) => number;
}

/** After a wrong assumption that an item is new, its map's items are read first for this long. */
const CAUTIOUS_MS = 60_000;
const CAUTIOUS_COUNT_MAX = 1000;
const UNREAD = [null];

export class ChangeRunner {
  /** The errors of locked reads that failed after all earlier writes of their items had ended, with {@link lastNumber} then. */
  readonly errorsAfterWrites = new WeakMap<Error, number>();
  /** The sequence number of the last change. */
  lastNumber = 0;
  private readonly options: ChangeRunnerOptions;
  private readonly prefetcher: Prefetcher;
  private readonly cautiousUntilMs = new Map<string, number>();

  constructor(options: ChangeRunnerOptions) {
    this.options = options;
    this.prefetcher = new Prefetcher(options);
  }

  /**
   * Stages an unconditional write that has nothing to read or to wait for, which saves the coroutines of
   * {@link apply}. Returns `null` for any other request. If the change is withdrawn, the caller must apply it.
   * Without this, sets need 1.2 times the CPU time (ablation `stage-at-once`).
   */
  stageAtOnce(request: ChangeRequest): Change | null {
    const { time, queue, pipeline, indexes, keyTypes, tracker, mayBeInDoubt } = this.options;
    const { locations, keys, action, settings, scanned } = request;
    if (
      typeof action === 'function' ||
      (action.ifConfirmed === true &&
        !confirmScannedKey(tracker, keys[0]!, scanned, time.wallMs)) ||
      action.isNew === true ||
      settings.signal?.aborted === true ||
      mayBeInDoubt(locations[0]!) ||
      this.needsReplaced(locations[0]!) ||
      indexes.lacksConstraint(settings) ||
      keyTypes.concerns(keys[0]!, action) ||
      pipeline.reruns.isBlocked(request) ||
      !queue.tryAcquire(keys)
    )
      return null;
    try {
      const change = new Change(request, settings, false);
      this.prepareWrites(change, locations, [action], UNREAD, [time.wallMs]);
      pipeline.stage(change);
      return change;
    } finally {
      queue.release(keys);
    }
  }

  /** Returns the sequence number of each item after the change. */
  *apply(request: ChangeRequest, mustRunAlone: boolean): Steps<readonly number[]> {
    const { queue, pipeline, holds, work } = this.options;
    const { reruns } = pipeline;
    const { keys, settings, action, transaction } = request;
    const held: ExpiryHold[] = [];
    const keyChecks: EndCheck[] = [];
    // A write with `ifConfirmed` checks its item on the nodes.
    let isAlone =
      mustRunAlone ||
      (keys.length > GROUP_COUNT_MAX && request.startedReads === undefined) ||
      (typeof action !== 'function' && action.ifConfirmed === true);
    let change: Change | null = null;
    let inDoubt: Change | null = null;
    // A value that waits in a batch counts toward the same limit as one that waits for its lock.
    const bytes =
      typeof action !== 'function' && pipeline.latest.has(keys[0]!) && !queue.isLocked(keys[0]!)
        ? (action.value?.length ?? 0)
        : 0;
    let chargedBytes = 0;
    try {
      if (bytes > 0) queue.charge({ operation: settings.caller, bytes });
      chargedBytes = bytes;
      for (;;) {
        // A write that waits for this transaction may be the one that must go first.
        // Resuming that write can unblock this request, so the condition is checked again.
        if (reruns.isBlocked(request)) transaction?.onBlocked();
        if (reruns.isBlocked(request))
          yield* work.waitInTime(settings, (resume) => reruns.add(request, resume));
        if (!queue.tryAcquire(keys)) yield* this.lock(request);
        change = new Change(request, settings, isAlone);
        try {
          if (inDoubt !== null && (yield* this.hasCommitted(inDoubt, settings)))
            return this.resultOf(inDoubt);
          const refusal = reruns.isBlocked(request)
            ? 'rerun'
            : yield* this.stage(request, change, held, keyChecks);
          if (refusal !== null) {
            reruns.add(request);
            change.end(refusal);
          } else if (isAlone || isFarBehind(change)) {
            // Keeping the locks makes later changes wait without being decided, which is backpressure.
            transaction?.onStaged();
            yield change.ending;
          }
        } finally {
          if (!change.hasYielded) queue.release(keys);
        }
        if (change.outcome === null) transaction?.onStaged();
        const outcome = (yield change.ending) as Outcome;
        if (outcome === 'done') return this.resultOf(change);
        isAlone ||= outcome === 'rerun-alone';
        // If it was decided again, a change without writes would see the later writes of its batch.
        const isRead = change.writes.length === 0 && transaction === null;
        inDoubt = isRead && change.batch?.state === 'in-doubt' ? change : null;
        if (inDoubt !== null) continue;
        for (const hold of held) holds.loosen(hold);
        void keyChecks.pop()?.(false);
        change = null;
      }
    } catch (error) {
      // When the sequencer closes, only the pipeline knows whether the write has been sent.
      if (change?.outcome === 'done') return this.resultOf(change);
      throw error;
    } finally {
      for (const end of keyChecks) void end(change?.outcome === 'done' && change.result !== null);
      queue.refund(chargedBytes);
      reruns.remove(request);
      if (held.length > 0) holds.releaseAfter(held, change?.batch && change);
    }
  }

  /** Completes the in-doubt writes of a locked change's items, and returns true if its batch has then committed. */
  private *hasCommitted({ call, batch }: Change, settings: TimedSettings): Steps<boolean> {
    for (const key of call.keys) yield* this.options.unfinished.finishFirst(key, settings);
    return batch.state === 'committed';
  }

  /** Returns the result of a change that is done, or throws its error. */
  resultOf({ call, order, batch, result, error }: Change): readonly number[] {
    assert(
      result === null || order === 0 || batch.state === 'committed',
      'a result is not durable',
    );
    if (result !== null) return result;
    this.options.pipeline.reruns.remove(call);
    throw error;
  }

  /** Commits a write without index entries, for a caller that keeps the item's lock. It belongs to no call. */
  *writeLocked(written: StagedWrite, settings: TimedSettings): Steps<void> {
    const { pipeline } = this.options;
    for (let outcome: unknown = 'rerun'; outcome === 'rerun'; ) {
      const change = new Change({ rank: 0, keys: NONE }, { ...settings, meter: undefined }, true);
      change.writes = [written];
      change.result = NONE;
      pipeline.stage(change);
      outcome = yield change.ending;
      pipeline.reruns.remove(change.call);
      if (change.result === null) throw change.error;
    }
  }

  private *lock(request: ChangeRequest): Steps<void> {
    const { queue, pipeline } = this.options;
    const { keys, action, settings, skipsQueue, transaction } = request;
    const { caller: operation, endMs, signal } = settings;
    const bytes = typeof action === 'function' ? 0 : (action.value?.length ?? 0);
    const caller = { operation, endMs, signal, bytes, skipsQueue };
    transaction?.onBlocked();
    try {
      yield* wait<void>((begin, reject) => {
        queue.acquire(keys, caller, begin, reject);
        if (keys.length > 1 ? keys.length <= GROUP_COUNT_MAX : pipeline.hasReader(keys[0]!))
          this.prefetcher.add(request);
      });
    } finally {
      this.prefetcher.remove(request);
    }
  }

  /** Decides a locked change, and stages it unless it needs no commit. Returns `null`, or how it must run again. */
  private *stage(
    request: ChangeRequest,
    change: Change,
    held: ExpiryHold[],
    keyChecks: EndCheck[],
  ): Steps<Outcome | null> {
    const { time, pipeline, lockedReads, indexes, keyTypes, holds, reservations } = this.options;
    const { locations, keys, action, settings, transaction } = request;
    if (indexes.lacksConstraint(settings)) yield* indexes.restoreConstraints(settings);
    for (const earlier of (transaction?.seen ?? NONE) as Iterable<Change>) {
      if (change.isAlone) yield* pipeline.awaitChange(earlier, settings);
      change.seen = appended(change.seen, earlier);
    }
    change.isOrderedRead = request.startedReads !== undefined;
    change.isContended = transaction?.isContended === true;
    change.hasSuccessor = transaction?.hasSuccessor ?? null;
    let found: readonly (FoundItem | null)[];
    if (typeof action !== 'function')
      found = [
        this.stagedOf(keys[0]!, change) ??
          (yield* this.readReplaced(locations[0]!, action, settings)),
      ];
    else {
      request.startedReads?.clear();
      found = yield* change.isAlone
        ? lockedReads.currentOfAll(locations, settings)
        : this.readLatest(request, change);
      if (settings.caller === 'delete' && found[0]?.sequenceNumber === 0) {
        // After this error, a delete overwrites the key.
        const lost = this.options.requests.lostKeys.errorOf(keys[0]!);
        if (lost !== undefined) throw lost;
      }
      if (holds.isAnyDue) yield* holds.passLocked(keys, found, settings);
    }
    const { wallMs } = time;
    const seenMs = mapList(found, (item, at) =>
      holds.seenMsOf(keys[at]!, item, wallMs, settings.snapshot),
    );
    let decision: Decision = NONE;
    try {
      if (typeof action === 'function') {
        const decided = action(this.itemsOf(keys, found as FoundItem[], seenMs, held));
        decision = 'then' in decided ? yield* this.awaitDecision(change, decided) : decided;
      } else if (
        action.ifConfirmed !== true ||
        (yield* lockedReads.confirmExists(locations[0]!, found[0]!, settings))
      )
        decision = [action];
      else found = [null];
      if (decision.some((next, at) => next !== null && keyTypes.concerns(keys[at]!, next))) {
        const end = yield* keyTypes.check(keys, decision, settings);
        if (end !== null) keyChecks.push(end);
      }
      this.prepareWrites(change, locations, decision, found, seenMs);
      if (!indexes.isEmpty) yield* this.prepareEntries(change, decision);
    } catch (error) {
      change.error = error;
      change.result = null;
      change.writes = change.entries = decision = NONE;
    }
    if (change.hasYielded) return 'rerun';
    const unchanged =
      change.writes.length === keys.length ? NONE : keys.filter((_, at) => !decision[at]);
    // An unchanged item is written back to a majority, so that no later read returns an older value.
    if (unchanged.length > 0 && typeof action === 'function')
      yield* lockedReads.writeBack(locations, found as FoundItem[], settings);
    if (change.entries.length > 0 && transaction === null && !reservations.isEmpty)
      yield* reservations.passEntries(
        change.entries.map(({ entry }) => entry.recordKey),
        keys,
        settings,
      );
    if (change.writes.some(this.options.claims.concerns) && !(yield* this.claim(request, change)))
      return 'rerun-alone';
    return this.validateAndStage(request, change, unchanged, held);
  }

  /**
   * Waits for a callback in another thread or process. If a write that it has seen fails meanwhile, the change has to
   * run again anyway, so it releases its locks for the earlier changes that run again first.
   */
  private *awaitDecision(change: Change, decided: Promise<Decision>): Steps<Decision> {
    const { pipeline, queue } = this.options;
    let isWaiting = true;
    for (const earlier of change.seen) {
      earlier.onSettled(() => {
        if (!isWaiting || earlier.isSound || change.hasYielded) return;
        change.hasYielded = true;
        pipeline.reruns.add(change.call);
        queue.release(change.call.keys);
      });
    }
    try {
      const decision = yield* awaited(decided);
      return change.hasYielded ? NONE : decision;
    } finally {
      isWaiting = false;
    }
  }

  private validateAndStage(
    request: ChangeRequest,
    change: Change,
    unchanged: readonly RecordKey[],
    held: ExpiryHold[],
  ): Outcome | null {
    const { pipeline, claims, holds, queue } = this.options;
    const { keys, transaction, settings } = request;
    const { writes, entries, claimed } = change;
    assert(
      change.hasYielded || keys.every((key) => queue.isLocked(key)),
      'a change is staged without its locks',
    );
    try {
      transaction?.validate(
        [
          ...writes.map(({ location }) => location.recordKey),
          ...entries.map(({ entry }) => entry.recordKey),
        ],
        unchanged,
      );
      if (!change.hasSoundBase || pipeline.reruns.isBlocked(request)) return 'rerun';
      if (settings.signal?.aborted === true) throw abandonedWaitError(settings, 'earlier');
      for (const hold of held) if (hold.owner !== 0) holds.tighten(hold);
      const isRead = writes.length === 0 && change.assumptions.length === 0;
      if (isRead && pipeline.conflictsOf(change).length === 0) change.end('done');
      else if (isRead && keys.length === 1 && transaction === null) pipeline.addDependent(change);
      else {
        if (transaction !== null) held.push(...transaction.takeHolds());
        if (transaction !== null)
          change.ranges = transaction.reads.without(
            writes.map(({ location }) => location.recordKey),
          );
        else if (unchanged.length > 0) change.ranges = new RangeSet(unchanged.map(rangeOfKey));
        pipeline.stage(change);
      }
      // This resumes other changes, so it must not come between the validation and the staging.
      if (change.outcome === null) pipeline.reruns.remove(request);
      return null;
    } finally {
      if (claimed !== null && change.order === 0) claims.release(claimed, null);
    }
  }

  /** Locks and checks the unique values of a change. Returns false if it must be decided again on durable values. */
  private *claim({ keys, settings, transaction }: ChangeRequest, change: Change): Steps<boolean> {
    const { claims, reservations } = this.options;
    const passage = reservations.beginPassage(keys);
    try {
      change.claimed = yield* claims.acquire(change.writes, keys, settings);
      return change.claimed !== null;
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_UNIQUE_VIOLATION')) throw error;
      // A transaction that saw the value as free must run again, because it may then decide otherwise.
      transaction?.validate(NONE, NONE);
      if (
        change.assumptions.length > 0 ||
        change.seen.some(({ batch }) => batch.state !== 'committed')
      )
        return false;
      throw error;
    } finally {
      reservations.endPassage(passage);
    }
  }

  // -------------------------------------------------------------------------------------- Reads

  /** Returns the staged write of an item if the change may build on it. */
  private stagedOf(key: RecordKey, change: Change): FoundItem | null {
    const staged = this.options.pipeline.latest.get(key);
    if (change.isAlone || staged?.change.isSound !== true) return null;
    change.seen = appended(change.seen, staged.change);
    staged.change.isSeen = true;
    const { sequenceNumber, value, expiresMs } = staged.write;
    return { sequenceNumber, value, expiresMs, isOnMajority: true };
  }

  private *readLatest(request: ChangeRequest, change: Change): Steps<FoundItem[]> {
    const { time, lockedReads, orderedReads, tracker, pipeline, holds, mayBeInDoubt } =
      this.options;
    const { locations, settings, scanned, startedReads } = request;
    const reads: Steps<void>[] = [];
    const found: FoundItem[] = [];
    const isBatched = request.transaction !== null && locations.length > 1;
    for (const location of locations) {
      const key = location.recordKey;
      const known = pipeline.latest.has(key)
        ? this.stagedOf(key, change)
        : (confirmScanned(tracker, key, scanned) ??
          lockedReads.cached(location, settings) ??
          this.assumeNew(request, change, location));
      if (
        known === null &&
        startedReads !== undefined &&
        !mayBeInDoubt(location) &&
        !holds.isAnyDue
      )
        startedReads.set(found.length, orderedReads.start(location, time.wallMs, settings));
      else if (known === null)
        reads.push(this.readInto(found, found.length, location, settings, isBatched));
      found.push(known ?? NO_ITEM);
    }
    try {
      while (reads.length > 0) yield* all(reads.splice(0, GROUP_COUNT_MAX));
    } catch (error) {
      if (change.seen.length === 0 && isRingletError(error))
        this.errorsAfterWrites.set(error, this.lastNumber);
      throw error;
    }
    return found;
  }

  private *readInto(
    found: FoundItem[],
    at: number,
    location: ItemLocation,
    settings: TimedSettings,
    isBatched: boolean,
  ): Steps<void> {
    found[at] = yield* this.options.lockedReads.current(location, settings, isBatched);
  }

  /**
   * An item that a transaction writes without reading it is normally new. If others queue behind the transaction, it
   * assumes so instead of waiting for the nodes, and its batch checks that before it sends anything.
   * Without this, orders on one counter need 1.3 times the CPU time (ablation `assume-new`).
   */
  private assumeNew(
    { transaction, settings }: ChangeRequest,
    change: Change,
    location: ItemLocation,
  ): FoundItem | null {
    const { time, mayBeInDoubt, isHealthy } = this.options;
    const { recordKey, partition } = location;
    if (
      !change.isContended ||
      transaction!.reads.has(recordKey) ||
      mayBeInDoubt(location) ||
      !isHealthy(partition, settings)
    )
      return null;
    if ((this.cautiousUntilMs.get(splitRecordKey(recordKey).name) ?? 0) > time.nowMs) return null;
    change.assumptions = [...change.assumptions, new SharedTask(this.checkNew(location, change))];
    return NO_ITEM;
  }

  private *checkNew(location: ItemLocation, { settings }: Change): Steps<boolean> {
    const { time, requests, work } = this.options;
    try {
      const own = { ...work.settingsFor(settings), isBatched: true };
      if ((yield* requests.read(location, own)).sequenceNumber === 0) return true;
    } catch {
      // The change reads the item again when it runs alone, and reports the error then.
    }
    if (this.cautiousUntilMs.size === CAUTIOUS_COUNT_MAX) this.cautiousUntilMs.clear();
    this.cautiousUntilMs.set(splitRecordKey(location.recordKey).name, time.nowMs + CAUTIOUS_MS);
    return false;
  }

  /** Reads the value that an unconditional write replaces, if it is needed. */
  private *readReplaced(
    location: ItemLocation,
    { isNew }: NewValue,
    settings: TimedSettings,
  ): Steps<FoundItem | null> {
    const { pipeline, unfinished, lockedReads } = this.options;
    const key = location.recordKey;
    if (pipeline.latest.has(key)) yield* pipeline.awaitKey(key, settings);
    if (unfinished.size > 0) yield* unfinished.finishFirst(key, settings);
    if (isNew === true) return NO_ITEM;
    if (!this.needsReplaced(location)) return null;
    return yield* lockedReads.currentUnlessCorrupt(location, settings);
  }

  /** True if an index, a watch or a snapshot needs the old value of an item before its write is staged. */
  private needsReplaced(location: ItemLocation): boolean {
    const { indexes, tracker, history, lockedReads, pipeline } = this.options;
    const key = location.recordKey;
    // Without the old value, it could not share a commit, so alternating reads and writes would take a round trip each.
    if (pipeline.hasReader(key)) return true;
    const isForSnapshots = history.wantsOldValue(key) && lockedReads.mayRewrite(location);
    return indexes.of(key) !== null || tracker.needsOldValue(key) || isForSnapshots;
  }

  /** Returns the items for a callback, and holds the expiry of those that are live. */
  private itemsOf(
    keys: readonly RecordKey[],
    found: readonly FoundItem[],
    seenMs: readonly number[],
    held: ExpiryHold[],
  ): Item[] {
    const { holds, pipeline } = this.options;
    return mapList(found, (write, at) => {
      const hold = holds.addLocked(keys[at]!, write, seenMs[at]!);
      if (hold !== null) held.push(hold);
      const item = itemAt(write, seenMs[at]!);
      // A codec may pass the bytes of a staged write to a callback that mutates them.
      return pipeline.latest.has(keys[at]!) ? ownCopy(item) : item;
    });
  }

  // ------------------------------------------------------------------------------------- Writes

  /** The writes of a change share one sequence number, which is greater than all earlier ones. */
  private prepareWrites(
    change: Change,
    locations: readonly ItemLocation[],
    decision: Decision,
    found: readonly (FoundItem | null)[],
    seenMs: readonly number[],
  ): void {
    const { time, keyTypes, nextSequenceNumber } = this.options;
    const numbers = mapList(found, sequenceNumberOf);
    let writes: readonly StagedWrite[] = NONE;
    const { wallMs } = time;
    let sequenceNumber = 0;
    for (let at = 0; at < decision.length; at++) {
      const next = decision[at]!;
      if (next === null) continue;
      if (next.value === null) keyTypes.onDelete(locations[at]!.recordKey);
      sequenceNumber ||= nextSequenceNumber(Math.max(...numbers), change.settings);
      numbers[at] = sequenceNumber;
      writes = appended(writes, {
        location: locations[at]!,
        write: writeOf(next, sequenceNumber, wallMs),
        before: found[at]!,
        seenMs: seenMs[at]!,
        entries: null,
      });
    }
    change.writes = writes;
    change.result = numbers;
    this.lastNumber = Math.max(this.lastNumber, sequenceNumber);
  }

  /** Every value is indexed, even if it is never stored, so that an invalid one fails only its own call. */
  private *prepareEntries(change: Change, decision: Decision): Steps<void> {
    const { time, indexes, bytesIndexer, requests } = this.options;
    const { writes, settings } = change;
    if (writes.every(({ location }) => indexes.of(location.recordKey) === null)) return;
    // The write waits before it computes its entries, which can take much more memory than its value.
    if (requests.entryWindow.isFull) yield* requests.entryWindow.awaitRoom(settings);
    const slices = writes.length > GROUP_COUNT_MAX ? new TimeSlices(time) : null;
    const steps: Steps<StagedWrite>[] = [];
    for (const next of decision) {
      if (next === null) continue;
      if (slices?.admit() === false) yield* slices.pause();
      const step = this.withEntries(writes[steps.length]!, next.indexer ?? bytesIndexer, settings);
      steps.push(slices === null ? step : new Task(step).join());
    }
    change.writes = yield* all(steps);
    change.entries =
      writes.length === 1
        ? (change.writes[0]!.entries?.changed ?? NONE)
        : change.writes.flatMap(({ entries }) => entries?.changed ?? NONE);
  }

  private *withEntries(
    written: StagedWrite,
    indexer: Indexer,
    settings: TimedSettings,
  ): Steps<StagedWrite> {
    const { indexes, itemIndexes } = this.options;
    const { location, before, write, seenMs } = written;
    const map = indexes.of(location.recordKey);
    if (map === null) return written;
    const entries = yield* itemIndexes.compare(map, location, before, write, indexer, settings);
    entries.changed = itemIndexes.changedEntries(
      entries,
      location,
      before?.expiresMs ?? ABSENT_MS,
      write.expiresMs,
    );
    return { location, write, before, seenMs, entries };
  }
}

function sequenceNumberOf(item: FoundItem | null): number {
  return item?.sequenceNumber ?? 0;
}

/** True if two full batches are waiting ahead of a change, or if it follows a batch that has too many dependents. */
function isFarBehind({ batch, order, outcome }: Change): boolean {
  if (outcome !== null) return false;
  if (order === 0) return batch.dependents!.length >= BATCH_CHANGE_COUNT_MAX;
  return batch.predecessors.some(({ predecessors }) =>
    predecessors.some(({ isWaiting }) => isWaiting),
  );
}
