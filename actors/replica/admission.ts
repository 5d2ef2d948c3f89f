/**
 * Admission control: throttles background work so that it does not slow down client requests
 * (Dynamo §6.5).
 *
 * The node tracks the p99 latency of client requests over a sliding window. That latency controls
 * the fraction, from {@link FRACTION_MIN} to 1, of the maximum rate at which background work may
 * run. Each type of work has a token bucket that fills at this rate, and takes units from it before
 * it starts.
 *
 * The fraction is adjusted once per control interval, by additive increase and multiplicative
 * decrease (AIMD):
 * - If the last interval exceeded the latency limit, the fraction is halved. Waiting for the whole
 *   window to exceed it would take too long.
 * - If only the window still exceeds the limit, the fraction stays. Retrying a fraction that was
 *   too high a moment ago would slow down requests near the limit every few seconds.
 * - Otherwise, or if no request has finished for {@link QUIET_MS}, the fraction grows.
 * - If the window contains no request, the fraction is 1, or the fraction that a peer has reported.
 *   A joining node coordinates no requests yet, but its writes use a disk and a CPU that it shares
 *   with other nodes.
 *
 * The latency limit is the configured one, or {@link BASELINE_FACTOR} times the latency at minimal
 * background work if that is higher. On a slow machine, requests are slow even without background
 * work, so throttling would not help them.
 *
 * Invariants:
 * 1. All types of work together are granted at most the fraction times the maximum rate, plus one
 *    full bucket and one grant per type.
 * 2. The fraction never falls below {@link FRACTION_MIN}, so repair always makes progress.
 * 3. No type of work starves another, because all buckets that are not full get equal parts of the
 *    refill. A type that requests nothing has a full bucket, and takes nothing from the others.
 */
import { assert } from '../../lib/core/base/assert.ts';
import { counterOf, LatencyHistogram, MICROSECONDS_MAX } from './latency-histogram.ts';

const backgroundWorks = ['handoff', 'anti-entropy', 'scrub', 'collection', 'transfer'] as const;

/** A type of background work that admission control throttles. */
export type BackgroundWork = (typeof backgroundWorks)[number];

interface AdmissionOptions {
  /** The limit for the p99 latency of client requests, in milliseconds. */
  readonly latencyMsMax: number;
  /** The length of the sliding latency window, in milliseconds. */
  readonly windowMs: number;
}

/** Counts how often admission control allowed or postponed one type of background work. */
interface WorkCounts {
  /** The number of times that the work was allowed to run. */
  readonly grantedCount: number;
  /** The number of times that the work was postponed. */
  readonly refusedCount: number;
}

/**
 * The state of a node's throttle, which slows down background work such as replica repair when
 * client requests become slow.
 */
export interface AdmissionStats {
  /**
   * The p99 latency of client requests in milliseconds over `background.latencyWindowMs`, or 0 if
   * there were none. It can be up to 12.5% too high.
   */
  readonly latencyMs: number;
  /** The fraction of its full rate at which background work may run, from 0.02 to 1. */
  readonly share: number;
  /** How often each type of background work was allowed to run or postponed. */
  readonly works: Readonly<Record<BackgroundWork, WorkCounts>>;
}

/**
 * The unthrottled rate of background work, in units per second. A unit is the work for about one
 * record.
 */
export const UNITS_PER_SECOND_MAX = 20_000;
/** The number of outlines (records without their values) that a scan reads for one unit. */
export const OUTLINES_PER_UNIT = 16;
/** Background work always runs at this fraction of its maximum rate or more. */
export const FRACTION_MIN = 0.02;
/**
 * A token bucket holds this many milliseconds of refill at the current rate. A larger bucket would
 * allow long bursts after a pause.
 */
export const BUCKET_MS = 50;
const FRACTION_STEP = 0.02;
const FRACTION_FACTOR = 0.5;
const CONTROL_MS = 250;
/**
 * How long a node without client requests throttles its background work to the rate that a peer
 * reported.
 */
const FOLLOW_MS = 1000;
/**
 * The rate of background work grows again if no client request has finished for this long. Either
 * there are no requests to protect, or throttling does not help them.
 */
const QUIET_MS = 5000;
const SLOT_COUNT = 12;
/**
 * The latency limit is at least this multiple of the baseline, which is the p99 at minimal
 * background work. `BASELINE_GAIN` is the weight of a new sample in the baseline.
 */
