/**
 * Records request latencies, from the call to its completion. Failed requests count too, because
 * without the timeouts, the figures would look better than what applications experience. Requests
 * that fail immediately have the opposite effect, so successful ones also have their own histogram.
 */
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import { type ClientOperation, kindOfMapCall } from '../../lib/client/client-link.ts';

/** The measured kinds of requests. A delete counts as a put. */
export const measuredOperations = ['get', 'put'] as const;

/** The kind of request whose latency is measured: a read (`get`) or a write or delete (`put`). */
type MeasuredOperation = (typeof measuredOperations)[number];

/**
 * Latency statistics for one kind of request since the client was opened. Latencies are accurate to
 * 0.1%, and are 0 if there were no requests.
 */
export interface LatencySummary {
  /** The number of completed requests, including failed ones. */
  readonly count: number;
  /** The number of requests that failed. */
  readonly failedCount: number;
  /** The mean latency, in milliseconds. */
  readonly meanMs: number;
  /** The median (p50) latency, in milliseconds. */
  readonly p50Ms: number;
  /** The 99th percentile (p99) latency, in milliseconds. */
  readonly p99Ms: number;
  /** The 99.9th percentile (p99.9) latency, in milliseconds. */
  readonly p999Ms: number;
  /** The latency of the slowest request, in milliseconds. */
  readonly maxMs: number;
}

/** The result of `cluster.latencies()`: latency statistics for reads (`get`) and writes (`put`). */
export type LatencyReport = Readonly<Record<MeasuredOperation, LatencySummary>>;

/** The part of `cluster.latencies()` that describes admission control. */
export interface QueueLatencies {
  /** The waits of the map calls that could not start at once. `failedCount` counts those that never started. */
  readonly queue: LatencySummary;
}

/**
 * The upper bounds of the buckets in the latency histogram for metrics. Slower requests appear only
 * in the total count.
 */
export const latencyBoundsMs = [
  0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000,
] as const;

/** The latencies of one kind of request, as a cumulative histogram for metrics. */
export interface LatencyBuckets {
  /**
   * For each bound in {@link latencyBoundsMs}, the number of requests that took at most that long.
   */
  readonly counts: readonly number[];
  readonly count: number;
  readonly sumMs: number;
}

/** Counts latencies in the buckets of {@link latencyBoundsMs}. */
class BucketCounter {
  private readonly counts = latencyBoundsMs.map(() => 0);
  count = 0;
  sumMs = 0;

  record(latencyMs: number): void {
    let bucket = 0;
    while (latencyMs > latencyBoundsMs[bucket]!) bucket++;
    if (bucket < latencyBoundsMs.length) this.counts[bucket]!++;
    this.count++;
    this.sumMs += latencyMs;
  }

  add(other: BucketCounter): this {
    for (const [index, count] of other.counts.entries()) this.counts[index]! += count;
    this.count += other.count;
    this.sumMs += other.sumMs;
    return this;
  }

  cumulative(): LatencyBuckets {
    let total = 0;
    const counts = this.counts.map((count) => {
      total += count;
      return total;
    });
    return { counts, count: this.count, sumMs: this.sumMs };
  }
}

/** The Node.js histogram accepts only integers, so latencies are recorded in microseconds. */
const UNITS_PER_MS = 1000;

/** The highest latency that the histogram can record, which is one day. No request takes longer. */
const UNITS_MAX = 24 * 60 * 60 * 1000 * UNITS_PER_MS;

/** Records the latencies of one kind of request. */
export class LatencyRecorder {
  private readonly histogram: RecordableHistogram = createHistogram({ highest: UNITS_MAX });
  private readonly succeeded = new BucketCounter();
  private readonly failed = new BucketCounter();

  record(latencyMs: number, hasFailed: boolean): void {
    this.histogram.record(Math.max(1, Math.round(latencyMs * UNITS_PER_MS)));
    (hasFailed ? this.failed : this.succeeded).record(latencyMs);
  }

  /** Merges the measurements of another recorder into this one. */
  add(other: LatencyRecorder): void {
    this.histogram.add(other.histogram);
    this.succeeded.add(other.succeeded);
    this.failed.add(other.failed);
  }

  /** Returns 0 if nothing has been recorded. */
  percentileMs(percent: number): number {
    return this.histogram.count === 0 ? 0 : this.histogram.percentile(percent) / UNITS_PER_MS;
  }

  summary(): LatencySummary {
    const { histogram, succeeded, failed } = this;
    const { count } = histogram;
    return {
      count,
      failedCount: failed.count,
      meanMs: count === 0 ? 0 : (succeeded.sumMs + failed.sumMs) / count,
      p50Ms: this.percentileMs(50),
      p99Ms: this.percentileMs(99),
      p999Ms: this.percentileMs(99.9),
      maxMs: this.percentileMs(100),
    };
  }

  buckets(): LatencyBuckets & { readonly failedCount: number } {
    const all = new BucketCounter().add(this.succeeded).add(this.failed);
    return { ...all.cumulative(), failedCount: this.failed.count };
  }

  successBuckets(): LatencyBuckets {
    return this.succeeded.cumulative();
  }
}

function createRecorders(): Readonly<Record<MeasuredOperation, LatencyRecorder>> {
  return { get: new LatencyRecorder(), put: new LatencyRecorder() };
}

/** Records the latencies of one client's reads and writes. */
export class RequestLatencies {
  private operations = createRecorders();
  /** The waits for admission. */
  readonly queue: LatencyRecorder = new LatencyRecorder();

  /**
   * The number of failed requests for a page of a listing. Successful ones are not measured, because
   * monitoring tools poll with listings, which would hide the application's request rate.
   */
  failedScanCount = 0;
  /** Other recorders that also count every request of this one. */
  readonly subscribers = new Set<RequestLatencies>();

  /** Records a completed request. Repairs and ring changes are ignored. */
  readonly record = (operation: ClientOperation, latencyMs: number, hasFailed: boolean): void => {
    if (operation === 'get' || operation === 'put') {
      this.operations[operation].record(latencyMs, hasFailed);
    } else if (operation === 'scan' && hasFailed) this.failedScanCount++;
    if (this.subscribers.size === 0) return;
    for (const subscriber of this.subscribers) subscriber.record(operation, latencyMs, hasFailed);
  };

  /** Records a call to the sequencer of another thread or process, given the name of its operation. */
  recordMapCall(operation: string, latencyMs: number, hasFailed: boolean): void {
    this.record(kindOfMapCall(operation), latencyMs, hasFailed);
  }

  /** Discards everything that has been recorded so far. */
  reset(): void {
    this.operations = createRecorders();
    this.failedScanCount = 0;
  }

  report(): LatencyReport & QueueLatencies {
    const { get, put } = this.operations;
    return { get: get.summary(), put: put.summary(), queue: this.queue.summary() };
  }

  buckets(operation: MeasuredOperation): ReturnType<LatencyRecorder['buckets']> {
    return this.operations[operation].buckets();
  }

  successBuckets(operation: MeasuredOperation): LatencyBuckets {
    return this.operations[operation].successBuckets();
  }
}
