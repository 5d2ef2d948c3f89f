/**
 * The life of a client's requests, from the call to the result.
 *
 * A request is sent at once if the nodes have room for it ({@link SendWindow}). Otherwise the
 * client holds it back and sends it later. Its timeout normally counts from the first sending. If too
 * few nodes are up, but the host is starting some again, the request waits for them.
 *
 * Invariants:
 * 1. Every request ends exactly once. A sent one ends at the latest with the first sweep after its
 *    deadline. One that is held back ends when no node has answered any request for
 *    {@link HELD_TIMEOUTS_MAX} times its timeout.
 * 2. A request ends at once when its last coordinator that may still answer fails or stops.
 * 3. If a coordinator is silent, a read is also sent to a second node, once. A write is not, unless
 *    it may be applied twice. If a coordinator says that others do not answer it, the client asks
 *    another one. A write then keeps the dot that it has, and so is applied once.
 * 4. A node that refuses a request has not applied it, so the client sends it again. If the node no
 *    longer owns the key, the client tries until the deadline. If the node is overloaded, the
 *    client tries as long as that node answers other requests, and at most
 *    {@link REFUSED_TIMEOUTS_MAX} times the timeout. If the node cannot reach enough others, it may be
 *    the one that is cut off: the client tries a few more, as it does if the node's disk is full.
 */

