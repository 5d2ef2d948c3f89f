/** A call's claim to a place in a window (`call-window.ts`), from its arrival until its end. */
import type { CallOrigin, WaitCause } from '../../../client/call-origin.ts';
import type { RequestSettings } from '../../../client/request.ts';
import type { Latch } from '../../../core/base/latch.ts';
import type { Linked } from '../../../core/runtime/request-list.ts';
import type { Call } from '../order/call.ts';

export type PlaceState =
  /** The call has not started. */
  | 'queued'
  /** It has its place. */
  | 'working'
  /** It has lost its place to a check that can give it back: its callback is idle, or later calls have passed it. */
  | 'idle'
  | 'ended';

export type Start<Result, Own extends Place = Place> = (
  settings: RequestSettings,
  place: Own,
) => Promise<Result>;

/** The part of a window that a place uses. */
export interface PlaceOwner {
  /** Identifies the client. */
  readonly client: object;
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
  /** Its share of the window, its position in the order of starts, and its start time. They are set when it starts. */
  weight = 0;
  startRank = 0;
  startMs = 0;
  /** Opens when its callback has run (`lock-waiters.ts`). */
  decided: Latch | null = null;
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

  onWait(_: WaitCause): void {}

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
}

/** The wait of a call in the queue (`queue-wait.ts`). */
export interface QueueWait {
  /** The time of the call, on the clock of default timeouts. */
  readonly sinceMs: number;
  /** Ends the wait. Without an outcome, the call then starts. */
  end(outcome: Promise<never> | null): void;
}
