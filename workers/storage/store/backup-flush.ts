/**
 * Waits for a store to flush its write buffers before a backup copies it. Otherwise the same log would
 * be flushed twice, first into the backup and later into the store.
 *
 * The backup is complete without the flush, so it stops waiting when that no longer saves time.
 */
import { hostTime } from '../../system/host-time.ts';
import type { WriteBuffer } from '../wal/write-buffer.ts';
import type { BackgroundWriter } from './background-writer.ts';
import type { RunningFlush } from './node-store.ts';

/** A smaller flush saves less than its checkpoint costs. */
const FLUSH_BYTES_MIN = 1024 * 1024;

const POLL_MS = 25;

/** A flush makes no progress while its node is paused or its disk hangs. */
const STALL_MS_MAX = 3000;

/** A flush can be very slow on a thread that is saturated with requests. */
const WAIT_MS_MAX = 30_000;

/** The components and operations of a store that the flush uses. */
interface FlushParts {
  readonly writer: BackgroundWriter;
  activeBuffer(): WriteBuffer;
  isWritable(): boolean;
  /** Makes the runtime run the store's background work. */
  wake(): void;
}

export class BackupFlush implements RunningFlush {
  readonly work: Promise<void>;
  private readonly parts: FlushParts;
  /** The newest buffer to flush, or `null` once the backup has stopped waiting. */
  private buffer: WriteBuffer | null;
  private readonly totalBytes: number;

  constructor(parts: FlushParts) {
    this.parts = parts;
    this.buffer = parts.activeBuffer();
    this.totalBytes = this.unflushedBytes;
    this.work = this.wait();
  }

  get isWaiting(): boolean {
    return this.buffer !== null;
  }

  /** True if the store should freeze its active buffer although it is not full. */
  get needsFreeze(): boolean {
    return this.buffer === this.parts.activeBuffer() && this.buffer.count > 0;
  }

  get unflushedBytes(): number {
    const { buffer } = this;
    const { frozen } = this.parts.writer;
    const isActive = buffer === this.parts.activeBuffer();
    const activeBytes = isActive ? buffer.bytes : 0;
    if (frozen === null || !(isActive || frozen.buffer === buffer)) return activeBytes;
    return activeBytes + frozen.unwrittenBytes;
  }

  get flushedBytes(): number {
    return this.isWorthwhile ? Math.max(0, this.totalBytes - this.unflushedBytes) : 0;
  }

  private get isWorthwhile(): boolean {
    return this.totalBytes >= FLUSH_BYTES_MIN;
  }

  end(): void {
    this.buffer = null;
  }

  private async wait(): Promise<void> {
    const { parts } = this;
    const endMs = hostTime.nowMs + WAIT_MS_MAX;
    let leastBytes = Number.POSITIVE_INFINITY;
    let deadlineMs = endMs;
    while (this.isWorthwhile && parts.isWritable() && this.unflushedBytes > 0) {
      if (this.unflushedBytes < leastBytes) {
        leastBytes = this.unflushedBytes;
        deadlineMs = Math.min(endMs, hostTime.nowMs + STALL_MS_MAX);
      }
      const active = parts.activeBuffer();
      const isOutpaced = active !== this.buffer && active.bytes > this.totalBytes;
      if (isOutpaced || hostTime.nowMs > deadlineMs) break;
      // Without a commit, a buffer is frozen only after a step of the background writer.
      if (!parts.writer.hasWork) parts.writer.requestCheckpoint();
      parts.wake();
      await hostTime.sleep(POLL_MS);
    }
    this.end();
  }
}
