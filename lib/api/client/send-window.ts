/**
 * Limits how many requests a client has sent and not yet got answers to, like the congestion window
 * of TCP. Late answers and refusals shrink the window in proportion; timely answers grow it by
 * steps. So clients that share the nodes end up with equal windows.
 *
 * Invariant: one request always fits, so every waiting request is sent at some time.
 */

/** The window at the start of a burst, while nobody knows how fast the nodes are. */
const FIRST_SHARE = 1 / 4;

/**
 * Growth for each windowful of timely answers, once an answer was late. Before that the window
 * doubles.
 */
const STEP = 1 / 16;

/** Refusals can shrink the window to this share. */
const REFUSED_SHARE_MIN = 1 / 1024;

/**
 * Late answers can shrink the window to this share. They may come from a slow disk, which fewer
 * requests do not speed up.
 */
const LATE_SHARE_MIN = 1 / 16;

/**
 * An answer is late after this share of the timeout. Nodes drop requests that have waited for half
 * of it.
 */
const LATE_SHARE = 0.25;

export class SendWindow {
  private readonly countMax: number;
  private readonly bytesMax: number;
  /** The present window, as a share of both limits. */
  private share = FIRST_SHARE;
  /** No answer of this burst was late or a refusal. */
  private isRising = true;
  private count = 0;
  private bytes = 0;

  /** @param bytesMax The most bytes of values in unanswered requests. */
  constructor(countMax: number, bytesMax: number) {
    this.countMax = countMax;
    this.bytesMax = bytesMax;
  }

  /** How many requests fit into the present window. */
  get size(): number {
    return Math.max(1, Math.floor(this.countMax * this.share));
  }

  hasRoom(bytes: number): boolean {
    if (this.count === 0) return true;
    return this.count < this.size && this.bytes + bytes <= this.bytesMax * this.share;
  }

  onBegun(bytes: number): void {
    if (this.count === 0) {
      this.share = Math.min(this.share, FIRST_SHARE);
      this.isRising = true;
    }
    this.count++;
    this.bytes += bytes;
  }

  onEnded(bytes: number): void {
    this.count--;
    this.bytes -= bytes;
  }

  /** Call this for each answer, and for each request that timed out. */
  onAnswer(bytes: number, latencyMs: number, timeoutMs: number): void {
    if (latencyMs > timeoutMs * LATE_SHARE) this.shrink(bytes, LATE_SHARE_MIN);
    // The next burst begins with the first share, so the last answer of this one raises it no further.
    else if (this.share < (this.count === 1 ? FIRST_SHARE : 1)) {
      const step = this.isRising ? this.share : Math.min(STEP, this.share);
      this.share = Math.min(1, this.share + this.partOf(bytes) * step);
    }
  }

  /** An overloaded node refused a request. */
  onRefused(bytes: number): void {
    this.shrink(bytes, REFUSED_SHARE_MIN);
  }

  /** Shrinks the window by about half if all its requests are late. */
  private shrink(bytes: number, shareMin: number): void {
    this.isRising = false;
    const share = this.share * (1 - this.partOf(bytes) / 2);
    this.share = Math.max(Math.min(this.share, shareMin), share);
  }

  /** The share of the present window that a request takes. */
  private partOf(bytes: number): number {
    return Math.min(1, Math.max(1 / this.size, bytes / (this.bytesMax * this.share)));
  }
}
