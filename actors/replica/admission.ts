/**
 * Admission control: background work gets the speed that clients' requests leave over (Dynamo
 * §6.5).
 *
 * The node watches the 99th percentile of the latencies of client requests, over a trailing window.
 * This value controls a share, from {@link FRACTION_MIN} to 1, of the greatest rate of background
 * work. The share fills a token bucket for each kind of work, and work takes units out of its
 * bucket before it begins.
 *
 * The share is set once per control interval, by additive increase and multiplicative decrease:
 *
 * - The last interval alone was over the limit: the share is halved. Waiting for the window to show
 *   it would take too long.
 * - Only the window is still over the limit: the share stays. A share that was too much a moment
 *   ago is not tried again while the window remembers it. Otherwise requests near the limit would
 *   suffer every few seconds.
 * - Otherwise, or if no request has ended for {@link QUIET_MS}: the share grows.
 * - The window has no request at all: the share is 1, or that of a neighbour that has told its own.
 *   A node that joins coordinates no requests yet, but what it takes in is written on a disk and a
 *   processor that it shares with others.
 *
 * The limit is the one of the options, or {@link BASELINE_FACTOR} times the latency with hardly any
 * background work, if that is more. On a slow machine requests take long even without background
 * work, and holding it back would not help them.
 *
 * Invariants:
 * 1. All kinds of work together are granted at most share times rate over time, apart from one
 *    filling of each bucket and one grant per kind.
 * 2. The share never falls below {@link FRACTION_MIN}, so repair always goes on.
 * 3. No kind starves another: all buckets that are not full get equal parts of the flow. A kind
 *    that asks for nothing has a full bucket, and so takes nothing from the others.
 */
import { assert } from '../../lib/core/base/assert.ts';

const backgroundWorks = ['handoff', 'anti-entropy', 'scrub', 'collection', 'transfer'] as const;

/** A type of background work that admission control throttles. */
export type BackgroundWork = (typeof backgroundWorks)[number];

interface AdmissionOptions {
  /** Limit of the 99th percentile of client requests' latencies, in milliseconds. */
  readonly latencyMsMax: number;
  /** Length of the trailing window in milliseconds. */
  readonly windowMs: number;
}

/** Counts the decisions of admission control for one type of background work. */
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

/** Units per second at a share of 1. A unit is the work on about one record. */
export const UNITS_PER_SECOND_MAX = 20_000;
/** Background work always has at least this share. */
export const FRACTION_MIN = 0.02;
/**
 * A bucket holds the flow of this time at the present share. With a larger one, work that pauses
 * could come in long bursts.
 */
export const BUCKET_MS = 50;
const FRACTION_STEP = 0.02;
const FRACTION_FACTOR = 0.5;
const CONTROL_MS = 250;
/** A node follows a neighbour's share for this long. */
const FOLLOW_MS = 1000;
/**
 * After this time without the end of a request the share grows again. Either there are no requests
 * to protect, or a smaller share does not help them.
 */
const QUIET_MS = 5000;
const SLOT_COUNT = 12;
/**
 * The limit for latencies, as a multiple of the baseline; and the weight of a new sample of the
 * baseline.
 */
const BASELINE_FACTOR = 1.5;
const BASELINE_GAIN = 1 / 8;

/** The token bucket of one kind of work, and how often it was granted and refused. */
interface TokenBucket {
  /**
   * Below 0 after a grant for more than there was. The next grant waits until that is paid back.
   */
  units: number;
  grantedCount: number;
  refusedCount: number;
}

export class Admission {
  private readonly latencyMsMax: number;
  private readonly slotMs: number;
  /**
   * The window's histograms as a ring: the n-th slot since the start is `slots[n % SLOT_COUNT]`.
   */
  private readonly slots = Array.from({ length: SLOT_COUNT }, () => new LatencyHistogram());
  /** The sum of the slots. */
  private readonly window = new LatencyHistogram();
  private readonly interval = new LatencyHistogram();
  private slotNumber = 0;
  private lastForegroundMs = 0;
  private nextControlMs = 0;
  /** Until then {@link advance} has nothing to do, unless the window is empty. */
  private dueMs = 0;
  private filledMs = 0;
  private currentFraction = 1;
  /** The last share that a neighbour told, and when. */
  private peerFraction = 1;
  private peerFractionMs = Number.NEGATIVE_INFINITY;
  /** The share at which the buckets were last filled. */
  private filledFraction = 1;
  /**
   * Running mean of the percentile while background work has only the least share, or of lower
   * values at any share.
   */
  private baselineMs = 0;
  private readonly buckets = createBuckets();

  constructor(options: AdmissionOptions) {
    assert(options.latencyMsMax > 0 && options.windowMs > 0, 'latency limit and window');
    this.latencyMsMax = options.latencyMsMax;
    this.slotMs = options.windowMs / SLOT_COUNT;
  }

