/**
 * Tracks each of a client's requests from its start until it finishes.
 *
 * A new request gets its route from the {@link RequestRouter}. The {@link RequestSender} sends it at
 * once if the {@link SendWindow} has room, and otherwise it waits in the {@link RequestQueue}. Its
 * timeout normally starts at the first send. If an attempt fails, {@link RejectionRetries} and
 * {@link Failover} decide whether there is another one. Only this module finishes a request.
 *
 * Invariants:
 * 1. Every request finishes exactly once, no later than the first sweep after its deadline.
 * 2. A request that cannot continue on another node fails as soon as no coordinator can still respond.
 * 3. A direct write has the same send window, deadline and observers as any other request.
 */
import { addAbortListener, removeAbortListener } from '../core/base/abort-listeners.ts';
import type { ActorAddress, RequestId } from '../core/base/address.ts';
import { callName } from '../core/base/check.ts';
import { EMPTY_VECTOR } from '../core/clock/version-vector.ts';
import { hasSmallBudget, type InternalLimits, type Limits } from '../core/config/limits.ts';
import { abortError, type RingletError } from '../core/errors.ts';
import { clientPutReply, MessageKind, type RequestStalled } from '../core/protocol/messages.ts';
import type { Probe } from '../core/runtime/actor.ts';
import { RequestList } from '../core/runtime/request-list.ts';
import { RequestTable } from '../core/runtime/request-table.ts';
import { AdminFailover, isAdminRequest } from './admin-failover.ts';
import type { ClientLink, EndListener, Reply } from './client-link.ts';
import { Failover } from './failover.ts';
import { type NodeSelector, SLOW_WRITER_MS } from './node-selector.ts';
import { RejectionRetries } from './rejection-retries.ts';
import { type ClientRequest, isWriting, NO_NODES, NOT_SENT, type PutRequest } from './request.ts';
import {
  closedError,
  interruptedError,
  pendingLimitError,
  queueFullError,
  queueTimeoutError,
  stoppedError,
  timeoutError,
} from './request-errors.ts';
import { RequestQueue } from './request-queue.ts';
import { RequestRouter, type Route } from './request-router.ts';
import { RequestSender } from './request-sender.ts';
import { rereadAfterLoss } from './reread.ts';
import { SendWindow } from './send-window.ts';
import { StalledRequests } from './stalled-requests.ts';

export type ClientLimits = Pick<
  Limits & InternalLimits,
  | 'clientCountMax'
  | 'clientSentCountMax'
  | 'clientHeldCountMax'
  | 'clientHeldBytesMax'
  | 'linkCreditBytes'
> &
  Partial<Pick<Limits, 'memoryBytesMax'>>;

const TABLE_SLOT_COUNT_MIN = 1024;

interface ClientRequestsOptions {
  readonly address: ActorAddress;
  readonly link: ClientLink;
  readonly nodes: NodeSelector;
  readonly limits: ClientLimits;
  /** The ID of the first request. Later IDs count up from it. */
  readonly firstId: number;
  readonly onEnded: EndListener;
  readonly probe: Pick<Probe, 'sometimes'>;
  readonly forcesDirectWrite: (() => boolean) | undefined;
}

/** The reply that stands for the acknowledgments of a direct write. */
const DIRECTLY_STORED = clientPutReply({
  requestId: NOT_SENT,
  status: 'stored',
  needed: 0,
  received: 0,
  load: 0,
  context: EMPTY_VECTOR,
  dot: null,
});

export class ClientRequests {
  private readonly options: ClientRequestsOptions;
  private readonly router: RequestRouter;
  readonly sender: RequestSender;
  private readonly window: SendWindow;
  private readonly stalled: StalledRequests;
  private readonly failover: Failover;
  private readonly adminFailover: AdminFailover;
  private readonly retries: RejectionRetries;
  /** All pending requests by ID. Each is also in either `sent` or `queue`. */
  readonly table = new RequestTable<ClientRequest>(TABLE_SLOT_COUNT_MIN);
  private lastId: number;
  private readonly nextId = () => ++this.lastId as RequestId;
  private readonly sent = new RequestList<ClientRequest>();
  readonly queue: RequestQueue;
  private isClosed = false;