const BASELINE_FACTOR = 1.5;
const BASELINE_GAIN = 1 / 8;

/**
 * The token bucket of one type of background work, with the counts of granted and postponed
 * requests.
 */
interface TokenBucket {
  /**
   * The available units. A grant can make this negative, and the next grant then waits until the
   * debt is repaid.
   */
  units: number;
  grantedCount: number;
  refusedCount: number;
}

export class Admission {
  private readonly latencyMsMax: number;
  private readonly slotMs: number;
  /** The window's histograms as a ring buffer: the nth time slot is `slots[n % SLOT_COUNT]`. */
  private readonly slots = Array.from({ length: SLOT_COUNT }, () => new LatencyHistogram());
  /** The sum of the histograms in `slots`. */
  private readonly window = new LatencyHistogram();
  private readonly interval = new LatencyHistogram();
  private slotNumber = 0;
  private lastForegroundMs = 0;
  private nextControlMs = 0;
  /**
   * The time of the next rate adjustment or shift of the latency window. Until then,
   * {@link advance} has nothing to do unless the window is empty.
   */
  private dueMs = 0;
  private filledMs = 0;
  private currentFraction = 1;
  /**
   * The fraction of the maximum background rate that a peer last reported, and the time of the
   * report.
   */
  private peerFraction = 1;
  private peerFractionMs = Number.NEGATIVE_INFINITY;
  /** The fraction of the maximum background rate at which the token buckets were last refilled. */
  private filledFraction = 1;
  /**
   * An estimate of the p99 latency with minimal background work, as a moving average. While
   * background work is fully throttled, every p99 sample counts. At other times, only samples below
   * the estimate count.
   */
  private baselineMs = 0;
  private readonly buckets = createBuckets();

  constructor(options: AdmissionOptions) {
    assert(options.latencyMsMax > 0 && options.windowMs > 0, 'latency limit and window');
    this.latencyMsMax = options.latencyMsMax;
    this.slotMs = options.windowMs / SLOT_COUNT;
  }

  /**
   * Records the latency of a client request that this node coordinated, whether or not it
   * succeeded.
   */
  onForeground(latencyMs: number, nowMs: number): void {
    if (nowMs >= this.dueMs || this.window.count === 0) this.advance(nowMs);
    this.lastForegroundMs = nowMs;
    const counter = counterOf(Math.min(MICROSECONDS_MAX, Math.floor(latencyMs * 1000)));
    this.slots[this.slotNumber % SLOT_COUNT]!.add(counter);
    this.window.add(counter);
    this.interval.add(counter);
  }

  /**
   * Takes units from a token bucket for background work that is about to start.
   * @param cost The units, which is roughly the number of records to read or write. A cost above
   * the bucket's size is granted too, and later work waits until the debt is repaid.
   * @returns `false` if the work must wait and ask again later
   */
  admit(work: BackgroundWork, cost: number, nowMs: number): boolean {
    assert(cost > 0 && Number.isFinite(cost), 'cost of background work');
    this.advance(nowMs);
    this.fill(nowMs);
    const bucket = this.buckets[work];
    if (bucket.units <= 0) {
      bucket.refusedCount++;
      return false;
    }
    bucket.units -= cost;
    bucket.grantedCount++;
    return true;
  }

  /**
   * Adopts a peer's rate fraction, which applies while this node has no client requests. If several
   * peers report within {@link CONTROL_MS}, the lowest fraction wins.
   */
  follow(fraction: number, nowMs: number): void {
    if (fraction > this.peerFraction && nowMs - this.peerFractionMs < CONTROL_MS) return;
    this.peerFraction = Math.max(FRACTION_MIN, fraction);
    this.peerFractionMs = nowMs;
  }

  /**
   * Returns the current rate fraction, for work that sizes itself, such as the store's flushes.
   */
  fraction(nowMs: number): number {
    this.advance(nowMs);
    return this.currentFraction;
  }

  /** Returns the statistics as of the last call of any other method. */
  stats(): AdmissionStats {
    const works = backgroundWorks.map((work): [BackgroundWork, WorkCounts] => {
      const { grantedCount, refusedCount } = this.buckets[work];
      return [work, { grantedCount, refusedCount }];
    });
    return {
      latencyMs: this.window.percentile99(),
      share: this.currentFraction,
      works: Object.fromEntries(works) as Record<BackgroundWork, WorkCounts>,
    };
  }

