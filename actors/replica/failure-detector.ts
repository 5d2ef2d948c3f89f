/**
 * The failure detector: a node's local view of which peers respond (Dynamo §4.8.3). Nodes do not
 * share their views and need not agree. A periodic check updates the verdicts and chooses the peers
 * to probe with a heartbeat.
 *
 * The verdict `down` is an accrual estimate: the time since a request without a response, divided
 * by the peer's expected response time. The expected time is learned, so a slow or lossy link gets
 * a longer timeout. The verdict `slow` is relative: the peer's replies have taken several times as
 * long as those of the other peers for a while. The round trip to another zone counts toward neither.
 *
 * Invariants:
 * 1. Any message from a peer clears the suspicion against it. The exception is a peer that the host
 *    has reported as down, which is a fact like a closed connection. Then only the reply to a later
 *    request counts.
 * 2. A dead peer is marked down after {@link DOWN_SUSPICION} expected response times of silence
 *    after a request. This is `downMs`, or up to 4 seconds for a peer that is usually slow, plus or
 *    minus one check interval. A peer that gets no requests is probed. If checks are infrequent
 *    because the node is idle, that interval is added.
 * 3. A recovered peer is marked up within `probeMs`, one check interval and one round trip. It
 *    takes longer if so many peers are down that they are probed in rotation (see
 *    {@link URGENT_PROBE_COUNT_MAX}).
 * 4. Time during which this node was itself paused does not count against any peer.
 * 5. Every change of a peer's health is returned exactly once, by the call that caused it.
 */
import { type ActorAddress, NODE_COUNT_MAX } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import type { PeerZones } from './peer-zones.ts';

/**
 * The failure detector's verdict on a peer. Coordinators query `slow` peers last, and replace
 * `down` peers with fallback nodes.
 */
export type PeerHealth = 'up' | 'slow' | 'down';

interface FailureDetectorOptions {
  readonly self: ActorAddress;
  /**
   * All members in address order, which may include this node. See
   * {@link FailureDetector.setMembers}.
   */
  readonly members: readonly ActorAddress[];
  /** The interval between probes of a peer that is down or slow, in milliseconds. */
  readonly probeMs: number;
  /**
   * How long a healthy peer may be silent before it is probed, in milliseconds. The time is longer
   * in large clusters (see {@link IDLE_PEER_COUNT}).
   */
  readonly probeIdleMs: number;
  /**
   * The minimum silence after a request before a peer is marked down, in milliseconds. It is longer
   * than the usual stalls of a thread or a disk. A late verdict costs little, because waiting
   * requests try other nodes much earlier, whereas a wrong verdict can cause a request to be
   * rejected.
   */
  readonly downMs: number;
  /** The zone latency to each peer. @default none */
  readonly zones?: Pick<PeerZones, 'roundTripTo'>;
}

export interface HealthChange {
  readonly peer: ActorAddress;
  readonly from: PeerHealth;
  readonly to: PeerHealth;
}

/** The result of {@link FailureDetector.check}. */
interface HealthCheck {
  /** The peers to probe now. The detector has already recorded the probes as sent. */
  readonly probes: readonly ActorAddress[];
  readonly changes: readonly HealthChange[];
  /**
   * True if the next check can wait. That requires that no peer is slow or down, and that no reply
   * from before this check is outstanding. Peers that the host reported as down are ignored,
   * because they need no checks.
   */
  readonly isStable: boolean;
}

/** The health of a peer node, as of the failure detector's last check. */
export interface PeerStats {
  /** The peer's index among the cluster's nodes, starting at 0. */
  readonly peer: ActorAddress;
  /**
   * Whether this node considers the peer `up`, `slow` or `down`. It queries slow peers last, and
   * sends requests for down peers to other nodes instead.
   */
  readonly verdict: PeerHealth;
  /**
   * How long the peer has been unresponsive, as a multiple of its expected response time. When this
   * reaches 8, the peer is considered down.
   */
  readonly suspicion: number;
  /**
   * The moving average of the peer's response time in milliseconds, or `null` before its first
   * response.
   */
  readonly replyMs: number | null;
  /**
   * The mean of the peer's most recent response times in milliseconds, or `null` before its first
   * response.
   */
  readonly latestReplyMs: number | null;
  /**
   * The age in milliseconds of the oldest request that the peer has not responded to, or 0 if there
   * is none.
   */
  readonly unansweredMs: number;
  /** The number of times that this node marked the peer as healthy (`up`) again. */
  readonly upCount: number;
  /** The number of times that this node marked the peer as slow. */
  readonly slowCount: number;
  /** The number of times that this node marked the peer as down. */
  readonly downCount: number;
}