  constructor(options: ClientRequestsOptions) {
    this.options = options;
    const { address, link, nodes, limits, probe, firstId, forcesDirectWrite } = options;
    const mayQueue = limits.clientHeldCountMax > 0;
    this.lastId = firstId - 1;
    const replyBytesMax = hasSmallBudget(limits) ? limits.linkCreditBytes : undefined;
    this.window = new SendWindow(limits.clientSentCountMax, limits.linkCreditBytes, replyBytesMax);
    this.stalled = new StalledRequests(nodes, this.window);
    this.queue = new RequestQueue(limits);
    this.router = new RequestRouter({ nodes, mayQueue, forcesDirectWrite });
    this.sender = new RequestSender(address, {
      link,
      nodes,
      probe,
      firstId,
      onStored: (request, nowMs) => this.onDirectlyStored(request, nowMs),
      onMissed: (request, mayBeStored, nowMs) =>
        this.leaveToCoordinator(request, mayBeStored, nowMs),
    });
    const { router, sender, window } = this;
    this.failover = new Failover({ nodes, router, sender, probe });
    this.adminFailover = new AdminFailover({ nodes, link, sender, nextId: this.nextId });
    this.retries = new RejectionRetries({ nodes, router, sender, window, probe, mayQueue });
  }

  /** The number of requests in flight. */
  get sentCount(): number {
    return this.sent.count;
  }

  /**
   * Sends a request, or queues it until the send window has room.
   *
   * @param repeatedId The finished request that this one repeats.
   * @returns the request's ID, or {@link NOT_SENT} if the client rejected it
   */
  open(request: ClientRequest, repeatedId?: RequestId): RequestId {
    const rejection = this.refusalOf(request);
    if (rejection !== null) return this.refuse(request, rejection);

    const nowMs = this.options.link.nowMs();
    const route = this.router.routeOf(request, nowMs);
    if (route === null && !this.router.mayAwaitNodes(request)) {
      return this.refuse(request, this.router.unavailableErrorOf(request));
    }

    request.requestId = this.table.takeId(this.nextId);
    this.table.add(request);
    request.openedMs = nowMs;
    this.options.link.keepSweeping();
    request.settings.meter?.beginRequest(request);
    this.sender.tracer?.onAsked(
      request.requestId,
      request.operation,
      request.settings.traces,
      repeatedId,
    );

    const { isThrottled, settings } = request;
    const mayBegin = !isThrottled || this.mayBeSentNow(request);
    const isSent = route !== null && mayBegin && this.sendFirst(request, route, nowMs);
    if (!isSent && !this.enqueue(request, route)) {
      this.table.remove(request);
      return this.refuse(request, queueFullError(request, this.table.count));
    }
    if (settings.signal !== null) this.listen(request, settings.signal);
    return request.requestId;
  }

  private refuse(request: ClientRequest, rejection: RingletError): RequestId {
    const { operation, requestId } = request;
    this.options.onEnded(operation, 0, true, requestId, rejection);
    this.sender.tracer?.onEnded(operation, 0, true, requestId, rejection);
    request.reject(rejection);
    return NOT_SENT;
  }

  /** Returns the error with which the client rejects a new request, or `null` to accept it. */
  private refusalOf(request: ClientRequest): RingletError | null {
    const { signal } = request.settings;
    if (this.isClosed) return closedError(request.caller);
    if (signal?.aborted === true) return abortError(callName(request.caller), signal, true);
    if (this.table.count >= this.options.limits.clientCountMax) {
      return pendingLimitError(request, this.table.count);
    }
    return this.router.minorityErrorOf(request);
  }

