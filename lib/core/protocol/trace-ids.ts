/**
 * Trace IDs, which associate messages with a traced request. A node embeds the trace ID in the
 * request IDs of the messages that it sends for that request, and replies echo those IDs. Messages
 * therefore need no extra field, and untraced requests have no overhead.
 *
 * Invariant: request IDs without a trace ID are less than {@link TRACED_MIN}. A negative request ID
 * belongs to the read repair of a traced read, which expects no reply.
 */
import type { RequestId } from '../base/address.ts';

/** The exclusive upper bound of trace IDs, which are integers starting at 0. */
export const TRACE_ID_COUNT = 2 ** 20;

/** The smallest request ID that contains a trace ID. */
export const TRACED_MIN = 2 ** 52;

/** The number of request IDs for each trace ID. */
const ID_COUNT = 2 ** 32;

/**
 * Derives the trace ID of a client's request. Trace IDs are reused, but not by concurrent requests.
 * The request IDs of two clients differ only in their random upper bits, so those are included.
 */
export function traceIdOfRequest(requestId: RequestId): number {
  return (requestId + Math.floor(requestId / ID_COUNT)) % TRACE_ID_COUNT;
}

/** Embeds a trace ID in a request ID that has none. */
export function withTraceId(id: number, traceId: number): number {
  return TRACED_MIN + traceId * ID_COUNT + (id % ID_COUNT);
}

/** Extracts the trace ID from a request ID, or returns `null` if it has none. */
export function traceIdOf(requestId: RequestId): number | null {
  const id = Math.abs(requestId);
  return id < TRACED_MIN ? null : Math.floor((id - TRACED_MIN) / ID_COUNT);
}
