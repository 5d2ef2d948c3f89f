/** Tracks the fsyncs of one write-ahead log. */
import type { FsyncRequest, FsyncScheduler } from './fsync-scheduler.ts';

/** Told how the syncs end. */
export interface FsyncListener {
  /** All commits up to this number are on the disk. */
  onSynced(commitNumber: number): void;
  /** The sync failed; there will be no other. */
  onFailed(error: unknown): void;
}

/**
 * Has a store's log synced to the disk. A sync costs more than a turn, and one covers all turns
 * that were committed before it began. {@link FsyncScheduler} decides when it begins, and on which
 * thread.
 */
export class WalSyncer implements FsyncRequest {
  private readonly fsyncScheduler: FsyncScheduler;
  private readonly listener: FsyncListener;
  /** Files with commits that no sync covers yet. */
  private descriptors: number[] = [];
  private wantedNumber = 0;
  /** The last commit that the present sync covers. */
  private coveredNumber = 0;
  private state: 'idle' | 'requested' | 'syncing' | 'failed' = 'idle';
  /** Called once the files may be closed; `null` until {@link close}. */
  private onIdle: (() => void) | null = null;

  constructor(fsyncScheduler: FsyncScheduler, listener: FsyncListener) {
    this.fsyncScheduler = fsyncScheduler;
    this.listener = listener;
  }

  /** Asks for a sync of everything up to a commit, which has been written to this file. */
  request(descriptor: number, commitNumber: number): void {
    if (!this.descriptors.includes(descriptor)) this.descriptors.push(descriptor);
    this.wantedNumber = commitNumber;
    if (this.state === 'idle') this.submit();
  }

  /** Calls `onIdle` once no sync is under way. The listener does not hear how the last one ends. */
  close(onIdle: () => void): void {
    this.onIdle = onIdle;
    if (this.state !== 'syncing') onIdle();
  }

  private submit(): void {
    this.state = 'requested';
    this.fsyncScheduler.add(this);
  }

  /** The sync begins. @returns the files; none if they are closed */
  begin(): readonly number[] {
    if (this.onIdle !== null) return [];
    const { descriptors } = this;
    this.descriptors = [];
    this.coveredNumber = this.wantedNumber;
    this.state = 'syncing';
    return descriptors;
  }

  end(error: Error | null): void {
    this.state = error === null ? 'idle' : 'failed';
    if (this.onIdle !== null) {
      this.onIdle();
    } else if (error !== null) {
      this.listener.onFailed(error);
    } else {
      const { coveredNumber } = this;
      if (this.descriptors.length > 0) this.submit();
      this.listener.onSynced(coveredNumber);
    }
  }
}