  private listen(request: ClientRequest, signal: AbortSignal): void {
    request.onAbort = () => {
      this.fail(request, abortError(callName(request.caller), signal, request.hasNoEffect));
      this.sendQueued();
    };
    addAbortListener(signal, request.onAbort);
  }

  // ----------------------------------------------------------- Sending and queueing requests

  private get nextQueued(): ClientRequest | null {
    return this.queue.next(this.window.admitsScan);
  }

  /** True if the window has room for a new request, and no earlier one waits for that room. */
  private mayBeSentNow({ operation, bytes }: ClientRequest): boolean {
    const { window } = this;
    if (operation === 'scan' && !window.admitsScan) return false;
    return this.nextQueued === null && window.hasRoom(bytes);
  }

  /** Sends a request for the first time. Returns `false` if the send buffer is full. */
  private sendFirst(request: ClientRequest, route: Route, nowMs: number): boolean {
    request.firstSentMs = request.countsWaiting ? request.openedMs : nowMs;
    const deadlineMs = request.firstSentMs + request.settings.timeoutMs;
    const isSent =
      typeof route === 'number'
        ? this.sender.send(request, route, nowMs, deadlineMs)
        : this.sender.sendDirectly(request as PutRequest, route, nowMs, deadlineMs);
    if (!isSent) return false;
    this.queue.remove(request);
    this.sent.add(request);
    if (!request.isThrottled) return true;
    this.window.onBegun(request.bytes, request.operation === 'scan');
    request.place = 'window';
    if (!request.isDirect) this.stalled.check(request, nowMs);
    return true;
  }

  /** Queues a new request. Returns `false` if the queue is full. */
  private enqueue(request: ClientRequest, route: Route | null): boolean {
    // The application may issue requests for a long time before it yields to the event loop. The
    // send buffer is flushed now, so that the nodes can start on the requests that are already in
    // it.
    if (!this.queue.awaitsWindow) this.options.link.flush();
    if (!request.isThrottled || !this.queue.hasRoom(request.bytes)) return false;
    this.queue.add(request, route === null ? 'nodes' : 'window');
    if (route === null) this.stalled.check(request, request.openedMs);
    return true;
  }

  /** Retries the requests that are waiting for nodes. Call this whenever a node starts or stops. */
  onNodesChanged(): void {
    if (this.queue.stopAwaitingNodes()) this.sendQueued();
  }

  /** Sends queued requests until the send window is full. */
  private sendQueued(): void {
    for (let first = this.nextQueued; first !== null; first = this.nextQueued) {
      if (this.isClosed || !this.window.hasRoom(first.bytes)) return;
      const { link } = this.options;
      const nowMs = link.nowMs();
      const route = this.router.routeOf(first, nowMs);
      if (route === null) {
        if (this.router.mayAwaitNodes(first)) this.queue.add(first, 'nodes');
        else this.fail(first, this.router.unavailableErrorOf(first));
        continue;
      }
      if (!this.sendFirst(first, route, nowMs)) return;
    }
  }

  // ---------------------------------------------------------- Handling replies and rejections

