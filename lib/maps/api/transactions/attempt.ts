/** Runs a transaction's callback once within its deadline, and commits its writes. */

import type { RequestSettings } from '../../../client/client.ts';
import { endTransaction, runInTransaction } from '../../../client/nested-writes.ts';
import { closedError, TIMEOUT_ADVICE } from '../../../client/request-errors.ts';
import { addAbortListener, removeAbortListener } from '../../../core/base/abort-listeners.ts';
import { Deadlines } from '../../../core/base/deadlines.ts';
import type { HostTime } from '../../../core/base/time.ts';
import {
  abortError,
  asDiscarded,
  checkAborted,
  isRingletError,
  RingletError,
} from '../../../core/errors.ts';
import type { TransactionPlace } from '../../contract/admission/admission.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import type { UsedItems } from '../../contract/order/call.ts';
import type { StoreEnvironment } from '../../contract/store/map-environment.ts';
import type { SnapshotSource } from '../../contract/store/snapshot-source.ts';
import { checkCallback } from './callback-checks.ts';
import { StuckRanges } from './stuck-ranges.ts';
import { ViewState } from './view-state.ts';
import { type Transaction, viewOf } from './views.ts';

const SLOW_CALLBACK_ADVICE =
  'Raise `timeoutMs`, or do slow work such as network requests before the transaction.';

const deadlinesByClock = new WeakMap<HostTime, Deadlines>();

/**
 * The last callback of each client that needed over half of its timeout. Other callbacks of its burst may be
 * queued behind it in one of the application's own pools, so their default timeouts count from its end.
 */
const slowReturns = new WeakMap<object, { readonly startMs: number; readonly endMs: number }>();

interface AttemptOptions {
  readonly settings: RequestSettings;
  readonly admitted: TransactionPlace | undefined;
  /** True if the transaction has an explicit timeout. */
  readonly hasDeadline: boolean;
  readonly endMs: number;
  /** The time at which the snapshot ends, which limits any extension of `endMs`. */
  readonly leaseEndMs: number;
  /** After an unconfirmed attempt, it tells whether the snapshot may lack an earlier write of the client on some items. */
  readonly mayHaveMissed: ((items: readonly ItemLocation[]) => boolean) | undefined;
}

export class Attempt {
  /** True if the attempt has failed without any effect, for a reason that another attempt can avoid. */
  mayRetry = false;
  /** True if the attempt has written nothing, and what it has read has changed or has not become durable. */
  isUnconfirmed = false;
  private hasThrown = false;
  private readonly environment: StoreEnvironment;
  readonly state: ViewState;
  private readonly settings: RequestSettings;
  private readonly options: AttemptOptions;
  private readonly startMs: number;
  private readonly earlierLateMs: number;
  private queuedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(environment: StoreEnvironment, source: SnapshotSource, options: AttemptOptions) {
    this.environment = environment;
    this.state = new ViewState('transaction', source, environment, options.admitted);
    this.settings = options.settings;
    this.options = options;
    this.state.calls.pace = environment.items.admission?.pace;
    this.startMs = environment.time.nowMs;
    this.earlierLateMs = this.lateMs;
  }

  private get endMs(): number {
    const { endMs, leaseEndMs, settings } = this.options;
    const slow = slowReturns.get(this.environment.items);
    if (slow !== undefined && slow.startMs <= this.startMs + settings.timeoutMs / 4)
      this.queuedUntilMs = slow.endMs;
    const extendedMs = endMs + Math.max(0, this.lateMs - this.earlierLateMs);
    return Math.min(leaseEndMs, Math.max(extendedMs, this.queuedUntilMs + settings.timeoutMs));
  }

  /** A default timeout omits the time in which the event loop, libuv's thread pool or the host was backed up, or a hot key had a queue. */
  private get lateMs(): number {
    const { time, items } = this.environment;
    return (
      (time.lag?.lateMs ?? 0) + (items.sharedHost?.lateMs ?? 0) + (this.isStuck ? 0 : this.queuedMs)
    );
  }

  /** True if it waits in the queue of a hot key that does not move. */
  private get isStuck(): boolean {
    const { time, items } = this.environment;
    const sinceMs = this.options.admitted?.queuedSinceMs ?? null;
    if (sinceMs === null) return false;
    const stuck = StuckRanges.of(items);
    return !stuck.isEmpty && stuck.isStuck(this.used, sinceMs, time.nowMs, this.settings.timeoutMs);
  }

  private get queuedMs(): number {
    return this.options.admitted?.queuedMsOn(this.environment.time) ?? 0;
  }

  get used(): UsedItems {
    const { writes, readItems: read, unchangedItems: unchanged, listedMaps } = this.state;
    return { written: writes.all().map(({ location }) => location), read, unchanged, listedMaps };
  }

  async run<Result>(
    callback: (tx: Transaction) => Result | Promise<Result>,
    maySeeStaged: boolean,
  ): Promise<Result> {
    let result: Result;
    try {
      result = await this.runCallback(callback);
    } catch (error) {
      if (this.hasThrown && maySeeStaged) await this.confirm();
      throw error;
    }
    if (this.state.writes.size > 0) await this.commit();
    else if (maySeeStaged || this.mayOvertake) await this.confirm();
    return result;
  }

  /** True if a write without an effect, such as a delete that found nothing, may have missed an earlier write of its client. */
  private get mayOvertake(): boolean {
    const { isolation, admission } = this.environment.items;
    const { unchangedItems } = this.state;
    if (unchangedItems.length === 0 || !isolation || !admission) return false;
    return this.options.mayHaveMissed?.(unchangedItems) ?? true;
  }

