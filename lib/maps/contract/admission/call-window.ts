/**
 * A window of a fixed number of running calls, and the queue in front of it. Each map has a lane, which starts its
 * oldest ready call, and the lanes take turns. Busy threads and processes divide one window (`host-share.ts`).
 *
 * The window limits the work in flight, so a call has a place only while it works:
 *
 * 1. A call gives up its place when it reports a wait (`call-origin.ts`), and a long write while its callback runs.
 * 2. The calls of a partition without a quorum wait in a queue of their own (`stalled-partitions.ts`).
 * 3. The calls of a hot key share their commits, so each takes only part of a place. Beyond one window of them, the next
 *    one waits until the first few have finished.
 * 4. A callback gives up its place while it has no running call, and waits for neither the event loop nor libuv's pool.
 *
 * Two more rules cover the waits that nothing reports. A call gives up its place once a whole window of later calls has
 * passed it, and a map that has no running call may start one even if the window is full.
 *
 * Invariants:
 *
 * 1. The calls that have reported a wait can all continue at once, so beyond `WindowSize.waitingMax`, they count as working.
 * 2. The last two rules never raise the number of working calls above {@link WINDOW_COUNT_MAX} windows.
 */

import type { WaitCause } from '../../../client/call-origin.ts';
import type { RequestSettings } from '../../../client/request.ts';
import { queueTimeoutError, rejected } from '../../../client/request-errors.ts';
import type { PartitionId } from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import { runDetached } from '../../../core/base/async-context.ts';
import { DelayQueue } from '../../../core/base/delay-queue.ts';
import { whenOpen } from '../../../core/base/latch.ts';
import { type HostTime, withoutBlocking } from '../../../core/base/time.ts';
import { RequestList } from '../../../core/runtime/request-list.ts';
import type { Call } from '../order/call.ts';
import type { CallOrder } from '../order/call-order.ts';
import { OverloadDetector } from './overload-detector.ts';
import { CallbackPlace, type Place, type PlaceOwner, type Stall } from './place.ts';
import { StalledPartitions } from './stalled-partitions.ts';
import { type WindowEnvironment, type WindowOptions, WindowSize } from './window-size.ts';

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
/** A call behind this many unfinished ones on its item takes only a part of its places. */
const HOT_COUNT_MIN = 64;
const HOT_FRACTION = 1 / 4;
/** A call that has found a whole window of them continues once only this fraction of a window is left. */
const HOT_RESUME_FRACTION = 15 / 16;
/** A client that runs fewer calls than this needs no larger part of a shared host. */
const BUSY_LOAD = 16;
const CHECK_MS = 10;
/** A transaction keeps its place in the queue of a hot key for this long at most. */
const QUEUED_MS_MAX = 250;
/** A waiting call fails if running ones have timed out, and none has succeeded for this many timeouts. */
const STALLED_TIMEOUT_COUNT = 2;
/** While other calls succeed, one in the queue of a partition fails after this fraction of a timeout. */
const UNAVAILABLE_FRACTION = 0.9;
const IDLE_LANE_COUNT_MAX = 1024;

export class CallWindow implements PlaceOwner {
  readonly waiting: RequestList<Place> = new RequestList();
  readonly running: RequestList<Place> = new RequestList();
  /** True if a call has exceeded its default timeout since the last success. */
  private hasTimedOut = false;
  private readonly context: WindowContext;
  /** The clock of default timeouts. */
  private readonly time: HostTime;
  private readonly size: WindowSize;
  private readonly lanes = new Map<string, Lane>();
  /** The lanes that have ready calls, in round-robin order. */
  private readonly readyLanes = new Set<Lane>();
  private readonly partitions: StalledPartitions;
  /** The next call of each item that has a whole window of unfinished calls. */
  private readonly atHotKeys = new Set<Place>();
  /** The number and the total weight of the working calls, and the weight of those that have reported a wait. */
  private workingCount = 0;
  private workingLoad = 0;
  private waitingLoad = 0;
  /** The weight of the working calls that have several items. */
  private linkingLoad = 0;
  private startedCount = 0;
  private succeededRank = 0;
  private recountedRank = 0;
  private succeededMs = 0;
  /** A moving average of the duration of successful calls, while others wait. */
  private latencyMs = 0;
  /** It exists only while calls wait or the overload lasts, so that an earlier overload cannot shed a later burst. */
  private overload: OverloadDetector | null = null;
  private markerCount = 0;
  private isAdvancing = false;

