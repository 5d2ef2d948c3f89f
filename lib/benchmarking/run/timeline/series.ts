/**
 * Records the throughput, latency and errors of a run for each second. An operation counts in the
 * second in which it completes.
 *
 * Invariant: memory is bounded. At most two seconds have a histogram, and adjacent points are
 * merged when there are too many.
 */
import { LatencyRecorder } from '../../../../workers/internal.ts';
import { round } from '../../../terminal/output.ts';

/** The maximum number of points, which is one hour at full resolution. */
const POINT_COUNT_MAX = 3600;

/** A shorter remainder at the end of a run joins the last second, because its rate is imprecise. */
const END_MARGIN_SECONDS = 0.5;

/**
 * The measurements of one interval. Latencies are in milliseconds, exclude failed operations, and
 * are `null` if no operation succeeded. A merged point has the highest latencies of its seconds.
 */
export interface SeriesPoint {
  /** The start of the interval, in seconds after the warm-up. */
  readonly atSeconds: number;
  /** The length of the interval. */
  readonly seconds: number;
  readonly operations: number;
  readonly errors: number;
  readonly staleReads: number;
  /** The rate at which operations were due, or `null` in a closed loop. */
  readonly offeredPerSecond: number | null;
  /** The rate of successful operations. */
  readonly opsPerSecond: number;
  readonly p50: number | null;
  readonly p99: number | null;
  readonly p999: number | null;
  readonly max: number | null;
}

/** The operations that have completed since `atSeconds`. */
interface Interval {
  readonly atSeconds: number;
  readonly histogram: LatencyRecorder;
  errors: number;
  staleReads: number;
}

function intervalAt(atSeconds: number): Interval {
  return { atSeconds, histogram: new LatencyRecorder(), errors: 0, staleReads: 0 };
}

export class Series {
  readonly points: SeriesPoint[] = [];
  /** Returns the mean rate at which operations are due between two times. */
  offeredOf: (startSeconds: number, endSeconds: number) => number | null = () => null;
  private readonly durationSeconds: number;
  private readonly onSecond: (point: SeriesPoint) => void;
  private readonly pointCountMax: number;
  private current = intervalAt(0);
  /** The previous second, for as long as the remainder of the run may still join it. */
  private previous: Interval | null = null;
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
    const { current } = this;
    if (hasFailed) current.errors += 1;
    else current.histogram.record(latencyMs, false);
    if (isStale) current.staleReads += 1;
  }

  /** Ends the seconds that have passed. From the planned end on, each is reported after a margin. */
  advance(nowSeconds: number): void {
    while (this.current.atSeconds + 1 <= nowSeconds) {
      this.closePrevious();
      this.previous = this.current;
      this.current = intervalAt(this.current.atSeconds + 1);
    }
    const marginEnd = this.current.atSeconds + END_MARGIN_SECONDS;
    if (marginEnd <= Math.max(nowSeconds, this.durationSeconds)) this.closePrevious();
  }

  finish(nowSeconds: number): void {
    this.advance(nowSeconds);
    const { previous, current } = this;
    if (previous !== null) {
      previous.histogram.add(current.histogram);
      previous.errors += current.errors;
      previous.staleReads += current.staleReads;
    }
    const last = previous ?? current;
    const seconds = round(nowSeconds - last.atSeconds, 3);
    if (seconds > 0) this.close(last, seconds);
  }

  private closePrevious(): void {
    if (this.previous !== null) this.close(this.previous, 1);
    this.previous = null;
  }

  private close({ atSeconds, histogram, errors, staleReads }: Interval, seconds: number): void {
    const percentile = (percent: number) => histogram.percentileMs(percent) || null;
    const point: SeriesPoint = {
      ...ratesOf(atSeconds, seconds, histogram.summary().count + errors, errors),
      offeredPerSecond: this.offeredOf(atSeconds, atSeconds + seconds),
      staleReads,
      p50: percentile(50),
      p99: percentile(99),
      p999: percentile(99.9),
      max: percentile(100),
    };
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
    offeredPerSecond:
      a.offeredPerSecond === null
        ? null
        : round((a.offeredPerSecond * a.seconds + b.offeredPerSecond! * b.seconds) / seconds, 1),
    staleReads: a.staleReads + b.staleReads,
    p50: higher(a.p50, b.p50),
    p99: higher(a.p99, b.p99),
    p999: higher(a.p999, b.p999),
    max: higher(a.max, b.max),
  };
}