/** A peer is marked down once its silence reaches this multiple of its expected response time. */
export const DOWN_SUSPICION = 8;
/**
 * The upper limit for a peer's expected response time. Without it, the failure of a slow peer would
 * go undetected for too long.
 */
const EXPECTED_MS_MAX = 500;
/** The expected response time is the mean plus this many mean deviations. */
const DEVIATION_COUNT = 4;
/** The weights of a new sample in the moving average and in the moving deviation. */
const MEAN_GAIN = 1 / 8;
const DEVIATION_GAIN = 1 / 4;

/**
 * A response time is late if it exceeds both this multiple of the median of all peers and
 * {@link LATE_MS_MIN}.
 */
const LATE_FACTOR = 4;
const LATE_MS_MIN = 10;
/**
 * How often the median response time is recomputed. It is the only expensive part of a check in a
 * large cluster.
 */
const MEDIAN_PERIOD_MS = 1000;
/**
 * A request without a reply for this long counts as late, even if other messages arrive from the
 * peer.
 */
const UNANSWERED_MS_MAX = 2000;
/**
 * The weight of a late vote. Votes decide whether a peer is slow. Each check casts one vote for
 * each peer that has replied. If the peer's mean response time was late, the vote adds this weight
 * to the peer's sum. Otherwise it subtracts 1. The sum therefore grows if more than 25% of the
 * votes are late.
 *
 * A peer becomes slow when its sum reaches {@link VOTE_SUM_MAX}, which takes at least five late
 * votes. It is up again when the sum returns to 0.
 */
const LATE_VOTE = 3;
const VOTE_SUM_MAX = 15;

/**
 * The maximum number of urgent probes per check. They go to peers that are suspected, slow or down.
 * A busy thread makes many peers suspect at once, and probes add to its load.
 * `IDLE_PROBE_COUNT_MAX` is the limit for idle peers.
 */
export const URGENT_PROBE_COUNT_MAX = 8;
export const IDLE_PROBE_COUNT_MAX = 4;
/**
 * With more peers than this, the idle time before a probe grows in proportion. The cluster's probe
 * traffic is therefore linear in the number of nodes instead of quadratic.
 */
export const IDLE_PEER_COUNT = 8;
/**
 * The longest gap between two checks of a running node. Any time beyond it counts as a pause of
 * this node.
 */
const CHECK_GAP_MS_MAX = 250;

/** The value of a timestamp that is not set. The time elapsed since it is below every limit. */
const NOT_SET = Number.POSITIVE_INFINITY;
/** A timestamp that is earlier than all others. */
const NEVER = Number.NEGATIVE_INFINITY;
const NO_REPLY = -1;
/**
 * A peer counts as unresponsive after this many expected response times without a reply.
 * {@link UNRESPONSIVE_MS_MAX} caps the wait. A peer that is merely busy should reply in time: it is
 * probed at every check once a reply is overdue, and it handles probes first.
 */
const UNRESPONSIVE_SUSPICION = 2;
/**
 * The longest time until a silent peer counts as unresponsive. Clients wait this long, whereas a
 * false positive costs only a few messages.
 */
const UNRESPONSIVE_MS_MAX = 700;

/**
 * After this node has considered a peer down for this long, the peer is "confirmed down". This
 * means that the host knows the verdict, because it polls each node about once a second.
 */
export const CONFIRMED_DOWN_MS = 1500;

const UP = 0;
const SLOW = 1;
const DOWN = 2;
const healthNames = ['up', 'slow', 'down'] as const;

