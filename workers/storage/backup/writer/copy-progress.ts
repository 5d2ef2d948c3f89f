/**
 * Combines the phases of a copy into one measure of progress, in which each phase has a share that
 * matches its usual cost.
 *
 * Invariant: neither the reported bytes nor their ratio ever decreases, and the ratio reaches 1 only
 * in {@link CopyProgress.finish}.
 */
import type { BackupProgress, CopyStatus } from '../../store/store-files.ts';

/** The costs of flushing and of verifying a byte, relative to copying it. */
const FLUSH_COST = 3;
const VERIFY_COST = 2;

/** The rest is reserved for publishing the copy. */
const FRACTION_MAX = 0.99;

export class CopyProgress {
  private copiedBytes = 0;
  private totalBytes = 1;
  private fraction = 0;
  private copyingWork = 0;
  private verifiedFraction = 0;

  get current(): BackupProgress {
    return { copiedBytes: this.copiedBytes, totalBytes: this.totalBytes };
  }

  onCopied({ copiedBytes, totalBytes, flushedBytes = 0, unflushedBytes = 0 }: CopyStatus): void {
    const work = Math.max(this.copyingWork, copiedBytes + FLUSH_COST * flushedBytes);
    // The tables of a new store are almost empty until its first flush.
    const expectedBytes = Math.max(totalBytes, flushedBytes + unflushedBytes);
    const remaining = FLUSH_COST * unflushedBytes + (1 + VERIFY_COST) * expectedBytes - copiedBytes;
    this.advance(work - this.copyingWork, remaining, totalBytes);
    this.copyingWork = work;
  }

  onVerified(fraction: number, totalBytes: number): void {
    this.advance(fraction - this.verifiedFraction, 1 - fraction, totalBytes);
    this.verifiedFraction = Math.max(this.verifiedFraction, fraction);
  }

  finish(): void {
    this.copiedBytes = this.totalBytes;
  }

  /** If the estimate of the remaining work grows, the progress slows down instead of going back. */
  private advance(newWork: number, remainingWork: number, totalBytes: number): void {
    if (newWork > 0) {
      const share = newWork / (newWork + Math.max(0, remainingWork));
      this.fraction += share * (FRACTION_MAX - this.fraction);
    }
    const total = Math.max(this.totalBytes, totalBytes);
    const scaledBytes = Math.ceil(this.copiedBytes * (total / this.totalBytes));
    const copiedBytes = Math.max(scaledBytes, Math.floor(this.fraction * total));
    this.copiedBytes = Math.min(copiedBytes, total - 1);
    this.totalBytes = total;
  }
}
