/**
 * Records the throughput, latency and errors of a run for each second. An operation counts in the
 * second in which it completes.
 *
 * Invariant: memory is bounded. Only the current second has a histogram, and adjacent points are
 * merged when there are too many.
 */
import { createHistogram } from 'node:perf_hooks';
import { round } from '../../terminal/output.ts';

/** The maximum number of points, which is one hour at full resolution. */
const POINT_COUNT_MAX = 3600;

/** No new point starts within this time of the run's planned end. */
const END_MARGIN_SECONDS = 0.5;

/** The Node.js histogram accepts only integers, so latencies are recorded in microseconds. */
const UNITS_PER_MS = 1000;

/**
 * The measurements of one interval. Latencies are in milliseconds, include failed operations, and
 * are `null` if no operation completed. A merged point has the highest latencies of its seconds.
 */
export interface SeriesPoint {
  /** The start of the interval, in seconds after the warm-up. */
  readonly atSeconds: number;
  /** The length of the interval. */
  readonly seconds: number;
  readonly operations: number;
  readonly errors: number;
  readonly staleReads: number;
  /** The rate of successful operations. */
  readonly opsPerSecond: number;
  readonly p50: number | null;
  readonly p99: number | null;
  readonly p999: number | null;
  readonly max: number | null;
}

export class Series {
  readonly points: SeriesPoint[] = [];
  private readonly durationSeconds: number;
  private readonly onSecond: (point: SeriesPoint) => void;
  private readonly pointCountMax: number;
  private readonly histogram = createHistogram();
  private errors = 0;
  private staleReads = 0;
  /** The start of the current second. */
  private second = 0;
  /** The length of a complete point. It doubles whenever there are too many points. */
  private pointSeconds = 1;

  /** @param onSecond Receives each second when it ends, before any merging. */
  constructor(
    durationSeconds: number,
    onSecond: (point: SeriesPoint) => void,
    pointCountMax = POINT_COUNT_MAX,
  ) {
    this.durationSeconds = durationSeconds;
    this.onSecond = onSecond;
    this.pointCountMax = pointCountMax;
  }

  record(nowSeconds: number, latencyMs: number, hasFailed: boolean, isStale = false): void {
    this.advance(nowSeconds);
    this.histogram.record(Math.max(1, Math.round(latencyMs * UNITS_PER_MS)));
    if (hasFailed) this.errors += 1;
    if (isStale) this.staleReads += 1;
  }

  /**
   * Ends the seconds that have passed. The last second of the run stays open a little longer, so that
   * the operations that are still in flight do not form a short, misleading point.
   */
  advance(nowSeconds: number): void {
    const isNearEnd = Math.abs(nowSeconds - this.durationSeconds) < END_MARGIN_SECONDS;
    const limit = isNearEnd ? this.durationSeconds - END_MARGIN_SECONDS : nowSeconds;
    while (this.second + 1 <= limit) this.close(1);
  }

  finish(nowSeconds: number): void {
    this.advance(nowSeconds);
    const seconds = round(nowSeconds - this.second, 3);
    if (seconds > 0) this.close(seconds);
  }

  private close(seconds: number): void {
    const { histogram, errors } = this;
    const operations = histogram.count;
    const percentile = (percent: number) =>
      operations === 0 ? null : histogram.percentile(percent) / UNITS_PER_MS;
    const point: SeriesPoint = {
      ...ratesOf(this.second, seconds, operations, errors),
      staleReads: this.staleReads,
      p50: percentile(50),
      p99: percentile(99),
      p999: percentile(99.9),
      max: percentile(100),
    };
    histogram.reset();
    this.errors = 0;
    this.staleReads = 0;
    this.second += 1;
    this.append(point);
    if (this.points.length > this.pointCountMax) {
      this.pointSeconds *= 2;
      for (const old of this.points.splice(0)) this.append(old);
    }
    this.onSecond(point);
  }

  private append(point: SeriesPoint): void {
    const last = this.points.at(-1);
    if (last === undefined || last.seconds >= this.pointSeconds) this.points.push(point);
    else this.points[this.points.length - 1] = merge(last, point);
  }
}

function ratesOf(atSeconds: number, seconds: number, operations: number, errors: number) {
  const opsPerSecond = round((operations - errors) / seconds, 1);
  return { atSeconds, seconds, operations, errors, opsPerSecond };
}

function merge(a: SeriesPoint, b: SeriesPoint): SeriesPoint {
  const higher = (x: number | null, y: number | null) => (x === null ? y : Math.max(x, y ?? x));
  const seconds = round(a.seconds + b.seconds, 3);
  return {
    ...ratesOf(a.atSeconds, seconds, a.operations + b.operations, a.errors + b.errors),
    staleReads: a.staleReads + b.staleReads,
    p50: higher(a.p50, b.p50),
    p99: higher(a.p99, b.p99),
    p999: higher(a.p999, b.p999),
    max: higher(a.max, b.max),
  };
}
