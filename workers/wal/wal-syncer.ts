/** Tracks the fsyncs of one write-ahead log. */
import type { AskedSync, ThreadSyncs } from './fsync-scheduler.ts';

/** Told how the syncs end. */
export interface LogSyncListener {
  /** All commits up to this number are on the disk. */
  onSynced(commitNumber: number): void;
  /** The sync failed; there will be no other. */
  onFailed(error: unknown): void;
}

/**
 * Has a store's log synced to the disk. A sync costs more than a turn, and one covers all turns
 * that were committed before it began. {@link ThreadSyncs} decides when it begins, and on which
 * thread.
 */
export class LogSync implements AskedSync {
  private readonly fsyncScheduler: ThreadSyncs;
  private readonly listener: LogSyncListener;
  /** Files with commits that no sync covers yet. */
  private descriptors: number[] = [];
  private wantedNumber = 0;
  /** The last commit that the present sync covers. */
  private coveredNumber = 0;
  private state: 'idle' | 'asked' | 'syncing' | 'failed' = 'idle';
  /** Called once the files may be closed; `null` until {@link close}. */
  private onIdle: (() => void) | null = null;

  constructor(fsyncScheduler: ThreadSyncs, listener: LogSyncListener) {
    this.fsyncScheduler = fsyncScheduler;
    this.listener = listener;
  }

  /** Asks for a sync of everything up to a commit, which has been written to this file. */
  request(descriptor: number, commitNumber: number): void {
    if (!this.descriptors.includes(descriptor)) this.descriptors.push(descriptor);
    this.wantedNumber = commitNumber;
    if (this.state === 'idle') this.ask();
  }

  /** Calls `onIdle` once no sync is under way. The listener does not hear how the last one ends. */
  close(onIdle: () => void): void {
    this.onIdle = onIdle;
    if (this.state !== 'syncing') onIdle();
  }

  private ask(): void {
    this.state = 'asked';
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
      if (this.descriptors.length > 0) this.ask();
      this.listener.onSynced(coveredNumber);
    }
  }
}
