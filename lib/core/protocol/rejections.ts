/**
 * Rules by which the runtime treats messages without asking their node: how they are refused, how
 * long they may wait, and which may leave before a sync.
 */

import type { ActorAddress } from '../base/address.ts';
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
  type PutStatus,
  type ReplicaPut,
  type ReplicaPutReply,
  rejectionOfReads,
  repairRangeReply,
  replicaPutReply,
  replicaScanReply,
} from './messages.ts';

/**
 * The answer of a full mailbox. Requests get a reply that refuses them, since nothing of them was
 * done. Other messages get `null` and are dropped, as a network may do.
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
    case MessageKind.ReplicaGet:
      return rejectionOfReads(message.requestId, status);
    case MessageKind.ReplicaScan: {
      const { requestId } = message;
      return replicaScanReply({
        requestId,
        status,
        begin: null,
        page: emptyPage,
        load: 0,
        epoch: 0,
        isBehind: false,
      });
    }
    case MessageKind.RepairRange:
      return repairRangeReply({
        requestId: message.requestId,
        status,
        comparedCount: 0,
        sentCount: 0,
        receivedCount: 0,
        damagedKeys: [],
      });
    default:
      return null;
  }
}

/**
 * What is left of an answer for which there is no room. It lacks its records, so whoever has asked learns that there
 * was too much at once, and asks again. If the answer were dropped, they would wait until their deadline. Other answers
 * to clients are small, and stay as they are. `null` for all other messages.
 */
export function withoutRecords(message: Message): Message | null {
  const status = 'overloaded';
  switch (message.kind) {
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

/** The answer to a write whose turn could not be committed because the disk is full. `null` for anything but a write. */
export function diskFullReplyOf(message: Message): Message | null {
  switch (message.kind) {
    case MessageKind.ClientPut:
      return rejectionOfPut(message, 'disk-full');
    case MessageKind.ReplicaPut:
      return rejectionOfReplicaPut(message, 'disk-full');
    case MessageKind.TracedRequest:
    case MessageKind.RoutedRequest:
      return diskFullReplyOf(message.request);
    default:
      return null;
  }
}

/**
 * The answer of a coordinator that does not begin a request.
 *
 * @param load How busy the node is; 0: it does not say.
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
        isComplete: false,
        isOnQuorum: false,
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
        page: emptyPage,
        load,
      });
    default:
      return unreachable(message);
  }
}

/** As {@link rejectionOfRequest}, also for a write that the node's own store does not take. */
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

/** A repair wants no reply. */
function rejectionOfReplicaPut(
  { requestId }: ReplicaPut,
  status: ReplicaPutReply['status'],
): Message | null {
  return requestId <= 0
    ? null
    : replicaPutReply({ requestId, load: 0, ackMode: 'synced', status, others: [] });
}

/** A request that has waited for this part of its time is refused: the rest would hardly be enough. */
const QUEUE_TIMEOUT_FRACTION = 0.5;

/** Milliseconds of waiting after which a message is not worth any work. */
export function queueTimeoutMs(message: Message): number {
  switch (message.kind) {
    case MessageKind.ClientGet:
    case MessageKind.ClientPut:
    case MessageKind.ClientScan:
    case MessageKind.RepairRange:
      return message.timeoutMs * QUEUE_TIMEOUT_FRACTION;
    case MessageKind.TracedRequest:
    case MessageKind.RoutedRequest:
      return queueTimeoutMs(message.request);
    default:
      return Number.POSITIVE_INFINITY;
  }
}
