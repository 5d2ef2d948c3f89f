/**
 * Moves a request to another coordinator when its own has stopped, is unresponsive or is slow.
 *
 * Reads, and writes that already have their dot, are idempotent and are simply sent again. Any other
 * write would get a second dot. That duplicate could surface much later as a sibling, overwrite a newer
 * value, or undo a delete. The client therefore **withdraws** such a write from its coordinator first.
 * Either the write is removed from the mailbox unprocessed, or the coordinator returns it with its dot.
 *
 * Invariants:
 * 1. A write gets at most one dot. If its coordinator neither rejects nor returns it, it fails with an
 *    indefinite error.
 * 2. A request keeps its deadline when it moves.
 * 3. A request whose caller has named the coordinator never moves.
 * 4. A request with a location moves only to the coordinators that `location-router.ts` allows.
 */
import type { ActorAddress } from '../../core/base/address.ts';
import { rejectionOfRequest } from '../../core/protocol/rejections.ts';
import type { Probe } from '../../core/runtime/actor.ts';
import type { Reply } from './client-link.ts';
import { UNRESPONSIVE_MS } from './node-health.ts';
import type { NodeSelector } from './node-selector.ts';
import {
  type ClientRequest,
  type GetRequest,
  NO_NODES,
  type PutRequest,
  type ScanRequest,
} from './request.ts';
import type { RequestRouter } from './request-router.ts';
import type { RequestSender } from './request-sender.ts';

/** A request waits for a silent coordinator for at most this fraction of its timeout. */
const SILENCE_FRACTION_MAX = 1 / 3;

type MovableRequest = GetRequest | PutRequest | ScanRequest;

interface FailoverOptions {
  readonly nodes: NodeSelector;
  readonly probe: Pick<Probe, 'sometimes'>;
  readonly router: RequestRouter;
  readonly sender: RequestSender;
}

export class Failover {
  private readonly options: FailoverOptions;

  constructor(options: FailoverOptions) {
    this.options = options;
  }

  /** Hedges or withdraws a request in flight if its coordinator keeps it waiting. */
  check(request: ClientRequest, nowMs: number): void {
    if (!isMovable(request) || request.isHedged) return;
    const { nodes } = this.options;
    const { coordinator, isIdempotent, settings, lastSentMs, withdrawnMs } = request;
    const silenceMsMax = Math.min(UNRESPONSIVE_MS, settings.timeoutMs * SILENCE_FRACTION_MAX);
    const isSilent = nodes.health.onAwaited(coordinator, nowMs) >= silenceMsMax;
    const isDelayed = nodes.delays.of(coordinator, nowMs) > 0;
    if (!isSilent && !isDelayed) return;
    const isFirstSilence = isSilent && !isDelayed && withdrawnMs === null;
    const waitedMs = nowMs - (withdrawnMs ?? lastSentMs);
    if (!isIdempotent && !isFirstSilence && waitedMs < silenceMsMax) return;
    const other = request.chooseNode(nodes, [coordinator], nowMs);
    if (other === null || other === coordinator) return;
    const isOtherFaster = nodes.delays.isSlow(coordinator, [other], nowMs);
    if (isIdempotent) {
      if (isSilent || isOtherFaster) this.hedge(request, other, nowMs);
    } else if (isDelayed ? isOtherFaster : nodes.health.silenceMs(other, nowMs) < silenceMsMax) {
      this.withdraw(request, nowMs);
    }
  }

  /** Sends a request to a second coordinator. The first successful reply wins. */
  private hedge(request: MovableRequest, node: ActorAddress, nowMs: number): void {
    const { coordinator, earlier } = request;
    if (earlier.includes(node) || !this.options.sender.send(request, node, nowMs)) return;
    request.isHedged = true;
    request.earlier = [...earlier, coordinator];
    request.onRepeated();
  }

  private withdraw(request: MovableRequest, nowMs: number): void {
    this.options.probe.sometimes('client: a write is withdrawn from its coordinator', true);
    request.withdrawnMs = nowMs;
    this.options.sender.withdraw(request);
  }

