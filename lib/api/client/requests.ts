/**
 * The lifecycle of a client's requests: backpressure, timeouts, hedging and retries.
 *
 * A request is sent immediately if the {@link SendWindow} has room. Otherwise, the client queues it
 * and sends it later. Its timeout normally starts at the first send. If too few nodes are up but
 * the host is restarting some, the request waits for them.
 *
 * Invariants:
 * 1. Every request finishes exactly once. A request in flight finishes no later than the first
 *    sweep after its deadline. A queued request fails when no node has responded to any request for
 *    {@link QUEUED_TIMEOUTS_MAX} times its timeout.
 * 2. If a coordinator stops, is unresponsive or is slow, the request continues on another node where
 *    that is safe (`failover.ts`). Otherwise, it fails as soon as no coordinator can still respond.
 * 3. If a coordinator reports that it is isolated, the client tries another. The write then keeps its
 *    dot, so it is applied only once.
 * 4. A node that rejects a request has not applied it, so the client resends it. If the node is no
 *    longer a replica node, the client retries until the deadline. If the node is overloaded, the
 *    client retries while that node responds to other requests, for at most
 *    {@link REJECTED_TIMEOUTS_MAX} times the timeout. If the node cannot reach a quorum or its disk
 *    is full, the client tries a few other nodes.
 * 5. A write of the sequencer is first sent without a coordinator if possible (`direct-writes.ts`).
 *    It has the same send window, deadline and observers as any other request.
 */

import {
  type ActorAddress,
  isBucketKey,
  NODE_COUNT_MAX,
  type RequestId,
} from '../../core/base/address.ts';
import { copyBytes } from '../../core/base/bytes.ts';
import { callName } from '../../core/base/check.ts';
import { EMPTY_VECTOR } from '../../core/clock/version-vector.ts';
import type { Limits } from '../../core/config/limits.ts';
import { abortError, RingletError } from '../../core/errors.ts';
import {
  type ClientPutReply,
  clientPutReply,
  isTraceable,
  type Message,
  MessageKind,
  type RequestStalled,
  routedRequest,
} from '../../core/protocol/messages.ts';
import { RequestList } from '../../core/runtime/request-list.ts';
import { RequestTable } from '../../core/runtime/request-table.ts';
import type { ClientLink, ClientTracer, EndListener, Reply } from './client-link.ts';
import { DirectWrites, type DirectWritesOptions } from './direct-writes.ts';
import { Failover } from './failover.ts';
import { type NodeSelector, SLOW_WRITER_MS } from './node-selector.ts';
import { type ClientRequest, isWriting, NO_NODES, NOT_SENT, type PutRequest } from './request.ts';
import {
  BACKPRESSURE_ADVICE,
  closedError,
  needOf,
  TIMEOUT_ADVICE,
  unavailableError,
} from './request-errors.ts';
import { SendWindow } from './send-window.ts';

export type ClientLimits = Pick<
  Limits,
  | 'clientCountMax'
  | 'clientSentCountMax'
  | 'clientHeldCountMax'
  | 'clientHeldBytesMax'
  | 'linkCreditBytes'
>;

/**
 * The number of redirects that a request follows immediately. Further ones wait for the next sweep,
 * which gives the nodes time to agree on the ring.
 */
const REDIRECT_COUNT_MAX = 16;

/** A request fails once this many nodes have reported that they cannot reach a quorum. */
const ISOLATED_COUNT_MAX = 3;

/**
 * A queued request fails if no node has responded to anything for this many times its timeout. With
 * a factor of 1, one slow request that fills the window would fail all requests behind it.
 */
const QUEUED_TIMEOUTS_MAX = 3;

/**
 * A request that overloaded nodes keep rejecting fails after this many times its timeout. An
 * example is a write for a node that is down while the others have no room for hints.
 */
const REJECTED_TIMEOUTS_MAX = 10;

/**
 * The fraction of a request's remaining timeout that the coordinator may use. The rest is reserved
 * for delivering the reply, but never more than {@link REPLY_MS_MAX}.
 */
const COORDINATOR_SHARE = 0.9;
const REPLY_MS_MAX = 50;

const TABLE_SLOT_COUNT_MIN = 1024;