  constructor(context: WindowContext, options: WindowOptions) {
    this.context = context;
    this.time = withoutBlocking(context.environment.time);
    this.partitions = new StalledPartitions(this.time);
    this.size = new WindowSize(context.environment, options);
  }

  get client(): object {
    return this.context;
  }

  private get load(): number {
    return this.workingLoad + Math.max(0, this.waitingLoad - this.size.waitingMax);
  }

  get hasRoom(): boolean {
    return this.readyLanes.size === 0 && this.load < this.size.current;
  }

  /** True if a call whose predecessors have started need not enter the queue. */
  mayStart({ call }: Place): boolean {
    return (
      this.hasRoom &&
      !this.lacksRoomToLink(call) &&
      this.blockingStallOf(call) === null &&
      this.aheadOf(call) === undefined
    );
  }

  /** Calls that link several items commit one batch after the other, so slow disks must not let more of them line up. */
  private lacksRoomToLink(call: Call): boolean {
    return (
      call.items.length > 1 &&
      this.linkingLoad >= this.size.withFastDisks &&
      this.context.order.aheadOf(call, 1) !== undefined
    );
  }

  /** Returns the stall in whose queue a call must wait. */
  private blockingStallOf(call: Call): Stall | null {
    const stall = this.partitions.of(call);
    if (stall === null || !this.partitions.isFull(stall, call)) return null;
    // Once such a call has started, the later calls on its other items can continue. A transaction would lock those.
    const holdsOthers = call.isSequenced && call.items.length > 1 && call.caller !== 'transaction';
    return holdsOthers && 2 * this.waitingLoad < this.size.waitingMax ? null : stall;
  }