  /** Continues a request whose coordinator has stopped. Returns `false` if it must fail. */
  onCoordinatorStopped(request: ClientRequest, nowMs: number): boolean {
    if (leaveToEarlier(request)) return true;
    if (!isMovable(request) || !request.isIdempotent) return false;
    const { nodes, probe, sender } = this.options;
    request.onRepeated();
    const node = request.chooseNode(nodes, NO_NODES, nowMs);
    if (node === null) return request.operation !== 'put' && this.awaitRestart(request, nowMs);
    probe.sometimes('client: a request outlives its coordinator', true);
    if (!sender.send(request, node, nowMs)) retryLater(request);
    return true;
  }

  /**
   * Moves a request with a location if a network fault has cut off its coordinator.
   *
   * @returns `false` if it is a read that must fail, because no other coordinator is possible
   */
  onLinksChanged(request: ClientRequest, nowMs: number): boolean {
    const { nodes, sender } = this.options;
    const route = request.locatedRoute(nodes);
    if (route === null || !isMovable(request) || !request.isIdempotent) return true;
    if (request.rejection !== null) return true;
    if (nodes.locations.mayCoordinate(request.coordinator, route)) return true;
    const node = request.chooseNode(nodes, NO_NODES, nowMs);
    if (node === null) return request.operation === 'put';
    request.onRepeated();
    request.earlier = NO_NODES;
    if (!sender.send(request, node, nowMs)) retryLater(request);
    return true;
  }

  /** Continues a request that its coordinator has failed. Returns `false` if the reply is final. */
  onCoordinatorFailed(request: ClientRequest, { status }: Reply, nowMs: number): boolean {
    if (leaveToEarlier(request)) return true;
    if (status === 'unavailable' && this.awaitReconnect(request, nowMs)) return true;
    if (!isMovable(request) || !request.isIdempotent || request.sawFullDisk) return false;
    // A write that has missed its quorum may be stored, and must keep that indefinite outcome.
    const hasNoEffect = request.operation !== 'put' || status === 'unavailable';
    return hasNoEffect && this.awaitRestart(request, nowMs);
  }

  /**
   * Lets a request with a location wait if its coordinators reach a quorum again, but their failure
   * detectors have not noticed that yet.
   *
   * @returns `false` if the request does not wait
   */
  private awaitReconnect(request: ClientRequest, nowMs: number): boolean {
    const { nodes } = this.options;
    if (request.settings.location === undefined || !isMovable(request)) return false;
    if (request.sawFullDisk || !nodes.locations.links.mayBeReconnecting(nowMs)) return false;
    if (request.chooseNode(nodes, NO_NODES, nowMs) === null) return false;
    retryLater(request);
    return true;
  }

  /**
   * Lets a request wait if its quorum is missing only until the host has restarted some nodes. That
   * happens when a thread with several replica nodes dies.
   *
   * @returns `false` if the request does not wait
   */
  private awaitRestart(request: MovableRequest, nowMs: number): boolean {
    const { nodes, router } = this.options;
    if (!router.mayAwaitNodes(request)) return false;
    if (request.chooseNode(nodes, NO_NODES, nowMs) !== null) return false;
    retryLater(request);
    return true;
  }
}

function isMovable(request: ClientRequest): request is MovableRequest {
  return request.isThrottled && request.settings.coordinatorId === undefined;
}

/** Marks a request as rejected, so that each sweep tries to resend it until its deadline. */
function retryLater(request: MovableRequest): void {
  request.countsWaiting = true;
  request.isolatedNodes = NO_NODES;
  request.rejection = rejectionOfRequest(request, 'unavailable', request.coordinator) as Reply;
}

/**
 * Falls back to the previous coordinator after the latest one has failed or stopped.
 *
 * @returns `false` if no earlier coordinator can still respond
 */
function leaveToEarlier(request: ClientRequest): boolean {
  const node = request.earlier.at(-1);
  if (node === undefined) return false;
  request.earlier = request.earlier.slice(0, -1);
  request.coordinator = node;
  return true;
}