  // --------------------------------------------------------- adjusting the rate of background work

  private advance(nowMs: number): void {
    this.expireSlots(nowMs);
    if (this.window.count === 0) {
      this.setFraction(nowMs - this.peerFractionMs < FOLLOW_MS ? this.peerFraction : 1, nowMs);
      this.nextControlMs = nowMs + CONTROL_MS;
    }
    // This loop catches up on overdue rate adjustments. It covers at most one latency window. After
    // a longer gap, the window is empty and the code above has reset `nextControlMs`.
    while (nowMs >= this.nextControlMs) {
      this.control(this.nextControlMs);
      this.nextControlMs += CONTROL_MS;
    }
    this.dueMs = Math.min(this.nextControlMs, (this.slotNumber + 1) * this.slotMs);
  }

  private control(nowMs: number): void {
    const isOver = this.interval.percentile99() > this.limitMs;
    this.learnBaseline();
    this.interval.clear();
    if (isOver) {
      this.setFraction(Math.max(FRACTION_MIN, this.currentFraction * FRACTION_FACTOR), nowMs);
      return;
    }
    const isQuiet = nowMs - this.lastForegroundMs >= QUIET_MS;
    if (!isQuiet && this.window.percentile99() > this.limitMs) return;
    this.setFraction(Math.min(1, this.currentFraction + FRACTION_STEP), nowMs);
  }

  private get limitMs(): number {
    return Math.max(this.latencyMsMax, BASELINE_FACTOR * this.baselineMs);
  }

  private learnBaseline(): void {
    if (this.interval.count === 0) return;
    const latencyMs = this.interval.percentile99();
    if (this.currentFraction > FRACTION_MIN && latencyMs >= this.baselineMs) return;
    this.baselineMs += (latencyMs - this.baselineMs) * BASELINE_GAIN;
  }

  /**
   * Sets the fraction of the maximum rate at which background work may run, after refilling the
   * token buckets at the old rate.
   */
  private setFraction(fraction: number, nowMs: number): void {
    if (fraction === this.currentFraction) return;
    this.fill(nowMs);
    this.currentFraction = fraction;
  }

  // -------------------------------------------------------- maintaining the sliding latency window

  /** Clears the time slots that have left the latency window. */
  private expireSlots(nowMs: number): void {
    const slotNumber = Math.floor(nowMs / this.slotMs);
    const passedCount = Math.min(SLOT_COUNT, slotNumber - this.slotNumber);
    for (let passed = 0; passed < passedCount; passed++) {
      const slot = this.slots[(slotNumber - passed) % SLOT_COUNT]!;
      this.window.subtract(slot);
      slot.clear();
    }
    this.slotNumber = slotNumber;
  }

  // ------------------------------------------------------------------- refilling the token buckets

  /**
   * Refills the token buckets for the time since the last call. All buckets that are not full get
   * equal parts.
   */
  private fill(nowMs: number): void {
    if (nowMs === this.filledMs && this.currentFraction === this.filledFraction) return;
    this.filledFraction = this.currentFraction;
    const unitsPerMs = (this.currentFraction * UNITS_PER_SECOND_MAX) / 1000;
    const unitsMax = unitsPerMs * BUCKET_MS;
    let flow = (nowMs - this.filledMs) * unitsPerMs;
    this.filledMs = nowMs;
    // The fullest bucket comes first, so that its overflow is divided among the remaining buckets.
    const buckets = backgroundWorks
      .map((work) => this.buckets[work])
      .sort((one, other) => other.units - one.units);
    for (const [index, bucket] of buckets.entries()) {
      const part = flow / (buckets.length - index);
      const units = Math.min(unitsMax, bucket.units + part);
      flow -= units - bucket.units;
      bucket.units = units;
    }
  }
}

function createBuckets(): Record<BackgroundWork, TokenBucket> {
  const unitsMax = (UNITS_PER_SECOND_MAX / 1000) * BUCKET_MS;
  const createBucket = (work: BackgroundWork): [BackgroundWork, TokenBucket] => [
    work,
    { units: unitsMax, grantedCount: 0, refusedCount: 0 },
  ];
  return Object.fromEntries(backgroundWorks.map(createBucket)) as Record<
    BackgroundWork,
    TokenBucket
  >;
}