export class FailureDetector {
  private readonly options: FailureDetectorOptions;
  /** All other members, in address order. */
  private peers: readonly ActorAddress[];
  private readonly health = new Uint8Array(NODE_COUNT_MAX);
  /** The number of times that each peer entered each health state. */
  private readonly changeCounts = new Uint32Array(NODE_COUNT_MAX * healthNames.length);
  /**
   * When each peer's current silence began. This is the send time of the first request since the
   * peer's last message. `unansweredSinceMs` is similar, but only a reply resets it, so it is never
   * later.
   */
  private readonly silentSinceMs = new Float64Array(NODE_COUNT_MAX).fill(NOT_SET);
  private readonly unansweredSinceMs = new Float64Array(NODE_COUNT_MAX).fill(NOT_SET);
  private readonly lastMessageMs = new Float64Array(NODE_COUNT_MAX).fill(NEVER);
  private readonly probedMs = new Float64Array(NODE_COUNT_MAX).fill(NEVER);
  /** When the host reported each peer as down, or `NEVER` if no such report is in effect. */
  private readonly hostDownMs = new Float64Array(NODE_COUNT_MAX).fill(NEVER);
  /** When a check last marked each peer as down. */
  private readonly foundDownMs = new Float64Array(NODE_COUNT_MAX);
  /**
   * The moving average and mean deviation of the time from a request to the peer's next message.
   */
  private readonly silenceMs = new Float64Array(NODE_COUNT_MAX);
  private readonly silenceDeviationMs = new Float64Array(NODE_COUNT_MAX);
  /** The moving average of each peer's response time, or `NO_REPLY` before its first reply. */
  private readonly replyMs = new Float64Array(NODE_COUNT_MAX).fill(NO_REPLY);
  /** Each peer's mean response time in the last check interval in which it replied. */
  private readonly latestReplyMs = new Float64Array(NODE_COUNT_MAX).fill(NO_REPLY);
  /** The count and the sum of each peer's response times since the last check. */
  private readonly replyCounts = new Uint32Array(NODE_COUNT_MAX);
  private readonly replySumsMs = new Float64Array(NODE_COUNT_MAX);
  private readonly voteSums = new Uint8Array(NODE_COUNT_MAX);
  /** The threshold above which a response time counts as late. */
  private lateMs = NOT_SET;
  private nextMedianMs = NEVER;
  private checkedMs = NEVER;
  /**
   * The last peer that got an urgent probe, and the last idle peer that was probed. The next check
   * continues after them in round-robin order.
   */
  private lastUrgent = -1;
  private lastIdle = -1;
  private readonly sorted = new Float64Array(NODE_COUNT_MAX);

  constructor(options: FailureDetectorOptions) {
    assert(options.probeMs > 0 && options.probeIdleMs > 0, 'intervals of probes');
    assert(options.downMs > 0, 'patience');
    this.options = options;
    this.peers = peersOf(options.members, options.self);
  }

  /**
   * Updates the set of peers after a membership change. Members that have left are no longer
   * probed.
   */
  setMembers(members: readonly ActorAddress[]): void {
    this.peers = peersOf(members, this.options.self);
  }

  /** Returns the verdict on a peer. This node itself is always up. */
  healthOf(peer: ActorAddress): PeerHealth {
    return healthNames[this.health[peer]!]!;
  }

  isDown(peer: ActorAddress): boolean {
    return this.health[peer] === DOWN;
  }

  /** True if the peer is up, or is slow but has recently responded within `limitMs`. */
  respondsWithin(peer: ActorAddress, limitMs: number): boolean {
    if (this.health[peer] !== SLOW) return this.health[peer] === UP;
    return this.latestReplyMs[peer] !== NO_REPLY && this.latestReplyMs[peer]! < limitMs;
  }

  /** True if the host has reported that the peer has stopped. */
  isStopped(peer: ActorAddress): boolean {
    return this.hostDownMs[peer] !== NEVER;
  }

  /** True if this node considers the peer down, and the host is certain to know that. */
  isConfirmedDown(peer: ActorAddress, nowMs: number): boolean {
    if (!this.isDown(peer)) return false;
    return this.hostDownMs[peer] !== NEVER || nowMs - this.foundDownMs[peer]! >= CONFIRMED_DOWN_MS;
  }

  /**
   * True if the peer has not replied for too long to be merely busy. Unlike {@link isDown}, this
   * triggers early and may be wrong. It ignores messages other than replies, because the link may
   * have failed in only one direction.
   */
  isUnresponsive(peer: ActorAddress, nowMs: number): boolean {
    if (this.isDown(peer)) return true;
    // If this node was paused, the replies may still be waiting in its mailbox.
    const knownMs = Math.min(nowMs, this.checkedMs + CHECK_GAP_MS_MAX);
    const silenceMs = this.excessMs(peer, knownMs - this.unansweredSinceMs[peer]!);
    return (
      silenceMs >= Math.min(UNRESPONSIVE_MS_MAX, UNRESPONSIVE_SUSPICION * this.expectedMs(peer))
    );
  }

  // -------------------------------------------------- recording requests, replies and host reports

