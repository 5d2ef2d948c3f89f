/**
 * The number of replica operations that a message costs a node, which is the unit of a node's load
 * and modeled capacity. One operation reads or writes one record, digest or hint by its key. Scans
 * and transfers are sequential, so one operation covers several of their records.
 * Gossip, anti-entropy comparisons, the scrub and garbage collection are free.
 */
import { type Message, MessageKind } from './messages.ts';

/** The number of records per operation in a scan, and in a partition transfer. */
const SCAN_COUNT = 10;
const TRANSFER_COUNT = 64;

/** Returns the cost of handling a message. A coordinator pays for its own replica. */
export function costOfReceiving(message: Message): number {
  switch (message.kind) {
    case MessageKind.ClientGet:
    case MessageKind.ClientPut:
    case MessageKind.ClientScan:
    case MessageKind.ReplicaScan:
    case MessageKind.TracedRequest:
    case MessageKind.RoutedRequest:
      return 1;
    case MessageKind.ReplicaGet:
      return message.questions.length;
    case MessageKind.NodeRead:
      return Math.max(1, message.keys.length);
    case MessageKind.ReplicaPut:
    case MessageKind.DirectPut:
      return message.copies.length;
    case MessageKind.TransferReadReply:
      return message.page.keys.length / TRANSFER_COUNT;
    default:
      return 0;
  }
}

/** Returns the cost of reading the pages in a reply, whose size the request did not determine. */
export function costOfSending(message: Message): number {
  switch (message.kind) {
    case MessageKind.NodeReadReply:
      return message.listedCount / SCAN_COUNT;
    case MessageKind.ClientScanReply:
    case MessageKind.ReplicaScanReply:
      return message.page.keys.length / SCAN_COUNT;
    case MessageKind.TransferReadReply:
      return message.page.keys.length / TRANSFER_COUNT;
    default:
      return 0;
  }
}
