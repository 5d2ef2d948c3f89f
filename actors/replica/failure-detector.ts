/**
 * The failure detector: a node's own view of which peers answer (Dynamo §4.8.3). Nodes do not share
 * their views, and need not agree.
 *
 * Whether a peer is `down` is an accrual estimate: the time since an unanswered request, divided by
 * the time that this peer usually needs to be heard. That time is learned, so a slow or lossy link
 * gets more patience. Whether a peer is `slow` is a comparison: its replies have taken several
 * times as long as those of the others for a while.
 *
 * Invariants:
 * 1. Any message of a peer clears the suspicion against it. The exception is a peer that the host
 *    has reported as down, which is a fact like a broken connection. Then only the answer to a
 *    later request counts.
 * 2. A peer that stays dead is down after {@link DOWN_SUSPICION} expected times of silence after a
 *    request. This is `downMs`, or up to 4 seconds if the peer usually takes long, plus or minus
 *    one sweep. A peer that gets no requests is probed. If sweeps pause because all is calm, the
 *    pause comes on top.
 * 3. A peer that is back is up within `probeMs`, one sweep and one round trip; later if so many are
 *    down that they take turns: see {@link URGENT_PROBE_COUNT_MAX}.
 * 4. Time in which this node itself did not run counts against no peer.
 * 5. Every change of a peer's health is returned exactly once, by the call that made it.
 */
import { type ActorAddress, NODE_COUNT_MAX } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';

/**
 * The failure detector's verdict on a peer. Coordinators query `slow` peers last, and replace
 * `down` peers with fallback nodes.
 */
export type PeerHealth = 'up' | 'slow' | 'down';

interface FailureDetectorOptions {
  readonly self: ActorAddress;
  /**
   * All members, in the order of their addresses. This node may be among them. See
   * {@link FailureDetector.setMembers}.
   */
  readonly members: readonly ActorAddress[];
  /** Milliseconds between probes of a peer that is down or slow. */
  readonly probeMs: number;
  /**
   * Milliseconds for which an `up` peer may be silent before it is probed; more if there are many:
   * see {@link IDLE_PEER_COUNT}.
   */
  readonly probeIdleMs: number;
  /**
   * A peer is silent for at least this many milliseconds after a request before it is down. The
   * value is more than a thread or a disk may be busy at times. A late decision costs little,
   * because requests that wait for a silent peer go to others long before; a wrong one may refuse a
   * request.
   */
  readonly downMs: number;
}

export interface HealthChange {
  readonly peer: ActorAddress;
  readonly from: PeerHealth;
  readonly to: PeerHealth;
}

