/**
 * The result of `cluster.trace`: the messages and cache hits of some requests, with their timing and
 * outcome, and the total of their work.
 *
 * The local work of a node, such as a write to its own store, appears in the response times, because a
 * write is acknowledged only once it is durable.
 */

import { inspect } from '../core/base/console.ts';
import { emptyWorkCounts, type WorkCounts } from '../core/base/work-counts.ts';
import { messageOf } from '../core/errors.ts';

/** The status of a read that a cache has served. */
export const CACHE_HIT = 'cache hit';

/**
 * The kind of request that a trace span represents.
 *
 * - `get`, `put`, `scan`: the application's request, which goes to a coordinator node if it needs one.
 * - `read`: the coordinator or the client reads from a replica.
 * - `copy`: the coordinator sends a written record to a replica. For a map, the client normally does.
 * - `hint`: the coordinator sends the record to a fallback node, which holds it for an unreachable
 *   replica node.
 * - `handoff`: the fallback node delivers the hint to that replica node.
 * - `repair`: read repair sends a replica the data that it was missing.
 * - `forward`: the node chosen by the request is not a replica node, and forwards the request to
 *   one.
 */
export type TraceSpanType =
  | 'get'
  | 'put'
  | 'scan'
  | 'read'
  | 'copy'
  | 'hint'
  | 'handoff'
  | 'repair'
  | 'forward';

/**
 * One request and its response in a trace. Times are in milliseconds, on the clock of
 * `performance.now()`.
 */
export interface TraceSpan {
  /** The span's index in `trace.spans`. */
  readonly id: number;
  /** The id of the span that caused this one, or `null` for a request from the application. */
  readonly parent: number | null;
  /** The kind of request. */
  readonly type: TraceSpanType;
  /** The id of the node that sent the request, or `null` if the application sent it. */
  readonly from: string | null;
  /**
   * The id of the receiving node. It is `null` if the request was rejected before it was sent, or
   * needed no coordinator, like cached reads, pages and most map writes.
   */
  readonly to: string | null;
  /**
   * The subject of the request: the bucket or map and the key for a get or put, the map, bucket or
   * partitions for a scan, or the intended replica node for a hint. Empty for other spans.
   */
  readonly about: string;
  /** The time at which the request was sent. */
  readonly startMs: number;
  /**
   * The time at which the response was sent, or `null` if there was no response or none was
   * expected. A write is acknowledged only once it is durable.
   */
  readonly endMs: number | null;
  /**
   * The outcome of the request: a response status such as `stored`, an error code, or what happened
   * to the message, such as `dropped: partition` or `no answer`.
   *
   * `hedged` marks a request that the client also sent to another node. `cache hit`
   * marks a read that a cache served without a message, and `cached` marks each replica whose cache it used.
   */
  readonly status: string;
  /** True if the request was rejected or got no response. */
  readonly hasFailed: boolean;
}

/**
 * The result of `cluster.trace`. Converting it to a string shows its spans as a tree, followed by its counts.
 *
 * @example console.log(String(trace));
 */
export class Trace<T> {
  /** The recorded spans, ordered by start time. */
  readonly spans: readonly TraceSpan[];
  /** The number of messages that were not recorded because the trace reached its size limit. */
  readonly omittedCount: number;
  /** The work that the function caused until it returned. It includes messages that were not recorded. */
  readonly counts: Readonly<WorkCounts>;
  /** The total time that the function's map calls waited for admission, in milliseconds. */
  readonly queuedMs: number;
  private readonly outcome: PromiseSettledResult<T>;

  /** For internal use. Get a trace from `cluster.trace`. */
  constructor(
    outcome: PromiseSettledResult<T>,
    spans: readonly TraceSpan[],
    omittedCount: number,
    counts: WorkCounts = emptyWorkCounts(),
    queuedMs = 0,
  ) {
    this.queuedMs = queuedMs;
    this.counts = counts;
    this.outcome = outcome;
    this.spans = spans;
    this.omittedCount = omittedCount;
  }

  /**
   * The return value of the traced function. If the function threw, reading this property throws
   * the same error.
   */
  get result(): T {
    if (this.outcome.status === 'fulfilled') return this.outcome.value;
    throw this.outcome.reason;
  }

  /**
   * Formats the spans as a tree, with the sender, receiver, type, start time, duration and outcome
   * of each. Times are relative to the first span. A line then sums up the work. If the function threw,
   * the last line shows the error.
   */
  toString(): string {
    const { spans, omittedCount, counts, outcome } = this;
    const omitted =
      omittedCount === 0
        ? []
        : [`(${omittedCount} more messages were not recorded because the trace is full)`];
    const summary = counts.calls + counts.roundTrips === 0 ? [] : [formatCounts(counts)];
    if (this.queuedMs > 0) summary.push(`${this.queuedMs.toFixed(2)} ms in the admission queue`);
    const failure =
      outcome.status === 'rejected' ? [`The function failed: ${messageOf(outcome.reason)}`] : [];
    return [...formatSpans(spans), ...omitted, ...summary, ...failure].join('\n');
  }

  [inspect](): string {
    return this.toString();
  }
}

function formatSpans(spans: readonly TraceSpan[]): string[] {
  const rows: [what: string, when: string, status: string][] = [];
  const firstMs = spans[0]?.startMs ?? 0;
  const visit = (parent: number | null, indent: string): void => {
    const children = spans.filter((span) => span.parent === parent);
    for (const [index, span] of children.entries()) {
      const isLast = index === children.length - 1;
      const branch = parent === null ? '' : isLast ? '└─ ' : '├─ ';
      const { startMs, endMs, status } = span;
      const duration = endMs === null ? '' : `+${(endMs - startMs).toFixed(2)}`;
      const when = `${(startMs - firstMs).toFixed(2).padStart(9)} ms ${duration.padStart(9)}`;
      rows.push([`${indent}${branch}${describeSpan(span)}`, when, status]);
      visit(span.id, parent === null ? '' : `${indent}${isLast ? '   ' : '│  '}`);
    }
  };
  visit(null, '');
  const width = Math.max(0, ...rows.map(([what]) => what.length));
  return rows.map(([what, when, status]) => `${what.padEnd(width)} ${when}  ${status}`);
}

/** Formats the counts in one line. It omits those that are zero, except for calls and round trips. */
function formatCounts(counts: WorkCounts): string {
  const phrase = (count: number, noun: string, verb = '') =>
    `${count} ${noun}${count === 1 ? '' : 's'} ${verb}`.trimEnd();
  const details = [
    phrase(counts.rowsExamined, 'row', 'examined'),
    phrase(counts.rowsReturned, 'row', 'returned'),
    phrase(counts.bytesRead, 'byte', 'read'),
    phrase(counts.rowsWritten, 'row', 'written'),
    phrase(counts.bytesWritten, 'byte', 'written'),
    phrase(counts.cacheHits, 'cache hit'),
    phrase(counts.replicaReads, 'replica read'),
    phrase(counts.replicaWrites, 'replica write'),
  ].filter((text) => !text.startsWith('0 '));
  return [phrase(counts.calls, 'call'), ...details, phrase(counts.roundTrips, 'round trip')].join(
    ', ',
  );
}

function describeSpan({ type, from, to, about }: TraceSpan): string {
  const ends = `${from ?? 'client'}${to === null ? '' : ` > ${to}`}`;
  const isForOther = from !== null && about !== '';
  return `${ends}  ${type}${isForOther ? ' for' : ''} ${about}`.trimEnd();
}
