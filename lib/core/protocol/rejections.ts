/**
 * Load shedding: the replies with which the runtime rejects a message without running the node's
 * handler. It does so if a queue or the disk is full, or if a request has waited in the mailbox for
 * too long.
 */

import type { ActorAddress, RequestId } from '../base/address.ts';
import { unreachable } from '../base/assert.ts';
import {
  type ClientGet,
  type ClientPut,
  type ClientScan,
  clientGetReply,
  clientPutReply,
  clientScanReply,
  emptyPage,
  type Message,
  MessageKind,
  messageTraits,
  nodeReadReply,
  type PutStatus,
  type ReplicaPut,
  type ReplicaPutReply,
  type ReplicaScanReply,
  rejectionOfDirectPut,
  rejectionOfReads,
  repairRangeReply,
  replicaPutReply,
  replicaScanReply,
} from './messages.ts';

/**
 * Returns the `overloaded` reply to a request that was not processed, for example because the
 * mailbox is full. Returns `null` for other messages, which are dropped as a network might drop
 * them.
 */
export function rejectionOf(message: Message, node: ActorAddress): Message | null {
  const status = 'overloaded';
  switch (message.kind) {
    case MessageKind.ClientGet:
    case MessageKind.ClientPut:
    case MessageKind.ClientScan:
      return rejectionOfRequest(message, status, node);
    case MessageKind.TracedRequest:
    case MessageKind.RoutedRequest:
      return rejectionOf(message.request, node);
    case MessageKind.ReplicaPut:
      return rejectionOfReplicaPut(message, status);
    case MessageKind.NodeRead:
      return rejectionOfNodeRead(message.requestId);
    case MessageKind.DirectPut:
      return rejectionOfDirectPut(message, status);
    case MessageKind.ReplicaGet:
      return rejectionOfReads(message.requestId, status);
    case MessageKind.ReplicaScan:
      return rejectionOfScan(message.requestId, status);
    case MessageKind.RepairRange:
      return repairRangeReply({
        requestId: message.requestId,
        status,
        outcomes: [],
        comparedCount: 0,
        sentCount: 0,
        receivedCount: 0,
        damagedKeys: [],
      });
    default:
      return null;
  }
}

function rejectionOfNodeRead(requestId: RequestId): Message {
  return nodeReadReply({
    requestId,
    rows: null,
    records: [],
    listedCount: 0,
    through: null,
    declined: [],
    counts: [],
  });
}

/**
 * Shrinks a reply that does not fit in a queue to an `overloaded` reply without records. The
 * requester can then retry immediately, whereas a dropped reply would make it wait until its
 * deadline. Other replies to clients are small and are returned unchanged. Returns `null` for all
 * other messages.
 */
export function withoutRecords(message: Message): Message | null {
  const status = 'overloaded';
  switch (message.kind) {
    case MessageKind.NodeReadReply:
      return rejectionOfNodeRead(message.requestId);
    case MessageKind.ClientGetReply:
      return message.record === null
        ? message
        : clientGetReply({ ...message, status, record: null });
    case MessageKind.ClientScanReply:
      return clientScanReply({ ...message, status, page: emptyPage });
    case MessageKind.ReplicaGetReply:
      return rejectionOfReads(message.requestId, status);
    case MessageKind.ReplicaScanReply:
      return replicaScanReply({ ...message, status, begin: null, page: emptyPage });
    default:
      return messageTraits[message.kind].target === 'client' ? message : null;
  }
}

/**
 * Returns the `disk-full` reply to a write whose turn could not be committed, or `null` if the
 * message is not a write.
 */
export function diskFullReplyOf(message: Message): Message | null {
  switch (message.kind) {
    case MessageKind.ClientPut:
      return rejectionOfPut(message, 'disk-full');
    case MessageKind.ReplicaPut:
      return rejectionOfReplicaPut(message, 'disk-full');
    case MessageKind.DirectPut:
      return rejectionOfDirectPut(message, 'disk-full');
    case MessageKind.TracedRequest:
    case MessageKind.RoutedRequest:
      return diskFullReplyOf(message.request);
    default:
      return null;
  }
}

/**
 * Returns the reply with which a coordinator rejects a request before starting it.
 *
 * @param load The node's load, or 0 to report none.
 */
export function rejectionOfRequest(
  message: ClientGet | ClientPut | ClientScan,
  status: 'overloaded' | 'unavailable' | 'moved',
  node: ActorAddress,
  load = 0,
): Message {
  const { requestId } = message;
  switch (message.kind) {
    case MessageKind.ClientGet:
      return clientGetReply({
        requestId,
        status,
        needed: message.readQuorum,
        received: 0,
        fastest: node,
        isWhole: false,
        isAgreed: false,
        load,
        record: null,
      });
    case MessageKind.ClientPut:
      return rejectionOfPut(message, status, load);
    case MessageKind.ClientScan:
      return clientScanReply({
        requestId,
        status,
        needed: message.readQuorum,
        received: 0,
        isWhole: false,
        page: emptyPage,
        mustSplit: false,
        count: 0,
        nextExpiryMs: 0,
        load,
      });
    default:
      return unreachable(message);
  }
}

/**
 * Returns the reply that rejects a put, either before it starts or because the coordinator's own
 * store did not accept it.
 */
export function rejectionOfPut(
  { requestId, writeQuorum }: ClientPut,
  status: PutStatus,
  load = 0,
): Message {
  return clientPutReply({
    requestId,
    status,
    needed: writeQuorum,
    received: 0,
    load,
    context: [],
    dot: null,
  });
}

/**
 * Returns the reply that rejects a replica write, or `null` for a repair, which expects no reply.
 */
function rejectionOfReplicaPut(
  { requestId }: ReplicaPut,
  status: ReplicaPutReply['status'],
): Message | null {
  return requestId <= 0
    ? null
    : replicaPutReply({ requestId, load: 0, answer: 'synced', status, others: [] });
}

/**
 * The fraction of its timeout that a request may spend in the mailbox. After that it is rejected,
 * because the remaining time would rarely be enough.
 */
const QUEUE_TIMEOUT_FRACTION = 0.5;

/**
 * Returns the time in milliseconds that a message may wait in the mailbox before it is rejected. This
 * also keeps a node that was frozen from applying a request that its client has reported as failed.
 */
export function queueTimeoutMs(message: Message): number {
  switch (message.kind) {
    case MessageKind.ClientGet:
    case MessageKind.ClientPut:
    case MessageKind.ClientScan:
    case MessageKind.RepairRange:
    case MessageKind.ChangeRing:
      return message.timeoutMs * QUEUE_TIMEOUT_FRACTION;
    case MessageKind.TracedRequest:
    case MessageKind.RoutedRequest:
      return queueTimeoutMs(message.request);
    default:
      return Number.POSITIVE_INFINITY;
  }
}

export function rejectionOfScan(
  requestId: ReplicaScanReply['requestId'],
  status: 'overloaded' | 'moved',
): ReplicaScanReply {
  return replicaScanReply({
    requestId,
    status,
    begin: null,
    page: emptyPage,
    digest: null,
    load: 0,
    epochs: [],
    isBehind: false,
    loss: null,
  });
}
