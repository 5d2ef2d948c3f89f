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
import type { ActorAddress } from '../core/base/address.ts';
import { MessageKind } from '../core/protocol/messages.ts';
import { rejectionOfRequest } from '../core/protocol/rejections.ts';
import { transferMs } from '../core/protocol/transfer-time.ts';
import type { Probe } from '../core/runtime/actor.ts';
import type { Reply } from './client-link.ts';
import { UNRESPONSIVE_MS } from './node-health.ts';
import type { NodeSelector } from './node-selector.ts';
import {
  type ClientRequest,
  type GetRequest,
  NO_NODES,
  type PutRequest,
  type ScanRequest,
  triedNodesOf,
} from './request.ts';
import type { RequestRouter } from './request-router.ts';
import type { RequestSender } from './request-sender.ts';

/** A request waits for a silent coordinator for at most this fraction of its remaining time. */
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
    if (!isMovable(request)) return;
    const { nodes } = this.options;
    const { coordinator, isIdempotent, isHedged, isolatedNodes, lastSentMs, withdrawnMs } = request;
    const leftMs = request.deadlineMs - lastSentMs;
    const silenceMsMax = Math.min(UNRESPONSIVE_MS, leftMs * SILENCE_FRACTION_MAX);
    // A coordinator that has reported a missing quorum is healthy for the keys that have one.
    const isStalled = isolatedNodes.includes(coordinator);
    const isSilent = isStalled || nodes.health.onAwaited(coordinator, nowMs) >= silenceMsMax;
    const isDelayed = nodes.health.delayOf(coordinator, nowMs) > 0;
    if (!isSilent && !isDelayed) return;
    if (!isStalled && nowMs - lastSentMs < transferMs(request.bytes, leftMs)) return;
    const isFirstSilence = isSilent && !isDelayed && withdrawnMs === null;
    const waitedMs = nowMs - (withdrawnMs ?? lastSentMs);
    if ((isIdempotent ? isHedged : !isFirstSilence) && waitedMs < silenceMsMax) return;
    const tried = triedNodesOf(request);
    const other = request.chooseNode(nodes, [...tried, ...request.withdrawnFrom], nowMs);
    if (other === null || tried.includes(other)) {
      const mayStartOver = isIdempotent && isolatedNodes.length > 0 && waitedMs >= silenceMsMax;
      // The coordinator has not rejected the request, so it may still apply it.
      if (mayStartOver && this.awaitReconnect(request, nowMs)) request.onRepeated();
      return;
    }
    const isOtherFaster = nodes.health.isDelayed(coordinator, [other], nowMs);
    const isOtherResponsive = nodes.health.silenceMs(other, nowMs) < silenceMsMax;
    if (!isIdempotent) {
      if (isDelayed ? isOtherFaster : isOtherResponsive) this.withdraw(request, nowMs);
    } else if (isHedged ? isSilent && isOtherResponsive : isSilent || isOtherFaster) {
      this.hedge(request, other, nowMs);
    }
  }

  /** Sends a request to one more coordinator. The first successful reply wins. */
  private hedge(request: MovableRequest, node: ActorAddress, nowMs: number): void {
    const { coordinator, earlier } = request;
    if (!this.options.sender.send(request, node, nowMs)) return;
    request.isHedged = true;
    request.earlier = [...earlier, coordinator];
    request.onRepeated();
  }

  private withdraw(request: MovableRequest, nowMs: number): void {
    this.options.probe.sometimes('client: a write is withdrawn from its coordinator', true);
    // With a short timeout, the write moves before the node counts as unresponsive.
    if (request.withdrawnMs === null)
      request.withdrawnFrom = [...request.withdrawnFrom, request.coordinator];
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
    if (status === 'quorum-unmet' && this.hasMissedRestartingNode(request)) {
      retryLater(request);
      return true;
    }
    // A write that has missed its quorum may be stored, and must keep that indefinite outcome.
    const hasNoEffect = request.operation !== 'put' || status === 'unavailable';
    return hasNoEffect && this.awaitRestart(request, nowMs);
  }

  /**
   * True if a replica node of a read is restarting, or a node has returned since the read was sent. R live
   * nodes are not enough if one of them has lost the key, so the read may need that node.
   */
  private hasMissedRestartingNode(request: MovableRequest): boolean {
    if (request.operation === 'put') return false;
    const { health, lists } = this.options.nodes;
    if (health.lastReturnMs >= request.lastSentMs) return true;
    if (!this.options.router.mayAwaitNodes(request)) return false;
    const partition =
      request.kind === MessageKind.ClientScan ? request.wanted.partitions[0]! : request.partition;
    return lists.of(partition, request.replicationFactor).some((node) => health.isReturning(node));
  }

  /**
   * Starts a request over if its coordinators reach a quorum again, but their failure detectors may
   * not have noticed that yet.
   *
   * @returns `false` if the request does not wait
   */
  private awaitReconnect(request: ClientRequest, nowMs: number): boolean {
    const { nodes } = this.options;
    if (!isMovable(request) || request.sawFullDisk) return false;
    if (!nodes.locations.links.mayBeReconnecting(nowMs)) return false;
    if (request.chooseNode(nodes, NO_NODES, nowMs) === null) return false;
    // With a location, the choice of a coordinator has already considered the links.
    if (request.settings.location === undefined && !isQuorumConnected(request, nodes)) return false;
    request.earlier = NO_NODES;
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

/** Returns true if some replica node has working links to enough running ones for the quorum. */
function isQuorumConnected(request: MovableRequest, nodes: NodeSelector): boolean {
  const { health, lists, locations } = nodes;
  const partition =
    request.kind === MessageKind.ClientScan ? request.wanted.partitions[0]! : request.partition;
  const needed = request.kind === MessageKind.ClientPut ? request.writeQuorum : request.readQuorum;
  const running = health
    .upOf(lists.of(partition, request.replicationFactor))
    .filter((node) => health.gate?.isPaused(node) !== true);
  return running.some((node) => locations.links.reachedFrom(node, running).length >= needed);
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
