/** The wait of one call, from its arrival until it starts or fails. A call that fails here has had no effect. */

import type { RequestSettings } from '../../../client/request.ts';
import {
  closedError,
  predecessorTimeoutError,
  queueTimeoutError,
  rejected,
} from '../../../client/request-errors.ts';
import { addAbortListener, removeAbortListener } from '../../../core/base/abort-listeners.ts';
import { bindContext } from '../../../core/base/async-context.ts';
import { callName } from '../../../core/base/check.ts';
import { resumeIn, type Scope } from '../../../core/base/steps.ts';
import type { HostTime } from '../../../core/base/time.ts';
import { abortError } from '../../../core/errors.ts';
import type { Place, QueueWait } from './place.ts';

export interface WaitContext {
  readonly time: HostTime;
  readonly traceScope: Scope<unknown> | undefined;
  /** Receives the time that each call has waited, and whether it was then rejected. */
  waits: { record(durationMs: number, hasFailed: boolean): void } | null;
  /** The size of the values of the queued calls. */
  queuedValueBytes: number;
  isClosed: boolean;
}

/** Continues a call whose wait has ended, either with the timeout that remains or with its failure. */
export type AfterWait = (next: RequestSettings | Promise<never>) => void;

/** The wait also ends if the call's signal is aborted. */
export class Wait implements QueueWait {
  private readonly calledMs: number;
  private readonly context: WaitContext;
  private readonly place: Place;
  private readonly resume: AfterWait;
  private readonly onAbort: (() => void) | null;

  /** @param resume Runs in the call's async context. */
  constructor(context: WaitContext, place: Place, resume: AfterWait) {
    const { time, traceScope } = context;
    const { signal } = place.call.settings;
    const inTrace = traceScope?.getStore() === undefined ? undefined : resumeIn(traceScope);
    this.calledMs = time.nowMs;
    this.context = context;
    this.place = place;
    this.resume = bindContext(inTrace ? (next) => inTrace(() => resume(next)) : resume);
    this.onAbort = signal && (() => place.wait?.end(null));
    addAbortListener(signal, this.onAbort!);
    context.queuedValueBytes += place.bytes;
  }

  end(given: Promise<never> | null): void {
    const { context, place } = this;
    const { call, deadline } = place;
    const { caller, settings } = call;
    const { signal, meter } = settings;
    const { nowMs } = context.time;
    let outcome = given;
    if (context.isClosed) outcome ??= rejected(closedError(caller));
    if (signal?.aborted) outcome ??= rejected(abortError(callName(caller), signal, true));
    if (deadline !== null && nowMs >= deadline.endMs)
      outcome ??= rejected(
        call.ready.isOpen || settings.after
          ? queueTimeoutError(call)
          : predecessorTimeoutError(call),
      );
    place.wait = null;
    context.queuedValueBytes -= place.bytes;
    context.time.onProgress?.();
    removeAbortListener(signal, this.onAbort!);
    context.waits?.record(nowMs - this.calledMs, outcome !== null);
    if (meter !== undefined) meter.queuedMs += nowMs - this.calledMs;
    this.resume(
      outcome ??
        (deadline === null ? settings : { ...settings, timeoutMs: deadline.endMs - nowMs }),
    );
  }
}
