/**
 * A window of a fixed number of running calls, and the queue in front of it. Each map has a lane, which starts its
 * oldest ready call, and the lanes take turns. Busy threads and processes divide one window (`host-share.ts`).
 *
 * The window limits the work in flight, so calls that are stuck on something else must not fill it:
 *
 * 1. A call gives up its place once a whole window of later calls has passed it, as during an outage of its partition.
 * 2. A map that has no running call may start one, even if the window is full.
 * 3. A callback gives up its place while it has no running call, and waits for neither the event loop nor libuv's pool.
 *
 * Invariant: the first two rules never raise the number of running calls above {@link WINDOW_COUNT_MAX} windows.
 */

import { rejected } from '../../../client/bucket/requests.ts';
import type { RequestSettings } from '../../../client/request.ts';
import { queueTimeoutError } from '../../../client/request-errors.ts';
import type { RequestLog } from '../../../client/request-log.ts';
import { assert } from '../../../core/base/assert.ts';
import { runDetached } from '../../../core/base/async-context.ts';
import { DelayQueue } from '../../../core/base/delay-queue.ts';
import { type HostTime, withoutBlocking } from '../../../core/base/time.ts';
import type { Limits } from '../../../core/config/limits.ts';
import { RequestList } from '../../../core/runtime/request-list.ts';
import type { Call } from '../order/call.ts';
import type { CallOrder } from '../order/call-order.ts';
import { OverloadDetector } from './overload-detector.ts';
import { CallbackPlace, type Place, type PlaceOwner } from './place.ts';

/** A client's part of a host that other threads and processes use too. */
export interface SharedHost {
  /** The client may use one of this many equal parts of a window. */
  readonly partCount: number;
  /** The total time for which the host has kept this client's markers waiting. */
  readonly lateMs: number;
  /** Call this regularly while the client uses more than its smallest part. */
  onBusy(): void;
}

export interface WindowEnvironment {
  readonly limits: Limits;
  readonly time: HostTime;
  readonly requestTimeoutMs: number;
  readonly client: { readonly hasSlowLinks?: boolean; readonly log?: RequestLog | null };
  readonly items: { readonly sharedHost?: SharedHost | undefined };
}

/** The state that all windows of a client share. */
interface WindowContext {
  readonly environment: WindowEnvironment;
  readonly order: CallOrder;
  waitingCount: number;
}

type NewCall = Pick<Call, 'kind' | 'caller' | 'map'> & { settings: Partial<RequestSettings> };

interface Lane {
  /** The ready calls by ordinal. It may still have calls that have failed. */
  readonly ready: DelayQueue<Place>;
  waitingCount: number;
  runningCount: number;
}

const WINDOW_COUNT_MAX = 4;
/** Calls on slow links mostly wait for their round trips, so more of them run at once. */
const SLOW_LINK_FACTOR = 4;
/** A client that runs fewer calls than this needs no larger part of a shared host. */
const BUSY_LOAD = 16;
/** A call takes one more place for this many written or read items, and for this many bytes of values. */
const WRITES_PER_PLACE = 4;
const READS_PER_PLACE = 8;
const BYTES_PER_PLACE = 64 * 1024;
const CHECK_MS = 10;
/** A waiting call fails if running ones have timed out, and none has succeeded for this many timeouts. */
const STALLED_TIMEOUT_COUNT = 2;
const IDLE_LANE_COUNT_MAX = 1024;

export class CallWindow implements PlaceOwner {
  readonly waiting: RequestList<Place> = new RequestList();
  readonly running: RequestList<Place> = new RequestList();
  /** True if a call has exceeded its default timeout since the last success. */
  hasTimedOut = false;
  private readonly context: WindowContext;
  /** The clock of default timeouts. */
  private readonly time: HostTime;
  private readonly fraction: number;
  private readonly sizeMax: number;
  private readonly lanes = new Map<string, Lane>();
  /** The lanes that have ready calls, in round-robin order. */
  private readonly readyLanes = new Set<Lane>();
  /** The total weight of the working calls. */
  private load = 0;
  private startedCount = 0;
  private succeededRank = 0;
  private recountedRank = 0;
  private succeededMs = 0;
  /** A moving average of the duration of successful calls, while others wait. */
  private latencyMs = 0;
  /** It exists only while calls wait, so that an earlier overload cannot shed a later burst. */
  private overload: OverloadDetector | null = null;
  private markerCount = 0;
  private isAdvancing = false;

