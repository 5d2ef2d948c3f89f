/**
 * Watches the other members: sends and answers probes, and tells the failure detector what it sees
 * (Dynamo §4.8.3). Probes also say how far a node's store has got: see {@link MemberProgress}.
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
  /** The host has seen a peer stop. */
  readonly onStopped: (context: Context, peer: ActorAddress) => void;
  /** Called when the detector finds that a peer is up or slow, and so not down. */
  readonly onReachable: (context: Context, peer: ActorAddress) => void;
  /**
   * Called when a peer has answered a probe, and so has said what it heard of this node's store.
   */
  readonly onProgress: (context: Context, peer: ActorAddress) => void;
  /** Called when a peer has heard of a later commit of this node's store than there is. */
  readonly onAmnesia: (context: Context) => void;
}

export class PeerMonitor {
  private readonly options: PeerMonitorOptions;
  /** The last probe of each peer. The latency of an answer to an earlier one is not known. */
  private readonly probes = new Map<ActorAddress, { requestId: number; sentMs: number }>();

  constructor(options: PeerMonitorOptions) {
    this.options = options;
  }

  /** The host has seen a peer start or stop. */
  onMemberStatus(context: Context, peer: ActorAddress, status: 'up' | 'down'): void {
    const change = this.options.detector.onMemberStatus(peer, status, context.nowMs);
    if (status === 'down') this.options.onStopped(context, peer);
    if (change !== null) this.report(context, change);
    if (status === 'up') this.probe(context, peer);
  }

  /**
   * Updates the peers' health by the time that has passed, and sends the probes that are due.
   *
   * @returns `false` if the next sweep must come soon, because of what a peer owes
   */
  check(context: Context): boolean {
    const { probes, changes, isStable } = this.options.detector.check(context.nowMs);
    for (const change of changes) this.report(context, change);
    for (const peer of probes) this.sendProbe(context, peer);
    return isStable;
  }

  probe(context: Context, peer: ActorAddress): void {
    this.options.detector.onSent(peer, context.nowMs);
    this.sendProbe(context, peer);
  }

  private sendProbe(context: Context, peer: ActorAddress): void {
    const requestId = this.options.ids.take();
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
    context.probe.sometimes('node: a peer knows more of its store than there is', true);
    this.options.onAmnesia(context);
  }

  /** Tells the other parts of the node that the detector sees a peer differently. */
  report(context: Context, { peer, to }: HealthChange): void {
    context.probe.sometimes(`detector: a member is found ${to}`, true);
    // Requests that wait for a silent peer have asked others by now, and may still get its reply.
    if (to !== 'down') this.options.onReachable(context, peer);
  }
}
