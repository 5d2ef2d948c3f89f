/**
 * Moves a ring change or a repair to another node when its own has stopped or is unresponsive.
 *
 * Both requests are idempotent. A ring change keeps its IDs, and only the first occurrence of an ID is
 * applied. A healthy node can take long to finish a repair, so it is pinged before the repair moves.
 *
 * Invariants:
 * 1. A request goes to each node at most once, and keeps its deadline.
 * 2. A ring change fails with a definite error only if no node can still apply it.
 */
import type { ActorAddress, RequestId } from '../core/base/address.ts';
import { changeRing, MessageKind } from '../core/protocol/messages.ts';
import { decodeMembershipState } from '../core/ring/membership-codec.ts';
import type { ClientLink, Reply } from './client-link.ts';
import { UNRESPONSIVE_MS } from './node-health.ts';
import type { NodeSelector } from './node-selector.ts';
import type { ChangeRingRequest, ClientRequest, RepairRequest } from './request.ts';
import type { RequestSender } from './request-sender.ts';

/**
 * A node that reports a slow disk is still working on the request, and a second node would repeat that
 * work. It therefore gets this fraction of the timeout to respond.
 */
const DELAYED_FRACTION_MAX = 1 / 3;

type AdminRequest = RepairRequest | ChangeRingRequest;

interface AdminFailoverOptions {
  readonly nodes: NodeSelector;
  readonly link: Pick<ClientLink, 'send'>;
  readonly sender: RequestSender;
  readonly nextId: () => RequestId;
}

export function isAdminRequest(request: ClientRequest): request is AdminRequest {
  return !request.isThrottled;
}

/** If more members shared a timeout, even a healthy one would have no time to reply. */
const TRIED_COUNT_MAX = 16;

export class AdminFailover {
  private readonly options: AdminFailoverOptions;

  constructor(options: AdminFailoverOptions) {
    this.options = options;
  }

  /** Sends a request in flight to one more node if the latest one is unresponsive. */
  check(request: AdminRequest, nowMs: number): void {
    // With a short timeout, the wait shrinks so that enough members can be tried.
    const triedCount = Math.min(TRIED_COUNT_MAX, this.options.nodes.lists.ring.members.length);
    const shareMs = request.settings.timeoutMs / (2 * triedCount);
    const waitMs = Math.min(UNRESPONSIVE_MS, shareMs);
    const askedMs =
      request.kind === MessageKind.ChangeRing
        ? request.lastSentMs
        : this.pingIfSilent(request, waitMs / 2, nowMs);
    if (askedMs === null || nowMs - askedMs < waitMs) return;
    const { coordinator, settings } = request;
    const isDelayed = this.options.nodes.health.delayOf(coordinator, nowMs) > 0;
    if (isDelayed && nowMs - askedMs < settings.timeoutMs * DELAYED_FRACTION_MAX) return;
    if (!this.sendToNext(request, nowMs)) return;
    request.earlier = [...request.earlier, coordinator];
    request.mayHaveApplied = true;
  }

  /** Returns the time of the ping that the coordinator has not responded to, if there is one. */
  private pingIfSilent(request: RepairRequest, silenceMsMax: number, nowMs: number): number | null {
    const { nodes, link, sender, nextId } = this.options;
    const { coordinator, timeoutMs } = request;
    if (nodes.health.onAwaited(coordinator, nowMs) < silenceMsMax) request.pingedMs = null;
    else if (request.pingedMs === null) {
      // A node responds to an empty ring change immediately, and any reply ends its silence.
      const ping = changeRing({ requestId: nextId(), timeoutMs, changes: [], heard: null });
      if (link.send(sender.address, coordinator, ping)) request.pingedMs = nowMs;
    }
    return request.pingedMs;
  }

  /** Continues a request whose coordinator has stopped. Returns `false` if no other node is left. */
  onCoordinatorStopped(request: AdminRequest, nowMs: number): boolean {
    request.mayHaveApplied = true;
    return this.sendToNext(request, nowMs);
  }

  /** Returns `true` if the request continues despite this reply. */
  continuesAfter(
    request: AdminRequest,
    source: ActorAddress,
    reply: Reply,
    nowMs: number,
  ): boolean {
    if (reply.status !== 'overloaded') return false;
    if (source !== request.coordinator) {
      request.earlier = request.earlier.filter((node) => node !== source);
      return true;
    }
    if (request.kind !== MessageKind.ChangeRing || reply.kind !== MessageKind.ChangeRingReply) {
      return false;
    }
    // A member that cannot persist a change keeps it in memory, and applies it once its disk recovers.
    const { changes, history } = decodeMembershipState(reply.state);
    if (![...changes, ...history].some(({ id }) => id === request.changes[0]?.id)) return false;
    request.mayHaveApplied = true;
    return this.sendToNext(request, nowMs);
  }

  private sendToNext(request: AdminRequest, nowMs: number): boolean {
    const { nodes, sender } = this.options;
    const tried = [...request.tried, request.coordinator];
    const node = request.chooseNode(nodes, tried, nowMs);
    if (node === null || !sender.send(request, node, nowMs)) return false;
    request.tried = tried;
    if (request.kind === MessageKind.RepairRange) request.pingedMs = null;
    return true;
  }
}
