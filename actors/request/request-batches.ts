/**
 * Puts together what the requests of a turn have for another node, the questions of reads or the copies
 * of writes, and sends it as one message. Finds the requests again when an answer comes.
 *
 * Invariants:
 * 1. Everything leaves in the turn that added it.
 * 2. An answer counts only if it comes from the node that was asked.
 */
import type { ActorAddress, RequestId } from '../../lib/core/base/address.ts';
import type { Message, ReplicaPutReply } from '../../lib/core/protocol/messages.ts';
import { TRACED_MIN } from '../../lib/core/protocol/trace-ids.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { RequestTable } from '../../lib/core/runtime/request-table.ts';
import type { RequestServices } from './request-services.ts';

/**
 * After this many bytes the rest goes in another message. A mailbox that is nearly full takes smaller
 * messages, and one that is lost costs fewer requests an answer.
 */
const MESSAGE_BYTES_MAX = 256 * 1024;

/** Twice as many messages as a node mostly has under way. */
const TABLE_SIZE_MIN = 64;

type Sender = Pick<Context, 'nowMs' | 'send'>;

/** Each message has a new id. The load estimates and the failure detector hear of all messages. */
type BatchServices = Pick<RequestServices, 'ids' | 'load' | 'peers'>;

/** The part of a request that is read here. */
interface Waiting {
  readonly id: RequestId;
  /** The replies to it. A read that has started again has another one. */
  readonly core: object;
  readonly state: 'unanswered' | 'answered' | 'ended';
}

/** A request that waits for a node's answer. */
interface Waiter<Request extends Waiting> {
  readonly request: Request;
  readonly core: Request['core'];
  /** The node's slot in the request. */
  readonly slot: number;
}

/** A message that this turn will send. */
interface Draft<Item, Request extends Waiting, Group> {
  readonly target: ActorAddress;
  readonly group: Group;
  readonly items: Item[];
  /** In the order of the items. */
  readonly waiters: Waiter<Request>[];
  bytes: number;
}

interface SentMessage<Request extends Waiting> {
  readonly requestId: RequestId;
  readonly target: ActorAddress;
  readonly waiters: readonly Waiter<Request>[];
  readonly sentMs: number;
}

/** @param last The request that added the last item. */
type CreateMessage<Item, Request, Group> = (
  requestId: RequestId,
  group: Group,
  items: readonly Item[],
  last: Request,
) => Message;

export class RequestBatches<Item, Request extends Waiting, Group = number> {
  private readonly shared: BatchServices;
  private readonly createMessage: CreateMessage<Item, Request, Group>;
  private readonly sent = new RequestTable<SentMessage<Request>>(TABLE_SIZE_MIN);
  private drafts: Draft<Item, Request, Group>[] = [];
  /** {@link flush} has something to send. */
  hasPending = false;

  constructor(shared: BatchServices, createMessage: CreateMessage<Item, Request, Group>) {
    this.shared = shared;
    this.createMessage = createMessage;
  }

  /**
   * @param slot The target's slot in the request.
   * @param group Only items of one group share a message.
   * @param bytes The size of the item.
   */
  add(
    context: Sender,
    target: ActorAddress,
    request: Request,
    slot: number,
    group: Group,
    item: Item,
    bytes: number,
  ): void {
    const { load, peers } = this.shared;
    load.onSent(target);
    peers.onSent(target, context.nowMs);
    const waiter = { request, core: request.core, slot };
    if (request.id >= TRACED_MIN) {
      // The trace finds the message by its id, which holds the trace id of this request.
      this.send(context, { target, group, items: [item], waiters: [waiter], bytes });
      return;
    }
    for (const draft of this.drafts) {
      if (draft.target !== target || draft.group !== group) continue;
      if (draft.bytes >= MESSAGE_BYTES_MAX) continue;
      draft.items.push(item);
      draft.waiters.push(waiter);
      draft.bytes += bytes;
      return;
    }
    this.drafts.push({ target, group, items: [item], waiters: [waiter], bytes });
    this.hasPending = true;
  }

  /** Sends all that was added. Call this at the end of a turn that added something. */
  flush(context: Sender): void {
    const { drafts } = this;
    this.drafts = [];
    this.hasPending = false;
    for (const draft of drafts) this.send(context, draft);
  }

  private send(
    context: Sender,
    { target, group, items, waiters }: Draft<Item, Request, Group>,
  ): void {
    const last = waiters.at(-1)!.request;
    const requestId = this.sent.takeId(() => this.shared.ids.takeAfter(last.id));
    this.sent.add({ requestId, target, waiters, sentMs: context.nowMs });
    context.send(target, this.createMessage(requestId, group, items, last));
  }

  /**
   * The message that a reply answers; `null` if there is none, or if it was answered before.
   *
   * @param answerCount The items that the reply answers; 0: all. A message that is answered in parts
   * is kept until its requests have ended.
   * @param hasWaited The answer waited for others, so the time that it took says nothing about the node.
   */
  matchReply(
    context: Sender,
    source: ActorAddress,
    { requestId, load }: Pick<ReplicaPutReply, 'requestId' | 'load'>,
    answerCount = 0,
    hasWaited = false,
  ): SentMessage<Request> | null {
    const { shared, sent } = this;
    const message = sent.get(requestId);
    shared.load.onReply(source, load);
    if (message?.target !== source) {
      shared.peers.onReply(source, context.nowMs, null);
      return null;
    }
    const tookMs = hasWaited ? null : context.nowMs - message.sentMs;
    shared.peers.onReply(source, context.nowMs, tookMs);
    if (answerCount === 0 || answerCount === message.waiters.length) sent.remove(message);
    return message;
  }

  /** Forgets messages whose requests have all ended without their answer. */
  forgetEnded(): void {
    this.sent.removeIf(({ waiters }) => waiters.every(({ request }) => request.state === 'ended'));
  }
}