  /** A client request that this node coordinated has ended, successfully or not. */
  onForeground(latencyMs: number, nowMs: number): void {
    if (nowMs >= this.dueMs || this.window.count === 0) this.advance(nowMs);
    this.lastForegroundMs = nowMs;
    const counter = counterOf(Math.min(MICROSECONDS_MAX, Math.floor(latencyMs * 1000)));
    this.slots[this.slotNumber % SLOT_COUNT]!.add(counter);
    this.window.add(counter);
    this.interval.add(counter);
  }

  /**
   * Takes units for work that is about to begin.
   *
   * @param cost Units, which is about the number of records that are read or written. A cost above
   * the bucket's size is granted too; later work waits until it is paid back.
   * @returns `false` if the work must wait: ask again later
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
   * Takes over a neighbour's share, for the time when this node has no requests of its own. Of
   * several neighbours' shares within {@link CONTROL_MS} the least one counts.
   */
  follow(fraction: number, nowMs: number): void {
    if (fraction > this.peerFraction && nowMs - this.peerFractionMs < CONTROL_MS) return;
    this.peerFraction = Math.max(FRACTION_MIN, fraction);
    this.peerFractionMs = nowMs;
  }

  /** The present share, for work that chooses its own size, such as the store's background work. */
  fraction(nowMs: number): number {
    this.advance(nowMs);
    return this.currentFraction;
  }

  /** As of the last call of any other method. */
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

  // --------------------------------------------------------------------------------------------- the feedback

  private advance(nowMs: number): void {
    this.expireSlots(nowMs);
    if (this.window.count === 0) {
      this.setFraction(nowMs - this.peerFractionMs < FOLLOW_MS ? this.peerFraction : 1, nowMs);
      this.nextControlMs = nowMs + CONTROL_MS;
    }
    // The loop runs at most for the length of the window: after a longer gap the window is empty,
    // and `nextControlMs` has just been set.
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

  /** Fills the buckets at the old share before the new one takes effect. */
  private setFraction(fraction: number, nowMs: number): void {
    if (fraction === this.currentFraction) return;
    this.fill(nowMs);
    this.currentFraction = fraction;
  }

  // ----------------------------------------------------------------------------------------------- the window

  /** Drops the slots that are older than the window. */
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

  // ---------------------------------------------------------------------------------------------- the buckets

  /** Distributes the flow since the last call: equal parts to all buckets that are not full. */
  private fill(nowMs: number): void {
    if (nowMs === this.filledMs && this.currentFraction === this.filledFraction) return;
    this.filledFraction = this.currentFraction;
    const unitsPerMs = (this.currentFraction * UNITS_PER_SECOND_MAX) / 1000;
    const unitsMax = unitsPerMs * BUCKET_MS;
    let flow = (nowMs - this.filledMs) * unitsPerMs;
    this.filledMs = nowMs;
    // Fullest first: what a full bucket cannot take is divided among the buckets after it.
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

/** Each power of two of microseconds has this many bits of counters. */
const COUNTER_BITS = 3;
const COUNTERS_PER_OCTAVE = 2 ** COUNTER_BITS;
/** Longer latencies, from 67 seconds on, are counted as this one. */
const MICROSECONDS_MAX = 2 ** 26 - 1;
const COUNTER_COUNT = counterOf(MICROSECONDS_MAX) + 1;

/** A histogram of latencies in constant space, exact to an eighth. */
class LatencyHistogram {
  private readonly counters = new Uint32Array(COUNTER_COUNT);
  count = 0;

  /** @param counter Of a latency: see {@link counterOf}. */
  add(counter: number): void {
    this.counters[counter]!++;
    this.count++;
  }

  subtract(other: LatencyHistogram): void {
    if (other.count === 0) return;
    for (const [counter, count] of other.counters.entries()) this.counters[counter]! -= count;
    this.count -= other.count;
  }

  clear(): void {
    if (this.count === 0) return;
    this.counters.fill(0);
    this.count = 0;
  }

  /**
   * The latency in milliseconds that at most one sample in a hundred exceeds; with fewer than a
   * hundred samples, the greatest one. 0 without samples.
   */
  percentile99(): number {
    if (this.count === 0) return 0;
    let above = Math.floor(this.count / 100);
    let counter = COUNTER_COUNT - 1;
    while (this.counters[counter]! <= above) above -= this.counters[counter--]!;
    return upperMicroseconds(counter) / 1000;
  }
}

/**
 * Small values have a counter each. Larger ones share a counter with those that have the same
 * leading bits.
 */
function counterOf(microseconds: number): number {
  const shift = Math.max(0, 31 - Math.clz32(microseconds) - COUNTER_BITS);
  return shift * COUNTERS_PER_OCTAVE + (microseconds >>> shift);
}

/** The upper bound of the values that a counter counts. */
function upperMicroseconds(counter: number): number {
  const shift = Math.max(0, Math.floor(counter / COUNTERS_PER_OCTAVE) - 1);
  return (counter - shift * COUNTERS_PER_OCTAVE + 1) * 2 ** shift;
}