/** The result of {@link FailureDetector.check}. */
interface HealthCheck {
  /** Peers to probe now. They already count as asked. */
  readonly probes: readonly ActorAddress[];
  readonly changes: readonly HealthChange[];
  /**
   * No peer owes an answer from before this sweep, and none is slow or was found to be down. What the
   * host has reported needs no sweep.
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

/** A peer is down after this many expected times of silence. */
export const DOWN_SUSPICION = 8;
/**
 * The expected time never exceeds this. Otherwise the death of a peer that is usually slow would go
 * unnoticed for too long.
 */
const EXPECTED_MS_MAX = 500;
/** The expected time is the mean plus this many mean deviations. */
const DEVIATION_COUNT = 4;
/** The weights of a new sample in the running mean and the running deviation. */
const MEAN_GAIN = 1 / 8;
const DEVIATION_GAIN = 1 / 4;

/**
 * A reply time is late if it is more than this many times the median of all peers, and more than
 * {@link LATE_MS_MIN}.
 */
const LATE_FACTOR = 4;
const LATE_MS_MIN = 10;
/**
 * How often the median is computed. It is the only part of a sweep that is expensive in a large
 * cluster.
 */
const MEDIAN_PERIOD_MS = 1000;
/** A request without any reply for this long counts as late, whatever else is heard of the peer. */
const UNANSWERED_MS_MAX = 2000;
/**
 * Each sweep with replies of a peer casts one vote: late or not, by the mean reply time. A late
 * vote adds {@link LATE_VOTE}, any other takes 1 away. So the sum grows if more than a quarter of
 * the votes are late. A peer is slow when the sum reaches {@link VOTE_SUM_MAX}, after five late
 * votes at the earliest, and up again when it is back at 0.
 */
const LATE_VOTE = 3;
const VOTE_SUM_MAX = 15;

/**
 * How many peers one sweep probes at most: those that are suspected, slow or down, and those that
 * are merely silent. Many are suspected at once if their thread is busy, and probes add to its work.
 */
export const URGENT_PROBE_COUNT_MAX = 8;
export const IDLE_PROBE_COUNT_MAX = 4;
/**
 * With more peers than this, each may be silent for longer in proportion. So the probes of a cluster
 * grow with the number of its nodes, and not with the square of it.
 */
export const IDLE_PEER_COUNT = 8;
/**
 * Sweeps are at most this far apart while the node runs. For the rest of a longer gap the node did
 * not run.
 */
const CHECK_GAP_MS_MAX = 250;

/** A time that has not been set. Differences to it are below every limit. */
const NOT_SET = Number.POSITIVE_INFINITY;
/** A time before all others. */
const NEVER = Number.NEGATIVE_INFINITY;
const NO_REPLY = -1;
/**
 * A peer is mute after this many expected times without an answer, and after {@link UNRESPONSIVE_MS_MAX} at
 * the latest. After the first of them it is probed at each sweep, and a peer that is merely busy
 * answers that before anything else.
 */
const UNRESPONSIVE_SUSPICION = 2;
/** Clients wait for this long. To take a peer for mute by mistake costs a few messages. */
const UNRESPONSIVE_MS_MAX = 700;

/**
 * A peer that the host has not reported is away once it has been down for this long. The host asks each
 * node about once a second which peers it takes for down, so by then it knows.
 */
export const CONFIRMED_DOWN_MS = 1500;

const UP = 0;
const SLOW = 1;
const DOWN = 2;
const healthNames = ['up', 'slow', 'down'] as const;

export class FailureDetector {
  private readonly options: FailureDetectorOptions;
  /** All other members, in the order of their addresses. */
  private peers: readonly ActorAddress[];
  private readonly health = new Uint8Array(NODE_COUNT_MAX);
  /** How often each peer changed to each state. */
  private readonly changeCounts = new Uint32Array(NODE_COUNT_MAX * healthNames.length);
  /**
   * When the oldest request was sent since the peer was last heard, and since it last replied. The
   * second time is never later than the first.
   */
  private readonly silentSinceMs = new Float64Array(NODE_COUNT_MAX).fill(NOT_SET);
  private readonly unansweredSinceMs = new Float64Array(NODE_COUNT_MAX).fill(NOT_SET);
  private readonly lastMessageMs = new Float64Array(NODE_COUNT_MAX).fill(NEVER);
  private readonly probedMs = new Float64Array(NODE_COUNT_MAX).fill(NEVER);
  /** When the host reported the peer as down; `NEVER` if that no longer holds. */
  private readonly hostDownMs = new Float64Array(NODE_COUNT_MAX).fill(NEVER);
  /** When a sweep last found the peer down. */
  private readonly foundDownMs = new Float64Array(NODE_COUNT_MAX);
  /** How long after a request the peer is heard: running mean and mean deviation. */
  private readonly silenceMs = new Float64Array(NODE_COUNT_MAX);
  private readonly silenceDeviationMs = new Float64Array(NODE_COUNT_MAX);
  /** Running mean of the reply times; `NO_REPLY` before the first reply. */
  private readonly replyMs = new Float64Array(NODE_COUNT_MAX).fill(NO_REPLY);
  /** The reply times of the last sweep that found replies. */
  private readonly latestReplyMs = new Float64Array(NODE_COUNT_MAX).fill(NO_REPLY);
  /** The number and the sum of the reply times since the last sweep. */
  private readonly replyCounts = new Uint32Array(NODE_COUNT_MAX);
  private readonly replySumsMs = new Float64Array(NODE_COUNT_MAX);
  private readonly voteSums = new Uint8Array(NODE_COUNT_MAX);
  /** Reply times above this are late. */
  private lateMs = NOT_SET;
  private nextMedianMs = NEVER;
  private checkedMs = NEVER;
  /** The last peers that were probed, so that the next sweep continues after them. */
  private lastUrgent = -1;
  private lastIdle = -1;
  private readonly sorted = new Float64Array(NODE_COUNT_MAX);

