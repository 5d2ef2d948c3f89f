/**
 * The work of a process before its first change of an item: it reserves tickets, and carries out
 * the transactions that an earlier process has left.
 *
 * Invariant: the first caller does it for all that come meanwhile.
 */

import type { StepTime } from '../../core/base/time.ts';
import { isTransient } from '../../core/base/transient.ts';
import { asDefinite, isRingletError } from '../../core/errors.ts';
import type { InDoubtWrites } from './in-doubt-writes.ts';
import type { ItemIndexes } from './index/item-indexes.ts';
import type { IntentRecords } from './intent-records.ts';
import { type ItemWrite, removalWith } from './item.ts';
import type { ItemLocation, ItemRequests, TimedSettings } from './item-requests.ts';
import type { SequenceNumbers } from './sequence-numbers.ts';
import { run, type Steps, sleep, wait } from './steps.ts';
import { type Intent, Transaction } from './transaction.ts';

interface RecoveryOptions {
  readonly time: StepTime;
  readonly requests: ItemRequests;
  readonly sequenceNumbers: SequenceNumbers;
  readonly intents: IntentRecords;
  readonly indexes: Pick<ItemIndexes, 'load'>;
  readonly inDoubtWrites: InDoubtWrites;
  /** The settings of requests that no caller waits for. */
  readonly settings: () => TimedSettings;
}

export class Recovery {
  private readonly options: RecoveryOptions;
  isDone = false;
  /** When the application first let answers in after it had begun a change. */
  private firstYieldMs = 0;
  /** The requests that wait until the recovery has ended. */
  private waiting: ((error: unknown) => void)[] | null = null;

  constructor(options: RecoveryOptions) {
    this.options = options;
  }

  /**
   * Call this before each change until {@link isDone}.
   *
   * @returns the settings of the change, with the time that it has
   * @throws {RingletError} definite
   */
  *complete(settings: TimedSettings): Steps<TimedSettings> {
    for (let hasWaited = false; ; hasWaited = true) {
      const isFirst = this.waiting === null;
      // All go on in the order in which they came, the first one too.
      const error = yield* wait<unknown>((onDone) => {
        this.waiting ??= [];
        this.waiting.push(onDone);
        if (isFirst) this.begin(settings);
      });
      if (this.isDone) return this.extendDeadline(settings);
      // The caller that began may have had less time, or have begun before the nodes were back.
      // If it failed again while this caller waited, it would fail for this caller too.
      const mayTryAgain = isRingletError(error, 'RINGLET_TIMEOUT') || !hasWaited;
      const isLate = this.options.time.nowMs >= this.extendDeadline(settings).endMs;
      if (isFirst || isLate || !mayTryAgain || !isTransient(error)) throw error;
    }
  }

  private begin(settings: TimedSettings): void {
    const end = (error: unknown) => {
      const waiting = this.waiting!;
      this.waiting = null;
      for (const onDone of waiting) onDone(error);
    };
    const onDone = () => {
      this.isDone = true;
      end(null);
    };
    run(this.recover(settings), onDone, (error) => end(asDefinite(error)));
  }

  /**
   * An application may begin thousands of changes before it lets any answer in. Their time counts from
   * then on.
   */
  private extendDeadline(settings: TimedSettings): TimedSettings {
    const endMs = this.firstYieldMs + settings.timeoutMs;
    return endMs <= settings.endMs ? settings : { ...settings, endMs };
  }

  private *recover(change: TimedSettings): Steps<void> {
    const { time, sequenceNumbers, intents, indexes, inDoubtWrites, settings } = this.options;
    yield* sleep(time, 0);
    this.firstYieldMs ||= time.nowMs;
    const { caller, timeoutMs, endMs } = this.extendDeadline(change);
    const own = { ...settings(), caller, timeoutMs, endMs };
    yield* sequenceNumbers.reserve(own);
    const left = yield* intents.findRemaining(own);
    for (const location of left.indexed) yield* indexes.load(location, own);
    for (const location of left.intents) yield* this.replayIntent(location, own);
    yield* sequenceNumbers.markEarlierResolved(own);
    if (!sequenceNumbers.isClean) inDoubtWrites.begin(sequenceNumbers.earlierMax);
  }

  private *replayIntent(location: ItemLocation, settings: TimedSettings): Steps<void> {
    const { requests, sequenceNumbers, intents } = this.options;
    let intent: Intent | null;
    try {
      intent = yield* intents.read(location, settings);
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
      // Nobody can read what the transaction was to write. What it has written stays.
      yield* requests.store(location, this.removalAfter(0), null, settings);
      return;
    }
    if (intent === null) return;
    if (intent.sequenceNumber > sequenceNumbers.resolvedUpTo) {
      yield* new Transaction(requests, intent).complete(settings);
    }
    // Transactions of this process will use the record, and then nobody else may remove it.
    const { context } = yield* requests.read(location, settings);
    yield* requests.store(location, this.removalAfter(intent.sequenceNumber), context, settings);
  }

  private removalAfter(sequenceNumber: number): ItemWrite {
    const { sequenceNumbers, time } = this.options;
    return removalWith(sequenceNumbers.take(sequenceNumber), time.wallMs);
  }
}
