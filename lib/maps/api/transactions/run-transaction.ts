/**
 * Implements `transaction()` with an asynchronous callback.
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

import type { RequestSettings } from '../../../client/client.ts';
import { checkNotNested } from '../../../client/nested-writes.ts';
import { checkSignal, noOptions, readOptions } from '../../../core/base/check.ts';
import { isTransient } from '../../../core/base/transient.ts';
import { countCall } from '../../../core/base/work-counts.ts';
import { checkTimeout } from '../../../core/config/durations.ts';
import { checkAborted, isRingletError } from '../../../core/errors.ts';
import type { TransactionPlace } from '../../contract/admission/admission.ts';
import type { KeyRange } from '../../contract/format/key-ranges.ts';
import { mapRangeOf } from '../../contract/format/key-ranges.ts';
import { RangeSet, rangeOfKey } from '../../contract/format/range-set.ts';
import type { UsedItems } from '../../contract/order/call.ts';
import type { StoreEnvironment } from '../../contract/store/map-environment.ts';
import { readsOf } from '../reads/map-reads.ts';
import { Attempt, stepSettingsOf, timeoutError } from './attempt.ts';
import { BufferBudget } from './buffer-budget.ts';
import { EXPIRY_COUNT_MAX, LEASE_FACTOR, LEASE_MS_MAX, openSource } from './open-source.ts';
import { StuckRanges } from './stuck-ranges.ts';
import type { Transaction } from './views.ts';

/** The options of `transaction()` with an asynchronous callback. */
export interface InteractiveTransactionOptions {
  /**
   * The time in milliseconds for the entire transaction, including all attempts. Without it, the first
   * attempt gets 25% more than the default time, because it may wait at a hot key.
   *
   * @default no limit on the total, and the cluster's `requestTimeoutMs` for each attempt
   */
  readonly timeoutMs?: number | undefined;
  /** A signal that cancels the transaction with RINGLET_ABORTED. @default none */
  readonly signal?: AbortSignal | undefined;
}

const optionNames = { timeoutMs: true, signal: true } as const;
/** An attempt may wait at a hot key for this fraction of its timeout, which is extended by as much. */
const PATIENCE_FRACTION = 1 / 4;
/** An idle retry keeps its reservation for this fraction of its timeout, plus twice the previous attempt's duration. */
const IDLE_FRACTION = 1 / 20;
const ATTEMPT_COUNT_MAX = 100;
/** A retry holds the expiry of what it has read from this attempt on, and of those entire maps if that fails. */
const HOLDING_ATTEMPT = 3;
/** A transaction that reads other keys in each attempt finally reserves entire maps. */
const NARROW_ATTEMPT_COUNT_MAX = 10;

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
  const run = (admitted?: TransactionPlace) =>
    runAttempts(environment, callback, { settings, endMs, admitted });
  const waiting =
    totalMs === null ? settings : { ...settings, timeoutMs: totalMs, countsWaiting: true };
  const { admission } = environment.items;
  return await (admission?.transaction(waiting, (_, place) => run(place)) ?? run());
}

interface TransactionRun {
  readonly settings: RequestSettings;
  /** The deadline of all attempts, or `Infinity`. */
  readonly endMs: number;
  readonly admitted: TransactionPlace | undefined;
}

