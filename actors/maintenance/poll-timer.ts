/**
 * The timer for a node's periodic poll, which checks the ring, the health of peers and the sleeping
 * background tasks. An active node polls every {@link POLL_MS}. A node that receives only
 * heartbeats becomes idle and polls about once a second, until a message {@link needsPolls}.
 *
 * Idle nodes align their polls to full seconds of their clocks. The nodes of a thread therefore
 * wake it together, and a hundred nodes cause no more wakeups than two.
 *
 * Invariant: after its start, a node has exactly one timer for its next poll.
 */
import type { Background } from '../../lib/core/config/background.ts';
import { backgroundTimeout, MessageKind } from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context, TimerId } from '../../lib/core/runtime/actor.ts';

type Periods = Pick<
  Background,
  'gossipMs' | 'idleProbeMs' | 'antiEntropyMs' | 'collectMs' | 'scrubPeriodMs'
>;

/** The interval at which an active node checks the ring, its peers and its background tasks. */
const POLL_MS = 50;
/**
 * Hundreds of active nodes would spend more of their shared threads on polls than on requests, so the
 * interval grows by {@link POLL_MS} for this many members.
 */
const MEMBERS_PER_POLL_STEP = 128;
/** With a longer interval, the failure detector would assume that its own node was paused. */
const POLL_MS_MAX = 200;
/**
 * The poll interval of a node that receives only heartbeats, unless one of its configured
 * background intervals is shorter.
 */
const IDLE_POLL_MS = 1000;
/**
 * A node keeps polling at the fast rate for this long after a message other than a heartbeat, which
 * gives the host time to learn the state of the ring.
 */
const ACTIVE_MS = 500;

/** In a larger cluster, each node gets so few requests that its polls would cost more than they do. */
const EAGER_MEMBER_COUNT_MAX = 16;

/** Returns true if a message other than a heartbeat makes its recipient active. */
export function needsPolls(kind: MessageKind, memberCount: number): boolean {
  switch (kind) {
    // The check of a GC round reaches every member, and leaves no work for a poll.
    case MessageKind.CollectCheck:
      return false;
    // Gossip makes the node active only if the state gives it work.
    case MessageKind.GossipState:
      return false;
    // No request waits for a peer after these. Polls only start any background work sooner.
    case MessageKind.DirectPut:
    case MessageKind.NodeRead:
    case MessageKind.ReplicaGet:
    case MessageKind.MemberStatus:
      return memberCount <= EAGER_MEMBER_COUNT_MAX;
    default:
      return true;
  }
}

export class PollTimer {
  /** True if the node has received only heartbeats since the last poll. */
  isQuiet = false;
  private readonly idlePollMs: number;
  private readonly ring: Pick<RingView, 'members'>;
  private timer: TimerId | null = null;
  private lastActiveMs = 0;
  private isIdle = false;

  constructor(periods: Periods, ring: Pick<RingView, 'members'>) {
    this.ring = ring;
    const { gossipMs, idleProbeMs, antiEntropyMs, collectMs, scrubPeriodMs } = periods;
    const leastMs = Math.min(gossipMs, idleProbeMs, antiEntropyMs, collectMs, scrubPeriodMs);
    this.idlePollMs = Math.max(POLL_MS, Math.min(IDLE_POLL_MS, leastMs));
  }

  /**
   * Marks the node as active after a message other than a heartbeat.
   * @returns `true` if the node was idle
   */
  onActivity(context: Context): boolean {
    this.isQuiet = false;
    if (!this.isIdle) return false;
    this.isIdle = false;
    if (this.timer !== null) context.cancel(this.timer);
    this.setTimer(context, this.activePollMs);
    return true;
  }

  /**
   * Schedules the next poll. The node calls this at the end of each poll.
   * @param canIdle True if no work in progress depends on frequent polls.
   */
  scheduleNext(context: Context, canIdle: boolean): void {
    const { nowMs, wallMs } = context;
    if (!this.isQuiet || !canIdle) this.lastActiveMs = nowMs;
    this.isQuiet = true;
    this.isIdle = nowMs - this.lastActiveMs >= ACTIVE_MS;
    this.setTimer(
      context,
      this.isIdle ? delayToNextMultiple(wallMs, this.idlePollMs) : this.activePollMs,
    );
  }

  private get activePollMs(): number {
    const stepCount = Math.max(1, Math.ceil(this.ring.members.length / MEMBERS_PER_POLL_STEP));
    return Math.min(stepCount * POLL_MS, POLL_MS_MAX, this.idlePollMs);
  }

  private setTimer(context: Context, delayMs: number): void {
    this.timer = context.schedule(delayMs, backgroundTimeout({ task: 'detect' }));
  }
}

/**
 * Returns the delay until the next multiple of the period. A multiple that is less than half a
 * period away is skipped, because timers can fire slightly early.
 */
function delayToNextMultiple(wallMs: number, periodMs: number): number {
  const leftMs = periodMs - (wallMs % periodMs);
  return leftMs < periodMs / 2 ? leftMs + periodMs : leftMs;
}
