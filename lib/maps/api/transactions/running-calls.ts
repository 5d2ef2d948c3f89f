/**
 * The calls that a transaction's callback has started. The transaction waits for them, even if the callback has not.
 *
 * Invariant: a chain that awaits only calls of the transaction ends before the commit begins. If one of its calls
 * fails after the callback has returned, the transaction fails too, because the rest of the chain may not run.
 */
import type { HostTime } from '../../../core/base/time.ts';
import { WatchedPromise } from './watched-promise.ts';

interface FailedCall {
  readonly error: unknown;
  /** True if the transaction must not commit. */
  readonly isFatal: () => boolean;
}

/** Without `HostTime.afterMicrotasks`, a chain gets this many microtasks to make its next call. */
const MICROTASK_COUNT = 40;

export class RunningCalls {
  runningCount = 0;
  readonly failures: FailedCall[] = [];
  /** True if a read was running after the callback had returned. */
  hasLateRead = false;
  /** Returns a promise if the callback must let others run before it continues. */
  pace: (() => Promise<void> | undefined) | undefined = undefined;
  /** Called whenever the last running call has ended. */
  onAllEnded: (() => void) | null = null;
  private hasReturned = false;
  private startedCount = 0;
  private onIdle: (() => void) | null = null;

  async addRead<Result>(read: Promise<Result>): Promise<Result> {
    this.start();
    try {
      const result = await read;
      const pause = this.pace?.();
      if (pause !== undefined) await pause;
      return result;
    } catch (error) {
      if (this.hasReturned) this.failures.push({ error, isFatal: () => true });
      throw error;
    } finally {
      this.hasLateRead ||= this.hasReturned;
      this.end();
    }
  }

  /** @param isPartial Returns true if the failed call may have buffered some of its writes. */
  addWrite<Result>(write: Promise<Result>, isPartial: () => boolean): Promise<Result> {
    const call = WatchedPromise.following(write);
    this.start();
    write.then(this.end, (error) => {
      const [isLate, isTorn] = [this.hasReturned, isPartial()];
      this.failures.push({
        error,
        isFatal: () => isTorn || !call.isObserved || (isLate && !call.isCaught),
      });
      this.end();
    });
    return call;
  }

  /** Call this when the callback has returned. It waits until no call is running or about to start. */
  async drain(time: HostTime): Promise<void> {
    this.hasReturned = true;
    for (let count = 0; count < this.startedCount; ) {
      count = this.startedCount;
      if (this.runningCount > 0)
        await new Promise<void>((resolve) => {
          this.onIdle = resolve;
        });
      if (time.afterMicrotasks !== undefined) await time.afterMicrotasks();
      else for (let round = 0; round < MICROTASK_COUNT; round++) await time.onProgress?.();
    }
  }

  private start(): void {
    this.runningCount++;
    this.startedCount++;
  }

  private readonly end = (): void => {
    if (--this.runningCount > 0) return;
    this.onAllEnded?.();
    this.onIdle?.();
  };
}