interface ClientRequestsOptions {
  readonly address: ActorAddress;
  readonly link: ClientLink;
  readonly nodes: NodeSelector;
  readonly limits: ClientLimits;
  /** The ID of the first request. Later IDs count up from it. */
  readonly firstId: number;
  readonly onEnded: EndListener;
  readonly probe: DirectWritesOptions['probe'];
  readonly isDurable: boolean;
  /** Returns the replica nodes of a write if it needs no coordinator, and `null` otherwise. */
  readonly directOwnersOf: (request: PutRequest, nowMs: number) => readonly ActorAddress[] | null;
}

/** The destination of a request: its coordinator, or the replica nodes of a direct write. */
type Route = ActorAddress | readonly ActorAddress[];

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
  private readonly window: SendWindow;
  private readonly failover: Failover;
  readonly directWrites: DirectWrites;
  /** All pending requests by ID. Each is also in exactly one of `sent`, `queued` and `awaiting`. */
  readonly table = new RequestTable<ClientRequest>(TABLE_SLOT_COUNT_MIN);
  private lastId: number;
  private readonly nextId = () => ++this.lastId as RequestId;
  private readonly sent = new RequestList<ClientRequest>();
  private readonly queued = new RequestList<ClientRequest>();
  /** The requests that have no quorum of live nodes, and wait for nodes to restart. */
  private readonly awaiting = new RequestList<ClientRequest>();
  private queuedBytes = 0;
  /** A lower bound for the deadlines of all queued requests. */
  private queuedDueMs = Number.POSITIVE_INFINITY;
  /** The time of the last response from any node that was not a timeout. */
  private answeredMs = 0;
  /** For each node, the time of its last response that was not a timeout. */
  private readonly answeredMsOf = new Float64Array(NODE_COUNT_MAX);
  private isClosed = false;
  tracer: ClientTracer | null = null;
  /** The client's address, to which nodes send their replies. */
  address: ActorAddress;

  constructor(options: ClientRequestsOptions) {
    this.options = options;
    const { clientSentCountMax, linkCreditBytes } = options.limits;
    this.window = new SendWindow(clientSentCountMax, linkCreditBytes);
    this.lastId = options.firstId - 1;
    this.address = options.address;
    const { link, nodes, probe, isDurable, firstId } = options;
    this.failover = new Failover({
      nodes,
      probe,
      resend: (request, node, nowMs) => this.send(request, node, nowMs, request.deadlineMs),
      send: (node, message) => link.send(this.address, node, message),
      mayAwaitNodes: (request) => this.mayAwaitNodes(request),
    });
    this.directWrites = new DirectWrites({
      link,
      nodes,
      probe,
      firstId,
      mayDefer: isDurable,
      address: () => this.address,
      onReply: ({ requestId }, node, status) => this.tracer?.onDirectReply(requestId, node, status),
      onStored: (request, nowMs) => this.onDirectlyStored(request, nowMs),
      onMissed: (request, mayBeStored, nowMs) =>
        this.leaveToCoordinator(request, mayBeStored, nowMs),
    });
  }

  /** The number of requests in flight. */
  get sentCount(): number {
    return this.sent.count;
  }

  /**
   * Sends a request, or queues it until the send window has room.
   *
   * @returns the request's ID, or {@link NOT_SENT} if the client rejected it
   */
  open(request: ClientRequest): RequestId {
    const rejection = this.refusalOf(request);
    if (rejection !== null) return this.refuse(request, rejection);

    const nowMs = this.options.link.nowMs();
    const route = this.routeOf(request, nowMs);
    if (route === null && !this.mayAwaitNodes(request)) {
      return this.refuse(request, this.unavailable(request));
    }

    request.requestId = this.table.takeId(this.nextId);
    this.table.add(request);
    request.openedMs = nowMs;
    this.options.link.keepSweeping();
    this.tracer?.onAsked(request.requestId, request.operation);

    // The request is sent only if the window has room and no earlier request is queued.
    const { bytes, isThrottled, settings } = request;
    const mayBegin = !isThrottled || (this.queued.count === 0 && this.window.hasRoom(bytes));
    const isSent = route !== null && mayBegin && this.sendFirst(request, route, nowMs);
    const list = route === null ? this.awaiting : this.queued;
    if (!isSent && !this.enqueue(request, list)) {
      this.table.remove(request);
      const problem = `${callName(request.caller)}: the client's request queue is full, with ${this.table.count} requests pending (\`limits.clientHeldCountMax\`, \`limits.clientHeldBytesMax\`)`;
      const advice = BACKPRESSURE_ADVICE;
      return this.refuse(request, new RingletError('RINGLET_OVERLOADED', problem, { advice }));
    }
    if (settings.signal !== null) this.listen(request, settings.signal);
    return request.requestId;
  }

  /** Selects the route of a request's first attempt. Returns `null` if too few nodes are up. */
  private routeOf(request: ClientRequest, nowMs: number): Route | null {
    const isSequenced = request.kind === MessageKind.ClientPut && request.isSequenced;
    const owners = isSequenced ? this.options.directOwnersOf(request, nowMs) : null;
    return owners ?? this.choose(request, NO_NODES, nowMs);
  }

  /**
   * Selects a request's coordinator. Returns `null` if too few nodes are up, or if the requested
   * coordinator is down.
   */
  private choose(
    request: ClientRequest,
    avoided: readonly ActorAddress[],
    nowMs: number,
  ): ActorAddress | null {
    const { nodes } = this.options;
    const { coordinatorId } = request.settings;
    return coordinatorId === undefined
      ? request.chooseNode(nodes, avoided, nowMs)
      : nodes.memberById(coordinatorId);
  }

  private refuse(request: ClientRequest, rejection: RingletError): RequestId {
    const { operation, requestId } = request;
    this.options.onEnded(operation, 0, true, requestId, rejection);
    this.tracer?.onEnded(operation, 0, true, requestId, rejection);
    request.reject(rejection);
    return NOT_SENT;
  }

  /** Returns the error with which the client rejects a new request, or `null` to accept it. */
  private refusalOf(request: ClientRequest): RingletError | null {
    const { signal } = request.settings;
    if (this.isClosed) return closedError(request.caller);
    if (signal?.aborted === true) return abortError(callName(request.caller), signal, true);
    if (this.table.count >= this.options.limits.clientCountMax) {
      const problem = `${callName(request.caller)}: the client already has ${this.table.count} pending requests, which is the limit (\`limits.clientCountMax\`)`;
      return new RingletError('RINGLET_OVERLOADED', problem, { advice: BACKPRESSURE_ADVICE });
    }
    return this.minorityErrorOf(request);
  }

  /** Checks the location of a map request that has not passed through the sequencer. */
  private minorityErrorOf(request: ClientRequest): RingletError | null {
    const { nodes } = this.options;
    const route = request.locatedRoute(nodes);
    if (route === null || route.mayRelocate || isBucketKey(request.subject!)) return null;
    const { location, partition, replication } = route;
    return nodes.locations.minorityError(request.caller, location, partition, replication.n);
  }

  /** Returns true if a request without a quorum of live nodes may wait for nodes to restart. */
  private mayAwaitNodes({ isThrottled, settings }: ClientRequest): boolean {
    const { limits, nodes } = this.options;
    const mayWait = isThrottled && limits.clientHeldCountMax > 0;
    return mayWait && settings.coordinatorId === undefined && nodes.health.isAnyReturning;
  }

  private unavailable(request: ClientRequest): RingletError {
    const { lists, membersUp, locations } = this.options.nodes;
    const { location } = request.settings;
    if (location !== undefined)
      return locations.unavailableError(request.caller, location, needOf(request));
    return unavailableError(request, lists.ring, membersUp.length);
  }

  private listen(request: ClientRequest, signal: AbortSignal): void {
    request.onAbort = () => {
      this.fail(request, abortError(callName(request.caller), signal, request.hasNoEffect));
      this.sendQueued();
    };
    signal.addEventListener('abort', request.onAbort);
  }

  // ----------------------------------------------------------- Sending and queueing requests

  /** Sends a request for the first time. Returns `false` if the send buffer is full. */
  private sendFirst(request: ClientRequest, route: Route, nowMs: number): boolean {
    request.firstSentMs = request.countsWaiting ? request.openedMs : nowMs;
    const deadlineMs = request.firstSentMs + request.settings.timeoutMs;
    const isSent =
      typeof route === 'number'
        ? this.send(request, route, nowMs, deadlineMs)
        : this.sendDirectly(request as PutRequest, route, nowMs, deadlineMs);
    if (!isSent) return false;
    this.dequeue(request);
    this.sent.add(request);
    if (request.isThrottled) this.window.onBegun(request.bytes);
    return true;
  }

  /** Starts a direct write. Returns `false` if the deadline has passed. */
  private sendDirectly(
    request: PutRequest,
    owners: readonly ActorAddress[],
    nowMs: number,
    deadlineMs: number,
  ): boolean {
    if (nowMs >= deadlineMs) return false;
    request.isDirect = true;
    request.lastSentMs = nowMs;
    request.deadlineMs = deadlineMs;
    this.tracer?.onDirectWrite(request.requestId, request.key, owners);
    this.directWrites.start(request, request.made!.record, owners, nowMs);
    return true;
  }

  /**
   * Sends a request to a node. Returns `false` if the send buffer is full or the deadline has
   * passed.
   */
  private send(
    request: ClientRequest,
    coordinator: ActorAddress,
    nowMs: number,
    deadlineMs: number,
  ): boolean {
    const { address } = this;
    const { link, nodes } = this.options;
    if (nowMs >= deadlineMs) return false;
    // Deferred writes leave first, so that a read does not find replicas that differ.
    this.directWrites.sendAll();
    const leftMs = deadlineMs - nowMs;
    request.timeoutMs = Math.max(leftMs * COORDINATOR_SHARE, leftMs - REPLY_MS_MAX);
    request.ringEpoch = nodes.lists.ring.epoch;
    if (nodes.health.downCount > 0 || request.isLowered) request.fitQuorums(nodes);
    request.fitZone(nodes, coordinator);
    const message = this.tracer === null ? request : this.tracer.onSend(coordinator, request);
    const isNamed = request.settings.coordinatorId !== undefined;
    const sent = isNamed ? routedTo(address, message) : message;
    if (!link.send(address, coordinator, sent)) return false;
    nodes.load.onSent(coordinator);
    nodes.health.onSent(coordinator, nowMs);
    request.coordinator = coordinator;
    request.lastSentMs = nowMs;
    request.deadlineMs = deadlineMs;
    request.rejection = null;
    request.withdrawnMs = null;
    return true;
  }

  /** Queues a request in the client. Returns `false` if the queue is full. */
  private enqueue(request: ClientRequest, list: RequestList<ClientRequest>): boolean {
    const { clientHeldCountMax, clientHeldBytesMax } = this.options.limits;
    const { queued } = this;
    // The application may issue requests for a long time before it yields to the event loop. The
    // send buffer is flushed now, so that the nodes can start on the requests that are already in
    // it.
    if (queued.count === 0) this.options.link.flush();
    const count = queued.count + this.awaiting.count;
    if (!request.isThrottled || count >= clientHeldCountMax) return false;
    if (this.queuedBytes + request.bytes > clientHeldBytesMax) return false;
    this.queuedBytes += request.bytes;
    this.keepIn(list, request);
    return true;
  }

  private keepIn(list: RequestList<ClientRequest>, request: ClientRequest): void {
    list.add(request);
    request.queuedIn = list;
    if (list === this.awaiting) request.countsWaiting = true;
    this.queuedDueMs = Math.min(this.queuedDueMs, this.queuedDeadlineOf(request));
  }

  /** Removes a request from its queue. Returns `false` if it was not queued. */
  private dequeue(request: ClientRequest): boolean {
    if (request.queuedIn === null) return false;
    request.queuedIn.remove(request);
    request.queuedIn = null;
    this.queuedBytes -= request.bytes;
    return true;
  }

  /** Moves a queued request to the end of another queue. */
  private moveTo(list: RequestList<ClientRequest>, request: ClientRequest): void {
    request.queuedIn!.remove(request);
    this.keepIn(list, request);
  }

  /** Retries the requests that are waiting for nodes. Call this whenever a node starts or stops. */
  onNodesChanged(): void {
    if (this.awaiting.count === 0) return;
    for (const request of this.awaiting.all()) this.moveTo(this.queued, request);
    this.sendQueued();
  }

  /** Sends queued requests until the send window is full. */
  private sendQueued(): void {
    for (let { first } = this.queued; first !== null; first = this.queued.first) {
      if (this.isClosed || !this.window.hasRoom(first.bytes)) return;
      const { link } = this.options;
      const nowMs = link.nowMs();
      const route = this.routeOf(first, nowMs);
      if (route === null) {
        if (this.mayAwaitNodes(first)) this.moveTo(this.awaiting, first);
        else this.fail(first, this.unavailable(first));
        continue;
      }
      if (!this.sendFirst(first, route, nowMs)) return;
    }
  }

  /**
   * Returns the deadline of a queued request. Each response from a node extends it, unless the
   * request's timeout started at the call.
   */
  private queuedDeadlineOf({ countsWaiting, openedMs, settings }: ClientRequest): number {
    const { timeoutMs } = settings;
    if (countsWaiting) return openedMs + timeoutMs;
    return Math.max(openedMs, this.answeredMs) + QUEUED_TIMEOUTS_MAX * timeoutMs;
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
    if (hasFailed) {
      if (request.isThrottled && this.handleRejection(request, source, reply, nowMs)) return;
      if (this.failover.onCoordinatorFailed(request, reply, nowMs)) return;
    }

    // The latency of each response adjusts the size of the send window.
    if (reply.status !== 'timeout') {
      this.answeredMs = nowMs;
      this.answeredMsOf[source] = nowMs;
    }
    if (request.coordinator === source && request.isThrottled) {
      const latencyMs = nowMs - request.lastSentMs;
      const queuedMs = latencyMs - (request.zone === null ? nodes.health.zoneRoundTripMs : 0);
      this.window.onResponse(request.bytes, queuedMs, request.settings.timeoutMs);
      if (request.operation === 'get') nodes.load.onLatency(source, latencyMs);
    }

    // If the request went to several nodes, the winning response may come from an earlier one.
    request.coordinator = source;
    if (reply.status === 'stored' && this.delayIfForwarded(request, reply, nowMs)) return;
    if (this.end(request, nowMs, hasFailed, reply)) request.settle(reply);
    if (this.queued.count > 0) this.sendQueued();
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
    this.answeredMs = nowMs;
    this.window.onResponse(request.bytes, nowMs - request.lastSentMs, request.settings.timeoutMs);
    // Only a trace shows the size of the quorum, so other writes share one reply object.
    const { writeQuorum: needed } = request;
    const reply =
      this.tracer === null ? DIRECTLY_STORED : { ...DIRECTLY_STORED, needed, received: needed };
    if (this.end(request, nowMs, false, reply)) request.settle(DIRECTLY_STORED);
    if (this.queued.count > 0) this.sendQueued();
  }

  /** Sends a direct write that has missed its quorum to a coordinator. */
  private leaveToCoordinator(request: PutRequest, mayBeStored: boolean, nowMs: number): void {
    request.isDirect = false;
    request.mayHaveApplied = mayBeStored;
    const node = this.choose(request, NO_NODES, nowMs);
    if (node === null && !mayBeStored && this.mayAwaitNodes(request)) {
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
        mayBeStored ? stoppedError(request, 'a replica node') : this.unavailable(request),
      );
      this.sendQueued();
    } else if (!this.send(request, node, nowMs, request.deadlineMs)) {
      // The send buffer is full, so the next sweep tries again.
      request.rejection = { ...DIRECTLY_STORED, status: 'overloaded' };
    }
  }

  /**
   * Handles a coordinator's report that too few nodes respond to it. That coordinator keeps trying,
   * the client also sends the request to another node, and the first successful reply wins.
   */
  onStalled(source: ActorAddress, { requestId, made }: RequestStalled): void {
    const { nodes, link } = this.options;
    const nowMs = link.nowMs();
    nodes.health.onMessage(source);
    // A node with a slow disk returns writes although it can reach its peers.
    if (nodes.delays.of(source, nowMs) < SLOW_WRITER_MS) nodes.health.onIsolated(source, nowMs);
    const request = this.table.get(requestId);
    if (request === null || request.coordinator !== source) return;
    if (request.delayedReply !== null) return;
    if (request.settings.coordinatorId !== undefined) return;
    if (made !== null) request.onMade({ ...made, record: copyBytes(made.record) });
    if (this.tryAnotherNode(request, nowMs)) request.earlier = [...request.earlier, source];
  }

  /** Schedules a retry if a node rejected a request. Returns `false` if the reply is final. */
  private handleRejection(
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
    if (!hasMoved && this.options.limits.clientHeldCountMax === 0) return false;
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

  /**
   * Sends the request to another coordinator. Returns `false` if there is none, or if too many have
   * been tried.
   */
  private tryAnotherNode(request: ClientRequest, nowMs: number): boolean {
    if (request.settings.coordinatorId !== undefined) return false;
    request.isolatedNodes = [...request.isolatedNodes, request.coordinator];
    if (request.isolatedNodes.length >= ISOLATED_COUNT_MAX) return false;
    const node = this.choose(request, request.isolatedNodes, nowMs);
    if (node === null || request.isolatedNodes.includes(node)) return false;
    return this.send(request, node, nowMs, request.deadlineMs);
  }

  private onOverloaded(request: ClientRequest, node: ActorAddress): void {
    this.window.onRejected(request.bytes);
    const { countsWaiting, firstSentMs, settings } = request;
    if (countsWaiting) return;
    const { timeoutMs } = settings;
    const deadlineMs = Math.max(firstSentMs, this.answeredMsOf[node]!) + timeoutMs;
    request.deadlineMs = Math.min(deadlineMs, firstSentMs + REJECTED_TIMEOUTS_MAX * timeoutMs);
  }

  /** Resends a rejected request, avoiding a node that is no longer a replica node of the key. */
  private resend(request: ClientRequest, nowMs: number): void {
    const { coordinator, rejection, settings, deadlineMs } = request;
    const hasMoved = rejection?.status === 'moved';
    const avoided = hasMoved ? [coordinator] : NO_NODES;
    const node = this.choose(request, avoided, nowMs);
    if (node === null) return;
    const keepsTime = hasMoved || request.countsWaiting;
    this.send(request, node, nowMs, keepsTime ? deadlineMs : nowMs + settings.timeoutMs);
  }

  // ------------------------------------------------------ Handling timeouts and node failures

  /**
   * Fails overdue requests, resends rejected ones, and hedges those whose coordinator is
   * unresponsive. The host calls this about every {@link REPLY_MS_MAX} ms while requests are
   * pending.
   */
  sweep(): void {
    const nowMs = this.options.link.nowMs();
    this.directWrites.sweep(nowMs);
    let againCount = 0;
    for (const request of this.sent.all()) {
      // The application may have aborted this request from the callback of an earlier one.
      if (this.table.get(request.requestId) === null) continue;
      if (nowMs >= request.deadlineMs) this.endOverdue(request, nowMs);
      else if (request.isDirect) continue;
      else if (request.delayedReply !== null) this.deliverIfDue(request, nowMs);
      else if (request.rejection === null) this.failover.check(request, nowMs);
      else if (againCount++ < this.window.size) this.resend(request, nowMs);
    }
    if (nowMs >= this.queuedDueMs) this.expireQueued(nowMs);
    this.sendQueued();
  }

  private endOverdue(request: ClientRequest, nowMs: number): void {
    const { caller, settings, rejection } = request;
    const { timeoutMs } = settings;
    if (rejection !== null && !confirmsWithdrawal(request, rejection)) {
      if (this.end(request, nowMs, isFailure(rejection), rejection)) request.settle(rejection);
      return;
    }
    if (request.isThrottled) this.window.onResponse(request.bytes, timeoutMs, timeoutMs);
    const definite = request.hasNoEffect;
    const nodes = request.isDirect ? 'a majority of the replica nodes' : 'the coordinator node';
    const problem = `${callName(caller)}: timed out with no response from ${nodes}`;
    this.fail(
      request,
      new RingletError('RINGLET_TIMEOUT', problem, { definite, advice: TIMEOUT_ADVICE }),
    );
  }

  private expireQueued(nowMs: number): void {
    this.queuedDueMs = Number.POSITIVE_INFINITY;
    for (const request of [...this.awaiting.all(), ...this.queued.all()]) {
      const dueMs = this.queuedDeadlineOf(request);
      if (nowMs < dueMs) {
        this.queuedDueMs = Math.min(this.queuedDueMs, dueMs);
        continue;
      }
      if (request.queuedIn === this.awaiting) {
        this.fail(request, this.unavailable(request));
        continue;
      }
      const problem = `${callName(request.caller)}: timed out in the client's queue before it was sent, because the nodes are busy or unresponsive`;
      const advice = 'Reduce the number of concurrent requests, or increase `timeoutMs`.';
      this.fail(request, new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice }));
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
      if (this.failover.onCoordinatorStopped(request, this.options.link.nowMs())) continue;
      const lacksQuorum =
        request.operation === 'scan' && request.settings.coordinatorId === undefined;
      this.fail(
        request,
        lacksQuorum ? this.unavailable(request) : stoppedError(request, 'the coordinator node'),
      );
    }
    this.directWrites.onMemberDown(member);
    this.sendQueued();
  }

  /** Moves or fails the requests whose location a network fault has cut off. */
  onLinksChanged(nowMs: number): void {
    for (const request of this.sent.all()) {
      if (request.delayedReply !== null || this.table.get(request.requestId) === null) continue;
      if (!this.failover.onLinksChanged(request, nowMs))
        this.fail(request, this.unavailable(request));
    }
  }

  /**
   * Requeues the reads in flight during a failover, so that they are resent to the new host. Call
   * this before the nodes are reported as down.
   */
  requeueReads(): void {
    for (const request of this.sent.all()) {
      const { bytes, isThrottled, operation, settings } = request;
      if (!isThrottled || isWriting(operation) || settings.coordinatorId !== undefined) continue;
      this.sent.remove(request);
      this.window.onEnded(bytes);
      request.earlier = NO_NODES;
      this.queuedBytes += bytes;
      this.keepIn(this.awaiting, request);
    }
  }

  close(): void {
    this.isClosed = true;
    this.directWrites.close();
    for (const request of [...this.sent.all(), ...this.queued.all(), ...this.awaiting.all()]) {
      const problem = `${callName(request.caller)}: the cluster was closed before the request finished`;
      const definite = request.hasNoEffect;
      const advice = 'Await all requests before you call close().';
      this.fail(request, new RingletError('RINGLET_INTERRUPTED', problem, { definite, advice }));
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
    if (!this.dequeue(request)) {
      this.sent.remove(request);
      if (request.isThrottled) this.window.onEnded(request.bytes);
    }
    if (request.onAbort !== null) {
      request.settings.signal?.removeEventListener('abort', request.onAbort);
    }
    const { operation, requestId, openedMs } = request;
    this.options.onEnded(operation, nowMs - openedMs, hasFailed, requestId, end);
    this.tracer?.onEnded(operation, nowMs - openedMs, hasFailed, requestId, end);
    return true;
  }

  private fail(request: ClientRequest, error: RingletError): void {
    if (this.end(request, this.options.link.nowMs(), true, error)) request.reject(error);
  }
}

