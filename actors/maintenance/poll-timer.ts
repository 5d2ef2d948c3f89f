/**
 * The pace of a node: how often it looks at the ring, at the other members, and at the background
 * tasks that sleep. In use it does so every {@link POLL_MS}. It rests if it gets nothing but
 * heartbeats, and then looks about once a second. The first other message ends the rest.
 *
 * Nodes at rest look when a full second begins by their clocks. So the nodes of a thread wake it
 * together, and a hundred of them wake it no more often than two.
 *
 * Invariant: once started, a node has exactly one timer for its next look.
 */
import type { Background } from '../../lib/core/config/background.ts';
import { backgroundTimeout } from '../../lib/core/protocol/messages.ts';
import type { Context, TimerId } from '../../lib/core/runtime/actor.ts';

type Periods = Pick<
  Background,
  'gossipMs' | 'idleProbeMs' | 'antiEntropyMs' | 'collectMs' | 'scrubPeriodMs'
>;

/** The time between two looks of a node in use. */
const POLL_MS = 50;
/** The time between two looks of a node at rest, unless one of its periods is shorter. */
const IDLE_POLL_MS = 1000;
/** A node is in use for this long after a message. The host hears of the ring in this time. */
const ACTIVE_MS = 500;

export class PollTimer {
  /** Since the last look the node got nothing but heartbeats. */
  isQuiet = false;
  private readonly idlePollMs: number;
  private timer: TimerId | null = null;
  private lastActiveMs = 0;
  private isIdle = false;

  constructor(periods: Periods) {
    const { gossipMs, idleProbeMs, antiEntropyMs, collectMs, scrubPeriodMs } = periods;
    const leastMs = Math.min(gossipMs, idleProbeMs, antiEntropyMs, collectMs, scrubPeriodMs);
    this.idlePollMs = Math.max(POLL_MS, Math.min(IDLE_POLL_MS, leastMs));
  }

  /** The node got something other than a heartbeat. @returns `true` if it was at rest */
  onActivity(context: Context): boolean {
    this.isQuiet = false;
    if (!this.isIdle) return false;
    this.isIdle = false;
    if (this.timer !== null) context.cancel(this.timer);
    this.setTimer(context, POLL_MS);
    return true;
  }

  /**
   * Sets the timer for the next look, at the end of each.
   *
   * @param canIdle Nothing is under way that only a look takes further.
   */
  scheduleNext(context: Context, canIdle: boolean): void {
    const { nowMs, wallMs } = context;
    if (!this.isQuiet || !canIdle) this.lastActiveMs = nowMs;
    this.isQuiet = true;
    this.isIdle = nowMs - this.lastActiveMs >= ACTIVE_MS;
    this.setTimer(context, this.isIdle ? delayToNextMultiple(wallMs, this.idlePollMs) : POLL_MS);
  }

  private setTimer(context: Context, delayMs: number): void {
    this.timer = context.schedule(delayMs, backgroundTimeout({ task: 'detect' }));
  }
}

/**
 * Milliseconds until the next multiple of a period; until the one after that if it is near, because
 * timers may fire a little early.
 */
function delayToNextMultiple(wallMs: number, periodMs: number): number {
  const leftMs = periodMs - (wallMs % periodMs);
  return leftMs < periodMs / 2 ? leftMs + periodMs : leftMs;
}
