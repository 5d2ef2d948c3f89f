/**
 * Remembers which traced writes have left hints at this node, so that their traces show the
 * handoff. It is kept in memory only, because a trace ends long before most hints do.
 */
import type { RequestId } from '../../lib/core/base/address.ts';
import { withTraceId } from '../../lib/core/protocol/trace-ids.ts';
import type { HintId } from './hint-table.ts';

/** Above this number the oldest write is forgotten. */
const HINT_COUNT_MAX = 64;

export class TracedHints {
  private readonly traceIds = new Map<string, number>();

  get isEmpty(): boolean {
    return this.traceIds.size === 0;
  }

  /**
   * A write left a hint. If several writes are in one hint, the last traced one counts.
   *
   * @param traceId `null` if the write is not traced.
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
   * The id with which the hint is to be handed over: `requestId`, with the trace id if the write
   * was traced.
   */
  tracedId(hint: HintId, requestId: RequestId): RequestId {
    const traceId = this.isEmpty ? undefined : this.traceIds.get(nameOf(hint));
    return traceId === undefined ? requestId : (withTraceId(requestId, traceId) as RequestId);
  }
}

function nameOf({ partition, key }: HintId): string {
  return `${partition},${key}`;
}
