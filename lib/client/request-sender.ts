/**
 * Sends one attempt of a request, either to a coordinator or directly to its replica nodes, and
 * records the attempt in the request. The caller chooses the route and the deadline.
 *
 * Invariant: a request to a coordinator is sent after all direct writes that started before it.
 */
import type { ActorAddress } from '../core/base/address.ts';
import {
  isTraceable,
  type Message,
  MessageKind,
  routedRequest,
  withdrawRequest,
} from '../core/protocol/messages.ts';
import type { ClientTracer } from './client-link.ts';
import { DirectWrites, type DirectWritesOptions } from './direct-writes.ts';
import type { ClientRequest, GetRequest, PutRequest } from './request.ts';
import type { RequestLog } from './request-log.ts';

/**
 * The fraction of a request's remaining timeout that the coordinator may use. The rest is reserved
 * for delivering the reply, but never more than {@link REPLY_MS_MAX}.
 */
const COORDINATOR_SHARE = 0.9;
const REPLY_MS_MAX = 50;

type RequestSenderOptions = Omit<DirectWritesOptions, 'address' | 'onReply'>;

export class RequestSender {
  readonly directWrites: DirectWrites;
  tracer: ClientTracer | null = null;
  log: RequestLog | null = null;
  /** The client's address, to which nodes send their replies. */
  address: ActorAddress;
  private readonly options: RequestSenderOptions;

  constructor(address: ActorAddress, options: RequestSenderOptions) {
    this.address = address;
    this.options = options;
    this.directWrites = new DirectWrites({
      ...options,
      address: () => this.address,
      onReply: ({ requestId, settings }, node, status) => {
        this.tracer?.onDirectReply(requestId, node, status);
        this.log?.onReply(settings, node, status);
      },
    });
  }

  /** Starts a direct write. Returns `false` if the deadline has passed. */
  sendDirectly(
    request: PutRequest,
    owners: readonly ActorAddress[],
    nowMs: number,
    deadlineMs: number,
  ): boolean {
    if (nowMs >= deadlineMs) return false;
    request.isDirect = true;
    request.fitQuorums(this.options.nodes, false);
    request.lastSentMs = nowMs;
    request.deadlineMs = deadlineMs;
    this.tracer?.onDirectWrite(request.requestId, request.key, owners);
    if (this.log !== null && request.settings.logged) this.log.onSend(request, null, request);
    this.directWrites.start(request, request.made!.record, owners, nowMs);
    return true;
  }

  /**
   * Sends a request to a coordinator. Returns `false` if the send buffer is full or the deadline
   * has passed.
   */
  send(
    request: ClientRequest,
    coordinator: ActorAddress,
    nowMs: number,
    deadlineMs: number = request.deadlineMs,
  ): boolean {
    const { address } = this;
    const { link, nodes } = this.options;
    if (nowMs >= deadlineMs) return false;
    // Queued writes leave first, so that a read does not find replicas that differ.
    this.directWrites.sendAll();
    const leftMs = deadlineMs - nowMs;
    request.timeoutMs = Math.max(leftMs * COORDINATOR_SHARE, leftMs - REPLY_MS_MAX);
    request.ringEpoch = nodes.lists.ring.epoch;
    request.fitZone(nodes, coordinator);
    request.fitQuorums(nodes, nodes.health.downCount > 0 || request.isLowered);
    let message = this.tracer === null ? request : this.tracer.onSend(coordinator, request);
    if (this.log !== null && request.settings.logged)
      message = this.log.onSend(request as GetRequest | PutRequest, coordinator, message);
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

  /** Asks the coordinator of a write to return it to the client (see `failover.ts`). */
  withdraw({ coordinator, requestId }: ClientRequest): void {
    this.options.link.send(this.address, coordinator, withdrawRequest({ requestId }));
  }
}

/**
 * Wraps a request that the `coordinator` option addresses to a specific node. The wrapper lets that
 * node forward the request if the node does not replicate the key.
 */
function routedTo(client: ActorAddress, message: Message): Message {
  const isRoutable = isTraceable(message) || message.kind === MessageKind.TracedRequest;
  return isRoutable ? routedRequest({ client, request: message }) : message;
}
