/**
 * Tracks applied intents. An intent is the redo record of a transaction. It is called applied if
 * the transaction has completed but the record is still stored. An applied intent is kept for a
 * short time, so that the next transaction can overwrite it. That saves the write that would remove
 * it.
 *
 * After a restart, the next process replays every intent that it finds. A replay has no effect
 * while the items have their records. However, it would resurrect an item whose tombstone has been
 * garbage-collected.
 *
 * Invariants:
 *
 * 1. An intent is tracked until a majority of its replicas has acknowledged a newer write to its
 *    record.
 * 2. An item is not deleted or given an expiry time while a tracked intent has a value for it.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import { callName } from '../../../core/base/check.ts';
import { KeyQueue } from '../../../core/base/key-queue.ts';
import { all, runInBackground, type Steps, wait } from '../../../core/base/steps.ts';
import type { StepTime } from '../../../core/base/time.ts';
import {
  abortError,
  adviceOf,
  isRingletError,
  problemOf,
  RingletError,
} from '../../../core/errors.ts';
import type { ItemLocation, LocatedWrite } from '../../contract/format/item.ts';
import { removalWith } from '../../contract/format/item.ts';
import type { ItemRequests } from '../requests/item-requests.ts';
import type { SequenceNumbers } from '../requests/sequence-numbers.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import type { IntentRecords } from './intent-records.ts';

interface AppliedIntentsOptions {
  readonly time: StepTime;
  readonly requests: ItemRequests;
  readonly sequenceNumbers: Pick<SequenceNumbers, 'take'>;
  readonly records: Pick<IntentRecords, 'release'>;
  /** The settings of background requests. */
  readonly settings: () => TimedSettings;
  /** Retries the failed removal of a transaction's intent in the background until it succeeds. */
  readonly retry: (record: ItemLocation, remove: (settings: TimedSettings) => Steps<void>) => void;
}

export interface AppliedIntent {
  readonly location: ItemLocation;
  /**
   * The keys of the items to which the transaction wrote a value. Items that it deleted are not
   * listed.
   */
  readonly keys: readonly RecordKey[];
  /**
   * The sequence number for the write that removes this intent. Any later intent in the same record
   * has a higher number, so the removal cannot overwrite a later intent.
   */
  readonly removalSequenceNumber: number;
  /**
   * True after a failed write to the intent's record. The write may still be stored, so other
   * transactions must not reuse the record.
   */
  isInDoubt: boolean;
}

/** An applied intent is removed if no transaction has overwritten it within this time. */
const WAIT_MS_MAX = 100;
/**
 * The maximum number of intents that wait to be overwritten. Further intents are removed
 * immediately.
 */
const COUNT_MAX = 256;

export class AppliedIntents {
  private readonly options: AppliedIntentsOptions;
  private readonly byRecord = new Map<RecordKey, AppliedIntent>();
  private readonly byItem = new Map<RecordKey, Set<AppliedIntent>>();
  /**
   * The intents of completed transactions, oldest first. An intent leaves this list as soon as a
   * write tries to replace or remove it.
   */
  private readonly waiting: AppliedIntent[] = [];
  /** Serializes the writes that replace or remove an intent. */
  private readonly locks: KeyQueue;
  private hasTimer = false;

  constructor(options: AppliedIntentsOptions) {
    this.options = options;
    this.locks = new KeyQueue({ time: options.time });
  }

  /**
   * True if the stored intent of a completed transaction has a value for the item. Replaying that
   * intent could resurrect the item, so call {@link removeOf} before deleting it or giving it an
   * expiry time.
   */
  hasValueOf(key: RecordKey): boolean {
    return this.byItem.has(key);
  }

  /**
   * Starts tracking a transaction's intent. Call it when all of the transaction's writes are
   * stored.
   */
  add(location: ItemLocation, writes: readonly LocatedWrite[]): void {
    const { time, sequenceNumbers } = this.options;
    const replaced = this.byRecord.get(location.recordKey);
    if (replaced !== undefined) this.forget(replaced);
    const keys: RecordKey[] = [];
    const intent = {
      location,
      keys,
      removalSequenceNumber: sequenceNumbers.take(0),
      isInDoubt: false,
    };
    this.byRecord.set(location.recordKey, intent);
    for (const { location: item, write } of writes) {
      if (write.value === null) continue;
      keys.push(item.recordKey);
      this.byItem.set(item.recordKey, (this.byItem.get(item.recordKey) ?? new Set()).add(intent));
    }
    if (this.waiting.length < COUNT_MAX) this.waiting.push(intent);
    else this.removeInBackground(intent);
    if (this.hasTimer) return;
    this.hasTimer = true;
    void time.sleep(WAIT_MS_MAX, true).then(() => {
      this.hasTimer = false;
      this.removeAll();
    });
  }