  /** @param fraction Its size as a fraction of `limits.clientRunningCountMax`. */
  constructor(context: WindowContext, fraction: number, sizeMax = Number.POSITIVE_INFINITY) {
    this.context = context;
    this.time = withoutBlocking(context.environment.time);
    this.fraction = fraction;
    this.sizeMax = sizeMax;
  }

  get client(): object {
    return this.context;
  }

  private get size(): number {
    const { limits, client, items } = this.context.environment;
    const total =
      limits.clientRunningCountMax * (client.hasSlowLinks ? SLOW_LINK_FACTOR : this.fraction);
    return Math.min(this.sizeMax, Math.ceil(total / (items.sharedHost?.partCount ?? 1)));
  }

  get hasRoom(): boolean {
    return this.readyLanes.size === 0 && this.load < this.size;
  }

  /** Returns the outcome of a call if the queue is overloaded, and otherwise `null`. By default, it is last in its lane. */
  shed(call: NewCall, position?: number): Promise<never> | null {
    const { kind, caller, map, settings } = call;
    const { overload, waiting, readyLanes } = this;
    if (overload?.isOverloaded !== true || kind === 'ordered read' || settings.priority)
      return null;
    const laneCount = position ?? this.lanes.get(map || kind)?.waitingCount ?? 0;
    const aheadCount = Math.min(waiting.count, laneCount * Math.max(1, readyLanes.size));
    const limitMs = settings.countsWaiting ? settings.timeoutMs! : null;
    return overload.rejects(aheadCount, limitMs) ? overload.rejectionOf(caller) : null;
  }

  // ------------------------------------------------------------------------------------ Waiting

  addWaiting(place: Place): void {
    const { context } = this;
    this.waiting.add(place);
    this.laneOf(place.call).waitingCount++;
    context.waitingCount++;
    if (this.overload !== null) return;
    this.overload = new OverloadDetector(context.environment.requestTimeoutMs, this.time.nowMs);
    runDetached(() => void this.checkWhileWaiting());
  }

  private removeWaiting(place: Place): void {
    this.waiting.remove(place);
    this.context.waitingCount--;
    this.laneOf(place.call).waitingCount--;
  }

  onReady(place: Place): void {
    if (place.wait === null) return;
    const lane = this.laneOf(place.call);
    lane.ready.push(place.call.ordinal, place);
    this.readyLanes.add(lane);
    this.advance();
  }

  advance(): void {
    const { readyLanes, running } = this;
    if (this.isAdvancing || readyLanes.size === 0) return;
    const { size } = this;
    this.isAdvancing = true;
    // The loop visits a lane again once that has moved to the end.
    for (const lane of readyLanes) {
      if (this.load >= size && running.count >= 2 * size) break;
      if (this.load >= size && lane.runningCount > 0) continue;
      const place = lane.ready.pop();
      readyLanes.delete(lane);
      if (lane.ready.size > 0) readyLanes.add(lane);
      if (place.wait !== null) this.admit(place);
    }
    this.isAdvancing = false;
  }

  private admit(place: Place): void {
    const { call } = place;
    const wait = place.wait!;
    const { countsWaiting, timeoutMs } = call.settings;
    const { nowMs } = this.time;
    const leftMs = countsWaiting ? wait.sinceMs + timeoutMs - nowMs : timeoutMs;
    // A call that cannot end before its explicit deadline would only waste work, and leave its outcome unknown.
    if (leftMs < Math.min(timeoutMs / 2, 1.5 * this.latencyMs)) {
      const deadline = this.time.sleep(Math.max(0, leftMs));
      wait.end(deadline.then(() => rejected(queueTimeoutError(call))));
      return;
    }
    assert(call.ready.isOpen, 'a call starts before its predecessors');
    this.removeWaiting(place);
    this.begin(place);
    place.startMs = nowMs;
    wait.end(null);
    call.started.release();
  }

  // ------------------------------------------------------------------------------------ Running

  begin(place: Place): void {
    assert(place.state === 'queued', 'a call is admitted twice');
    place.weight = this.weightOf(place);
    place.startRank = ++this.startedCount;
    this.setState(place, 'working');
    this.running.add(place);
    this.laneOf(place.call).runningCount++;
    if (this.load >= BUSY_LOAD) this.context.environment.items.sharedHost?.onBusy();
  }

  private setState(place: Place, state: Place['state']): void {
    if (place.state === 'working') this.load -= place.weight;
    place.state = state;
    if (state === 'working') this.load += place.weight;
  }

