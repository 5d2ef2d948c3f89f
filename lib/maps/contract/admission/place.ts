/** A call's claim to a place in a window (`call-window.ts`), from its arrival until its end. */
import type { CallOrigin, WaitCause } from '../../../client/call-origin.ts';
import type { RequestSettings } from '../../../client/request.ts';
import type { PartitionId } from '../../../core/base/address.ts';
import type { Deadline } from '../../../core/base/deadlines.ts';
import type { DelayQueue } from '../../../core/base/delay-queue.ts';
import type { Latch } from '../../../core/base/latch.ts';
import { type HostTime, queueMicrotask } from '../../../core/base/time.ts';
import type { RingletError } from '../../../core/errors.ts';
import type { Linked } from '../../../core/runtime/request-list.ts';
import type { Call } from '../order/call.ts';

export type PlaceState =
  /** The call has not started. */
  | 'queued'
  /** It has its place. */
  | 'working'
  /** It has no place, because its callback is idle or later calls have passed it. A check can give the place back. */
  | 'idle'
  /** It has no place, because it has reported a wait (`call-origin.ts`). */
  | 'waiting'
  /** It has no place, because it is a long write whose callback is running. */
  | 'paused'
  | 'ended';

export type Start<Result, Own extends Place = Place> = (
  settings: RequestSettings,
  place: Own,
) => Promise<Result>;

/** The part of a window that a place uses. */
export interface PlaceOwner {
  /** Identifies the client. */
  readonly client: object;
  onWait(place: Place, cause: WaitCause): void;
  onAvailable(partition: PartitionId): void;
  /** Gives a call its place back, even if the window is full. */
  resume(place: Place): void;
}

export class Place<Own extends Call = Call> implements Linked<Place>, CallOrigin {
  previous: Place | null = null;
  next: Place | null = null;
  readonly call: Own;
  readonly window: PlaceOwner;
  /** The size of the call's values. */
  readonly bytes: number;
  state: PlaceState = 'queued';
  /** The wait of a call that is in the queue. */
  wait: QueueWait | null = null;
  /** The time of the call on the clock of default timeouts, if it is a transaction or has been queued. */
  sinceMs = 0;
  /** The end of its explicit timeout, and what it needs to expire while it runs (`call-deadlines.ts`). */
  deadline: Deadline | null = null;
  guard: Guard | null = null;
  /** Its share of the window, its position in the order of starts, and its start time. They are set when it starts. */
  weight = 0;
  startRank = 0;
  startMs = 0;
  /** Opens when its callback has run (`lock-waiters.ts`). */
  decided: Latch | null = null;
  /** The partition without a quorum on which the running call depends. */
  stall: Stall | null = null;
  /** Called when the call begins to wait, whether it has started or stays in the queue of a partition. */
  onHeldUp: ((cause: WaitCause, place: Place) => void) | null = null;
  /** Opens when it has ended. It exists only if something waits for that. */
  ended: Latch | null = null;

  constructor(window: PlaceOwner, call: Own, bytes = 0) {
    this.window = window;
    this.call = call;
    this.bytes = bytes;
  }

  get client(): object {
    return this.window.client;
  }

  get hasEnded(): boolean {
    return this.state === 'ended' || this.guard?.hasExpired === true;
  }

  /** True if the running call may have written something. */
  get mayWrite(): boolean {
    return this.call.isWrite;
  }

  /** Called when the running call has expired. */
  onExpired(_error: RingletError): void {}

  onWait(cause: WaitCause): void {
    // The report can come from the middle of any request, where no other call may start.
    if (this.state !== 'ended') queueMicrotask(() => this.window.onWait(this, cause));
  }

  onAvailable(partition: PartitionId): void {
    queueMicrotask(() => this.window.onAvailable(partition));
  }

  onDecided(): void {
    const { decided } = this;
    this.decided = null;
    decided?.release();
  }
}

/** The place of a transaction or a snapshot. */
export class CallbackPlace<Own extends Call = Call> extends Place<Own> {
  /** The calls that its running callback has made on the transaction or snapshot. */
  activity: { readonly runningCount: number } | null = null;
  /** True for a transaction that other writes may be waiting for. */
  hasReservation = false;
  /** True from the time when a transaction sends a commit with writes, until it begins another attempt. */
  isCommitting = false;
  /** The error with which a transaction has expired. It must then neither run its callback nor commit. */
  expiry: RingletError | null = null;
  /** Stops the running callback of a transaction. */
  stop: ((reason: () => RingletError) => void) | null = null;
  /** True from the report of a wait until the callback's calls have ended. */
  isWaiting = false;
  /** True once it has given up its place in the queue of a hot key. The sequencer then limits it until it ends. */
  isBehindHotKey = false;
  /** The start of its current wait in such a queue, and the duration of the earlier ones. */
  queuedSinceMs: number | null = null;
  private pastQueuedMs = 0;

  override get mayWrite(): boolean {
    return this.isCommitting;
  }

  override onExpired(error: RingletError): void {
    this.expiry = error;
    this.stop?.(() => error);
  }

  /** Returns the time that it has spent in the queues of hot keys. */
  queuedMsOn(time: Pick<HostTime, 'nowMs'>): number {
    return this.pastQueuedMs + (this.queuedSinceMs === null ? 0 : time.nowMs - this.queuedSinceMs);
  }

  /** Call this whenever none of the callback's calls is running any more. */
  endWait(time: Pick<HostTime, 'nowMs'>): void {
    this.pastQueuedMs = this.queuedMsOn(time);
    this.queuedSinceMs = null;
    if (this.isWaiting && !this.isBehindHotKey) this.window.resume(this);
    this.isWaiting = false;
  }
}

/** Stands for the places of a listing, whose settings exist before its calls do. */
export class ListingOrigin implements CallOrigin {
  readonly client: object;
  place: Place | null = null;

  constructor(client: object) {
    this.client = client;
  }

  onWait(cause: WaitCause): void {
    this.place?.onWait(cause);
  }

  onAvailable(partition: PartitionId): void {
    this.place?.onAvailable(partition);
  }
}

/** The calls of a window that depend on one partition without a quorum (`stalled-partitions.ts`). */
export interface Stall {
  readonly partition: PartitionId;
  /** The number of running calls with a single item, and the weight of all running calls. */
  singleCount: number;
  weight: number;
  /** The running calls whose own requests wait for the partition, and the time at which the last one stopped doing so. */
  readonly reporters: Set<Place>;
  reportedMs: number;
  /** The calls that have not started, by their ordinals. It may still have calls that have failed. */
  readonly queue: DelayQueue<Place>;
  /** True once one of the running calls has exceeded its default timeout. */
  hasTimedOut: boolean;
}

/** Lets a running call expire before its requests have ended. */
interface Guard {
  /** Settles the promise that the caller has. */
  readonly settle: (outcome: Promise<never>) => void;
  /** The value of `Lag.blockedMs` when the call started. */
  readonly blockedMs: number;
  hasExpired: boolean;
}

/** The wait of a call in the queue (`queue-wait.ts`). */
export interface QueueWait {
  /** Ends the wait. Without an outcome, the call then starts. */
  end(outcome: Promise<never> | null): void;
}
