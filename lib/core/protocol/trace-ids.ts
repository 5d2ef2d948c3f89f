/**
 * Trace ids, by which a trace finds the messages of its requests. The trace id is part of the
 * request ids that nodes give to what they ask other nodes, and replies have the same request ids.
 * So messages need no field for it, and a request that is not traced costs nothing.
 *
 * Invariant: request ids without a trace id are less than {@link TRACED_MIN}. A request id below 0
 * is that of a read whose repair wants no reply.
 */
import type { RequestId } from '../base/address.ts';

/** Trace ids are whole numbers from 0 to one less than this. */
export const TRACE_ID_COUNT = 2 ** 20;

/** Request ids from this one on have a trace id. */
export const TRACED_MIN = 2 ** 52;

/** The number of request ids for each trace id. */
const ID_COUNT = 2 ** 32;

/** The trace id of a client's request. Other requests have it too, but not at the same time. */
export function traceIdOfRequest(requestId: RequestId): number {
  return requestId % TRACE_ID_COUNT;
}

/** Adds a trace id to a request id that has none. */
export function withTraceId(id: number, traceId: number): number {
  return TRACED_MIN + traceId * ID_COUNT + (id % ID_COUNT);
}

/** The trace id in a request id; `null` if there is none. */
export function traceIdOf(requestId: RequestId): number | null {
  const id = Math.abs(requestId);
  return id < TRACED_MIN ? null : Math.floor((id - TRACED_MIN) / ID_COUNT);
}