  /** @param isProgress True if the call has run to its end, even if that was an error of the application. */
  remove(place: Place, isProgress: boolean): void {
    const { call } = place;
    const lane = this.laneOf(call);
    const hasStarted = place.state !== 'queued';
    assert(place.state !== 'ended', 'a call ends twice');
    this.setState(place, 'ended');
    if (hasStarted) {
      this.running.remove(place);
      lane.runningCount--;
    } else this.removeWaiting(place);
    if (lane.waitingCount + lane.runningCount === 0 && this.lanes.size > IDLE_LANE_COUNT_MAX)
      this.lanes.delete(call.map || call.kind);
    if (isProgress) this.hasTimedOut = false;
    if (isProgress) this.succeededRank = Math.max(this.succeededRank, place.startRank);
    if (this.overload === null || !hasStarted) return;
    this.overload.endedCount++;
    if (!isProgress) return;
    this.succeededMs = this.time.nowMs;
    if (call.wasQueued) this.latencyMs += (this.succeededMs - place.startMs - this.latencyMs) / 16;
  }

  private weightOf({ call: { kind, isWrite, items }, bytes }: Place): number {
    const itemsPerPlace = isWrite ? WRITES_PER_PLACE : READS_PER_PLACE;
    const weight =
      1 +
      (kind === 'step' ? 0 : Math.floor(items.length / itemsPerPlace)) +
      Math.floor(bytes / BYTES_PER_PLACE);
    return weight === 1 ? 1 : Math.min(weight, Math.ceil(this.size / 4));
  }

  private laneOf({ map, kind }: Call): Lane {
    const name = map || kind;
    let lane = this.lanes.get(name);
    if (lane === undefined) {
      lane = { ready: new DelayQueue(), waitingCount: 0, runningCount: 0 };
      this.lanes.set(name, lane);
    }
    return lane;
  }

  // ----------------------------------------------------------------------------- Periodic check

  private async checkWhileWaiting(): Promise<void> {
    const { context, waiting } = this;
    do {
      context.environment.items.sharedHost?.onBusy();
      await this.time.sleep(CHECK_MS);
      this.recount();
      if (this.hasTimedOut) this.failStalled();
      // While no call waits for a place or a lock, the waiting ones show a slow predecessor rather than overload.
      const isFull = this.readyLanes.size + context.order.lockWaiters.heldCount > 0;
      const backlogCount = isFull ? waiting.count + Math.min(this.load, this.running.count) : 0;
      if (this.overload!.update(backlogCount, context.waitingCount, this.time.nowMs))
        this.shedExcess();
      this.advance();
    } while (waiting.count > 0);
    this.overload = null;
    this.latencyMs = 0;
  }

  private recount(): void {
    const { size, running } = this;
    // Only a callback can become idle without the success of another call.
    const hasCallbacks = running.first instanceof CallbackPlace;
    if (!hasCallbacks && this.recountedRank === this.succeededRank) return;
    this.recountedRank = this.succeededRank;
    // A marker has then followed the work that the callbacks had given to libuv's pool.
    const markerCount = this.time.lag?.markerCount ?? this.markerCount + 1;
    const hasMarker = markerCount > this.markerCount;
    this.markerCount = markerCount;
    let passedCount = 0;
    for (let place = running.first; place !== null; place = place.next) {
      const isIdle =
        place instanceof CallbackPlace &&
        place.activity?.runningCount === 0 &&
        (hasMarker || place.state === 'idle');
      const isPassed =
        !isIdle &&
        place.startRank + size <= this.succeededRank &&
        ++passedCount <= (WINDOW_COUNT_MAX - 1) * size;
      this.setState(place, isIdle || isPassed ? 'idle' : 'working');
    }
  }

  /** Without this, a burst would need a timeout for each of its windows to learn of a total outage. */
  private failStalled(): void {
    const { requestTimeoutMs } = this.context.environment;
    const lastMs = this.time.nowMs - STALLED_TIMEOUT_COUNT * requestTimeoutMs;
    const late: Place[] = [];
    for (let place = this.waiting.first; place !== null; place = place.next) {
      if (Math.max(place.wait!.sinceMs, this.succeededMs) > lastMs) break;
      if (!place.call.settings.countsWaiting) late.push(place);
    }
    // The newest go first, so that no failure lets a successor start.
    for (const { wait, call } of late.reverse()) wait?.end(rejected(queueTimeoutError(call)));
  }

  private shedExcess(): void {
    for (const places of Map.groupBy(this.waiting.all(), ({ call }) => this.laneOf(call)).values())
      for (const [position, place] of [...places.entries()].reverse()) {
        const outcome = this.shed(place.call, position);
        if (outcome !== null) place.wait?.end(outcome);
      }
  }
}
