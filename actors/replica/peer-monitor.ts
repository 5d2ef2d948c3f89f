/**
 * Heartbeats between members: sends and replies to probes, and reports the results to the failure
 * detector (Dynamo §4.8.3). Probes also carry the latest commit of each node's store (see
 * {@link MemberProgress}).
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { type Ping, type PingReply, ping, pingReply } from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import type { OwnLoad } from '../../lib/core/runtime/load.ts';
import type { FailureDetector, HealthChange } from './failure-detector.ts';
import type { MemberProgress } from './member-progress.ts';
import type { RequestIds } from './request-ids.ts';

interface PeerMonitorOptions {
  readonly detector: FailureDetector;
  readonly progress: MemberProgress;
  readonly ids: RequestIds;
  readonly ownLoad: Pick<OwnLoad, 'report'>;
  /** Called when the host reports that a peer has stopped. */
  readonly onStopped: (context: Context, peer: ActorAddress) => void;
  /** Called when a peer's health changes to `up` or `slow`. */
  readonly onReachable: (context: Context, peer: ActorAddress) => void;
  /**
   * Called when a peer has replied to a probe, and has thereby reported the latest commit that it
   * has seen from this store.
   */
  readonly onProgress: (context: Context, peer: ActorAddress) => void;
  /**
   * Called when a peer has seen a later commit than this node's store has, which shows that the
   * store has lost data.
   */
  readonly onAmnesia: (context: Context) => void;
}

export class PeerMonitor {
  private readonly options: PeerMonitorOptions;
  /**
   * The last probe that was sent to each peer. The latency of a reply to an earlier probe is
   * unknown.
   */
  private readonly probes = new Map<ActorAddress, { requestId: number; sentMs: number }>();

  constructor(options: PeerMonitorOptions) {
    this.options = options;
  }

  /** Handles the host's report that a peer has started or stopped. */
  onMemberStatus(context: Context, peer: ActorAddress, status: 'up' | 'down'): void {
    const change = this.options.detector.onMemberStatus(peer, status, context.nowMs);
    if (status === 'down') this.options.onStopped(context, peer);
    if (change !== null) this.report(context, change);
    if (status === 'up' && this.options.detector.isMonitored(peer)) this.probe(context, peer);
  }

  /**
   * Updates the health of the monitored peers, and sends the probes that are due.
   * @returns `false` if the next check must come soon, because a peer is unhealthy or has a reply
   * outstanding
   */
  check(context: Context): boolean {
    const { probes, changes, isStable } = this.options.detector.check(context.nowMs);
    for (const change of changes) this.report(context, change);
    for (const peer of probes) this.sendProbe(context, peer);
    return isStable;
  }

  /** Sends a probe now. It is timed only if the peer is monitored, because a restart probes all members. */
  probe(context: Context, peer: ActorAddress): void {
    const { detector } = this.options;
    if (detector.isMonitored(peer)) detector.onSent(peer, context.nowMs);
    this.sendProbe(context, peer);
  }

  /** Monitors a peer and probes it now, unless a probe was already sent after `sinceMs`. */
  confirm(context: Context, peer: ActorAddress, sinceMs: number): void {
    if ((this.probes.get(peer)?.sentMs ?? sinceMs) > sinceMs) return;
    this.options.detector.onSent(peer, context.nowMs);
    this.sendProbe(context, peer);
  }

  private sendProbe(context: Context, peer: ActorAddress): void {
    const requestId = this.options.ids.take();
    if (this.options.detector.isMonitored(peer))
      this.probes.set(peer, { requestId, sentMs: context.nowMs });
    context.send(peer, ping({ requestId, progress: this.options.progress.own }));
  }

  onPing(context: Context, source: ActorAddress, message: Ping): void {
    const { progress, ownLoad } = this.options;
    if (message.progress !== null) progress.observe(source, message.progress);
    const heard = message.progress === null ? null : progress.of(source);
    const load = ownLoad.report(context.nowMs);
    context.send(
      source,
      pingReply({ requestId: message.requestId, load, progress: progress.own, heard }),
    );
  }

  onPingReply(context: Context, source: ActorAddress, message: PingReply): void {
    const { detector, progress } = this.options;
    const probe = this.probes.get(source);
    const sentMs = probe?.requestId === message.requestId ? probe.sentMs : null;
    const latencyMs = sentMs === null ? null : context.nowMs - sentMs;
    const change = detector.onReply(source, context.nowMs, latencyMs);
    if (change !== null) this.report(context, change);
    progress.observe(source, message.progress);
    this.options.onProgress(context, source);
    if (!progress.isBehind(message.heard)) return;
    context.probe.sometimes('node: a peer reveals a rollback', true);
    this.options.onAmnesia(context);
  }

  /** Notifies the other components of the node that a peer's health has changed. */
  report(context: Context, { peer, to }: HealthChange): void {
    context.probe.sometimes(`detector: a member is marked ${to}`, true);
    // Requests in flight are not notified when a peer is detected as down, because they have
    // already tried other nodes and may still get its reply.
    if (to !== 'down') this.options.onReachable(context, peer);
  }
}
