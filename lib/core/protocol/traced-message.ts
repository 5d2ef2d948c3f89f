/** The facts about a message that a trace records. */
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
  /** The owner for which the target keeps a copy as a hint. */
  readonly hintFor: ActorAddress | null;
  /** The message hands over a hint. Its write was coordinated earlier. */
  readonly isHandoff: boolean;
  /** The status in an answer; `null` for other messages. */
  readonly status: string | null;
}

/** The facts about a message for its trace; `null` if it belongs to none. */
export function tracedPartOf(message: Message): TracedMessage | null {
  switch (message.kind) {
    case MessageKind.ReplicaGet:
    case MessageKind.ReplicaScan:
      return partOf(message.requestId, null);
    case MessageKind.ReplicaPut: {
      const { requestId, progress, writes: copies } = message;
      // The copies of a traced write have messages of their own.
      const [{ hintFor }] = copies as [ReplicaWrite];
      return partOf(requestId, null, hintFor, progress === null && requestId > 0);
    }
    case MessageKind.ReplicaPutReply:
      return partOf(message.requestId, statusOfWrite(message, 0).status);
    case MessageKind.ReplicaGetReply: {
      const { requestId, status, results: answers } = message;
      // The questions of a traced read have messages of their own.
      return partOf(requestId, status === 'read' ? statusOfRead(answers[0]!) : status);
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
