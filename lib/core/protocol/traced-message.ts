/** Extracts the information that a request trace records about each message. */
import type { ActorAddress, RequestId } from '../base/address.ts';
import {
  type Message,
  MessageKind,
  type ReplicaWrite,
  statusOfRead,
  statusOfWrite,
} from './messages.ts';
import { traceIdOf } from './trace-ids.ts';

/** A message between nodes, as a trace records it. */
export interface TracedMessage {
  readonly traceId: number;
  readonly requestId: RequestId;
  /** The replica node for which the receiver stores the write as a hint, or `null`. */
  readonly hintFor: ActorAddress | null;
  /** True if the message is a hinted handoff of a write that was coordinated earlier. */
  readonly isHandoff: boolean;
  /** The status of a reply, or `null` for other messages. */
  readonly status: string | null;
}

/**
 * Returns the trace information of a message, or `null` if it does not belong to a traced request.
 */
export function tracedPartOf(message: Message): TracedMessage | null {
  switch (message.kind) {
    case MessageKind.ReplicaGet:
    case MessageKind.ReplicaScan:
      return partOf(message.requestId, null);
    case MessageKind.ReplicaPut: {
      const { requestId, progress, copies: writes } = message;
      // Traced writes are not batched with others, so the first write represents the message.
      const [{ hintFor }] = writes as [ReplicaWrite];
      return partOf(requestId, null, hintFor, progress === null && requestId > 0);
    }
    case MessageKind.ReplicaPutReply:
      return partOf(message.requestId, statusOfWrite(message, 0).status);
    case MessageKind.ReplicaGetReply: {
      const { requestId, status, answers: results } = message;
      // Traced reads are not batched with others, so the first result represents the message.
      return partOf(requestId, status === 'read' ? statusOfRead(results[0]!) : status);
    }
    case MessageKind.ReplicaScanReply:
      return partOf(message.requestId, message.status);
    case MessageKind.RoutedRequest: {
      const { request } = message;
      if (request.kind !== MessageKind.TracedRequest) return null;
      const { traceId } = request;
      const { requestId } = request.request;
      return { traceId, requestId, hintFor: null, isHandoff: false, status: null };
    }
    default:
      return null;
  }
}

function partOf(
  requestId: RequestId,
  status: string | null,
  hintFor: ActorAddress | null = null,
  isHandoff = false,
): TracedMessage | null {
  const traceId = traceIdOf(requestId);
  return traceId === null ? null : { traceId, requestId, hintFor, isHandoff, status };
}
