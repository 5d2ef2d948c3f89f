/**
 * The ids of a node's requests to other nodes. All parts of the node share them, so that each reply
 * finds the part that asked.
 *
 * Invariant: ids start at a random number, so a reply to an earlier life of the node matches no
 * request. No request has the id 0: a message with this id wants no reply.
 */
import type { RequestId } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import type { Prng } from '../../lib/core/base/prng.ts';
import { TRACED_MIN, traceIdOf, withTraceId } from '../../lib/core/protocol/trace-ids.ts';

/**
 * The id of a message that wants no reply. If such a message is lost, a later repair makes up for
 * it.
 */
export const NO_REPLY = 0 as RequestId;

/**
 * The id of a message that a request causes and that wants no reply. It carries the request's trace
 * id, if there is one.
 */
export function noReplyIdOf(requestId: RequestId): RequestId {
  return traceIdOf(requestId) === null ? NO_REPLY : (-requestId as RequestId);
}

export class RequestIds {
  private next = 0;

  /** Must be called before the first {@link take}. */
  start(random: Prng): void {
    this.next = 1 + random.int(2 ** 20) * 2 ** 32;
  }

  take(): RequestId {
    assert(this.next > 0, 'the node has started');
    return this.next++ as RequestId;
  }

  /** A new id that carries the trace id of an earlier one, if there is one. */
  takeAfter(earlier: RequestId | null): RequestId {
    if (earlier === null || earlier < TRACED_MIN) return this.take();
    return withTraceId(this.take(), traceIdOf(earlier)!) as RequestId;
  }

  /** Runs `step`. All ids that it takes carry the trace id. */
  withTrace(traceId: number, step: () => void): void {
    const { next } = this;
    const traced = withTraceId(next, traceId);
    this.next = traced;
    step();
    this.next = next + (this.next - traced);
  }
}
