/**
 * Generates the IDs of a node's requests to other nodes. All components share one sequence, so each
 * reply can be matched to the component that sent the request.
 *
 * Invariant: IDs start at a random number, so a reply to a request from before a restart matches
 * nothing. No request has the ID 0, which marks a message that expects no reply.
 */
import type { RequestId } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import type { Prng } from '../../lib/core/base/prng.ts';
import { TRACED_MIN, traceIdOf, withTraceId } from '../../lib/core/protocol/trace-ids.ts';

/**
 * The ID of a message that expects no reply. If such a message is lost, a later repair makes up for
 * it.
 */
export const NO_REPLY = 0 as RequestId;

/**
 * Returns an ID that means "no reply expected", for a message that follows up on a request. If the
 * request is traced, the ID also carries its trace ID.
 */
export function noReplyIdOf(requestId: RequestId): RequestId {
  return traceIdOf(requestId) === null ? NO_REPLY : (-requestId as RequestId);
}

export class RequestIds {
  private next = 0;

  /** Chooses the random first ID. Call this before the first {@link take}. */
  start(random: Prng): void {
    this.next = 1 + random.int(2 ** 20) * 2 ** 32;
  }

  take(): RequestId {
    assert(this.next > 0, 'the node has started');
    return this.next++ as RequestId;
  }

  /** Returns a new ID that carries the trace ID of an earlier one, if that was traced. */
  takeAfter(earlier: RequestId | null): RequestId {
    if (earlier === null || earlier < TRACED_MIN) return this.take();
    return withTraceId(this.take(), traceIdOf(earlier)!) as RequestId;
  }

  /** Runs `step`, and adds the trace ID to all request IDs that it takes. */
  withTrace(traceId: number, step: () => void): void {
    const { next } = this;
    const traced = withTraceId(next, traceId);
    this.next = traced;
    step();
    this.next = next + (this.next - traced);
  }
}