  /** Records that a request that expects a reply was sent to the peer. */
  onSent(peer: ActorAddress, nowMs: number): void {
    if (!this.isPeer(peer)) return;
    if (this.silentSinceMs[peer] === NOT_SET) this.silentSinceMs[peer] = nowMs;
    if (this.unansweredSinceMs[peer] === NOT_SET) this.unansweredSinceMs[peer] = nowMs;
  }

  /**
   * Records a reply from the peer. Calling {@link onMessage} for it as well is optional.
   * @param latencyMs The time since the request or probe was sent, or `null` if it is unknown.
   */
  onReply(peer: ActorAddress, nowMs: number, latencyMs: number | null): HealthChange | null {
    if (!this.isPeer(peer)) return null;
    if (this.hostDownMs[peer] !== NEVER) {
      // The host has reported the peer as down, so the reply counts only if its request was sent
      // after that report. A request from the same millisecond does not count, because the order is
      // unknown.
      if (latencyMs === null || nowMs - latencyMs <= this.hostDownMs[peer]!) return null;
      this.hostDownMs[peer] = NEVER;
    }
    this.unansweredSinceMs[peer] = NOT_SET;
    if (latencyMs !== null) {
      this.replyCounts[peer]!++;
      this.replySumsMs[peer]! += latencyMs;
    }
    return this.markAlive(peer, nowMs);
  }

  /** Records that a message of any kind arrived from the peer. */
  onMessage(peer: ActorAddress, nowMs: number): HealthChange | null {
    if (!this.isPeer(peer)) return null;
    // After the host has reported a peer as down, messages that the peer sent earlier may still
    // arrive.
    return this.hostDownMs[peer] === NEVER ? this.markAlive(peer, nowMs) : null;
  }

  private markAlive(peer: ActorAddress, nowMs: number): HealthChange | null {
    this.lastMessageMs[peer] = nowMs;
    if (this.silentSinceMs[peer] !== NOT_SET) {
      this.learnSilence(peer, this.excessMs(peer, nowMs - this.silentSinceMs[peer]!));
      this.silentSinceMs[peer] = NOT_SET;
    }
    return this.health[peer] === DOWN ? this.change(peer, UP) : null;
  }

  /**
   * Handles the host's report that a peer has started or stopped. A start resets the peer's learned
   * response times.
   */
  onMemberStatus(peer: ActorAddress, status: 'up' | 'down', nowMs: number): HealthChange | null {
    if (!this.isPeer(peer)) return null;
    this.silentSinceMs[peer] = NOT_SET;
    this.unansweredSinceMs[peer] = NOT_SET;
    this.replyCounts[peer] = 0;
    this.replySumsMs[peer] = 0;
    if (status === 'down') {
      this.hostDownMs[peer] = nowMs;
      return this.change(peer, DOWN);
    }
    this.hostDownMs[peer] = NEVER;
    this.silenceMs[peer] = 0;
    this.silenceDeviationMs[peer] = 0;
    this.replyMs[peer] = NO_REPLY;
    this.latestReplyMs[peer] = NO_REPLY;
    return this.change(peer, UP);
  }

  /**
   * True for any node except this one, whose own messages and timers say nothing about its health.
   */
  private isPeer(address: ActorAddress): boolean {
    assert(address >= 0 && address < NODE_COUNT_MAX, 'the address of a node');
    return address !== this.options.self;
  }

  private change(peer: ActorAddress, to: number): HealthChange | null {
    const from = this.health[peer]!;
    this.voteSums[peer] = to === SLOW ? VOTE_SUM_MAX : 0;
    if (from === to) return null;
    this.health[peer] = to;
    this.changeCounts[peer * healthNames.length + to]!++;
    return { peer, from: healthNames[from]!, to: healthNames[to]! };
  }

  // ------------------------------------------------------- the periodic check of all peers' health

