/**
 * A change that has to wait for a lock, and may therefore be combined with others.
 *
 * Invariant: its caller gets exactly one outcome, and an error is definite only if none of the
 * change's writes can take effect.
 */
import { TIMEOUT_ADVICE } from '../../api/client/request-errors.ts';
import type { RecordKey } from '../../core/base/address.ts';
import { callName } from '../../core/base/check.ts';
import type { Caller } from '../../core/base/key-queue.ts';
import {
  abortError,
  isRingletError,
  problemOf,
  RingletError,
  reworded,
} from '../../core/errors.ts';
import type { ItemLocation } from '../../map-contract/format/item.ts';
import { GROUP_COUNT_MAX } from '../../map-contract/format/transaction-limits.ts';
import type { Decide, NewValue } from '../../map-contract/store/item-change.ts';
import type { TimedSettings } from '../requests/item-requests.ts';

export interface ChangeRequest {
  readonly locations: readonly ItemLocation[];
  /** The record keys of `locations`. */
  readonly keys: readonly RecordKey[];
  /** The callback of a change, or the value of an unconditional write. */
  readonly action: Decide | NewValue;
  readonly settings: TimedSettings;
  /** See {@link Caller.skipsQueue}. */
  readonly skipsQueue: boolean;
}

export class WaitingChange implements Caller {
  readonly request: ChangeRequest;
  readonly operation: string;
  readonly signal: AbortSignal | null;
  readonly bytes: number;
  readonly skipsQueue: boolean;
  endMs: number;
  /** True once the change's writes are part of a combined write. */
  mayBeStored = false;
  isSettled = false;
  isCombinable: boolean;
  private readonly onDone: (sequenceNumbers: readonly number[] | null) => void;
  private readonly onFailed: (error: unknown) => void;

  constructor(
    request: ChangeRequest,
    onDone: WaitingChange['onDone'],
    onFailed: WaitingChange['onFailed'],
  ) {
    const { action, settings } = request;
    this.request = request;
    this.operation = settings.caller;
    this.signal = settings.signal;
    this.bytes = typeof action === 'function' ? 0 : (action.value?.length ?? 0);
    this.skipsQueue = request.skipsQueue;
    this.endMs = settings.endMs;
    // A write with `ifConfirmed` runs alone, because it checks its item on the nodes.
    this.isCombinable = typeof action === 'function' || action.ifConfirmed !== true;
    // A large transaction does not fit into a combined write.
    if (request.keys.length > GROUP_COUNT_MAX) this.isCombinable = false;
    // A transaction with a snapshot must be validated at the moment when its own commit begins.
    if (settings.snapshot !== undefined) this.isCombinable = false;
    this.onDone = onDone;
    this.onFailed = onFailed;
  }

  /** True if another waiter is a change that may be in the same batch. */
  combinesWith(other: Caller | null): other is WaitingChange {
    if (!(other instanceof WaitingChange && other.isCombinable && this.isCombinable)) return false;
    return haveSameRoute(this.request, other.request);
  }

  /** Passes the change's locks to its caller, which then applies it without combining. */
  continueAlone(): void {
    this.onDone(null);
  }

  resolve(sequenceNumbers: readonly number[]): void {
    if (this.isSettled) return;
    this.isSettled = true;
    this.onDone(sequenceNumbers);
  }

  reject(error: unknown): void {
    if (this.isSettled) return;
    this.isSettled = true;
    this.onFailed(error);
  }

  /** Fails the change with a copy of a combined write's error, which names the operation `writer`. */
  rejectShared(error: unknown, writer: string): void {
    if (!isRingletError(error)) {
      this.reject(error);
      return;
    }
    const problem = problemOf(error).replace(callName(writer), callName(this.operation));
    const definite = error.definite || !this.mayBeStored;
    this.reject(reworded(error, problem, { definite }));
  }

  /** Fails the change if its signal is aborted or its deadline has passed. */
  rejectIfAbandoned(nowMs: number): void {
    if (this.isSettled) return;
    const definite = !this.mayBeStored;
    if (this.signal?.aborted === true) {
      this.reject(abortError(callName(this.operation), this.signal, definite));
    } else if (nowMs >= this.endMs) {
      const awaited = definite
        ? 'earlier requests on the same key to finish'
        : 'the replicas to store the write';
      const problem = `${callName(this.operation)}: timed out waiting for ${awaited}`;
      const options = { definite, advice: TIMEOUT_ADVICE };
      this.reject(new RingletError('RINGLET_TIMEOUT', problem, options));
    }
  }
}

/** True if two changes have the same coordinator and write quorum. */
function haveSameRoute(
  { settings: one }: ChangeRequest,
  { settings: other }: ChangeRequest,
): boolean {
  return one.coordinatorId === other.coordinatorId && one.replication.w === other.replication.w;
}
