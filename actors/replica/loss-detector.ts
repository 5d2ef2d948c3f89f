/**
 * Loss detection for background requests. A timeout cannot tell a lost message from one that is
 * queued on a slow link or waits for a slow disk. Neither can the failure detector, because its
 * heartbeats wait in the same queues.
 *
 * When a reply is overdue, the node therefore sends a small barrier message instead of a retry. The
 * barrier follows the request through the outbox, the link and the peer's mailbox, and its reply
 * follows the request's reply. If the barrier's reply arrives first, the request or its reply was
 * lost. A link that reorders messages can cause a needless retry, which is safe.
 *
 * Invariant: on a link that preserves order, a request to a running member is never reported as lost
 * while the request or its reply is in flight.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { type Backoff, backoffMs } from '../../lib/core/base/backoff.ts';
import {
  type Barrier,
  type BarrierReply,
  barrier,
  barrierReply,
} from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import type { FailureDetector } from './failure-detector.ts';

interface LossDetectorOptions {
  readonly ring: Pick<RingView, 'isMember'>;
  readonly peers: Pick<FailureDetector, 'isDown' | 'isStopped' | 'requestProbe'>;
}

/** The barrier schedule and the measured round-trip time for one peer. */
class PeerPath {
  /** The send time of the latest barrier that the peer has replied to. */
  confirmedMs = Number.NEGATIVE_INFINITY;
  nextBarrierMs = 0;
  /** The number of barriers that were sent since the last reply. */
  retryCount = 0;
  /** The longest recent round-trip time of a barrier, or 0 if none is known. */
  roundTripMs = 0;
  /** The time at which `roundTripMs` becomes outdated. */
  expiryMs = 0;
}

/** Barriers can be lost too, so they are repeated while a reply is overdue. */
const BARRIER_BACKOFF: Backoff = { firstMs: 100, maxMs: 1000 };
/** The backoff starts after this many barriers, so that it does not delay retries on a lossy link. */
const FAST_RETRY_COUNT = 4;
/** With a round-trip time of at least this, a peer may be marked down although it is only slow. */
const SLOW_ROUND_TRIP_MS = 500;
/** A timeout is extended by this many round-trip times. */
const ROUND_TRIP_COUNT = 2;
/** A round-trip time is valid for this long, plus `VALID_ROUND_TRIP_COUNT` times its own length. */
const VALID_MS = 60_000;
const VALID_ROUND_TRIP_COUNT = 32;

export class LossDetector {
  private readonly options: LossDetectorOptions;
  private readonly paths = new Map<ActorAddress, PeerPath>();

  constructor(options: LossDetectorOptions) {
    this.options = options;
  }

  /** True if the peer has stopped or has left the cluster, so it is certain not to reply. */
  isGone(peer: ActorAddress): boolean {
    const { peers, ring } = this.options;
    return peers.isStopped(peer) || !ring.isMember(peer);
  }

  /** True if the peer is marked down, and a long round-trip time does not explain its silence. */
  isDown(peer: ActorAddress): boolean {
    if (!this.options.peers.isDown(peer)) return false;
    return this.isGone(peer) || this.pathTo(peer).roundTripMs < SLOW_ROUND_TRIP_MS;
  }

  /**
   * Returns true if a request that was sent at `sentMs` will get no reply. Call this periodically
   * once the reply is overdue, because it also sends the barriers.
   */
  detectLoss(context: Context, peer: ActorAddress, sentMs: number): boolean {
    const path = this.pathTo(peer);
    if (path.confirmedMs > sentMs || this.isGone(peer)) return true;
    if (context.nowMs >= path.nextBarrierMs) {
      const retryCount = Math.max(0, path.retryCount++ - FAST_RETRY_COUNT);
      path.nextBarrierMs = context.nowMs + backoffMs(BARRIER_BACKOFF, retryCount);
      this.options.peers.requestProbe(peer);
      context.send(peer, barrier({ sentMs: Math.floor(context.nowMs) }));
    }
    return false;
  }

  /**
   * Returns true if a task that cannot wait indefinitely should abandon a request. The timeout is
   * extended for a slow peer. If it was still too short, the late replies to the barriers extend it
   * for the next attempt.
   */
  detectTimeout(context: Context, peer: ActorAddress, sentMs: number, timeoutMs: number): boolean {
    const path = this.pathTo(peer);
    if (sentMs >= path.expiryMs) path.roundTripMs = 0;
    if (context.nowMs - sentMs < timeoutMs + ROUND_TRIP_COUNT * path.roundTripMs) return false;
    path.roundTripMs = 0;
    return true;
  }

  onBarrier(context: Context, source: ActorAddress, { sentMs }: Barrier): void {
    context.send(source, barrierReply({ sentMs }));
  }

  onBarrierReply({ nowMs }: Context, source: ActorAddress, { sentMs }: BarrierReply): void {
    // A barrier from before this node's restart may carry the time of another clock.
    if (sentMs > nowMs) return;
    const path = this.pathTo(source);
    path.confirmedMs = Math.max(path.confirmedMs, sentMs);
    path.retryCount = 0;
    const roundTripMs = nowMs - sentMs;
    if (roundTripMs < path.roundTripMs && nowMs < path.expiryMs) return;
    path.roundTripMs = roundTripMs;
    path.expiryMs = nowMs + VALID_MS + VALID_ROUND_TRIP_COUNT * roundTripMs;
  }

  private pathTo(peer: ActorAddress): PeerPath {
    const path = this.paths.get(peer) ?? new PeerPath();
    this.paths.set(peer, path);
    return path;
  }
}