  receive(source: ActorAddress, answer: Reply): void {
    // A reply shows that the node is responsive, unless its mailbox has returned a withdrawn write.
    const { nodes, link } = this.options;
    const request = this.table.get(answer.requestId);
    if (request === null || !confirmsWithdrawal(request, answer)) nodes.health.onMessage(source);
    if ('load' in answer) nodes.load.onReply(source, answer.load);

    // A late or duplicate reply belongs to a request that has already finished.
    if (request === null || request.delayedReply !== null) return;
    const mayBeShort = request.isLowered && request.settings.replication?.strict === true;
    const reply = mayBeShort && !isFailure(answer) ? request.recount(nodes, answer) : answer;
    // The coordinator that the caller requested may have forwarded the request to another node.
    if (request.settings.coordinatorId !== undefined) request.coordinator = source;
    const hasFailed = isFailure(reply);
    if (hasFailed && request.coordinator !== source) {
      // An earlier coordinator failed, but a later one is still working on the request.
      request.earlier = request.earlier.filter((node) => node !== source);
      return;
    }

    // A node that rejects a request has not applied it, so the request can be resent.
    const nowMs = link.nowMs();
    if (isAdminRequest(request) && this.adminFailover.continuesAfter(request, source, reply, nowMs))
      return;
    if (hasFailed) {
      if (request.isThrottled && this.retries.handleRejection(request, source, reply, nowMs))
        return;
      if (this.failover.onCoordinatorFailed(request, reply, nowMs)) return;
    }

    // The latency of each response adjusts the size of the send window.
    if (reply.status !== 'timeout') {
      this.queue.onResponse(nowMs);
      this.retries.onResponse(source, nowMs);
    }
    if (request.coordinator === source && request.place === 'window') {
      const latencyMs = nowMs - request.lastSentMs;
      const queuedMs = latencyMs - (request.zone === null ? nodes.health.zoneRoundTripMs : 0);
      this.window.onResponse(request.bytes, queuedMs, request.settings.timeoutMs);
      const isRead = reply.kind === MessageKind.ClientGetReply;
      this.window.onValue(isRead ? (reply.record?.length ?? 0) : request.bytes);
      if (request.operation !== 'scan') nodes.health.of(source).onLatency(latencyMs, nowMs);
    }

    // If the request went to several nodes, the winning response may come from an earlier one.
    request.coordinator = source;
    if (reply.status === 'stored' && this.delayIfForwarded(request, reply, nowMs)) return;
    if (this.end(request, nowMs, hasFailed, reply)) {
      const reread = rereadAfterLoss(request, reply, nodes.lists.ring, nowMs);
      if (reread === null) request.settle(reply);
      else this.open(reread, request.requestId);
    }
    this.sendQueued();
  }

  /**
   * Delays the result of a write by the round trip between its location and its coordinator.
   *
   * @returns `false` if there is no delay
   */
  private delayIfForwarded(request: ClientRequest, reply: Reply, nowMs: number): boolean {
    const { location } = request.settings;
    if (location === undefined) return false;
    const delayMs = this.options.nodes.locations.forwardingMs(location, request.coordinator);
    if (delayMs === 0) return false;
    request.delayedReply = { reply, dueMs: nowMs + delayMs };
    request.rejection = null;
    return true;
  }

  private deliverIfDue(request: ClientRequest, nowMs: number): void {
    const { reply, dueMs } = request.delayedReply!;
    if (nowMs >= dueMs && this.end(request, nowMs, false, reply)) request.settle(reply);
  }

  private onDirectlyStored(request: PutRequest, nowMs: number): void {
    this.queue.onResponse(nowMs);
    this.window.onResponse(request.bytes, nowMs - request.lastSentMs, request.settings.timeoutMs);
    this.window.onValue(request.bytes);
    // Only a trace shows the size of the quorum, so other writes share one reply object.
    const { writeQuorum: needed } = request;
    const reply =
      this.sender.tracer === null
        ? DIRECTLY_STORED
        : { ...DIRECTLY_STORED, needed, received: needed };
    if (this.end(request, nowMs, false, reply)) request.settle(DIRECTLY_STORED);
    this.sendQueued();
  }

  /** Sends a direct write that has missed its quorum to a coordinator. */
  private leaveToCoordinator(request: PutRequest, mayBeStored: boolean, nowMs: number): void {
    request.isDirect = false;
    request.mayHaveApplied = mayBeStored;
    const node = this.router.coordinatorOf(request, NO_NODES, nowMs);
    if (node === null && !mayBeStored && this.router.mayAwaitNodes(request)) {
      // No node has the write, so each sweep retries it until the nodes have restarted.
      request.countsWaiting = true;
      request.rejection = {
        ...DIRECTLY_STORED,
        status: 'unavailable',
        needed: request.writeQuorum,
      };
    } else if (node === null) {
      this.fail(
        request,
        mayBeStored
          ? stoppedError(request, 'a replica node', false)
          : this.router.unavailableErrorOf(request),
      );
      this.sendQueued();
    } else if (!this.sender.send(request, node, nowMs)) {
      // The send buffer is full, so the next sweep tries again.
      request.rejection = { ...DIRECTLY_STORED, status: 'overloaded' };
    }
  }