  constructor(options: FailureDetectorOptions) {
    assert(options.probeMs > 0 && options.probeIdleMs > 0, 'intervals of probes');
    assert(options.downMs > 0, 'patience');
    this.options = options;
    this.peers = peersOf(options.members, options.self);
  }

  /** Members have joined or left. Those that have left are no longer probed. */
  setMembers(members: readonly ActorAddress[]): void {
    this.peers = peersOf(members, this.options.self);
  }

  /** This node itself is always up. */
  healthOf(peer: ActorAddress): PeerHealth {
    return healthNames[this.health[peer]!]!;
  }

  isDown(peer: ActorAddress): boolean {
    return this.health[peer] === DOWN;
  }

  /** True if the peer is down, and the host knows that this node does without it. */
  isConfirmedDown(peer: ActorAddress, nowMs: number): boolean {
    if (!this.isDown(peer)) return false;
    return this.hostDownMs[peer] !== NEVER || nowMs - this.foundDownMs[peer]! >= CONFIRMED_DOWN_MS;
  }

  /**
   * True if the peer has answered nothing for so long that it cannot be merely busy. Unlike
   * {@link isDown} this comes soon, may be wrong, and does not count what the peer says unasked: its
   * messages may arrive while those to it are lost.
   */
  isUnresponsive(peer: ActorAddress, nowMs: number): boolean {
    if (this.isDown(peer)) return true;
    // After a pause of this node the answers may be waiting in its mailbox.
    const knownMs = Math.min(nowMs, this.checkedMs + CHECK_GAP_MS_MAX);
    const silenceMs = knownMs - this.unansweredSinceMs[peer]!;
    return (
      silenceMs >= Math.min(UNRESPONSIVE_MS_MAX, UNRESPONSIVE_SUSPICION * this.expectedMs(peer))
    );
  }

  // ------------------------------------------------------------------------------------------- what happens

  /** A request that expects an answer was sent to the peer. */
  onSent(peer: ActorAddress, nowMs: number): void {
    if (!this.isPeer(peer)) return;
    if (this.silentSinceMs[peer] === NOT_SET) this.silentSinceMs[peer] = nowMs;
    if (this.unansweredSinceMs[peer] === NOT_SET) this.unansweredSinceMs[peer] = nowMs;
  }