  /**
   * Updates the health of all peers for the elapsed time, and chooses the peers to probe. Call this
   * about every 100 ms, or less often after a result with `isStable`.
   */
  check(nowMs: number): HealthCheck {
    this.discountPause(nowMs);
    this.checkedMs = nowMs;
    const changes: HealthChange[] = [];
    const urgent: ActorAddress[] = [];
    const idle: ActorAddress[] = [];
    const idleMs = this.options.probeIdleMs * Math.max(1, this.peers.length / IDLE_PEER_COUNT);
    let isStable = true;
    for (const peer of this.peers) {
      const change = this.evaluate(peer, nowMs);
      if (change !== null) changes.push(change);
      isStable &&= this.isSettled(peer);
      if (this.needsProbe(peer, nowMs)) urgent.push(peer);
      else if (this.isIdle(peer, nowMs, idleMs)) idle.push(peer);
    }
    if (nowMs >= this.nextMedianMs) {
      this.nextMedianMs = nowMs + MEDIAN_PERIOD_MS;
      this.lateMs = this.findLateMs();
    }
    const urgentProbes = roundRobin(urgent, this.lastUrgent, URGENT_PROBE_COUNT_MAX);
    const idleProbes = roundRobin(idle, this.lastIdle, IDLE_PROBE_COUNT_MAX);
    this.lastUrgent = urgentProbes.at(-1) ?? this.lastUrgent;
    this.lastIdle = idleProbes.at(-1) ?? this.lastIdle;
    const probes = [...urgentProbes, ...idleProbes];
    for (const peer of probes) {
      this.onSent(peer, nowMs);
      this.probedMs[peer] = nowMs;
    }
    return { probes, changes, isStable };
  }

  /**
   * Resumes frequent checks after an idle period, so that the silence of peers counts normally
   * again.
   */
  resume(nowMs: number): void {
    this.discountPause(nowMs);
    this.checkedMs = nowMs;
  }

  /**
   * Excludes a pause of this node from the silence of its peers. After a pause, the check's timer
   * may fire before the replies in the mailbox are handled.
   */
  private discountPause(nowMs: number): void {
    const pauseMs = nowMs - this.checkedMs - CHECK_GAP_MS_MAX;
    if (pauseMs <= 0) return;
    for (const times of [this.silentSinceMs, this.unansweredSinceMs]) {
      for (const peer of this.peers) {
        const sinceMs = times[peer]!;
        if (sinceMs !== NOT_SET) times[peer] = Math.min(nowMs, sinceMs + pauseMs);
      }
    }
  }

  private evaluate(peer: ActorAddress, nowMs: number): HealthChange | null {
    if (this.health[peer] === DOWN) return null;
    if (this.suspicionOf(peer, nowMs) >= DOWN_SUSPICION) {
      this.foundDownMs[peer] = nowMs;
      return this.change(peer, DOWN);
    }
    this.vote(peer, nowMs);
    if (this.voteSums[peer] === VOTE_SUM_MAX) return this.change(peer, SLOW);
    return this.voteSums[peer] === 0 ? this.change(peer, UP) : null;
  }

  /**
   * True if the peer needs an urgent probe. Down and slow peers are probed at intervals, and a
   * suspected peer is probed at every check because probes can be lost.
   */
  private needsProbe(peer: ActorAddress, nowMs: number): boolean {
    const { probeMs } = this.options;
    const elapsedMs = nowMs - this.probedMs[peer]!;
    if (this.health[peer] === DOWN) return elapsedMs >= probeMs;
    // Only the latest probe is timed, so a slow peer recovers only if it replies before the next one.
    if (this.health[peer] === SLOW && this.excessMs(peer, elapsedMs) >= probeMs) return true;
    const sinceMs = this.unansweredSinceMs[peer]!;
    return sinceMs !== NOT_SET && this.excessMs(peer, nowMs - sinceMs) >= this.expectedMs(peer);
  }

  /** True if the peer's health cannot change merely because time passes. */
  private isSettled(peer: ActorAddress): boolean {
    if (this.hostDownMs[peer] !== NEVER) return true;
    return this.health[peer] === UP && this.unansweredSinceMs[peer] === NOT_SET;
  }

  private isIdle(peer: ActorAddress, nowMs: number, idleMs: number): boolean {
    if (this.health[peer] === DOWN || this.unansweredSinceMs[peer] !== NOT_SET) return false;
    return nowMs - this.lastMessageMs[peer]! >= idleMs;
  }

  // ------------------------------------------------------- estimating suspicion and response times

  /** Returns the part of a wait for the peer that zone latency does not explain. */
  private excessMs(peer: ActorAddress, waitMs: number): number {
    return Math.max(0, waitMs - (this.options.zones?.roundTripTo(peer) ?? 0));
  }

  private suspicionOf(peer: ActorAddress, nowMs: number): number {
    const sinceMs = this.silentSinceMs[peer]!;
    return sinceMs === NOT_SET ? 0 : this.excessMs(peer, nowMs - sinceMs) / this.expectedMs(peer);
  }

