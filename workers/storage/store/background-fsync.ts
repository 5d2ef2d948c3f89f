/**
 * Fsyncs a file in the background, and lets the store's thread wait for the result when it must.
 *
 * Invariant: at most one background fsync is in flight, even if a blocking one has overtaken it, and the
 * descriptor stays open until it ends.
 */
import fs from 'node:fs';
import { isUnsupportedSync } from '../../system/sync-files.ts';
import type { Disk } from '../wal/disk.ts';
import { FileSyncer } from '../wal/file-syncer.ts';
import { closeLate } from '../wal/late-close.ts';
import { syncFailure } from '../wal/write-ahead-log.ts';

export class BackgroundFsync {
  isPending = false;
  private error: unknown = null;
  private isInFlight = false;
  /** The action that waits for the fsync in flight. */
  private next: (() => void) | null = null;
  private readonly descriptor: number;
  private readonly syncer: FileSyncer;
  private readonly kind: 'file' | 'directory';

  constructor(path: string, kind: 'file' | 'directory') {
    this.kind = kind;
    this.descriptor = fs.openSync(path, kind === 'file' ? 'r+' : 'r');
    this.syncer = new FileSyncer(this.descriptor, path, kind === 'file' ? 'fdatasync' : 'fsync');
  }

  start(disk: Disk, onEnd: () => void): void {
    this.isPending = true;
    this.next = this.isInFlight ? () => this.start(disk, onEnd) : null;
    if (this.isInFlight) return;
    this.isInFlight = true;
    disk.sync(this.syncer, (error) => {
      this.isInFlight = false;
      this.recordError(error);
      if (this.next !== null) return this.next();
      if (!this.isPending) return;
      this.isPending = false;
      onEnd();
    });
  }

  /** Blocks until the pending fsync, if any, is complete. It throws if any fsync has failed. */
  wait(): void {
    try {
      if (this.isPending) this.syncer.syncBlocking();
    } catch (error) {
      this.recordError(error);
    }
    this.isPending = false;
    this.next = null;
    if (this.error !== null) throw syncFailure(this.error);
  }

  private recordError(error: unknown): void {
    if (this.kind === 'file' || !isUnsupportedSync(error)) this.error ??= error;
  }

  close(): void {
    this.isPending = false;
    this.syncer.close();
    if (this.isInFlight) this.next = () => closeLate(this.descriptor);
    else fs.closeSync(this.descriptor);
  }
}
