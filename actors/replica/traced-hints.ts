/**
 * Tracks which traced writes left hints on this node, so that their traces include the handoff.
 * This is kept only in memory, because a trace ends long before most hints are delivered.
 */
import type { RequestId } from '../../lib/core/base/address.ts';
import { withTraceId } from '../../lib/core/protocol/trace-ids.ts';
import type { HintId } from './hint-table.ts';

/** The maximum number of tracked writes. Beyond it, the oldest is evicted. */
const HINT_COUNT_MAX = 64;

export class TracedHints {
  private readonly traceIds = new Map<string, number>();

  get isEmpty(): boolean {
    return this.traceIds.size === 0;
  }

  /**
   * Records that a write left a hint. If a hint contains several writes, the last traced one is
   * kept.
   * @param traceId The write's trace ID, or `null` if it is not traced.
   */
  add(write: HintId, traceId: number | null): void {
    if (traceId === null) return;
    this.traceIds.set(nameOf(write), traceId);
    if (this.traceIds.size > HINT_COUNT_MAX)
      this.traceIds.delete(this.traceIds.keys().next().value!);
  }

  forget(hint: HintId): void {
    this.traceIds.delete(nameOf(hint));
  }

  /**
   * Returns the request ID for delivering a hint, which includes the trace ID if the write was
   * traced.
   */
  tracedId(hint: HintId, requestId: RequestId): RequestId {
    const traceId = this.isEmpty ? undefined : this.traceIds.get(nameOf(hint));
    return traceId === undefined ? requestId : (withTraceId(requestId, traceId) as RequestId);
  }
}

function nameOf({ partition, key }: HintId): string {
  return `${partition},${key}`;
}
