/**
 * Detects writes that start inside the callback of an update or a transaction. Such a write is not
 * part of the change: it survives an abort, and is repeated when the callback is retried. One variable
 * per thread tracks the synchronous callback that is running. The async context tracks the asynchronous
 * callbacks of transactions.
 *
 * Invariant: if a nested write is rejected, the enclosing change fails too. The callback may not await
 * the rejection, so the change would otherwise succeed without that write.
 */

import { createStorage, type Storage } from '../core/base/async-context.ts';
import { show } from '../core/base/check.ts';
import { InFlightSet } from '../core/base/in-flight-map.ts';
import { suspiciousCall } from '../core/base/suspicious-call.ts';
import { RingletError } from '../core/errors.ts';
import { rejectPromise } from './callback-results.ts';
import type { RequestSettings } from './request.ts';

interface RunningCallback {
  readonly method: 'update' | 'updateMany' | 'transaction';
  /** The error of the first nested write that was rejected, or `null`. */
  error: unknown;
}

const ADVICE =
  'Make the write after the call has resolved, or list all items in one transaction, as in `transaction([[map, key], [other, key]], ([a, b]) => [newA, newB])`. For a job, use `queue.prepare()`.';

/** A limiter such as fastq starts its next task in the async context of the task that has just ended. */
const CONTEXT_ADVICE =
  'If the call must be independent, such as an audit write or the task of a queue or limiter that belongs to another request, wrap its function in `AsyncResource.bind()` from `node:async_hooks` outside the transaction.';

let running: RunningCallback | null = null;

/** One run of a transaction's asynchronous callback. */
export interface RunningAttempt {
  /** The reads of the maps that the callback has used, whether through `tx` or not. */
  readonly usedReads: Set<object>;
  /** The error of the first write without `tx`, or `null`. */
  bypassError: unknown;
  /** The session of a retry, for which the reads of its own callback must not wait. */
  readonly enclosing?: number | undefined;
}

/** The attempts of transactions whose asynchronous callbacks are running. */
const attempts = new InFlightSet<RunningAttempt>();
let currentAttempt: Storage<RunningAttempt | null> | null = null;

/** Runs the asynchronous callback of a transaction. The caller must call {@link endTransaction}. */
export function runInTransaction<Result>(attempt: RunningAttempt, callback: () => Result): Result {
  attempts.add(attempt);
  currentAttempt ??= createStorage();
  return currentAttempt === null ? callback() : currentAttempt.run(attempt, callback);
}

export function endTransaction(attempt: RunningAttempt): void {
  attempts.delete(attempt);
  // Before Node.js 24, an enabled storage slows down every promise of the thread.
  if (attempts.size === 0) currentAttempt?.disable();
}

export function isInTransaction(): boolean {
  return attempts.size > 0 && attempts.has(currentAttempt?.getStore() as RunningAttempt);
}

/** Returns settings with which a read does not wait for the transaction whose callback is running. */
export function withEnclosing(settings: RequestSettings): RequestSettings {
  const enclosing = attempts.size > 0 ? currentAttempt?.getStore()?.enclosing : undefined;
  return enclosing === undefined || !isInTransaction() ? settings : { ...settings, enclosing };
}

/** Tells the transaction whose callback is running, if there is one, that a map is being read. */
export function recordRead(reads: object): void {
  if (attempts.size > 0) currentAttempt?.getStore()?.usedReads.add(reads);
}

/**
 * Starts background work that is not part of the transaction whose callback has triggered it. The rest
 * of the async context is kept.
 */
export function runOutsideTransaction<Result>(work: () => Result): Result {
  return isInTransaction() ? currentAttempt!.run(null, work) : work();
}

/** @throws {RingletError} RINGLET_OPTION_INVALID if the callback of a transaction or an update is running */
export function checkNotNested(): void {
  if (running === null && !isInTransaction()) return;
  const problem = `transaction() was called inside the callback of ${running?.method ?? 'transaction'}(), but transactions cannot be nested`;
  const usual = 'Use one transaction, and pass its `tx` to the functions that are part of it.';
  const advice = running === null ? `${usual} ${CONTEXT_ADVICE}` : usual;
  throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}

function bypassError(call: string): RingletError {
  const problem = `${call} was called inside the callback of transaction() without \`tx\`, so an abort would not undo it and a retry would repeat it`;
  const advice =
    'Make the call after the transaction has resolved. To include a write, use `tx.map(map)`, or pass `{ transaction: tx }` to `queue.add()`.';
  return suspiciousCall(problem, `${advice} ${CONTEXT_ADVICE}`);
}

function nestedError(call: string, callback: RunningCallback): RingletError {
  const problem = `${call} was called inside the callback of ${callback.method}(), so an abort would not undo it and a retry would repeat it`;
  return suspiciousCall(problem, ADVICE);
}

/**
 * Runs the application's callback of a change.
 *
 * @throws {RingletError} if it returns a promise, or starts a write.
 */
export function runCallback<Result>(
  method: RunningCallback['method'],
  callback: () => Result,
): Result {
  const outer = running;
  const own: RunningCallback = { method, error: null };
  running = own;
  try {
    const result = rejectPromise(method, callback());
    if (own.error !== null) throw own.error;
    return result;
  } finally {
    running = outer;
  }
}

/** Starts the write of a cache, which cannot join a change, and whose library may swallow an error. */
export function startSideEffect<Result>(start: () => Result): Result {
  const callback = running;
  running = null;
  try {
    return runOutsideTransaction(start);
  } finally {
    running = callback;
  }
}

function isInCallback(): boolean {
  return running !== null || isInTransaction();
}

/** Starts a write, or rejects it if a callback is running. */
export function startWrite<Result>(call: string, start: () => Promise<Result>): Promise<Result> {
  return isInCallback() ? rejectNested(call) : start();
}

/**
 * Returns the `refuseWrite` of a class (`public-calls.ts`).
 *
 * @param subject The name of an instance in messages, such as `map`.
 */
export function nestedWriteCheck(
  subject?: string,
): (target: object, method: string) => Promise<never> | null {
  return (target, method) => {
    if (!isInCallback()) return null;
    if (subject === undefined) return rejectNested(`${method}()`);
    const { name } = target as { readonly name?: string };
    return rejectNested(`${subject}.${method}()${name === undefined ? '' : ` on ${show(name)}`}`);
  };
}

function rejectNested(call: string): Promise<never> {
  const error = running === null ? bypassError(call) : nestedError(call, running);
  if (running === null) currentAttempt!.getStore()!.bypassError ??= error;
  else running.error ??= error;
  const rejected = Promise.reject(error);
  // The enclosing call fails, so an unhandled rejection need not end the process as well.
  rejected.catch(() => {});
  return rejected;
}