  /** Handles a coordinator's report that too few nodes respond to it. */
  onStalled(source: ActorAddress, { requestId, made }: RequestStalled): void {
    const { nodes, link } = this.options;
    const nowMs = link.nowMs();
    nodes.health.onMessage(source);
    // A node with a slow disk returns writes although it can reach its peers.
    if (nodes.health.delayOf(source, nowMs) < SLOW_WRITER_MS)
      nodes.health.onIsolated(source, nowMs);
    const request = this.table.get(requestId);
    if (request === null || request.delayedReply !== null) return;
    if (request.coordinator === source) this.retries.onStalled(request, made, nowMs);
    // The client may have hedged just before the report, and the next coordinator would take as long to make its own.
    else if (!request.earlier.includes(source)) return;
    this.stalled.onReport(request, nowMs);
    this.sendQueued();
  }

  // ------------------------------------------------------ Handling timeouts and node failures

  /**
   * Fails overdue requests, resends rejected ones, and hedges those whose coordinator is
   * unresponsive. The host calls this periodically while requests are pending.
   */
  sweep(): void {
    const nowMs = this.options.link.nowMs();
    this.stalled.onSweep(nowMs);
    this.sender.directWrites.sweep(nowMs);
    let againCount = 0;
    for (const request of this.sent.all()) {
      // The application may have aborted this request from the callback of an earlier one.
      if (this.table.get(request.requestId) === null) continue;
      if (!request.isDirect) this.stalled.check(request, nowMs);
      if (nowMs >= request.deadlineMs) this.endOverdue(request, nowMs);
      else if (request.isDirect) continue;
      else if (request.delayedReply !== null) this.deliverIfDue(request, nowMs);
      else if (isAdminRequest(request)) this.adminFailover.check(request, nowMs);
      else if (request.rejection === null) this.failover.check(request, nowMs);
      else if (againCount++ < this.window.size) this.retries.resend(request, nowMs);
    }
    this.expireQueued(nowMs);
    this.sendQueued();
  }

  private endOverdue(request: ClientRequest, nowMs: number): void {
    const { settings, rejection } = request;
    const { timeoutMs } = settings;
    if (rejection !== null && !confirmsWithdrawal(request, rejection)) {
      if (this.end(request, nowMs, isFailure(rejection), rejection)) request.settle(rejection);
      return;
    }
    if (request.place === 'window') this.window.onResponse(request.bytes, timeoutMs, timeoutMs);
    const nodes = request.isDirect ? 'a majority of the replica nodes' : 'the coordinator node';
    this.fail(request, timeoutError(request, nodes, request.hasNoEffect));
  }

  private expireQueued(nowMs: number): void {
    for (const [request, awaited] of this.queue.expired(nowMs)) {
      const error =
        awaited === 'nodes' ? this.router.unavailableErrorOf(request) : queueTimeoutError(request);
      this.fail(request, error);
    }
  }

  /** Moves the requests of a member that has stopped to other coordinators, or fails them. */
  onMemberDown(member: ActorAddress): void {
    for (const request of this.sent.all()) {
      // The application may have aborted this request from the callback of an earlier one.
      if (request.isDirect || this.table.get(request.requestId) === null) continue;
      if (request.delayedReply !== null) continue;
      request.isHedged = false;
      const { coordinator, rejection } = request;
      if (request.earlier.includes(member)) {
        request.earlier = request.earlier.filter((node) => node !== member);
      }
      if (coordinator !== member || rejection !== null) continue;
      const nowMs = this.options.link.nowMs();
      if (isAdminRequest(request) && this.adminFailover.onCoordinatorStopped(request, nowMs))
        continue;
      if (this.failover.onCoordinatorStopped(request, nowMs)) continue;
      const lacksQuorum =
        request.operation === 'scan' && request.settings.coordinatorId === undefined;
      this.fail(
        request,
        lacksQuorum
          ? this.router.unavailableErrorOf(request)
          : stoppedError(request, 'the coordinator node', !isWriting(request.operation)),
      );
    }
    this.sender.directWrites.onMemberDown(member);
    this.sendQueued();
  }

