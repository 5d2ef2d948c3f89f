/**
 * The time budget for the background work of one thread, which all of its nodes and stores share.
 * It applies only while the thread is *contended*, which means that clients are sending it requests.
 * Background work then runs in slices of about a millisecond, when no message is waiting.
 *
 * Invariants:
 * 1. Work that can wait takes at most {@link SHARE} of a contended thread's time.
 * 2. Background work is never starved, even if messages are always waiting.
 */

/** The target duration of a slice. A request that arrives during a slice waits for the rest of it. */
const SLICE_MS = 1;
const SHARE = 0.5;
/** The unused time that the budget saves. It covers the resolution of the thread's timer. */
const CREDIT_MS_MAX = 2;
/** The limit of the debt, so that one stalled slice does not stop all background work for long. */
const DEBT_MS_MAX = 20;
/** After this long without a slice, the next one no longer yields to waiting messages. */
const STARVED_MS = 5;
/** A thread is contended for this long after a request. */
const CONTENDED_MS = 100;

/** In smaller batches, most of the work would go into messages and fsyncs. */
const SCALE_MIN = 1 / 8;
/** With these factors, about one in ten slices exceeds its target. */
const SCALE_DECREASE = 0.9;
const SCALE_INCREASE = 1.012;

export class BackgroundBudget {
  /** The arrival time of the latest request. */
  requestMs = Number.NEGATIVE_INFINITY;
  /** The fraction of its full batch that a node's background step handles, so that it fits a slice. */
  scale = 2 * SCALE_MIN;
  /** The target for the current slice. It grows with the turns, which requests wait for anyway. */
  sliceMs = SLICE_MS;
  /** The time from which the budget allows the next slice. */
  readyMs = 0;
  private lastSliceMs = 0;

  isContended(nowMs: number): boolean {
    return nowMs - this.requestMs < CONTENDED_MS;
  }

  isStarved(nowMs: number): boolean {
    return nowMs - this.lastSliceMs >= STARVED_MS;
  }

  /** Records the duration of a turn that handled messages. */
  onTurn(tookMs: number): void {
    this.sliceMs = Math.max(
      SLICE_MS,
      this.sliceMs + (Math.min(tookMs, STARVED_MS) - this.sliceMs) / 8,
    );
  }

  /** Charges a slice to the budget. A higher `weight` makes the work take a smaller share. */
  charge(startMs: number, endMs: number, weight: number): void {
    const fromMs = Math.max(this.readyMs, startMs - CREDIT_MS_MAX);
    this.readyMs = Math.min(endMs + DEBT_MS_MAX, fromMs + (weight * (endMs - startMs)) / SHARE);
    this.lastSliceMs = endMs;
  }

  /** Adapts {@link scale} to the duration of a node's step. */
  adapt(tookMs: number): void {
    // Most steps only check for work, and say nothing about the size of a batch.
    if (tookMs < this.sliceMs / 8) return;
    const factor = tookMs > this.sliceMs ? SCALE_DECREASE : SCALE_INCREASE;
    this.scale = Math.max(SCALE_MIN, Math.min(1, this.scale * factor));
  }
}