  /**
   * An answer of the peer arrived. {@link onMessage} may be called for it too, but need not.
   *
   * @param latencyMs The time since the request or probe was sent; `null` if that is not known.
   */
  onReply(peer: ActorAddress, nowMs: number, latencyMs: number | null): HealthChange | null {
    if (!this.isPeer(peer)) return null;
    if (this.hostDownMs[peer] !== NEVER) {
      // The request must have been sent after the host's report. Within the same millisecond the
      // order is unknown, so it counts as earlier.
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

  /** A message of any kind arrived from the peer. */
  onMessage(peer: ActorAddress, nowMs: number): HealthChange | null {
    if (!this.isPeer(peer)) return null;
    // Messages that the peer sent before it died may still arrive.
    return this.hostDownMs[peer] === NEVER ? this.markAlive(peer, nowMs) : null;
  }

  private markAlive(peer: ActorAddress, nowMs: number): HealthChange | null {
    this.lastMessageMs[peer] = nowMs;
    if (this.silentSinceMs[peer] !== NOT_SET) {
      this.learnSilence(peer, nowMs - this.silentSinceMs[peer]!);
      this.silentSinceMs[peer] = NOT_SET;
    }
    return this.health[peer] === DOWN ? this.change(peer, UP) : null;
  }

  /**
   * The host saw the peer start or stop. What was learned of a peer is forgotten when it starts.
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

  /** False for this node itself: its own messages and timers say nothing about its health. */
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

  // ------------------------------------------------------------------------------------------------ the clock

  /**
   * Updates the peers' health by the time that has passed, and chooses peers to probe. Call this
   * about every 100 ms, or less often after a sweep that was calm.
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

  /** A pause between calm sweeps ends: from now on the silence of peers counts as usual. */
  resume(nowMs: number): void {
    this.discountPause(nowMs);
    this.checkedMs = nowMs;
  }

  /**
   * After a pause of this node, the sweep's timer may fire before the answers in its mailbox are
   * handled. So the pause is not counted as silence.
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
   * Down and slow peers are probed at intervals. A suspected peer is probed at every sweep, because
   * probes may be lost.
   */
  private needsProbe(peer: ActorAddress, nowMs: number): boolean {
    const isInterval = nowMs - this.probedMs[peer]! >= this.options.probeMs;
    if (this.health[peer] === DOWN) return isInterval;
    if (this.health[peer] === SLOW && isInterval) return true;
    const sinceMs = this.unansweredSinceMs[peer]!;
    return sinceMs !== NOT_SET && nowMs - sinceMs >= this.expectedMs(peer);
  }

  /** Time alone changes nothing about the peer's health. */
  private isSettled(peer: ActorAddress): boolean {
    if (this.hostDownMs[peer] !== NEVER) return true;
    return this.health[peer] === UP && this.unansweredSinceMs[peer] === NOT_SET;
  }

  private isIdle(peer: ActorAddress, nowMs: number, idleMs: number): boolean {
    if (this.health[peer] === DOWN || this.unansweredSinceMs[peer] !== NOT_SET) return false;
    return nowMs - this.lastMessageMs[peer]! >= idleMs;
  }

  // ------------------------------------------------------------------------------------------- the estimates

  private suspicionOf(peer: ActorAddress, nowMs: number): number {
    const sinceMs = this.silentSinceMs[peer]!;
    return sinceMs === NOT_SET ? 0 : (nowMs - sinceMs) / this.expectedMs(peer);
  }

  /** How long after a request the peer should be heard. */
  private expectedMs(peer: ActorAddress): number {
    const learnedMs = this.silenceMs[peer]! + DEVIATION_COUNT * this.silenceDeviationMs[peer]!;
    const leastMs = this.options.downMs / DOWN_SUSPICION;
    return Math.max(leastMs, Math.min(EXPECTED_MS_MAX, learnedMs));
  }

  private learnSilence(peer: ActorAddress, silenceMs: number): void {
    // An outage says little about the usual time, so a sample counts as {@link EXPECTED_MS_MAX} at
    // most.
    const errorMs = Math.min(EXPECTED_MS_MAX, silenceMs) - this.silenceMs[peer]!;
    const deviationMs = this.silenceDeviationMs[peer]!;
    this.silenceMs[peer]! += errorMs * MEAN_GAIN;
    this.silenceDeviationMs[peer]! += (Math.abs(errorMs) - deviationMs) * DEVIATION_GAIN;
  }

  /**
   * Turns the replies since the last sweep into one vote. So a single extreme reply time weighs no
   * more than any other late one.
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
    this.addVote(peer, meanMs > this.lateMs);
  }

  private addVote(peer: ActorAddress, isLate: boolean): void {
    const sum = this.voteSums[peer]! + (isLate ? LATE_VOTE : -1);
    this.voteSums[peer] = Math.min(VOTE_SUM_MAX, Math.max(0, sum));
  }

  /**
   * Reply times above this are late. The median of all peers serves for each of them: for a peer
   * above the median it makes no difference whether the peer itself is left out. With fewer than
   * two peers there is nothing to compare.
   */
  private findLateMs(): number {
    let count = 0;
    for (const peer of this.peers) {
      const replyMs = this.replyMs[peer]!;
      if (replyMs !== NO_REPLY && this.health[peer] !== DOWN) this.sorted[count++] = replyMs;
    }
    if (count < 2) return NOT_SET;
    const medianMs = this.sorted.subarray(0, count).sort()[(count - 1) >> 1]!;
    return Math.max(LATE_MS_MIN, LATE_FACTOR * medianMs);
  }

  // ------------------------------------------------------------------------------------------- what is known

  /** All peers, in the order of their addresses. */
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
 * At most `countMax` of the peers, starting after `last` and wrapping around at the end.
 *
 * @param due In ascending order.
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
