/**
 * The pace of a node: how often it looks at the ring, at the other members, and at the background
 * tasks that sleep. In use it does so every {@link LOOK_MS}. It rests if it gets nothing but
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
const LOOK_MS = 50;
/** The time between two looks of a node at rest, unless one of its periods is shorter. */
const REST_LOOK_MS = 1000;
/** A node is in use for this long after a message. The host hears of the ring in this time. */
const USE_MS = 500;

export class Pace {
  /** Since the last look the node got nothing but heartbeats. */
  isQuiet = false;
  private readonly restMs: number;
  private timer: TimerId | null = null;
  private usedMs = 0;
  private isResting = false;

  constructor(periods: Periods) {
    const { gossipMs, idleProbeMs, antiEntropyMs, collectMs, scrubPeriodMs } = periods;
    const leastMs = Math.min(gossipMs, idleProbeMs, antiEntropyMs, collectMs, scrubPeriodMs);
    this.restMs = Math.max(LOOK_MS, Math.min(REST_LOOK_MS, leastMs));
  }

  /** The node got something other than a heartbeat. @returns `true` if it was at rest */
  onUse(context: Context): boolean {
    this.isQuiet = false;
    if (!this.isResting) return false;
    this.isResting = false;
    if (this.timer !== null) context.cancel(this.timer);
    this.setTimer(context, LOOK_MS);
    return true;
  }

  /**
   * Sets the timer for the next look, at the end of each.
   *
   * @param canRest Nothing is under way that only a look takes further.
   */
  planLook(context: Context, canRest: boolean): void {
    const { nowMs, wallMs } = context;
    if (!this.isQuiet || !canRest) this.usedMs = nowMs;
    this.isQuiet = true;
    this.isResting = nowMs - this.usedMs >= USE_MS;
    this.setTimer(context, this.isResting ? nextBeat(wallMs, this.restMs) : LOOK_MS);
  }

  private setTimer(context: Context, delayMs: number): void {
    this.timer = context.schedule(delayMs, backgroundTimeout({ task: 'detect' }));
  }
}

/**
 * Milliseconds until the next multiple of a period; until the one after that if it is near, because
 * timers may fire a little early.
 */
function nextBeat(wallMs: number, periodMs: number): number {
  const leftMs = periodMs - (wallMs % periodMs);
  return leftMs < periodMs / 2 ? leftMs + periodMs : leftMs;
}
