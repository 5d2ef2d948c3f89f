/**
 * Backpressure for reads of items that may have in-doubt writes. Such a read can need two gets and a
 * write within one deadline. If a large burst started at once, each of those requests would wait
 * behind the whole burst in the client's queue, and most reads would time out.
 *
 * Invariant: the deadline of a waiting read is extended only while other reads succeed, and never if
 * its timeout counts from the call.
 */
import { TIMEOUT_ADVICE } from '../../../client/request-errors.ts';
import { callName } from '../../../core/base/check.ts';
import { KeyQueue } from '../../../core/base/key-queue.ts';
import { type Steps, wait } from '../../../core/base/steps.ts';
import type { StepTime } from '../../../core/base/time.ts';
import { isRingletError, RingletError } from '../../../core/errors.ts';
import type { TimedSettings } from '../requests/item-requests.ts';

/** This many reads fill the nodes' batches, and do not make a healthy replica look unresponsive. */
const RUNNING_COUNT_MAX = 256;

/** The queue's only key, which stays locked while the maximum number of reads is running. */
const GATE = ['gate'];

export class InDoubtReadQueue {
  private readonly time: StepTime;
  private readonly queue: KeyQueue;
  private runningCount = 0;
  private succeededMs = Number.NEGATIVE_INFINITY;

  constructor(time: StepTime, waitingCountMax: number) {
    this.time = time;
    this.queue = new KeyQueue({ time, waitingCountMax });
  }

  /** Runs a read once there is room for it. */
  *run<Result>(
    settings: TimedSettings,
    read: (settings: TimedSettings) => Steps<Result>,
  ): Steps<Result> {
    if (!this.queue.tryAcquire(GATE)) yield* this.waitForGate(settings);
    if (++this.runningCount < RUNNING_COUNT_MAX) this.queue.release(GATE);
    try {
      const endMs = settings.countsWaiting
        ? settings.endMs
        : Math.max(settings.endMs, this.succeededMs + settings.timeoutMs);
      if (this.time.nowMs >= endMs) throw timeoutError(settings);
      const result = yield* read({ ...settings, endMs });
      this.succeededMs = this.time.nowMs;
      return result;
    } finally {
      if (this.runningCount-- === RUNNING_COUNT_MAX) this.queue.release(GATE);
    }
  }

  private *waitForGate(settings: TimedSettings): Steps<void> {
    const endMs = settings.countsWaiting ? settings.endMs : Number.POSITIVE_INFINITY;
    const caller = { operation: settings.caller, endMs, signal: settings.signal };
    try {
      yield* wait<void>((begin, reject) => this.queue.acquire(GATE, caller, begin, reject));
    } catch (error) {
      throw isRingletError(error, 'RINGLET_TIMEOUT') ? timeoutError(settings) : error;
    }
  }
}

function timeoutError({ caller }: TimedSettings): RingletError {
  const problem = `${callName(caller)}: timed out waiting for earlier reads, which are slower during crash recovery`;
  return new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice: TIMEOUT_ADVICE });
}
