/**
 * The client's backpressure: a limit on the requests in flight that works like TCP's congestion
 * window. Slow responses and rejections shrink the window multiplicatively, and fast responses grow
 * it additively, so clients that share the nodes converge on equal windows.
 *
 * Invariants:
 *
 * 1. The window always has room for one request, so every queued request is eventually sent.
 * 2. Scans leave a part of the window to the requests for single keys, because one listing can start a scan for each partition.
 */
import { FIRST_WINDOW_SHARE } from '../core/config/limits.ts';

/**
 * After the first slow response, the send window grows by this fraction of its maximum for each
 * full window of fast responses. Until then it doubles (slow start).
 */
const STEP = 1 / 16;

/** The smallest fraction to which rejections can shrink the window. */
const REFUSED_SHARE_MIN = 1 / 1024;

/**
 * The smallest fraction of the maximum to which slow responses can shrink the send window. Slow
 * responses may be caused by a slow disk, and sending fewer requests would not speed up the disk.
 */
const LATE_SHARE_MIN = 1 / 16;

/**
 * A response is slow if it takes more than this fraction of the timeout. Nodes drop requests that
 * have waited for half of their timeout.
 */
const LATE_SHARE = 0.25;

/** The largest fraction of the window that scans can take. */
const SCAN_SHARE_MAX = 3 / 4;

export class SendWindow {
  private readonly countMax: number;
  private readonly bytesMax: number;
  /** The current window, as a fraction of the limits on both count and bytes. */
  private share = FIRST_WINDOW_SHARE;
  /** True during slow start, which lasts until the first slow response or rejection of a burst. */
  private isSlowStart = true;
  private count = 0;
  private scanCount = 0;
  private bytes = 0;
  private readonly replyBytesMax: number;
  /** The size of a reply is unknown in advance, so it is estimated from the latest values. */
  private expectedReplyBytes = 0;

  /**
   * @param bytesMax The maximum total size of the values in flight.
   * @param replyBytesMax The maximum total size of the expected replies.
   */
  constructor(
    countMax: number,
    bytesMax: number,
    replyBytesMax: number = Number.POSITIVE_INFINITY,
  ) {
    this.replyBytesMax = replyBytesMax;
    this.countMax = countMax;
    this.bytesMax = bytesMax;
  }

  /** The number of requests that fit in the current window. */
  get size(): number {
    return Math.max(1, Math.floor(this.countMax * this.share));
  }

  hasRoom(bytes: number): boolean {
    if (this.count === 0) return true;
    if (this.count * this.expectedReplyBytes > this.replyBytesMax) return false;
    return this.count < this.size && this.bytes + bytes <= this.bytesMax * this.share;
  }

  /** True if a scan may take the room that the window has. */
  get admitsScan(): boolean {
    return this.scanCount < SCAN_SHARE_MAX * this.size;
  }

  /** True if some requests are fewer and smaller than this many windows of the maximum size. */
  fitsIn(windowCount: number, count: number, bytes: number): boolean {
    return (
      count < windowCount * this.countMax &&
      bytes < windowCount * this.bytesMax &&
      count * this.expectedReplyBytes <= this.replyBytesMax
    );
  }

  onBegun(bytes: number, isScan = false): void {
    if (this.count === 0) {
      this.share = Math.min(this.share, FIRST_WINDOW_SHARE);
      this.isSlowStart = true;
    }
    this.count++;
    if (isScan) this.scanCount++;
    this.bytes += bytes;
  }

  onEnded(bytes: number, isScan = false): void {
    this.count--;
    if (isScan) this.scanCount--;
    this.bytes -= bytes;
  }

  /** Records the size of a value that was read or written. */
  onValue(bytes: number): void {
    this.expectedReplyBytes = Math.max(bytes, this.expectedReplyBytes >>> 1);
  }

  /** Adjusts the window. Call this for each response, and for each request that timed out. */
  onResponse(bytes: number, latencyMs: number, timeoutMs: number): void {
    if (latencyMs > timeoutMs * LATE_SHARE) this.shrink(bytes, LATE_SHARE_MIN);
    // The response to the last request in flight does not grow the window beyond its initial size.
    // An idle client's window is capped at that size anyway.
    else if (this.share < (this.count === 1 ? FIRST_WINDOW_SHARE : 1)) {
      const step = this.isSlowStart ? this.share : Math.min(STEP, this.share);
      this.share = Math.min(1, this.share + this.partOf(bytes) * step);
    }
  }

  /** Shrinks the window after an overloaded node has rejected a request. */
  onRejected(bytes: number): void {
    this.shrink(bytes, REFUSED_SHARE_MIN);
  }

  /** Shrinks the window so that a full window of slow responses roughly halves it. */
  private shrink(bytes: number, shareMin: number): void {
    this.isSlowStart = false;
    const share = this.share * (1 - this.partOf(bytes) / 2);
    this.share = Math.max(Math.min(this.share, shareMin), share);
  }

  /** Returns the fraction of the current window that one request occupies. */
  private partOf(bytes: number): number {
    return Math.min(1, Math.max(1 / this.size, bytes / (this.bytesMax * this.share)));
  }
}
