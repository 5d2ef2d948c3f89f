/** The interfaces between a client, the host that carries its messages, and those who watch it. */
import type { ActorAddress, RequestId } from '../../core/base/address.ts';
import type { RingletError } from '../../core/errors.ts';
import type {
  ChangeRingReply,
  ClientGetReply,
  ClientPutReply,
  ClientScanReply,
  Message,
  RepairRangeReply,
} from '../../core/protocol/messages.ts';

export type ClientOperation = 'get' | 'put' | 'scan' | 'repair' | 'change';

export type Reply =
  | ClientGetReply
  | ClientPutReply
  | ClientScanReply
  | RepairRangeReply
  | ChangeRingReply;

/**
 * Carries a client's messages. In the simulator this is `WorldClients`. In threads a message goes
 * through `workers/transport/client-endpoint.ts` and `frame-port.ts` to the node's thread. There
 * `workers/thread/node-thread.ts` takes it, and `lib/core/runtime/turn.ts` gives it to the node.
 */
export interface ClientLink {
  /** Queues a message for a node. @returns `false` if too much waits already */
  send(source: ActorAddress, target: ActorAddress, message: Message): boolean;
  /**
   * Sends queued messages now. Otherwise they leave at the end of this round of the
   * event loop.
   */
  flush(): void;
  /** Makes sure that `Client.sweep` is called regularly until no request is left. */
  keepSweeping(): void;
  /** Monotonic milliseconds. */
  nowMs(): number;
  /** The thread of a node; `undefined` if it is not known. */
  threadOf(node: ActorAddress): number | undefined;
  /** Calls back after everything that waits in the event loop now. */
  inNextRound(callback: () => void): void;
}

/**
 * Called when a request ends.
 *
 * @param latencyMs 0 if the client refused the request.
 * @param requestId 0 if the client read shared memory, or refused the request before it had an id.
 * @param end The reply or error that ended it; `null` if it read shared memory.
 */
export type EndListener = (
  operation: ClientOperation,
  latencyMs: number,
  hasFailed: boolean,
  requestId: RequestId,
  end: Reply | RingletError | null,
) => void;

/** Follows the requests of a client. */
export interface ClientTracer {
  /** Called when a request is made. It may be sent later. */
  onAsked(requestId: RequestId, operation: ClientOperation): void;
  /** Called before a message is sent. @returns the message to send instead */
  onSend(target: ActorAddress, message: Message): Message;
  readonly onEnded: EndListener;
}
