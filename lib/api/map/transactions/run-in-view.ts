/**
 * Implements `snapshot()`, and `transaction()` with an asynchronous callback.
 *
 * A transaction is optimistic, as in FoundationDB. Its callback reads a snapshot, and its writes are
 * buffered. The commit fails if another write has changed a key or range that was read, and the callback
 * then runs again, with a reservation of what it wrote and conflicted on (`reservations.ts`). On a DynamoDB table,
 * it runs again after a backoff instead.
 *
 * A transaction that is expected to write first waits at hot keys (`hot-keys.ts`), and can then see writes that are not
 * durable yet. Its result or error counts only once the sequencer has confirmed those.
 *
 * Invariant: the callback runs again only if its commit has definitely not been applied.
 */

import type { RecordKey } from '../../../core/base/address.ts';
import { checkFunction, checkSignal, noOptions, readOptions } from '../../../core/base/check.ts';
import { Deadlines } from '../../../core/base/deadlines.ts';
import type { HostTime } from '../../../core/base/time.ts';
import { countCall } from '../../../core/base/work-counts.ts';
import { checkTimeout } from '../../../core/config/durations.ts';
import {
  abortError,
  asDiscarded,
  checkAborted,
  isRingletError,
  RingletError,
  withCaller,
} from '../../../core/errors.ts';
import type { KeyRange } from '../../../map-contract/format/key-ranges.ts';
import { mapRangeOf } from '../../../map-contract/format/key-ranges.ts';
import { RangeSet, rangeOfKey } from '../../../map-contract/format/range-set.ts';
import type { SnapshotRequest } from '../../../map-contract/store/isolation-access.ts';
import type { StoreEnvironment } from '../../../map-contract/store/map-environment.ts';
import type { SnapshotSource } from '../../../map-contract/store/snapshot-source.ts';
import {
  checkNotNested,
  endTransaction,
  runInTransaction,
  withEnclosing,
} from '../../bucket/nested-writes.ts';
import type { RequestSettings } from '../../client/client.ts';
import { closedError, TIMEOUT_ADVICE } from '../../client/request-errors.ts';
import { readsOf } from '../reads/map-reads.ts';
import { BufferBudget } from './buffer-budget.ts';
import { checkCallback } from './callback-checks.ts';
import { openClusterSnapshot } from './cluster-snapshot.ts';
import { ViewState } from './view-state.ts';
import { type Snapshot, type Transaction, viewOf } from './views.ts';
import { WritePredictor } from './write-predictor.ts';

/** The options of `snapshot()`. */
export interface SnapshotOptions {
  /**
   * How long the snapshot can be read, in milliseconds. Later reads fail with RINGLET_SNAPSHOT_EXPIRED.
   *
   * @default 60000
   */
  readonly timeoutMs?: number | undefined;
  /** A signal that makes all further reads fail with RINGLET_ABORTED. @default none */
  readonly signal?: AbortSignal | undefined;
}

/** The options of `transaction()` with an asynchronous callback. */
export interface InteractiveTransactionOptions {
  /**
   * The time in milliseconds for the entire transaction, including all attempts. Without it, an attempt that may
   * wait at hot keys gets 25% more than the default time.
   *
   * @default no limit on the total, and the cluster's `requestTimeoutMs` for each attempt
   */
  readonly timeoutMs?: number | undefined;
  /** A signal that cancels the transaction with RINGLET_ABORTED. @default none */
  readonly signal?: AbortSignal | undefined;
}

const optionNames = { timeoutMs: true, signal: true } as const;
const SNAPSHOT_TIMEOUT_MS = 60_000;
/** An attempt may wait at hot keys for this fraction of its timeout, which is extended by as much. */
const PATIENCE_FRACTION = 1 / 4;
/** An idle retry keeps its reservation for this fraction of its timeout, plus twice the previous attempt's duration. */
const IDLE_FRACTION = 1 / 20;
const LEASE_MS_MAX = 2 ** 31 - 1;
const ATTEMPT_COUNT_MAX = 100;
/** The number of retries after a snapshot has failed for a reason that no reservation removes. */
const EXPIRY_COUNT_MAX = 3;
/** A retry holds the expiry of what it has read from this attempt on, and of those entire maps if that fails. */
const HOLDING_ATTEMPT = 3;
/** A transaction that reads other keys in each attempt finally reserves entire maps. */
const NARROW_ATTEMPT_COUNT_MAX = 10;

const SLOW_CALLBACK_ADVICE =
  'Raise `timeoutMs`, or do slow work such as network requests before the transaction.';

const deadlinesByClock = new WeakMap<HostTime, Deadlines>();