  /** Moves or fails the requests whose location a network fault has cut off. */
  onLinksChanged(nowMs: number): void {
    for (const request of this.sent.all()) {
      if (request.delayedReply !== null || this.table.get(request.requestId) === null) continue;
      if (!this.failover.onLinksChanged(request, nowMs))
        this.fail(request, this.router.unavailableErrorOf(request));
    }
  }

  /**
   * Requeues the reads in flight during a failover, so that they are resent to the new host. Call
   * this before the nodes are reported as down.
   */
  requeueReads(): void {
    for (const request of this.sent.all()) {
      const { isThrottled, operation, settings } = request;
      if (!isThrottled || isWriting(operation) || settings.coordinatorId !== undefined) continue;
      this.sent.remove(request);
      this.stalled.onEnded(request);
      request.earlier = NO_NODES;
      this.queue.add(request, 'nodes');
    }
  }

  close(): void {
    this.isClosed = true;
    this.sender.directWrites.close();
    for (const request of [...this.sent.all(), ...this.queue.all()]) {
      this.fail(request, interruptedError(request, request.hasNoEffect));
    }
  }

  // ----------------------------------------------- Finishing requests and notifying observers

  /**
   * Removes a finished request and notifies the observers.
   *
   * @returns `false` if the request had already finished. Otherwise, its callback must be called.
   */
  private end(
    request: ClientRequest,
    nowMs: number,
    hasFailed: boolean,
    end: Reply | RingletError,
  ): boolean {
    if (!this.table.remove(request)) return false;
    request.isDirect = false;
    if (!this.queue.remove(request)) {
      this.sent.remove(request);
      this.stalled.onEnded(request);
    }
    if (!hasFailed) this.stalled.onSuccess(request);
    if (request.onAbort !== null) {
      removeAbortListener(request.settings.signal, request.onAbort);
    }
    const { operation, requestId, openedMs } = request;
    request.settings.meter?.endRequest(request, replicaReadCountOf(end));
    this.options.onEnded(operation, nowMs - openedMs, hasFailed, requestId, end);
    this.sender.tracer?.onEnded(operation, nowMs - openedMs, hasFailed, requestId, end);
    return true;
  }

  private fail(request: ClientRequest, error: RingletError): void {
    if (this.end(request, this.options.link.nowMs(), true, error)) request.reject(error);
  }
}

/** Returns true if the reply says that a withdrawn write was removed from the mailbox unprocessed. */
function confirmsWithdrawal({ withdrawnMs }: ClientRequest, { status }: Reply): boolean {
  return withdrawnMs !== null && status === 'moved';
}

/** Returns the number of records and digests that replica nodes have supplied for a reply. */
function replicaReadCountOf(end: Reply | RingletError): number {
  if (!('kind' in end)) return 0;
  if (end.kind === MessageKind.ClientGetReply) return end.received;
  return end.kind === MessageKind.ClientScanReply ? end.received * end.page.keys.length : 0;
}

/** Returns true if the reply reports that a get, scan or put failed. */
function isFailure(reply: Reply): boolean {
  if (reply.kind === MessageKind.ClientScanReply) return reply.status !== 'read';
  if (reply.kind === MessageKind.ClientGetReply) {
    return reply.status !== 'found' && reply.status !== 'missing';
  }
  return reply.kind === MessageKind.ClientPutReply && reply.status !== 'stored';
}
