/**
 * Fsyncs a file in the background, and lets the store's thread wait for the result when it must.
 *
 * Invariant: no fsync error is missed. Linux reports an error once to each open descriptor, so the
 * blocking fsync has a descriptor of its own.
 */
import fs from 'node:fs';
import { isUnsupportedSync } from '../system/sync-files.ts';
import type { Disk } from '../wal/disk.ts';
import { syncFailure } from '../wal/write-ahead-log.ts';

export class BackgroundFsync {
  isPending = false;
  /** Numbers the fsyncs, so that the late result of an earlier one cannot complete a later one. */
  private startCount = 0;
  private error: unknown = null;
  private readonly background: number;
  private readonly blocking: number;
  private readonly kind: 'file' | 'directory';

  constructor(path: string, kind: 'file' | 'directory') {
    const flags = kind === 'file' ? 'r+' : 'r';
    this.kind = kind;
    this.background = fs.openSync(path, flags);
    try {
      this.blocking = fs.openSync(path, flags);
    } catch (error) {
      fs.closeSync(this.background);
      throw error;
    }
  }

  start(disk: Disk, onEnd: () => void): void {
    const number = ++this.startCount;
    this.isPending = true;
    const call = this.kind === 'file' ? 'fdatasync' : 'fsync';
    disk.sync(this.background, call, (error) => {
      this.recordError(error);
      if (number !== this.startCount || !this.isPending) return;
      this.isPending = false;
      onEnd();
    });
  }

  /** Blocks until the pending fsync, if any, is complete. It throws if any fsync has failed. */
  wait(): void {
    try {
      if (this.isPending) fs.fsyncSync(this.blocking);
    } catch (error) {
      this.recordError(error);
    }
    this.isPending = false;
    if (this.error !== null) throw syncFailure(this.error);
  }

  private recordError(error: unknown): void {
    if (this.kind === 'file' || !isUnsupportedSync(error)) this.error ??= error;
  }

  close(): void {
    this.isPending = false;
    fs.closeSync(this.background);
    fs.closeSync(this.blocking);
  }
}