export async function runSnapshot<Result>(
  environment: StoreEnvironment,
  callback: (view: Snapshot) => Result | Promise<Result>,
  options: SnapshotOptions = noOptions,
): Promise<Result> {
  countCall();
  checkFunction('callback', callback);
  const { timeoutMs = SNAPSHOT_TIMEOUT_MS, signal: given } = readOptions(
    'snapshot option',
    options,
    optionNames,
  );
  const request = { leaseMs: checkTimeout('timeoutMs', timeoutMs), reserved: null };
  const signal = checkSignal(given);
  const source = await openSource(
    environment,
    request,
    withEnclosing({ ...readsOf(environment).settings, signal }),
    () => {},
  );
  const state = new ViewState('snapshot', source, environment);
  const onAbort = () => state.end(() => abortError('snapshot()', signal!, true));
  signal?.addEventListener('abort', onAbort);
  try {
    checkAborted('snapshot()', signal);
    return await callback(viewOf(state, environment));
  } finally {
    signal?.removeEventListener('abort', onAbort);
    state.end();
    source.close();
  }
}

export async function runTransaction<Result>(
  environment: StoreEnvironment,
  callback: (tx: Transaction) => Result | Promise<Result>,
  options: InteractiveTransactionOptions = noOptions,
): Promise<Result> {
  const meter = countCall();
  checkNotNested();
  const { time } = environment;
  const given = readOptions('transaction option', options, optionNames);
  const settings = { ...readsOf(environment).settings, signal: checkSignal(given.signal), meter };
  const totalMs = given.timeoutMs === undefined ? null : checkTimeout('timeoutMs', given.timeoutMs);
  const endMs = time.nowMs + (totalMs ?? Number.POSITIVE_INFINITY);
  const checkWaiting = (): void => {
    checkAborted('transaction()', settings.signal);
    if (time.nowMs >= endMs) throw timeoutError('other transactions on the same items');
  };
  let reserved: readonly KeyRange[] = [];
  let held: readonly KeyRange[] = [];
  let idleMsMax: number | undefined;
  const predictor = new WritePredictor(environment.items, callback);
  let mayFollowStaging = environment.items.isolation !== undefined;
  for (let attemptCount = 1, expiryCount = 0; ; attemptCount++) {
    checkWaiting();
    const patienceMs =
      mayFollowStaging && predictor.willWrite ? PATIENCE_FRACTION * settings.timeoutMs : undefined;
    // A retry with a reservation does not wait at hot keys, and must end before the writes behind it time out.
    const extraMs = reserved.length === 0 ? (patienceMs ?? 0) : 0;
    const leaseMs =
      totalMs === null
        ? Math.min(LEASE_MS_MAX, settings.timeoutMs + extraMs)
        : Math.max(1, endMs - time.nowMs);
    const own = leaseMs < settings.timeoutMs ? { ...settings, timeoutMs: leaseMs } : settings;
    const source = await openSource(
      environment,
      { leaseMs, reserved, held, patienceMs, idleMsMax },
      own,
      checkWaiting,
    );
    const startMs = time.nowMs;
    const attempt = new Attempt(environment, source, settings, Math.min(endMs, startMs + leaseMs));
    if (attemptCount > 1) attempt.state.enclosing = source.session;
    try {
      const result = await attempt
        .run(callback, patienceMs !== undefined, predictor)
        .finally(() => BufferBudget.of(environment).release(attempt.state));
      source.close();
      return result;
    } catch (error) {
      if (!attempt.mayRetry || attemptCount === ATTEMPT_COUNT_MAX) {
        source.close();
        throw error;
      }
      // An attempt that loses its reservation at least doubles this limit, so a slow callback still succeeds.
      idleMsMax = IDLE_FRACTION * settings.timeoutMs + 2 * (time.nowMs - startMs);
      const conflicts = await source.takeConflicts();
      if (attempt.isUnconfirmed) {
        mayFollowStaging = false;
        reserved = [];
        continue;
      }
      const isExpiry = conflicts.length === 0 && !isRingletError(error, 'RINGLET_CONTEXT_STALE');
      if (isExpiry && ++expiryCount > EXPIRY_COUNT_MAX) throw error;
      const wanted = [...reserved, ...conflicts, ...attempt.writtenKeys.map(rangeOfKey)];
      reserved = widen(wanted, attemptCount >= NARROW_ATTEMPT_COUNT_MAX);
      const expiring = [...attempt.state.expiring.values()];
      if (
        attemptCount + 1 >= HOLDING_ATTEMPT &&
        expiring.some(({ expiresMs }) => expiresMs <= time.wallMs)
      )
        held = widen([...held, ...expiring], held.length > 0);
      if (source.backOff) await source.backOff(attemptCount - 1, endMs - time.nowMs);
    }
  }
}

async function openSource(
  environment: StoreEnvironment,
  request: SnapshotRequest,
  settings: RequestSettings,
  checkWaiting: () => void,
): Promise<SnapshotSource> {
  for (let expiryCount = 0; ; expiryCount++) {
    try {
      return await (environment.openSnapshot?.(request, settings) ??
        openClusterSnapshot(environment.items, request, settings, checkWaiting));
    } catch (error) {
      // A session that is still waiting expires if the sequencer closes, or if this thread was blocked.
      if (!isRingletError(error, 'RINGLET_SNAPSHOT_EXPIRED') || expiryCount === EXPIRY_COUNT_MAX)
        throw withCaller(error);
    }
  }
}