/** Returns the error for a request that depended on a node that has stopped. */
function stoppedError({ caller, operation }: ClientRequest, node: string): RingletError {
  const definite = !isWriting(operation);
  const problem = `${callName(caller)}: ${node} stopped while the request was in flight`;
  const advice = definite
    ? 'Retry the request.'
    : 'See `cluster.events.recent` for why it stopped.';
  return new RingletError('RINGLET_NODE_STOPPED', problem, { definite, advice });
}

/** Returns true if the reply says that a withdrawn write was removed from the mailbox unprocessed. */
function confirmsWithdrawal({ withdrawnMs }: ClientRequest, { status }: Reply): boolean {
  return withdrawnMs !== null && status === 'moved';
}

/** Returns true if the reply reports that a get, scan or put failed. */
function isFailure(reply: Reply): boolean {
  if (reply.kind === MessageKind.ClientScanReply) return reply.status !== 'read';
  if (reply.kind === MessageKind.ClientGetReply) {
    return reply.status !== 'found' && reply.status !== 'missing';
  }
  return reply.kind === MessageKind.ClientPutReply && reply.status !== 'stored';
}

/**
 * Wraps a request that the `coordinator` option addresses to a specific node. The wrapper lets that
 * node forward the request if the node does not replicate the key.
 */
function routedTo(client: ActorAddress, message: Message): Message {
  const isRoutable = isTraceable(message) || message.kind === MessageKind.TracedRequest;
  return isRoutable ? routedRequest({ client, request: message }) : message;
}
