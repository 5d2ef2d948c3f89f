/**
 * Limits the work that single calls start at once, where admission control cannot: one call can write thousands of
 * index entries, or read thousands of items that are in doubt. Their requests would otherwise overflow the client's
 * queue, or wait there until they time out.
 *
 * Invariants:
 *
 * 1. Callers wait only while the semaphore is full, and patient ones wait behind all others.
 * 2. The deadline of a patient caller is extended only while other work succeeds.
 */
import { assert } from '../../../core/base/assert.ts';
import type { Steps } from '../../../core/base/steps.ts';
import type { StepTiming } from '../../../core/base/time.ts';
import { type AwaitedEvent, abandonedWaitError, SharedWork } from './shared-work.ts';
import type { TimedSettings } from './timed-settings.ts';

interface SemaphoreOptions {
  readonly countMax: number;
  readonly event: AwaitedEvent;
  /** True for a caller that mostly waits for its own other work, so that its timeout restarts with each success. */
  readonly isPatient: (caller: TimedSettings) => boolean;
}

export class Semaphore {
  private readonly time: StepTiming;
  private readonly options: SemaphoreOptions;
  private readonly waits: SharedWork;
  /** The functions that resume the waiting callers. */
  private readonly urgent = new Set<() => void>();
  private readonly patient = new Set<() => void>();
  private count = 0;
  private isResuming = false;
  private succeededMs = Number.NEGATIVE_INFINITY;

  constructor(time: StepTiming, options: SemaphoreOptions) {
    this.time = time;
    this.options = options;
    this.waits = new SharedWork(time, undefined);
  }

  get isFull(): boolean {
    return this.count >= this.options.countMax;
  }

  /**
   * Waits until a full semaphore has room, and may extend the caller's deadline.
   *
   * @throws {RingletError} Always definite.
   */
  *awaitRoom(caller: TimedSettings): Steps<void> {
    const { event, isPatient } = this.options;
    const line = isPatient(caller) ? this.patient : this.urgent;
    const waiter = isPatient(caller) ? { ...caller, endMs: Number.POSITIVE_INFINITY } : caller;
    let own = (): void => {};
    const register = (resume: () => void): void => {
      own = resume;
      line.add(resume);
    };
    try {
      yield* this.waits.waitInTime(waiter, register, event);
    } finally {
      line.delete(own);
    }
    this.extendDeadline(caller);
    if (this.time.nowMs >= caller.endMs) throw abandonedWaitError(caller, event);
  }

  /** Restarts the timeout of a patient caller from the last success. */
  extendDeadline(caller: TimedSettings): void {
    if (this.options.isPatient(caller))
      caller.endMs = Math.max(caller.endMs, this.succeededMs + caller.timeoutMs);
  }

  /** Waits for room, and then runs work that counts as `weight` requests. */
  *run<Result>(weight: number, caller: TimedSettings, work: () => Steps<Result>): Steps<Result> {
    if (this.isFull) yield* this.awaitRoom(caller);
    this.count += weight;
    try {
      const result = yield* work();
      this.succeededMs = this.time.nowMs;
      return result;
    } finally {
      this.count -= weight;
      assert(this.count >= 0, 'a semaphore is released too often');
      // Work can finish while it is being resumed, which must not cause deep recursion.
      if (!this.isResuming) this.resumeWaiting();
    }
  }

  private resumeWaiting(): void {
    const { urgent, patient } = this;
    this.isResuming = true;
    while (!this.isFull && urgent.size + patient.size > 0) {
      const [resume] = urgent.size > 0 ? urgent : patient;
      resume!();
    }
    this.isResuming = false;
  }
}
