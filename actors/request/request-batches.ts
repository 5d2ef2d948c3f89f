/**
 * Batches the replica reads or writes that one turn has for the same node into a single message,
 * and matches the reply to the requests that wait for it.
 *
 * Invariants:
 * 1. Every item is sent in the turn that added it.
 * 2. A reply counts only if it comes from the node that the message was sent to.
 */
import type { ActorAddress, RequestId } from '../../lib/core/base/address.ts';
import type { Message, ReplicaPutReply } from '../../lib/core/protocol/messages.ts';
import { TRACED_MIN } from '../../lib/core/protocol/trace-ids.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { RequestTable } from '../../lib/core/runtime/request-table.ts';
import type { RequestServices } from './request-services.ts';

/**
 * A batch is split after this many bytes. A nearly full mailbox can still accept smaller messages,
 * and losing one affects fewer requests.
 */
const MESSAGE_BYTES_MAX = 256 * 1024;

/** The initial size of the table of sent messages, which is twice the usual number in flight. */
const TABLE_SIZE_MIN = 64;

type Sender = Pick<Context, 'nowMs' | 'send'>;

/**
 * The services that batching uses. Each message gets a new ID, and is reported to the load
 * estimates and the failure detector.
 */
type BatchServices = Pick<RequestServices, 'ids' | 'load' | 'peers'>;

/** The fields of a read or write that batching needs. */
interface Waiting {
  readonly id: RequestId;
  /** The request's reply state. A read replaces this object when it restarts. */
  readonly core: object;
  readonly state: 'unanswered' | 'answered' | 'ended';
}

/** A request that waits for one node's reply. */
interface Waiter<Request extends Waiting> {
  readonly request: Request;
  readonly core: Request['core'];
  /** The node's index in the request's quorum tally. */
  readonly slot: number;
}

/** A batch that will be sent at the end of the current turn. */
interface Draft<Item, Request extends Waiting, Group> {
  readonly target: ActorAddress;
  readonly group: Group;
  readonly items: Item[];
  /** The waiting request for each item, in the same order. */
  readonly waiters: Waiter<Request>[];
  bytes: number;
}

interface SentMessage<Request extends Waiting> {
  readonly requestId: RequestId;
  readonly target: ActorAddress;
  readonly waiters: readonly Waiter<Request>[];
  readonly sentMs: number;
}

/**
 * Creates the message for a batch.
 * @param last The request that added the last item.
 */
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
  /** True if {@link flush} has something to send. */
  hasPending = false;

  constructor(shared: BatchServices, createMessage: CreateMessage<Item, Request, Group>) {
    this.shared = shared;
    this.createMessage = createMessage;
  }

  /**
   * Adds an item to the batch for a node.
   * @param slot The target's slot in the request's quorum tally.
   * @param group Only items of the same group share a message.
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
      // A traced request is sent separately, because the message's ID must carry its trace ID.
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

  /** Sends all pending batches. Call this at the end of every turn that added an item. */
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
   * Returns the sent message that a reply belongs to, or `null` if it is unknown or was already
   * answered.
   * @param answerCount The number of items in the reply, or 0 for all. A message with partial
   * replies is kept until its requests have ended.
   * @param hasWaited True if the reply was deferred on purpose, so its latency says nothing about
   * the node.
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

  /** Discards the messages without a reply whose requests have all ended. */
  forgetEnded(): void {
    this.sent.removeIf(({ waiters }) => waiters.every(({ request }) => request.state === 'ended'));
  }
}