  /**
   * Returns the call whose end another one must await at a hot key. Calls that wait for a reservation do not count,
   * because its holder may be awaiting a read behind them (`reservations.ts`).
   */
  private aheadOf(call: Call, fraction = 1): Call | undefined {
    const { order } = this.context;
    if (!order.mayFollow(call)) return undefined;
    const size = call.items.length === 1 ? this.size.current : this.size.withFastDisks;
    const ahead = order.aheadOf(call, Math.ceil(fraction * size));
    return ahead?.isHeldUp === true ? undefined : ahead;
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
    const { requestTimeoutMs, time } = context.environment;
    this.overload = new OverloadDetector(requestTimeoutMs, time);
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
    const { readyLanes } = this;
    if (this.isAdvancing || readyLanes.size === 0) return;
    const size = this.size.current;
    this.isAdvancing = true;
    // The loop visits a lane again once that has moved to the end.
    for (const lane of readyLanes) {
      if (this.load >= size && this.workingCount >= 2 * size) break;
      const isFull = this.load >= size || this.lacksRoomToLink(lane.ready.first!.call);
      if (isFull && lane.runningCount > 0) continue;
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
    if (this.divert(place, nowMs)) return;
    const leftMs = countsWaiting ? place.sinceMs + timeoutMs - nowMs : timeoutMs;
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

  /** Makes a call whose turn has come wait for its partition or its hot key, and returns true if it has to. */
  private divert(place: Place, nowMs: number): boolean {
    const { call } = place;
    const wait = place.wait!;
    if (this.partitions.of(call)?.hasTimedOut === true && !call.settings.countsWaiting) {
      const timeoutCount =
        this.succeededMs > place.sinceMs ? UNAVAILABLE_FRACTION : STALLED_TIMEOUT_COUNT;
      if (nowMs >= place.sinceMs + timeoutCount * this.context.environment.requestTimeoutMs) {
        wait.end(rejected(queueTimeoutError(call)));
        return true;
      }
    }
    const stall = this.blockingStallOf(call);
    if (stall !== null) {
      stall.queue.push(call.ordinal, place);
      place.onHeldUp?.(stall.partition, place);
      return true;
    }
    const ahead = this.aheadOf(call);
    if (ahead === undefined) return false;
    // Waiting for a later one lets several calls start together, instead of each having to wait here.
    const later = call.items.length === 1 ? this.aheadOf(call, HOT_RESUME_FRACTION) : undefined;
    this.atHotKeys.add(place);
    whenOpen((later ?? ahead).finished, () => this.atHotKeys.delete(place) && this.onReady(place));
    return true;
  }

  // ------------------------------------------------------------------------------------ Running

  begin(place: Place): void {
    assert(place.state === 'queued', 'a call is admitted twice');
    const weight = this.size.weightOf(place);
    const isHot =
      weight === 1 && this.context.order.aheadOf(place.call, HOT_COUNT_MIN) !== undefined;
    place.weight = isHot ? HOT_FRACTION : weight;
    place.startRank = ++this.startedCount;
    this.setState(place, 'working');
    this.running.add(place);
    this.laneOf(place.call).runningCount++;
    this.checkPartitions(place);
    if (this.load >= BUSY_LOAD) this.context.environment.items.sharedHost?.onBusy();
  }

  private setState(place: Place, state: Place['state']): void {
    this.count(place, -1);
    place.state = state;
    this.count(place, 1);
  }

  private count({ state, weight, call }: Place, sign: 1 | -1): void {
    if (state === 'waiting') this.waitingLoad += sign * weight;
    if (state !== 'working') return;
    this.workingLoad += sign * weight;
    this.workingCount += sign;
    if (call.items.length > 1) this.linkingLoad += sign * weight;
  }

  /** Takes the place of a running call away if one of its items is known to be unavailable. */
  private checkPartitions(place: Place): void {
    const stall = this.partitions.of(place.call);
    if (stall === null || this.partitions.hasStall(place)) return;
    this.partitions.join(place, stall);
    this.setState(place, 'waiting');
    // The hook can start other calls, which must not overtake this one.
    if (place.onHeldUp !== null) place.onWait(stall.partition);
  }

  onWait(place: Place, cause: WaitCause): void {
    const { state, call } = place;
    if (state === 'queued' || state === 'paused' || state === 'ended') return;
    const { time } = this.context.environment;
    if (place instanceof CallbackPlace && cause === 'queue') {
      place.queuedSinceMs ??= time.nowMs;
      place.isBehindHotKey ||= state === 'waiting' || this.isSlowQueue(place, time.nowMs);
      if (!place.isBehindHotKey) return;
    }
    this.setState(place, 'waiting');
    if (place instanceof CallbackPlace) place.isWaiting = true;
    else if (typeof cause !== 'number') {
      call.isHeldUp = true;
      this.partitions.endReports(place);
      place.onDecided();
      for (const next of [...this.atHotKeys]) if (this.atHotKeys.delete(next)) this.onReady(next);
    } else if (this.partitions.onStalled(place, cause))
      // A call that waits behind another one on its item has sent no request that could report the partition.
      for (const other of this.running.all()) this.checkPartitions(other);
    place.onHeldUp?.(cause, place);
    this.advance();
  }

  /**
   * True if a transaction that queues at a hot key should give up its place. While that queue keeps this thread busy, it
   * is work like any other, and starting a whole burst at once would take 1.5 to 2.4 times the CPU time.
   */
  private isSlowQueue({ queuedSinceMs }: CallbackPlace, nowMs: number): boolean {
    const { lag } = this.context.environment.time;
    if (queuedSinceMs === null) return false;
    return lag === undefined || lag.hasSpareTime || nowMs - queuedSinceMs >= QUEUED_MS_MAX;
  }

  /** Takes the place of a long write away while its callback runs. */
  pause(place: Place): void {
    if (place.state === 'queued' || place.state === 'ended') return;
    this.setState(place, 'paused');
    this.advance();
  }

  resume(place: Place): void {
    if (place.state !== 'waiting' && place.state !== 'paused') return;
    place.startRank = ++this.startedCount;
    this.setState(place, 'working');
  }

  /** @param isProgress True if the call has run to its end, even if that was an error of the application. */
  remove(place: Place, isProgress: boolean): void {
    const { call } = place;
    const lane = this.laneOf(call);
    const hasStarted = place.state !== 'queued';
    const hasWorked = place.state !== 'waiting';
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
    if (!hasStarted) this.atHotKeys.delete(place);
    if (this.overload === null || !hasStarted) return;
    this.overload.endedCount++;
    if (!isProgress) return;
    this.succeededMs = this.time.nowMs;
    if (call.wasQueued && hasWorked)
      this.latencyMs += (this.succeededMs - place.startMs - this.latencyMs) / 16;
  }

  onTimeout({ stall }: Place): void {
    this.hasTimedOut = true;
    if (stall !== null) stall.hasTimedOut = true;
  }

  /** Starts the calls that the end of another one allows. Call this after that one has released its items. */
  advanceAfter(place: Place, isProgress: boolean): void {
    const { stall } = place;
    this.partitions.endReports(place);
    if (stall !== null) {
      const { isAdvancing } = this;
      this.isAdvancing = true;
      if (this.partitions.leave(place, isProgress, (next) => this.admit(next))) this.reopen(stall);
      this.isAdvancing = isAdvancing;
    }
    this.advance();
  }

  onAvailable(partition: PartitionId): void {
    const stall = this.partitions.get(partition);
    if (stall === undefined) return;
    this.reopen(stall);
    this.advance();
  }

  /** Ends a stall. Its running calls take their places back, so that a slow partition does not get a further window each time. */
  private reopen(stall: Stall): void {
    const { isAdvancing } = this;
    const queued = this.partitions.end(stall);
    this.isAdvancing = true;
    for (let place = this.running.first; place !== null; place = place.next) {
      if (place.stall !== stall) continue;
      place.stall = null;
      if (!place.call.isHeldUp) this.resume(place);
      this.checkPartitions(place);
    }
    for (const next of queued) this.onReady(next);
    this.isAdvancing = isAdvancing;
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
      for (const stall of this.partitions.unreported()) this.reopen(stall);
      if (this.hasTimedOut) this.failStalled();
      // While no call waits for a place or a lock, the waiting ones show a slow predecessor rather than overload.
      const isFull =
        this.readyLanes.size + this.atHotKeys.size + context.order.lockWaiters.heldCount > 0;
      const backlogCount = isFull ? waiting.count + Math.min(this.load, this.running.count) : 0;
      if (this.overload!.update(backlogCount, context.waitingCount)) this.shedExcess();
      this.advance();
    } while (waiting.count > 0 || this.overload!.isOverloaded);
    this.overload = null;
    this.latencyMs = 0;
  }

  private recount(): void {
    const { running } = this;
    const size = this.size.current;
    // Only a callback can become idle without the success of another call.
    const hasCallbacks = running.first instanceof CallbackPlace;
    if (!hasCallbacks && this.recountedRank === this.succeededRank) return;
    this.recountedRank = this.succeededRank;
    // A marker has then followed the work that the callbacks had given to libuv's pool.
    const markerCount = this.time.lag?.markerCount ?? this.markerCount + 1;
    const hasMarker = markerCount > this.markerCount;
    this.markerCount = markerCount;
    const { nowMs } = this.context.environment.time;
    let passedCount = 0;
    for (let place = running.first; place !== null; place = place.next) {
      const callback = place instanceof CallbackPlace ? place : null;
      const isIdle =
        callback?.activity?.runningCount === 0 && (hasMarker || place.state === 'idle');
      if (callback !== null) callback.isBehindHotKey ||= this.isSlowQueue(callback, nowMs);
      if (!isIdle && (callback?.isWaiting || callback?.isBehindHotKey))
        this.setState(place, 'waiting');
      if (place.state === 'paused' || (place.state === 'waiting' && !isIdle)) continue;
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
      if (Math.max(place.sinceMs, this.succeededMs) > lastMs) break;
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
