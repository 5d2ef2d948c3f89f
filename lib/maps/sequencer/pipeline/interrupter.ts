/**
 * Ends the waits of changes when the sequencer closes, whatever they are waiting for.
 *
 * Invariant: after {@link Interrupter.close}, every wait of a guarded coroutine fails at once, so the coroutine
 * unwinds without reaching a callback. A lock that it was waiting for may never be released, so every wait for such a
 * lock must be guarded.
 */
import { interruptedError } from '../../../client/request-errors.ts';
import { InFlightSet } from '../../../core/base/in-flight-map.ts';
import type { Begin, Steps } from '../../../core/base/steps.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';

export class Interrupter {
  isClosed = false;
  /** The functions that end the current waits. */
  private readonly waits = new InFlightSet<() => void>();

  /** Runs a coroutine, whose waits fail with a definite RINGLET_INTERRUPTED once the sequencer has closed. */
  *guard<Result>(steps: Steps<Result>, settings: TimedSettings): Steps<Result> {
    if (this.isClosed) throw interruptedError(settings, true);
    let next = steps.next();
    while (next.done !== true) {
      let result: unknown;
      try {
        if (!this.isClosed) result = yield this.interruptible(next.value);
        if (this.isClosed) throw interruptedError(settings, true);
      } catch (error) {
        next = steps.throw(error);
        continue;
      }
      next = steps.next(result);
    }
    return next.value;
  }

  /** @param first Runs before the remaining waits are ended. No coroutine that it resumes can continue. */
  close(first: () => void): void {
    this.isClosed = true;
    first();
    for (const end of this.waits) end();
  }

  private interruptible(begin: Begin<unknown>): Begin<unknown> {
    return (onDone, onFailed) => {
      const end = (result?: unknown): void => {
        if (this.waits.delete(end)) onDone(result);
      };
      this.waits.add(end);
      begin(end, (error) => {
        if (this.waits.delete(end)) onFailed(error);
      });
    };
  }
}