  /** Returns the expected time from a request to the peer's next message. */
  private expectedMs(peer: ActorAddress): number {
    const learnedMs = this.silenceMs[peer]! + DEVIATION_COUNT * this.silenceDeviationMs[peer]!;
    const leastMs = this.options.downMs / DOWN_SUSPICION;
    return Math.max(leastMs, Math.min(EXPECTED_MS_MAX, learnedMs));
  }

  private learnSilence(peer: ActorAddress, silenceMs: number): void {
    // An outage says little about the usual response time, so a sample is capped at
    // {@link EXPECTED_MS_MAX}.
    const errorMs = Math.min(EXPECTED_MS_MAX, silenceMs) - this.silenceMs[peer]!;
    const deviationMs = this.silenceDeviationMs[peer]!;
    this.silenceMs[peer]! += errorMs * MEAN_GAIN;
    this.silenceDeviationMs[peer]! += (Math.abs(errorMs) - deviationMs) * DEVIATION_GAIN;
  }

  /**
   * Turns a peer's replies since the last check into one vote on whether it is slow. A single
   * extreme response time therefore weighs no more than any other late one.
   */
  private vote(peer: ActorAddress, nowMs: number): void {
    const count = this.replyCounts[peer]!;
    if (count === 0) {
      const isUnanswered = nowMs - this.unansweredSinceMs[peer]! >= UNANSWERED_MS_MAX;
      if (isUnanswered) this.addVote(peer, true);
      return;
    }
    const meanMs = this.replySumsMs[peer]! / count;
    this.latestReplyMs[peer] = meanMs;
    const earlierMs = this.replyMs[peer]!;
    this.replyMs[peer] =
      earlierMs === NO_REPLY ? meanMs : earlierMs + (meanMs - earlierMs) * MEAN_GAIN;
    this.replyCounts[peer] = 0;
    this.replySumsMs[peer] = 0;
    this.addVote(peer, this.excessMs(peer, meanMs) > this.lateMs);
  }

  private addVote(peer: ActorAddress, isLate: boolean): void {
    const sum = this.voteSums[peer]! + (isLate ? LATE_VOTE : -1);
    this.voteSums[peer] = Math.min(VOTE_SUM_MAX, Math.max(0, sum));
  }

  /**
   * Computes the threshold above which a response time counts as late. The threshold is based on
   * the median response time of the peers. The median includes the peer under test, because leaving
   * out a slow peer would not change its verdict. With fewer than two peers, no reply is late.
   */
  private findLateMs(): number {
    let count = 0;
    for (const peer of this.peers) {
      const replyMs = this.replyMs[peer]!;
      if (replyMs === NO_REPLY || this.health[peer] === DOWN) continue;
      this.sorted[count++] = this.excessMs(peer, replyMs);
    }
    if (count < 2) return NOT_SET;
    const medianMs = this.sorted.subarray(0, count).sort()[(count - 1) >> 1]!;
    return Math.max(LATE_MS_MIN, LATE_FACTOR * medianMs);
  }

  // -------------------------------------------------------------- reporting statistics about peers

  /** Returns the statistics of all peers, in address order. */
  stats(): PeerStats[] {
    return this.peers.map((peer) => this.statsOf(peer));
  }

  private statsOf(peer: ActorAddress): PeerStats {
    const countOf = (health: number) => this.changeCounts[peer * healthNames.length + health]!;
    const timeOf = (ms: number) => (ms === NO_REPLY ? null : ms);
    return {
      peer,
      verdict: this.healthOf(peer),
      suspicion: this.suspicionOf(peer, this.checkedMs),
      replyMs: timeOf(this.replyMs[peer]!),
      latestReplyMs: timeOf(this.latestReplyMs[peer]!),
      unansweredMs: Math.max(0, this.checkedMs - this.unansweredSinceMs[peer]!),
      upCount: countOf(UP),
      slowCount: countOf(SLOW),
      downCount: countOf(DOWN),
    };
  }
}

/**
 * Returns at most `countMax` of the peers, starting after `last` and wrapping around at the end.
 * @param due The candidates, in ascending order.
 */
function roundRobin(due: readonly ActorAddress[], last: number, countMax: number): ActorAddress[] {
  const start = Math.max(
    0,
    due.findIndex((peer) => peer > last),
  );
  return [...due.slice(start), ...due.slice(0, start)].slice(0, countMax);
}

function peersOf(members: readonly ActorAddress[], self: ActorAddress): readonly ActorAddress[] {
  return members.filter((member) => member !== self);
}