  /**
   * Chooses the intent of a completed transaction, which a new transaction can then overwrite. Any
   * other intent is removed if it has a value for one of `expiringKeys`. The caller must pass the
   * result to {@link replace} without waiting in between.
   *
   * @param expiringKeys The items that the new transaction deletes or gives an expiry time.
   * @throws {RingletError} Always definite.
   */
  *take(
    expiringKeys: readonly RecordKey[],
    settings: TimedSettings,
  ): Steps<AppliedIntent | undefined> {
    const named = this.intentsOf(expiringKeys);
    if (named.length === 1 && this.stopWaiting(named[0]!)) return named[0];
    // The transaction claims an intent to overwrite only after this wait, so two transactions
    // cannot deadlock on each other's intents.
    yield* this.removeFor(named, settings);
    return this.waiting.pop();
  }

  /**
   * Overwrites an applied intent with the intent of the next transaction.
   *
   * @param store Stores the new intent in the same record.
   */
  *replace(intent: AppliedIntent, store: Steps<void>): Steps<void> {
    const lock = lockOf(intent);
    const isLocked = this.locks.tryAcquire(lock);
    assert(isLocked, 'a waiting intent is not locked');
    try {
      yield* store;
      this.forget(intent);
    } catch (error) {
      // After an indefinite error, the new intent may be stored, so the new transaction keeps the
      // record and retries the write. After a definite error, the old intent is removed.
      if (isRingletError(error) && !error.definite) intent.isInDoubt = true;
      else this.removeInBackground(intent);
      throw error;
    } finally {
      this.locks.release(lock);
    }
  }

  /**
   * Prevents crash recovery from resurrecting an item. It removes each completed transaction's
   * stored intent if that intent has a value for the item.
   *
   * @throws {RingletError} Always definite.
   */
  removeOf(key: RecordKey, settings: TimedSettings): Steps<void> {
    return this.removeFor(this.intentsOf([key]), settings);
  }

  removeAll(): void {
    for (const intent of this.waiting.splice(0)) this.removeInBackground(intent);
  }

  private intentsOf(keys: readonly RecordKey[]): AppliedIntent[] {
    return [...new Set(keys.flatMap((key) => [...(this.byItem.get(key) ?? [])]))];
  }

  /** Removes an intent from the waiting list. Returns `false` if it was not in the list. */
  private stopWaiting(intent: AppliedIntent): boolean {
    const index = this.waiting.lastIndexOf(intent);
    if (index !== -1) this.waiting.splice(index, 1);
    return index !== -1;
  }

  /**
   * Removes the intents of completed transactions within the deadline of the calling operation.
   * Errors are definite, because that operation's own write has not been sent yet.
   */
  private *removeFor(intents: readonly AppliedIntent[], caller: TimedSettings): Steps<void> {
    if (intents.length === 0) return;
    const { timeoutMs, endMs, signal } = caller;
    const settings = {
      ...this.options.settings(),
      caller: caller.caller,
      timeoutMs,
      endMs,
      signal,
    };
    for (const intent of intents) this.stopWaiting(intent);
    try {
      yield* all(intents.map((intent) => this.remove(intent, settings)));
    } catch (error) {
      if (signal?.aborted === true) throw abortError(callName(caller.caller), signal, true);
      if (!isRingletError(error)) throw error;
      const problem = `${callName(caller.caller)}: nothing was written, because the record of an earlier transaction on the same item could not be removed first: ${problemOf(error)}`;
      throw new RingletError(error.code, problem, {
        definite: true,
        cause: error,
        advice: adviceOf(error),
      });
    }
  }

  private removeInBackground(intent: AppliedIntent): void {
    runInBackground(this.remove(intent, this.options.settings()));
  }

  private *remove(intent: AppliedIntent, settings: TimedSettings): Steps<void> {
    const lock = lockOf(intent);
    const caller = { operation: settings.caller, endMs: settings.endMs, signal: settings.signal };
    yield* wait<void>((begin, reject) => this.locks.acquire(lock, caller, begin, reject));
    try {
      if (this.byRecord.get(intent.location.recordKey) !== intent) return;
      yield* this.storeRemoval(intent, settings);
      this.forget(intent);
    } finally {
      this.locks.release(lock);
    }
  }

  /** Removes a completed transaction's intent. If that fails, it is retried in the background. */
  private *storeRemoval(intent: AppliedIntent, settings: TimedSettings): Steps<void> {
    const { requests, records, time, retry } = this.options;
    const { location, removalSequenceNumber, isInDoubt } = intent;
    try {
      yield* requests.store(location, removalWith(removalSequenceNumber, time.wallMs), settings);
      if (!isInDoubt) records.release(location);
    } catch (error) {
      intent.isInDoubt = true;
      if (!isInDoubt) retry(location, (settings) => this.remove(intent, settings));
      throw error;
    }
  }

  private forget(intent: AppliedIntent): void {
    const { recordKey } = intent.location;
    if (this.byRecord.get(recordKey) !== intent) return;
    this.byRecord.delete(recordKey);
    for (const key of intent.keys) {
      const intents = this.byItem.get(key)!;
      intents.delete(intent);
      if (intents.size === 0) this.byItem.delete(key);
    }
  }
}

function lockOf({ removalSequenceNumber }: AppliedIntent): readonly string[] {
  return [String(removalSequenceNumber)];
}
