/**
 * Ends each call of a client by its deadline, wherever the call waits and whatever the host does. No wait needs to know
 * about that deadline, and all calls share one timer.
 *
 * - An explicit timeout counts from the call. For a call with several steps, such as a listing, it covers only the queue.
 * - A default timeout omits the waits in the client's queue and at hot keys, but only while the host responds.
 *
 * Each request of a call also has a timeout, whose error names the cause. A running call therefore gets a short grace period.
 *
 * Invariants:
 *
 * 1. A call that has expired with a definite error sends no write afterward.
 * 2. A running call that has expired keeps its position in the order of calls until its requests have ended.
 */
import {
  rejected,
  SILENT_HOST,
  SILENT_HOST_ADVICE,
  TIMEOUT_ADVICE,
} from '../../../client/request-errors.ts';
import { Alarm } from '../../../core/base/alarm.ts';
import { callName } from '../../../core/base/check.ts';
import { Deadlines } from '../../../core/base/deadlines.ts';
import { type HostTime, withoutBlocking } from '../../../core/base/time.ts';
import { RingletError } from '../../../core/errors.ts';
import type { RequestList } from '../../../core/runtime/request-list.ts';
import type { Call } from '../order/call.ts';
import type { Place } from './place.ts';
import type { WindowEnvironment } from './window-size.ts';

/** This exceeds the time for which a request waits for the host's own timeout error (`remote-items.ts`). */
const GRACE_MS = 150;
/** A call without an explicit timeout expires when the host has not responded to it for this many default timeouts. */
const SILENT_TIMEOUT_COUNT = 2;
const POLLS_PER_TIMEOUT = 8;
/** From then on, a wait in the queue ends within one timeout, because a bulk call queues again for each of its steps. */
const QUEUED_FRACTION = 1 - 1 / POLLS_PER_TIMEOUT;

type WindowCalls = Readonly<Record<'waiting' | 'running', RequestList<Place>>>;

export class CallDeadlines {
  private readonly environment: WindowEnvironment;
  /** The clock of default timeouts. */
  private readonly time: HostTime;
  private readonly deadlines: Deadlines;
  private readonly alarm: Alarm;
  private readonly windows: readonly WindowCalls[];
  /** The number of consecutive polls without a message of the host. Unlike a duration, it omits a pause of this thread. */
  private silentCount = 0;
  private isPolling = false;

  constructor(environment: WindowEnvironment, windows: readonly WindowCalls[]) {
    this.environment = environment;
    this.time = withoutBlocking(environment.time);
    this.deadlines = new Deadlines(environment.time);
    this.alarm = new Alarm(environment.time, () => this.pollHost());
    this.windows = windows;
  }

  /** Call this when a call arrives. */
  add(place: Place, isQueued: boolean): void {
    const { call } = place;
    const { countsWaiting, timeoutMs } = call.settings;
    if (isQueued || call.kind === 'transaction') {
      place.sinceMs = this.time.nowMs;
      if (!this.isPolling) this.schedulePoll();
    }
    if (countsWaiting && (isQueued || hasOneDeadline(call))) {
      const endMs = this.environment.time.nowMs + timeoutMs;
      place.deadline = this.deadlines.add(endMs, () => this.onDue(place));
    }
  }

  /** Call this when a call has started. The result settles like the call, or when it expires. */
  guard<Result>(place: Place, running: Promise<Result>): Promise<Result> {
    if (!hasOneDeadline(place.call)) this.remove(place);
    if (place.deadline === null && place.call.kind !== 'transaction') return running;
    return new Promise((resolve, reject) => {
      place.guard = {
        settle: resolve,
        blockedMs: this.time.lag?.blockedMs ?? 0,
        hasExpired: false,
      };
      running.then(resolve, reject);
    });
  }

  remove(place: Place): void {
    this.deadlines.cancel(place.deadline);
    place.deadline = null;
  }

  private onDue(place: Place): void {
    const { call, wait } = place;
    if (wait !== null) return wait.end(null);
    const { nowMs, lag } = this.environment.time;
    // The call's requests could not be sent while this thread was blocked.
    const endMs = nowMs + GRACE_MS + (lag?.blockedMs ?? 0) - place.guard!.blockedMs;
    const problem = `timed out after ${call.settings.timeoutMs} ms`;
    place.deadline = this.deadlines.add(endMs, () => expire(place, problem, TIMEOUT_ADVICE));
  }

  private schedulePoll(): void {
    const { items, time, requestTimeoutMs } = this.environment;
    this.isPolling = items.pollHost !== undefined;
    if (this.isPolling) this.alarm.set(time.nowMs + requestTimeoutMs / POLLS_PER_TIMEOUT);
  }

  private pollHost(): void {
    const { items, requestTimeoutMs } = this.environment;
    this.isPolling = false;
    if (this.windows.every(({ waiting, running }) => waiting.count + running.count === 0)) {
      this.silentCount = 0;
      return;
    }
    this.schedulePoll();
    this.silentCount = items.pollHost!() ? 0 : this.silentCount + 1;
    if (this.silentCount < SILENT_TIMEOUT_COUNT * POLLS_PER_TIMEOUT) return;
    const { nowMs } = this.time;
    const isLate = ({ sinceMs, wait }: Place): boolean =>
      nowMs - sinceMs >=
      (wait === null ? SILENT_TIMEOUT_COUNT : QUEUED_FRACTION) * requestTimeoutMs;
    const late = this.windows
      .flatMap(({ waiting, running }) => [...waiting.all(), ...running.all()])
      .filter((place) => !place.call.settings.countsWaiting && isLate(place));
    // The newest go first, so that no failure lets a successor start.
    for (const place of late.sort((one, other) => other.call.ordinal - one.call.ordinal))
      expire(place, SILENT_HOST, SILENT_HOST_ADVICE);
  }
}

/** False for a call whose timeout applies separately to the queue and to each of its steps. */
function hasOneDeadline({ kind, caller }: Call): boolean {
  if (kind === 'write') return caller !== 'setMany';
  return kind === 'read' || kind === 'ordered read' || kind === 'transaction';
}

/** Fails a call, unless it is running and only its requests have timeouts. */
function expire(place: Place, problem: string, advice: string): void {
  const { call, wait, guard } = place;
  if (wait === null && (guard === null || place.hasEnded)) return;
  const definite = wait !== null || !place.mayWrite;
  const message = `${callName(call.caller)}: ${problem}`;
  const error = new RingletError('RINGLET_TIMEOUT', message, { definite, advice });
  if (wait !== null) wait.end(rejected(error));
  else {
    guard!.hasExpired = true;
    guard!.settle(rejected(error));
    place.onExpired(error);
  }
}
