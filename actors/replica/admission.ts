/**
 * Admission control: throttles background work so that it does not slow down client requests
 * (Dynamo §6.5).
 *
 * The node tracks the p99 latency of client requests over a sliding window. That latency controls
 * a fraction from {@link FRACTION_MIN} to 1, which sets the share of the thread that the node's
 * background steps get (`lib/core/runtime/background-scheduler.ts`).
 *
 * The fraction is adjusted once per control interval, by additive increase and multiplicative
 * decrease (AIMD):
 * - If the last interval exceeded the latency limit, the fraction is halved. Waiting for the whole
 *   window to exceed it would take too long.
 * - If only the window still exceeds the limit, the fraction stays. Retrying a fraction that was
 *   too high a moment ago would slow down requests near the limit every few seconds.
 * - Otherwise, or if no request has finished for {@link QUIET_MS}, the fraction grows.
 * - If the window contains no request, the fraction is 1.
 *
 * The latency limit is the configured one, or {@link BASELINE_FACTOR} times the latency at minimal
 * background work if that is higher. On a slow machine, requests are slow even without background
 * work, so throttling would not help them.
 */
import { assert } from '../../lib/core/base/assert.ts';
import { counterOf, LatencyHistogram, MICROSECONDS_MAX } from './latency-histogram.ts';

/** A type of background work that admission control throttles. */
export type BackgroundWork = 'handoff' | 'anti-entropy' | 'scrub' | 'collection' | 'transfer';

interface AdmissionOptions {
  /** The limit for the p99 latency of client requests, in milliseconds. */
  readonly latencyMsMax: number;
  /** The length of the sliding latency window, in milliseconds. */
  readonly windowMs: number;
}

/** Counts how often admission control allowed or postponed one type of background work. */
interface AdmissionCounts {
  /** The number of times that a step of the work was accepted. */
  readonly grantedCount: number;
  /** The number of times that such a step had to wait, because the thread was serving requests. */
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
  /** The setting of the throttle, from 0.02 (fully throttled) to 1 (not throttled). */
  readonly share: number;
  /** How often each type of background work was allowed to run or postponed. */
  readonly works: Readonly<Record<BackgroundWork, AdmissionCounts>>;
}

/** At this fraction, background work is fully throttled. It still makes progress. */
export const FRACTION_MIN = 0.02;
const FRACTION_STEP = 0.02;
const FRACTION_FACTOR = 0.5;
const CONTROL_MS = 250;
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
  private currentFraction = 1;
  /**
   * An estimate of the p99 latency with minimal background work, as a moving average. While
   * background work is fully throttled, every p99 sample counts. At other times, only samples below
   * the estimate count.
   */
  private baselineMs = 0;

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

  fraction(nowMs: number): number {
    this.advance(nowMs);
    return this.currentFraction;
  }

  /** Returns the statistics as of the last call of any other method. */
  stats(): Omit<AdmissionStats, 'works'> {
    return { latencyMs: this.window.percentile99(), share: this.currentFraction };
  }

  // --------------------------------------------------------- adjusting the rate of background work

  private advance(nowMs: number): void {
    this.expireSlots(nowMs);
    if (this.window.count === 0) {
      this.currentFraction = 1;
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
      this.currentFraction = Math.max(FRACTION_MIN, this.currentFraction * FRACTION_FACTOR);
      return;
    }
    const isQuiet = nowMs - this.lastForegroundMs >= QUIET_MS;
    if (!isQuiet && this.window.percentile99() > this.limitMs) return;
    this.currentFraction = Math.min(1, this.currentFraction + FRACTION_STEP);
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
}