async function runAttempts<Result>(
  environment: StoreEnvironment,
  callback: (tx: Transaction) => Result | Promise<Result>,
  { settings, endMs, admitted }: TransactionRun,
): Promise<Result> {
  const { time } = environment;
  const hasDeadline = Number.isFinite(endMs);
  const order = environment.items.admission?.order;
  const stuck = StuckRanges.of(environment.items);
  let reserved: readonly KeyRange[] = [];
  let waitStartMs = Number.POSITIVE_INFINITY;
  const isStuck = () =>
    !hasDeadline && stuck.isStuck(reserved, waitStartMs, time.nowMs, settings.timeoutMs);
  const checkWaiting = (): void => {
    checkAborted('transaction()', settings.signal);
    if (admitted?.expiry) throw admitted.expiry;
    if (time.nowMs >= endMs || (!stuck.isEmpty && isStuck()))
      throw timeoutError('other transactions on the same items');
  };
  const recordEnd = (attempt: Attempt | null, error?: unknown): void => {
    if (isTransient(error)) {
      if (!hasDeadline) stuck.onFailure(reserved, time.nowMs, settings.timeoutMs);
    } else if (!stuck.isEmpty && attempt?.mayRetry === false && !settings.signal?.aborted) {
      const wanted = reserved.length > 0 ? reserved : attempt.used;
      stuck.onProgress(wanted, time.nowMs, settings.timeoutMs);
    }
  };
  let shared: readonly KeyRange[] = [];
  let held: readonly KeyRange[] = [];
  let idleMsMax: number | undefined;
  let maySeeStaged = environment.items.isolation !== undefined;
  for (let attemptCount = 1, expiryCount = 0; ; attemptCount++) {
    checkWaiting();
    const mayWait = maySeeStaged && (attemptCount === 1 || reserved.length > 0);
    const patienceMs = mayWait
      ? PATIENCE_FRACTION * Math.min(settings.timeoutMs, Math.max(0, endMs - time.nowMs))
      : undefined;
    // A retry with a reservation does not wait at hot keys, and must end before the writes behind it time out.
    const extraMs = reserved.length === 0 ? (patienceMs ?? 0) : 0;
    const durationMs = hasDeadline ? Math.max(1, endMs - time.nowMs) : settings.timeoutMs + extraMs;
    const blocksOthers = reserved.length + held.length > 0;
    const factor = hasDeadline || blocksOthers || admitted === undefined ? 1 : LEASE_FACTOR;
    const leaseMs = Math.min(LEASE_MS_MAX, factor * durationMs);
    if (admitted !== undefined) admitted.hasReservation = blocksOthers;
    const own = { ...settings, timeoutMs: Math.min(leaseMs, settings.timeoutMs), origin: admitted };
    // A retry waits for other holders, and for the earlier writes of what it reserves.
    if (blocksOthers) admitted?.onWait('other');
    if (blocksOthers) waitStartMs = time.nowMs;
    const mayHaveMissed =
      maySeeStaged || !admitted ? undefined : order?.watchEarlier(admitted.call);
    const source = await openSource(
      environment,
      { leaseMs, reserved, shared, held, patienceMs, idleMsMax },
      own,
      checkWaiting,
    ).catch((error) => {
      recordEnd(null, error);
      throw error;
    });
    waitStartMs = Number.POSITIVE_INFINITY;
    admitted?.endWait(time);
    const earlierQueuedMs = admitted?.queuedMsOn(time) ?? 0;
    // A retry with a reservation goes first, because others wait for it.
    const pause = blocksOthers ? undefined : environment.items.admission?.pace();
    if (pause !== undefined) await pause;
    const startMs = time.nowMs;
    const attempt = new Attempt(environment, source, {
      settings,
      admitted,
      hasDeadline,
      endMs: Math.min(endMs, startMs + durationMs),
      leaseEndMs: Math.min(endMs, startMs + leaseMs),
      mayHaveMissed,
    });
    if (attemptCount > 1) attempt.state.enclosing = source.session;
    try {
      const result = await attempt
        .run(callback, mayWait)
        .finally(() => BufferBudget.of(environment).release(attempt.state));
      source.close();
      recordEnd(attempt);
      return result;
    } catch (error) {
      recordEnd(attempt, error);
      if (!attempt.mayRetry || attemptCount === ATTEMPT_COUNT_MAX) {
        source.close();
        throw error;
      }
      if (admitted !== undefined) admitted.isCommitting = false;
      // An attempt that loses its reservation at least doubles this limit, so a slow callback still succeeds.
      const queuedMs = (admitted?.queuedMsOn(time) ?? 0) - earlierQueuedMs;
      idleMsMax = IDLE_FRACTION * settings.timeoutMs + 2 * (time.nowMs - startMs - queuedMs);
      const conflicts = await source.takeConflicts();
      const { used } = attempt;
      const leftMs = hasDeadline ? Math.max(1, endMs - time.nowMs) : settings.timeoutMs;
      const step = stepSettingsOf(settings, leftMs, hasDeadline);
      const earlier = admitted && environment.items.admission!.beforeRetry(admitted, used, step);
      if (earlier) await earlier;
      // Durable state omits an earlier write that is still in doubt, which would then undo a delete that found nothing.
      // A second unconfirmed attempt also gets a reservation, because every retry could delete another item.
      const mayOvertake =
        (attempt.isUnconfirmed && !maySeeStaged) || order?.isInDoubt(used.unchanged) === true;
      if (attempt.isUnconfirmed && !mayOvertake) {
        maySeeStaged = false;
        reserved = shared = [];
        continue;
      }
      const isExpiry = conflicts.length === 0 && !isRingletError(error, 'RINGLET_CONTEXT_STALE');
      if (isExpiry && ++expiryCount > EXPIRY_COUNT_MAX) throw error;
      const wanted = [
        ...reserved,
        ...conflicts,
        ...[...used.written, ...(mayOvertake ? used.unchanged : [])].map(({ recordKey }) =>
          rangeOfKey(recordKey),
        ),
      ];
      // A retry can write other items than its predecessor did, so only an exclusive reservation guarantees progress.
      const mayShare = attemptCount === 1 && attempt.state.expiry === null;
      shared = mayShare ? onlyRead(conflicts, used) : [];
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

/** Returns the single keys among some ranges that an attempt has not tried to write, if it has written any other. */
function onlyRead(ranges: readonly KeyRange[], { written, unchanged }: UsedItems): KeyRange[] {
  if (written.length === 0) return [];
  const rest = new RangeSet(ranges).without([...written, ...unchanged].map((one) => one.recordKey));
  return Array.from(rest.keys, rangeOfKey);
}

function widen(ranges: readonly KeyRange[], toEntireMaps: boolean): KeyRange[] {
  return new RangeSet(toEntireMaps ? ranges.map(({ from }) => mapRangeOf(from)) : ranges).toArray();
}