function widen(ranges: readonly KeyRange[], toEntireMaps: boolean): KeyRange[] {
  return new RangeSet(toEntireMaps ? ranges.map(({ from }) => mapRangeOf(from)) : ranges).toArray();
}

/** One run of a transaction's callback, and its commit. */
class Attempt {
  /** True if the attempt has failed without any effect, for a reason that another attempt can avoid. */
  mayRetry = false;
  /** True if the attempt has written nothing, and what it has read has changed or has not become durable. */
  isUnconfirmed = false;
  private hasThrown = false;
  private readonly environment: StoreEnvironment;
  readonly state: ViewState;
  private readonly settings: RequestSettings;
  private readonly endMs: number;

  constructor(
    environment: StoreEnvironment,
    source: SnapshotSource,
    settings: RequestSettings,
    endMs: number,
  ) {
    this.environment = environment;
    this.state = new ViewState('transaction', source, environment);
    this.settings = settings;
    this.endMs = endMs;
  }

  get writtenKeys(): RecordKey[] {
    return this.state.writes.all().map(({ location }) => location.recordKey);
  }

  async run<Result>(
    callback: (tx: Transaction) => Result | Promise<Result>,
    maySeeStaged: boolean,
    predictor: WritePredictor,
  ): Promise<Result> {
    let result: Result;
    try {
      result = await this.runCallback(callback);
    } catch (error) {
      if (this.hasThrown) predictor.record(false);
      if (this.hasThrown && maySeeStaged) await this.confirm();
      throw error;
    }
    predictor.record(this.state.writes.size > 0);
    if (this.state.writes.size > 0) await this.commit();
    else if (maySeeStaged) await this.confirm();
    return result;
  }

  /** Waits until everything that the callback has read is durable. If that fails, it runs again on durable state. */
  private async confirm(): Promise<void> {
    const { state, settings } = this;
    const timeoutMs = Math.max(
      1,
      Math.min(settings.timeoutMs, this.endMs - this.environment.time.nowMs) / 4,
    );
    try {
      await state.source.commit([], [...state.expiring.values()], { ...settings, timeoutMs });
    } catch (error) {
      this.mayRetry = this.isUnconfirmed = true;
      throw error;
    }
  }

  private async runCallback<Result>(
    callback: (tx: Transaction) => Result | Promise<Result>,
  ): Promise<Result> {
    const { state, settings, endMs } = this;
    const { time, closed } = this.environment;
    const { signal } = settings;
    const deadlines = deadlinesByClock.get(time) ?? new Deadlines(time);
    deadlinesByClock.set(time, deadlines);
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    const stop = (reason: () => RingletError): void => {
      state.end(reason);
      reject(reason());
    };
    const deadline = deadlines.add(endMs, () => {
      const hasRequest = state.calls.runningCount > 0;
      stop(() =>
        hasRequest
          ? timeoutError('a request of its callback', TIMEOUT_ADVICE)
          : timeoutError('its callback'),
      );
    });
    const onAbort = () => stop(() => abortError('transaction()', signal!, true));
    const onClosed = () => stop(() => closedError('transaction'));
    signal?.addEventListener('abort', onAbort);
    closed?.addEventListener('abort', onClosed);
    let result: Result;
    try {
      checkAborted('transaction()', signal);
      this.call(callback).then(resolve, reject);
      result = await promise;
      // The callback may have caught the error of a read, and then decided on incomplete data.
      if (state.expiry !== null) throw state.expiry;
    } catch (error) {
      if (state.expiry !== null && time.nowMs >= endMs) throw timeoutError('its callback');
      this.mayRetry = state.expiry !== null && !state.hasEnded;
      this.hasThrown = state.expiry === null && !state.hasEnded;
      throw state.calls.failures.some((failure) => failure.error === error)
        ? asDiscarded(error)
        : error;
    } finally {
      deadlines.cancel(deadline);
      signal?.removeEventListener('abort', onAbort);
      closed?.removeEventListener('abort', onClosed);
      state.end();
      endTransaction(state);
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
    const { time } = this.environment;
    const writes = state.writes.all();

    const timeoutMs = this.endMs - time.nowMs;
    if (timeoutMs <= 0) throw timeoutError('its callback');
    // The commit looks up each item that it writes.
    this.settings.meter?.addRows(writes.length);
    try {
      await state.source.commit(writes, [...state.expiring.values()], {
        ...this.settings,
        location: state.settings!.location,
        constraints: state.settings!.constraints,
        timeoutMs,
      });
    } catch (error) {
      const isExpiry = isRingletError(error, 'RINGLET_SNAPSHOT_EXPIRED');
      this.mayRetry =
        (isExpiry || isRingletError(error, 'RINGLET_CONTEXT_STALE')) && error.definite;
      throw error;
    }
  }
}

function timeoutError(awaited: string, advice: string = SLOW_CALLBACK_ADVICE): RingletError {
  const problem = `transaction(): timed out waiting for ${awaited}, and nothing was written`;
  return new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice });
}
