/**
 * Retries the requests that a coordinator has rejected, or for which it cannot reach a quorum.
 * `failover.ts` handles coordinators that do not respond.
 *
 * A node that rejects a request has not applied it, so a retry is safe. The reason for the rejection
 * determines how long the client retries:
 *
 * - If the node is no longer a replica node, the client retries until the deadline.
 * - If the node is overloaded, the client retries while that node responds to other requests, for at
 *   most {@link REJECTED_TIMEOUTS_MAX} times the timeout.
 * - If the node cannot reach a quorum or its disk is full, the client tries each other coordinator once.
 *
 * Invariant: a write that leaves an isolated coordinator keeps its dot, so it is applied only once.
 */
import { type ActorAddress, NODE_COUNT_MAX } from '../core/base/address.ts';
import { copyBytes } from '../core/base/bytes.ts';
import type { ClientPutReply, RequestStalled } from '../core/protocol/messages.ts';
import type { Probe } from '../core/runtime/actor.ts';
import type { Reply } from './client-link.ts';
import type { NodeSelector } from './node-selector.ts';
import { type ClientRequest, NO_NODES, triedNodesOf } from './request.ts';
import type { RequestRouter } from './request-router.ts';
import type { RequestSender } from './request-sender.ts';
import type { SendWindow } from './send-window.ts';

/**
 * The number of redirects that a request follows immediately. Further ones wait for the next sweep,
 * which gives the nodes time to agree on the ring.
 */
const REDIRECT_COUNT_MAX = 16;

/**
 * A request that overloaded nodes keep rejecting fails after this many times its timeout. An
 * example is a write for a node that is down while the others have no room for hints.
 */
const REJECTED_TIMEOUTS_MAX = 10;

interface RejectionRetriesOptions {
  readonly nodes: NodeSelector;
  readonly router: RequestRouter;
  readonly sender: RequestSender;
  readonly window: SendWindow;
  readonly probe: Pick<Probe, 'sometimes'>;
  /** False if the client's queue is disabled. */
  readonly mayQueue: boolean;
}

export class RejectionRetries {
  private readonly options: RejectionRetriesOptions;
  /** For each node, the time of its last response that was not a timeout. */
  private readonly answeredMsOf = new Float64Array(NODE_COUNT_MAX);

  constructor(options: RejectionRetriesOptions) {
    this.options = options;
  }

  /** Records a response that was not a timeout, which shows that the node is making progress. */
  onResponse(node: ActorAddress, nowMs: number): void {
    this.answeredMsOf[node] = nowMs;
  }

  /**
   * Also sends a request to another node, because its coordinator is isolated. That coordinator keeps
   * trying, and the first successful reply wins.
   */
  onStalled(request: ClientRequest, made: RequestStalled['made'], nowMs: number): void {
    const { coordinator } = request;
    if (request.settings.coordinatorId !== undefined) return;
    if (made !== null) request.onMade({ ...made, record: copyBytes(made.record) });
    if (this.tryAnotherNode(request, nowMs)) request.earlier = [...request.earlier, coordinator];
  }

  /** Schedules a retry if a node rejected a request. Returns `false` if the reply is final. */
  handleRejection(
    request: ClientRequest,
    source: ActorAddress,
    reply: Reply,
    nowMs: number,
  ): boolean {
    const hasMoved = reply.status === 'moved';
    const isFull =
      reply.status === 'disk-full' && this.mayRerouteOnFullDisk(request, source, reply, nowMs);
    const isUnavailable = reply.status === 'unavailable' || isFull;
    if (!hasMoved && !isUnavailable && reply.status !== 'overloaded') return false;
    if (isUnavailable) {
      this.options.nodes.health.onIsolated(source, nowMs);
      return this.tryAnotherNode(request, nowMs);
    }
    // If the client's queue is disabled, a request that an overloaded node rejects is not retried.
    if (!hasMoved && !this.options.mayQueue) return false;
    request.rejection = reply;
    if (!hasMoved) this.onOverloaded(request, source);
    else if (++request.redirectCount <= REDIRECT_COUNT_MAX) this.resend(request, nowMs);
    return true;
  }

  /**
   * Returns true if a write should go to another node after a "disk full" rejection. Another node
   * may have space, or may already have the write.
   *
   * A rejection with a load of 0 means that the node has just found its disk full and is stopping.
   * The other nodes on that disk will stop too. The client avoids them, because a write to a
   * stopping node would have an unknown outcome.
   */
  private mayRerouteOnFullDisk(
    request: ClientRequest,
    source: ActorAddress,
    { load }: ClientPutReply,
    nowMs: number,
  ): boolean {
    const { disks, membersUp, health } = this.options.nodes;
    request.sawFullDisk = true;
    if (load > 0 || request.mayHaveApplied) return true;
    if (disks === null) return false;
    for (const node of membersUp) if (!disks.areApart(source, node)) health.onIsolated(node, nowMs);
    return true;
  }

  /** Sends the request to a coordinator that it has not tried. Returns `false` if there is none. */
  private tryAnotherNode(request: ClientRequest, nowMs: number): boolean {
    if (request.settings.coordinatorId !== undefined) return false;
    request.isolatedNodes = [...request.isolatedNodes, request.coordinator];
    const tried = triedNodesOf(request);
    const node = this.options.router.coordinatorOf(request, tried, nowMs);
    if (node === null || tried.includes(node)) return false;
    return this.options.sender.send(request, node, nowMs);
  }

  private onOverloaded(request: ClientRequest, node: ActorAddress): void {
    this.options.probe.sometimes('client: a request is retried after overload', true);
    this.options.window.onRejected(request.bytes);
    const { countsWaiting, firstSentMs, settings } = request;
    if (countsWaiting) return;
    const { timeoutMs } = settings;
    const deadlineMs = Math.max(firstSentMs, this.answeredMsOf[node]!) + timeoutMs;
    request.deadlineMs = Math.min(deadlineMs, firstSentMs + REJECTED_TIMEOUTS_MAX * timeoutMs);
  }

  /** Resends a rejected request, avoiding a node that is no longer a replica node of the key. */
  resend(request: ClientRequest, nowMs: number): void {
    const { coordinator, rejection, settings, deadlineMs } = request;
    const hasMoved = rejection?.status === 'moved';
    const avoided = hasMoved ? [coordinator, ...request.withdrawnFrom] : NO_NODES;
    const node = this.options.router.coordinatorOf(request, avoided, nowMs);
    if (node === null) return;
    const keepsTime = hasMoved || request.countsWaiting;
    this.options.sender.send(
      request,
      node,
      nowMs,
      keepsTime ? deadlineMs : nowMs + settings.timeoutMs,
    );
  }
}
