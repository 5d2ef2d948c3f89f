/**
 * Tracks the fsyncs of one write-ahead log. An fsync takes longer than a turn, so all commits that
 * arrive during one fsync share the next (group commit). The thread's `FsyncScheduler` decides when
 * and on which thread an fsync runs.
 *
 * The state moves from `idle` to `requested` when a commit needs an fsync, to `syncing` when the
 * scheduler starts it, and then to `idle` or permanently to `failed`.
 *
 * Invariants:
 * 1. A WAL has at most one fsync in flight. A commit is durable only through an fsync that started
 *    after it.
 * 2. Each requested fsync starts once and completes once. A failed fsync is never retried, because
 *    the kernel may have discarded the data that it could not write.
 */

import type { Disk } from './disk.ts';
import type { FileSyncer } from './file-syncer.ts';
import type { FsyncRequest, FsyncScheduler } from './fsync-scheduler.ts';

/** Receives the outcome of each fsync of a WAL. */
export interface FsyncListener {
  /** Called when all commits up to this number are durable. */
  onSynced(commitNumber: number): void;
  /** Called when an fsync has failed. No further fsync follows. */
  onFailed(error: unknown): void;
}

export class WalSyncer implements FsyncRequest {
  readonly disk: Disk;
  private readonly fsyncScheduler: FsyncScheduler;
  private readonly listener: FsyncListener;
  /** The WAL files with commits that no fsync covers yet. */
  private files: FileSyncer[] = [];
  private wantedNumber = 0;
  /** The last commit that the fsync in flight covers. */
  private coveredNumber = 0;
  private state: 'idle' | 'requested' | 'syncing' | 'failed' = 'idle';
  /**
   * The callback that closes the files once no fsync uses them, or `null` until {@link close} is
   * called.
   */
  private onIdle: (() => void) | null = null;

  constructor(fsyncScheduler: FsyncScheduler, disk: Disk, listener: FsyncListener) {
    this.disk = disk;
    this.fsyncScheduler = fsyncScheduler;
    this.listener = listener;
  }

  /** True if all requested fsyncs have succeeded. */
  get isIdle(): boolean {
    return this.state === 'idle';
  }

  /** Requests an fsync of everything up to a commit that has been written to the given file. */
  request(file: FileSyncer, commitNumber: number): void {
    if (!this.files.includes(file)) this.files.push(file);
    this.wantedNumber = commitNumber;
    if (this.state === 'idle') this.submit();
  }

  /**
   * Calls `onIdle` as soon as no fsync is in flight. The listener is not notified of that last
   * fsync.
   */
  close(onIdle: () => void): void {
    this.onIdle = onIdle;
    if (this.state !== 'syncing') onIdle();
  }

  private submit(): void {
    this.state = 'requested';
    this.fsyncScheduler.add(this);
  }

  /** Marks the fsync as started and returns the files to sync, or none if the WAL is closed. */
  begin(): readonly FileSyncer[] {
    if (this.onIdle !== null) return [];
    const { files } = this;
    this.files = [];
    this.coveredNumber = this.wantedNumber;
    this.state = 'syncing';
    return files;
  }

  end(error: Error | null): void {
    this.state = error === null ? 'idle' : 'failed';
    if (this.onIdle !== null) {
      this.onIdle();
    } else if (error !== null) {
      this.listener.onFailed(error);
    } else {
      const { coveredNumber } = this;
      if (this.files.length > 0) this.submit();
      this.listener.onSynced(coveredNumber);
    }
  }
}
