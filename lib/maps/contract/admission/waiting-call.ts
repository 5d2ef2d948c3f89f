/** The wait of one call, from its arrival until it starts or fails. A call that fails here has had no effect. */
import { rejected } from '../../../client/bucket/requests.ts';
import type { RequestSettings } from '../../../client/request.ts';
import { closedError, queueTimeoutError } from '../../../client/request-errors.ts';
import { addAbortListener, removeAbortListener } from '../../../core/base/abort-listeners.ts';
import { bindContext } from '../../../core/base/async-context.ts';
import { callName } from '../../../core/base/check.ts';
import type { Deadlines } from '../../../core/base/deadlines.ts';
import { resumeIn, type Scope } from '../../../core/base/steps.ts';
import type { HostTime } from '../../../core/base/time.ts';
import { abortError } from '../../../core/errors.ts';
import type { Call } from '../order/call.ts';

export interface WaitContext {
  readonly time: HostTime;
  readonly deadlines: Deadlines;
  readonly traceScope: Scope<unknown> | undefined;
  /** Receives the time that each call has waited, and whether it was then rejected. */
  waits: { record(durationMs: number, hasFailed: boolean): void } | null;
  /** The size of the values of the waiting calls. */
  waitingBytes: number;
  isClosed: boolean;
}

/**
 * Sets `call.endWait`, and calls it if the signal is aborted or an explicit timeout passes.
 *
 * @param start Runs in the call's async context, with the timeout that remains.
 */
export function beginWait(
  context: WaitContext,
  call: Call,
  start: (settings: RequestSettings) => void,
  reject: (outcome: Promise<never>) => void,
): void {
  const { time, deadlines, traceScope } = context;
  const { caller, settings } = call;
  const { signal, timeoutMs, countsWaiting, meter } = settings;
  const sinceMs = time.nowMs;
  const resume = traceScope?.getStore() === undefined ? undefined : resumeIn(traceScope);
  const begin = bindContext<[RequestSettings], void>(
    resume ? (own) => resume(() => start(own)) : start,
  );
  const onEnd = (): void => call.endWait?.(null);
  const deadline = countsWaiting ? deadlines.add(sinceMs + timeoutMs, onEnd) : null;
  call.hasWaited = true;
  context.waitingBytes += call.bytes;
  addAbortListener(signal, onEnd);
  call.endWait = (given) => {
    const { nowMs } = time;
    let outcome = given;
    if (context.isClosed) outcome ??= rejected(closedError(caller));
    if (signal?.aborted) outcome ??= rejected(abortError(callName(caller), signal, true));
    if (deadline !== null && nowMs >= deadline.endMs) outcome ??= rejected(queueTimeoutError(call));
    call.endWait = null;
    context.waitingBytes -= call.bytes;
    time.onProgress?.();
    deadlines.cancel(deadline);
    removeAbortListener(signal, onEnd);
    context.waits?.record(nowMs - sinceMs, outcome !== null);
    if (meter !== undefined) meter.queuedMs += nowMs - sinceMs;
    if (outcome !== null) reject(outcome);
    else begin(deadline === null ? settings : { ...settings, timeoutMs: deadline.endMs - nowMs });
  };
}