import { type ActorAddress, NODE_COUNT_MAX, type RequestId } from '../../core/base/address.ts';
import { copyBytes } from '../../core/base/bytes.ts';
import { callName } from '../../core/base/check.ts';
import type { Limits } from '../../core/config/limits.ts';
import { abortError, RingletError } from '../../core/errors.ts';
import {
  type ClientPutReply,
  isTraceable,
  type Message,
  MessageKind,
  type RequestStalled,
  routedRequest,
} from '../../core/protocol/messages.ts';
import { RequestList } from '../../core/runtime/request-list.ts';
import { RequestTable } from '../../core/runtime/request-table.ts';
import type { ClientLink, ClientTracer, EndListener, Reply } from './client-link.ts';
import type { NodeChoice } from './node-choice.ts';
import { type ClientRequest, isWriting, NO_NODES, NOT_SENT } from './request.ts';
import {
  BACKPRESSURE_ADVICE,
  closedError,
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
 * A request is redirected this many times without a pause. Then it waits for its next sweep, while
 * the nodes agree on the ring.
 */
const REDIRECT_COUNT_MAX = 16;

/** A request fails once this many nodes have said that they cannot reach enough others. */
const CUT_OFF_COUNT_MAX = 3;

/**
 * A held request fails if nodes have answered nothing for this many times its timeout. With 1, a
 * single slow request that fills the window would end all that wait behind it.
 */
const HELD_TIMEOUTS_MAX = 3;

/**
 * Ends requests that no node ever accepts, such as a write for a node that is down while the others
 * have no room for hints.
 */
const REFUSED_TIMEOUTS_MAX = 10;

/**
 * The coordinator gets this share of the timeout, or all but {@link REPLY_MS_MAX} if that is more.
 * The rest is for its answer to arrive.
 */
const COORDINATOR_SHARE = 0.9;
const REPLY_MS_MAX = 50;

const TABLE_PLACE_COUNT_MIN = 1024;

interface ClientRequestsOptions {
  readonly address: ActorAddress;
  readonly link: ClientLink;
  readonly nodes: NodeChoice;
  readonly limits: ClientLimits;
  /** Id of the first request. The others count up from it. */
  readonly firstId: number;
  readonly onEnded: EndListener;
}

export class ClientRequests {
  private readonly options: ClientRequestsOptions;
  private readonly window: SendWindow;
  /** All requests that have not ended. Each is also in one of the lists. */
  readonly table = new RequestTable<ClientRequest>(TABLE_PLACE_COUNT_MIN);
  private lastId: number;
  private readonly nextId = () => ++this.lastId as RequestId;
  private readonly sent = new RequestList<ClientRequest>();
  private readonly held = new RequestList<ClientRequest>();
  /** Requests for which too few nodes are up, while others start again. */
  private readonly awaiting = new RequestList<ClientRequest>();
  private heldBytes = 0;
  /** No held request reaches its deadline before this time. */
  private heldDueMs = Number.POSITIVE_INFINITY;
  /** When any node last answered a request in time. */
  private answeredMs = 0;
  /** The same for each node. */
  private readonly answeredMsOf = new Float64Array(NODE_COUNT_MAX);
  private isClosed = false;
  tracer: ClientTracer | null = null;
  /** Where nodes send their answers. */
  address: ActorAddress;

  constructor(options: ClientRequestsOptions) {
    this.options = options;
    const { clientSentCountMax, linkCreditBytes } = options.limits;
    this.window = new SendWindow(clientSentCountMax, linkCreditBytes);
    this.lastId = options.firstId - 1;
    this.address = options.address;
  }

  /** Requests that a node may be working on. */
  get sentCount(): number {
    return this.sent.count;
  }

  /**
   * Sends a request, or keeps it until the nodes have room.
   *
   * @returns its id, or {@link NOT_SENT} if it was refused and has ended
   */
  open(request: ClientRequest): RequestId {
    const refusal = this.refusalOf(request);
    if (refusal !== null) return this.refuse(request, refusal);

    // Choose one of the key's owners.
    const nowMs = this.options.link.nowMs();
    const coordinator = this.choose(request, NO_NODES, nowMs);
    if (coordinator === null && !this.mayAwaitNodes(request)) {
      return this.refuse(request, this.unavailable(request));
    }

    // The answer will name this id.
    request.requestId = this.table.takeId(this.nextId);
    this.table.add(request);
    request.openedMs = nowMs;
    this.options.link.keepSweeping();
    this.tracer?.onAsked(request.requestId, request.operation);

    // Send it if the nodes have room and no earlier request waits. Otherwise it waits too.
    const { bytes, isThrottled, settings } = request;
    const mayBegin = !isThrottled || (this.held.count === 0 && this.window.hasRoom(bytes));
    const isSent = coordinator !== null && mayBegin && this.sendFirst(request, coordinator, nowMs);
    const list = coordinator === null ? this.awaiting : this.held;
    if (!isSent && !this.hold(request, list)) {
      this.table.remove(request);
      const problem = `${callName(request.caller)}: the client's request queue is full, with ${this.table.count} requests pending (\`limits.clientHeldCountMax\`, \`limits.clientHeldBytesMax\`)`;
      const advice = BACKPRESSURE_ADVICE;
      return this.refuse(request, new RingletError('RINGLET_OVERLOADED', problem, { advice }));
    }
    if (settings.signal !== null) this.listen(request, settings.signal);
    return request.requestId;
  }

  /** The node that a request is for; `null` if too few are up, or the named one is not. */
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

  private refuse(request: ClientRequest, refusal: RingletError): RequestId {
    const { operation, requestId } = request;
    this.options.onEnded(operation, 0, true, requestId, refusal);
    this.tracer?.onEnded(operation, 0, true, requestId, refusal);
    request.reject(refusal);
    return NOT_SENT;
  }

  /** The reason why no request, or not this one, is taken; `null` if there is none. */
  private refusalOf(request: ClientRequest): RingletError | null {
    const { signal } = request.settings;
    if (this.isClosed) return closedError(request.caller);
    if (signal?.aborted === true) return abortError(callName(request.caller), signal, true);
    if (this.table.count >= this.options.limits.clientCountMax) {
      const problem = `${callName(request.caller)}: the client already has ${this.table.count} pending requests, which is the limit (\`limits.clientCountMax\`)`;
      return new RingletError('RINGLET_OVERLOADED', problem, { advice: BACKPRESSURE_ADVICE });
    }
    return null;
  }

  /** True if no node takes the request, but one that starts again may. */
  private mayAwaitNodes({ isThrottled, settings }: ClientRequest): boolean {
    const { limits, nodes } = this.options;
    const mayWait = isThrottled && limits.clientHeldCountMax > 0;
    return mayWait && settings.coordinatorId === undefined && nodes.isAnyReturning;
  }

  private unavailable(request: ClientRequest): RingletError {
    const { lists, membersUp } = this.options.nodes;
    return unavailableError(request, lists.ring, membersUp.length);
  }

  private listen(request: ClientRequest, signal: AbortSignal): void {
    request.onAbort = () => {
      this.fail(request, abortError(callName(request.caller), signal, request.isUndone));
      this.sendHeld();
    };
    signal.addEventListener('abort', request.onAbort);
  }

  // ------------------------------------------------------------------------------- sending

  /** @returns `false` if too much waits for the node */
  private sendFirst(request: ClientRequest, coordinator: ActorAddress, nowMs: number): boolean {
    request.firstSentMs = request.countsWaiting ? request.openedMs : nowMs;
    const deadlineMs = request.firstSentMs + request.settings.timeoutMs;
    if (!this.send(request, coordinator, nowMs, deadlineMs)) return false;
    this.release(request);
    this.sent.add(request);
    if (request.isThrottled) this.window.onBegun(request.bytes);
    return true;
  }

  /** @returns `false` if too much waits for the node, or there is no time left */
  private send(
    request: ClientRequest,
    coordinator: ActorAddress,
    nowMs: number,
    deadlineMs: number,
  ): boolean {
    const { address } = this;
    const { link, nodes } = this.options;
    if (nowMs >= deadlineMs) return false;
    const leftMs = deadlineMs - nowMs;
    request.timeoutMs = Math.max(leftMs * COORDINATOR_SHARE, leftMs - REPLY_MS_MAX);
    request.ringEpoch = nodes.lists.ring.epoch;
    if (nodes.downCount > 0 || request.isLowered) request.fitQuorums(nodes);
    const message = this.tracer === null ? request : this.tracer.onSend(coordinator, request);
    const isNamed = request.settings.coordinatorId !== undefined;
    const sent = isNamed ? routedTo(address, message) : message;
    if (!link.send(address, coordinator, sent)) return false;
    nodes.load.onSent(coordinator);
    nodes.silence.onSent(coordinator, nowMs);
    request.coordinator = coordinator;
    request.lastSentMs = nowMs;
    request.deadlineMs = deadlineMs;
    request.refusal = null;
    return true;
  }

  /** @returns `false` if too many are held back already */
  private hold(request: ClientRequest, list: RequestList<ClientRequest>): boolean {
    const { clientHeldCountMax, clientHeldBytesMax } = this.options.limits;
    const { held } = this;
    // The program may make requests for long before the event loop goes on. The nodes get those that
    // they have room for now.
    if (held.count === 0) this.options.link.flush();
    const count = held.count + this.awaiting.count;
    if (!request.isThrottled || count >= clientHeldCountMax) return false;
    if (this.heldBytes + request.bytes > clientHeldBytesMax) return false;
    this.heldBytes += request.bytes;
    this.keepIn(list, request);
    return true;
  }

  private keepIn(list: RequestList<ClientRequest>, request: ClientRequest): void {
    list.add(request);
    request.heldIn = list;
    if (list === this.awaiting) request.countsWaiting = true;
    this.heldDueMs = Math.min(this.heldDueMs, this.heldDeadlineOf(request));
  }

  /** Ends {@link hold}. @returns `false` if the request was not held back */
  private release(request: ClientRequest): boolean {
    if (request.heldIn === null) return false;
    request.heldIn.remove(request);
    request.heldIn = null;
    this.heldBytes -= request.bytes;
    return true;
  }

  /** Moves a request that is held back to the end of another list. */
  private moveTo(list: RequestList<ClientRequest>, request: ClientRequest): void {
    request.heldIn!.remove(request);
    this.keepIn(list, request);
  }

  /** Looks for a node again for the requests that found none. Call this when one has started or stopped. */
  onNodesChanged(): void {
    if (this.awaiting.count === 0) return;
    for (const request of this.awaiting.all()) this.moveTo(this.held, request);
    this.sendHeld();
  }

  /** Sends requests that were held back, as far as the nodes have room. */
  private sendHeld(): void {
    for (let { first } = this.held; first !== null; first = this.held.first) {
      if (this.isClosed || !this.window.hasRoom(first.bytes)) return;
      const { link } = this.options;
      const nowMs = link.nowMs();
      const coordinator = this.choose(first, NO_NODES, nowMs);
      if (coordinator === null) {
        if (this.mayAwaitNodes(first)) this.moveTo(this.awaiting, first);
        else this.fail(first, this.unavailable(first));
        continue;
      }
      if (!this.sendFirst(first, coordinator, nowMs)) return;
    }
  }

  /**
   * Held requests wait as long as nodes answer others, unless their timeout counts from the call.
   */
  private heldDeadlineOf({ countsWaiting, openedMs, settings }: ClientRequest): number {
    const { timeoutMs } = settings;
    if (countsWaiting) return openedMs + timeoutMs;
    return Math.max(openedMs, this.answeredMs) + HELD_TIMEOUTS_MAX * timeoutMs;
  }

  // ------------------------------------------------------------------------------- answers

  receive(source: ActorAddress, answer: Reply): void {
    // Any answer tells that the node is there, and how busy it is.
    const { nodes, link } = this.options;
    nodes.silence.onHeard(source);
    if ('load' in answer) nodes.load.onReply(source, answer.load);

    // The request has ended if the answer is late or was duplicated.
    const request = this.table.get(answer.requestId);
    if (request === null) return;
    const mayBeShort = request.isLowered && request.settings.replication?.strict === true;
    const reply = mayBeShort && !isFailure(answer) ? request.recount(nodes, answer) : answer;
    // The node that the caller named may have sent the request on.
    if (request.settings.coordinatorId !== undefined) request.coordinator = source;
    const hasFailed = isFailure(reply);
    if (hasFailed && request.coordinator !== source) {
      // A later coordinator is still working on it.
      request.earlier = request.earlier.filter((node) => node !== source);
      return;
    }

    // A node that refuses has done nothing, so the request can be sent again.
    const nowMs = link.nowMs();
    if (hasFailed) {
      if (request.isThrottled && this.handleRefusal(request, source, reply, nowMs)) return;
      if (leaveToEarlier(request)) return;
    }

    // The time that the answer took tells how many requests the nodes can take.
    if (reply.status !== 'timeout') {
      this.answeredMs = nowMs;
      this.answeredMsOf[source] = nowMs;
    }
    if (request.coordinator === source && request.isThrottled) {
      const latencyMs = nowMs - request.lastSentMs;
      this.window.onAnswer(request.bytes, latencyMs, request.settings.timeoutMs);
      if (request.operation === 'get') nodes.load.onLatency(source, latencyMs);
    }

    // An earlier coordinator may answer first.
    request.coordinator = source;
    if (this.end(request, nowMs, hasFailed, reply)) request.settle(reply);
    if (this.held.count > 0) this.sendHeld();
  }

  /**
   * Too few nodes answer the coordinator of a request. It goes on, and another one is asked too: the
   * first good answer counts.
   */
  onStalled(source: ActorAddress, { requestId, made }: RequestStalled): void {
    const { nodes, link } = this.options;
    const nowMs = link.nowMs();
    nodes.silence.onHeard(source);
    nodes.silence.onCutOff(source, nowMs);
    const request = this.table.get(requestId);
    if (request === null || request.coordinator !== source) return;
    if (request.settings.coordinatorId !== undefined) return;
    if (made !== null) request.onMade({ ...made, record: copyBytes(made.record) });
    if (this.askAnother(request, nowMs)) request.earlier = [...request.earlier, source];
  }

  /**
   * Arranges another attempt if a node refused a request.
   *
   * @returns `false` if the reply ends the request
   */
  private handleRefusal(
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
      this.options.nodes.silence.onCutOff(source, nowMs);
      return this.askAnother(request, nowMs);
    }
    // Where no request may wait in the client, one that a node has no room for ends too.
    if (!hasMoved && this.options.limits.clientHeldCountMax === 0) return false;
    request.refusal = reply;
    if (!hasMoved) this.onOverloaded(request, source);
    else if (++request.redirectCount <= REDIRECT_COUNT_MAX) this.resend(request, nowMs);
    return true;
  }

  /**
   * True if another node should get a write that a full one has refused: it may have room, or have the
   * write already.
   *
   * A refusal without a load comes from a node that has just found its disk full, and stops. So will the
   * others on that disk, and nobody knows the fate of a write that is sent to a node as it stops.
   */
  private mayRerouteOnFullDisk(
    request: ClientRequest,
    source: ActorAddress,
    { load }: ClientPutReply,
    nowMs: number,
  ): boolean {
    const { disks, membersUp, silence } = this.options.nodes;
    request.hasMetFullDisk = true;
    if (load > 0 || request.isDoubtful) return true;
    if (disks === null) return false;
    for (const node of membersUp) if (!disks.areApart(source, node)) silence.onCutOff(node, nowMs);
    return true;
  }

  /** @returns `false` if there is no other node to ask, or enough of them were asked */
  private askAnother(request: ClientRequest, nowMs: number): boolean {
    if (request.settings.coordinatorId !== undefined) return false;
    request.cutOff = [...request.cutOff, request.coordinator];
    if (request.cutOff.length >= CUT_OFF_COUNT_MAX) return false;
    const node = this.choose(request, request.cutOff, nowMs);
    if (node === null || request.cutOff.includes(node)) return false;
    return this.send(request, node, nowMs, request.deadlineMs);
  }

  private onOverloaded(request: ClientRequest, node: ActorAddress): void {
    this.window.onRefused(request.bytes);
    const { countsWaiting, firstSentMs, settings } = request;
    if (countsWaiting) return;
    const { timeoutMs } = settings;
    const deadlineMs = Math.max(firstSentMs, this.answeredMsOf[node]!) + timeoutMs;
    request.deadlineMs = Math.min(deadlineMs, firstSentMs + REFUSED_TIMEOUTS_MAX * timeoutMs);
  }

  /** Sends a refused request again. Avoids a node that no longer owns the key. */
  private resend(request: ClientRequest, nowMs: number): void {
    const { coordinator, refusal, settings, deadlineMs } = request;
    const hasMoved = refusal?.status === 'moved';
    const avoided = hasMoved ? [coordinator] : NO_NODES;
    const node = this.choose(request, avoided, nowMs);
    if (node === null) return;
    const keepsTime = hasMoved || request.countsWaiting;
    this.send(request, node, nowMs, keepsTime ? deadlineMs : nowMs + settings.timeoutMs);
  }

  // ------------------------------------------------------------------------------- time

  /**
   * Ends overdue requests, sends refused ones again, and sends reads to a second node if their
   * coordinator is silent. The host calls this about every {@link REPLY_MS_MAX} ms while there are
   * requests.
   */
  sweep(): void {
    const nowMs = this.options.link.nowMs();
    let againCount = 0;
    for (const request of this.sent.all()) {
      // An application may have aborted this one when it was told of the end of another.
      if (this.table.get(request.requestId) === null) continue;
      if (nowMs >= request.deadlineMs) this.endOverdue(request, nowMs);
      else if (request.refusal === null) this.askSecondNode(request, nowMs);
      else if (againCount++ < this.window.size) this.resend(request, nowMs);
    }
    if (nowMs >= this.heldDueMs) this.endHeld(nowMs);
    this.sendHeld();
  }

  private endOverdue(request: ClientRequest, nowMs: number): void {
    const { caller, operation, settings, refusal } = request;
    const { timeoutMs } = settings;
    if (refusal !== null) {
      if (this.end(request, nowMs, isFailure(refusal), refusal)) request.settle(refusal);
      return;
    }
    if (request.isThrottled) this.window.onAnswer(request.bytes, timeoutMs, timeoutMs);
    const definite = !isWriting(operation);
    const problem = `${callName(caller)}: timed out with no response from the coordinator node`;
    this.fail(
      request,
      new RingletError('RINGLET_TIMEOUT', problem, { definite, advice: TIMEOUT_ADVICE }),
    );
  }

  private askSecondNode(request: ClientRequest, nowMs: number): void {
    const { coordinator, mayAskSecondNode } = request;
    const { nodes } = this.options;
    if (!mayAskSecondNode || !nodes.silence.isSilent(coordinator, nowMs)) return;
    request.mayAskSecondNode = false;
    const other = this.choose(request, [coordinator], nowMs);
    if (other === null || other === coordinator) return;
    if (!this.send(request, other, nowMs, request.deadlineMs)) return;
    request.earlier = [...request.earlier, coordinator];
    request.onRepeated();
  }

  private endHeld(nowMs: number): void {
    this.heldDueMs = Number.POSITIVE_INFINITY;
    for (const request of [...this.awaiting.all(), ...this.held.all()]) {
      const dueMs = this.heldDeadlineOf(request);
      if (nowMs < dueMs) {
        this.heldDueMs = Math.min(this.heldDueMs, dueMs);
        continue;
      }
      if (request.heldIn === this.awaiting) {
        this.fail(request, this.unavailable(request));
        continue;
      }
      const problem = `${callName(request.caller)}: timed out in the client's queue before it was sent, because the nodes are busy or unresponsive`;
      const advice = 'Reduce the number of concurrent requests, or increase `timeoutMs`.';
      this.fail(request, new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice }));
    }
  }

  /** Ends the requests that only the stopped member was working on. */
  onMemberDown(member: ActorAddress): void {
    for (const request of this.sent.all()) {
      const { caller, coordinator, operation, refusal } = request;
      if (request.earlier.includes(member)) {
        request.earlier = request.earlier.filter((node) => node !== member);
      }
      if (coordinator !== member || refusal !== null || leaveToEarlier(request)) continue;
      const definite = !isWriting(operation);
      const problem = `${callName(caller)}: the coordinator node stopped while the request was in flight`;
      const advice = definite
        ? 'Retry the request.'
        : 'See `cluster.events.recent` for why it stopped.';
      this.fail(request, new RingletError('RINGLET_NODE_STOPPED', problem, { definite, advice }));
    }
    this.sendHeld();
  }

  /**
   * The host has gone, and another one will run the nodes. Reads that were sent begin anew there. Call this before
   * the nodes are reported as down.
   */
  keepReads(): void {
    for (const request of this.sent.all()) {
      const { bytes, isThrottled, operation, settings } = request;
      if (!isThrottled || isWriting(operation) || settings.coordinatorId !== undefined) continue;
      this.sent.remove(request);
      this.window.onEnded(bytes);
      request.earlier = NO_NODES;
      this.heldBytes += bytes;
      this.keepIn(this.awaiting, request);
    }
  }

  close(): void {
    this.isClosed = true;
    for (const request of [...this.sent.all(), ...this.held.all(), ...this.awaiting.all()]) {
      const problem = `${callName(request.caller)}: the cluster was closed before the request finished`;
      const definite = request.isUndone;
      const advice = 'Await all requests before you call close().';
      this.fail(request, new RingletError('RINGLET_INTERRUPTED', problem, { definite, advice }));
    }
  }

  // ------------------------------------------------------------------------------- ends

  /**
   * Removes a request that ends, and tells those who follow it.
   *
   * @returns `false` if it has ended already. Otherwise its caller must be told.
   */
  private end(
    request: ClientRequest,
    nowMs: number,
    hasFailed: boolean,
    end: Reply | RingletError,
  ): boolean {
    if (!this.table.remove(request)) return false;
    if (!this.release(request)) {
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

/** True if the reply ends a read, a scan or a write with an error. */
function isFailure(reply: Reply): boolean {
  if (reply.kind === MessageKind.ClientScanReply) return reply.status !== 'read';
  if (reply.kind === MessageKind.ClientGetReply) {
    return reply.status !== 'found' && reply.status !== 'missing';
  }
  return reply.kind === MessageKind.ClientPutReply && reply.status !== 'stored';
}

/**
 * The last coordinator has failed or stopped, so the one before it takes its place.
 *
 * @returns `false` if no other may still answer
 */
function leaveToEarlier(request: ClientRequest): boolean {
  const node = request.earlier.at(-1);
  if (node === undefined) return false;
  request.earlier = request.earlier.slice(0, -1);
  request.coordinator = node;
  return true;
}

/** A message to the node that the caller of a request has named. */
function routedTo(client: ActorAddress, message: Message): Message {
  const isRoutable = isTraceable(message) || message.kind === MessageKind.TracedRequest;
  return isRoutable ? routedRequest({ client, request: message }) : message;
}
