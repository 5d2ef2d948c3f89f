/** The interfaces between a client, the host that transports its messages, and its observers. */
import type { ActorAddress, RecordKey, RequestId } from '../core/base/address.ts';
import type { RingletError } from '../core/errors.ts';
import type {
  ChangeRingReply,
  ClientGetReply,
  ClientPutReply,
  ClientScanReply,
  Message,
  RepairRangeReply,
} from '../core/protocol/messages.ts';

export type ClientOperation = 'get' | 'put' | 'scan' | 'repair' | 'change';

export type Reply =
  | ClientGetReply
  | ClientPutReply
  | ClientScanReply
  | RepairRangeReply
  | ChangeRingReply;

/**
 * Transports a client's messages. The simulator implements it in `WorldClients`. On real threads, a
 * message goes through `workers/transport/client-endpoint.ts` and `frame-port.ts` to the node's
 * thread, where the mailbox router delivers it.
 */
export interface ClientLink {
  /** Queues a message for a node. Returns `false` if the send buffer is full. */
  send(source: ActorAddress, target: ActorAddress, message: Message): boolean;
  /** Sends the queued messages now instead of at the end of this event loop iteration. */
  flush(): void;
  /**
   * Ensures that the client's check for timeouts and due retries (`Client.sweep`) runs periodically
   * for as long as requests are pending.
   */
  keepSweeping(): void;
  /** Returns the monotonic time in milliseconds. */
  nowMs(): number;
  /** Returns the thread that runs a node, or `undefined` if it is unknown. */
  threadOf(node: ActorAddress): number | undefined;
  /** Runs the callback in the next iteration of the event loop. */
  inNextRound(callback: () => void): void;
  /** Runs the callback after a delay. The timer does not keep the process alive. */
  setTimer(delayMs: number, callback: () => void): void;
}

/** Returns the kind of request as which metrics count the map operation with this name. */
export function kindOfMapCall(name: string): ClientOperation {
  return name === 'get' || name === 'scan' ? name : 'put';
}

/**
 * Called when a request finishes.
 *
 * @param latencyMs 0 if the client rejected the request without sending it.
 * @param requestId 0 for a read from the shared-memory cache, or for a request that was rejected
 * before it got an ID.
 * @param end The final reply or error, or `null` for a read from the shared-memory cache.
 */
export type EndListener = (
  operation: ClientOperation,
  latencyMs: number,
  hasFailed: boolean,
  requestId: RequestId,
  end: Reply | RingletError | null,
) => void;

/** A read that a cache has served without a message. */
export interface CachedRead {
  readonly operation: 'get' | 'scan';
  /** The first key, or the start of the range. */
  readonly key: RecordKey;
  readonly rowCount: number;
  /** The replica nodes whose shared-memory caches agreed. @default none */
  readonly owners?: readonly ActorAddress[] | undefined;
}

/** The outcome of a direct read on one node. */
export interface NodeOutcome {
  readonly node: ActorAddress;
  /** It is `null` if the node did not reply. */
  readonly status: 'read' | 'overloaded' | null;
  readonly latencyMs: number;
}

/** A finished read that went to the replica nodes without a coordinator. */
export interface DirectRead {
  readonly operation: 'get' | 'scan';
  /** The first key, or the start of the range. */
  readonly key: RecordKey;
  readonly keyCount: number;
  readonly latencyMs: number;
  /** The latency between zones, for which the client still holds the result. */
  readonly delayMs: number;
  readonly nodes: readonly NodeOutcome[];
}

/** Receives the events of a client's requests for tracing. */
export interface ClientTracer {
  /** True if the running code belongs to a trace with the `useCoordinators` option. */
  readonly needsCoordinators: boolean;
  /** Returns the traces of the running code, for a request that starts later in another context. */
  currentTraces(): readonly unknown[];
  /**
   * Called when a request is created, which can be before it is sent.
   *
   * @param traces The `traces` of the request's settings.
   * @param repeatedId The finished request that this one repeats, and whose trace it joins.
   */
  onAsked(
    requestId: RequestId,
    operation: ClientOperation,
    traces: readonly unknown[] | undefined,
    repeatedId?: RequestId,
  ): void;
  /** Called before a message is sent. Returns the message to send in its place. */
  onSend(target: ActorAddress, message: Message): Message;
  /** Called when a write starts that goes to its replica nodes without a coordinator. */
  onDirectWrite(requestId: RequestId, key: RecordKey, owners: readonly ActorAddress[]): void;
  /** Called with the outcome of a direct write on one of its replica nodes. */
  onDirectReply(requestId: RequestId, node: ActorAddress, status: string): void;
  /** Called once for each trace whose keys were part of a direct read. */
  onDirectRead(trace: unknown, read: DirectRead): void;
  /** Called in the async context of the read's caller. */
  onCachedRead(read: CachedRead): void;
  readonly onEnded: EndListener;
}