  /**
   * Waits until everything that the callback has read is durable, and checks that it has missed no queued write of its
   * client. If that fails, it runs again on durable state.
   */
  private async confirm(): Promise<void> {
    const { state, settings } = this;
    const { time, items } = this.environment;
    const { admitted, hasDeadline } = this.options;
    const leftMs = Math.max(1, this.endMs - time.nowMs);
    const confirm = ({ timeoutMs, followsWrites }: RequestSettings) =>
      state.source.commit([], [...state.expiring.values()], {
        ...settings,
        followsWrites,
        timeoutMs: Math.max(1, Math.min(settings.timeoutMs, timeoutMs) / 4),
      });
    const step = stepSettingsOf(settings, leftMs, hasDeadline);
    const used = { ...this.used, written: [] };
    try {
      await (items.admission?.commit(admitted!, used, step, confirm) ?? confirm(step));
    } catch (error) {
      this.mayRetry = this.isUnconfirmed = true;
      throw error;
    }
  }

  private async runCallback<Result>(
    callback: (tx: Transaction) => Result | Promise<Result>,
  ): Promise<Result> {
    const { state, settings } = this;
    const { admitted } = this.options;
    const { time, closed } = this.environment;
    const { signal } = settings;
    const deadlines = deadlinesByClock.get(time) ?? new Deadlines(time);
    deadlinesByClock.set(time, deadlines);
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    const stop = (reason: () => RingletError): void => {
      state.end(reason);
      reject(reason());
    };
    const onDue = (): void => {
      const { endMs } = this;
      if (time.nowMs < endMs)
        deadline = deadlines.add(Math.max(endMs, time.nowMs + settings.timeoutMs / 50), onDue);
      else if (state.calls.runningCount === 0) stop(() => timeoutError('its callback'));
      else stop(() => timeoutError('a request of its callback', TIMEOUT_ADVICE));
    };
    let deadline = deadlines.add(this.options.endMs, onDue);
    if (admitted !== undefined) [admitted.activity, admitted.stop] = [state.calls, stop];
    const onAbort = () => stop(() => abortError('transaction()', signal!, true));
    const onClosed = () => stop(() => closedError('transaction'));
    addAbortListener(signal, onAbort);
    addAbortListener(closed, onClosed);
    const earlierQueuedMs = this.queuedMs;
    let result: Result;
    try {
      checkAborted('transaction()', signal);
      if (closed?.aborted === true) throw closedError('transaction');
      if (admitted?.expiry) throw admitted.expiry;
      this.call(callback).then(resolve, reject);
      result = await promise;
      const startMs = this.startMs + this.queuedMs - earlierQueuedMs;
      if (time.nowMs - startMs > settings.timeoutMs / 2)
        slowReturns.set(this.environment.items, { startMs, endMs: time.nowMs });
      // The callback may have caught the error of a read, and then decided on incomplete data.
      if (state.expiry !== null) throw state.expiry;
    } catch (error) {
      if (state.expiry !== null && time.nowMs >= this.endMs) throw timeoutError('its callback');
      this.mayRetry = state.expiry !== null && !state.hasEnded;
      this.hasThrown = state.expiry === null && !state.hasEnded;
      throw state.calls.failures.some((failure) => failure.error === error)
        ? asDiscarded(error)
        : error;
    } finally {
      deadlines.cancel(deadline);
      removeAbortListener(signal, onAbort);
      removeAbortListener(closed, onClosed);
      state.end();
      endTransaction(state);
      if (admitted !== undefined) admitted.activity = admitted.stop = null;
    }
    return result;
  }

  private async call<Result>(
    callback: (tx: Transaction) => Result | Promise<Result>,
  ): Promise<Result> {
    const { state, environment } = this;

    const result = await runInTransaction(state, () => callback(viewOf(state, environment)));
    await state.calls.drain(environment.time);
    if (state.overflow !== null) throw state.overflow;
    for (const { error, isFatal } of state.calls.failures) if (isFatal()) throw error;
    checkCallback(state, environment);
    return result;
  }

  private async commit(): Promise<void> {
    const { state } = this;
    const { time, items } = this.environment;
    const { admitted, hasDeadline } = this.options;
    const writes = state.writes.all();

    const timeoutMs = this.endMs - time.nowMs;
    if (timeoutMs <= 0) throw timeoutError('its callback');
    // The commit looks up each item that it writes.
    this.settings.meter?.addRows(writes.length);
    const { location, constraints } = state.settings!;
    const settings = {
      ...stepSettingsOf(this.settings, timeoutMs, hasDeadline),
      location,
      constraints,
    };
    const commit = (own: RequestSettings) =>
      state.source.commit(writes, [...state.expiring.values()], own);
    try {
      await (items.admission?.commit(admitted!, this.used, settings, commit) ?? commit(settings));
    } catch (error) {
      const isExpiry = isRingletError(error, 'RINGLET_SNAPSHOT_EXPIRED');
      this.mayRetry = isRingletError(error, 'RINGLET_UNIQUE_VIOLATION')
        ? items.admission?.order.followWrittenMaps(admitted!.call, this.used.written) === true
        : (isExpiry || isRingletError(error, 'RINGLET_CONTEXT_STALE')) && error.definite;
      throw error;
    }
  }
}

/** Returns the settings of a step that follows a callback. It is never shed, and only an explicit timeout limits its wait. */
export function stepSettingsOf(
  settings: RequestSettings,
  timeoutMs: number,
  hasDeadline: boolean,
): RequestSettings {
  return { ...settings, priority: 'underway', timeoutMs, countsWaiting: hasDeadline };
}

export function timeoutError(awaited: string, advice: string = SLOW_CALLBACK_ADVICE): RingletError {
  const problem = `transaction(): timed out waiting for ${awaited}, and nothing was written`;
  return new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice });
}
