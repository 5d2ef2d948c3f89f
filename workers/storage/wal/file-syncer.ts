/**
 * Runs the fsyncs of one open file: in libuv's pool, on an I/O thread if the pool is congested, or on this thread.
 *
 * Invariants:
 * 1. Overlapping fsyncs lose no error. Linux reports an error once to each open descriptor, so the pool gets a
 *    descriptor of its own. A blocking fsync shares the file's descriptor with the I/O thread, and therefore
 *    also checks that thread's result. After any failure, even of an abandoned fsync, all later fsyncs fail.
 * 2. The pool's descriptor is not closed under a queued call. The caller keeps the file's own descriptor open
 *    until its background fsync has ended, and runs only one of those at a time.
 * 3. The caller creates the syncer before its writes, because a descriptor may miss earlier errors. It closes the
 *    syncer after any SQLite connection to the file, because closing a descriptor releases the POSIX locks.
 *
 * A process that is close to its limit of open files has no second descriptor. It never uses the pool, where an
 * fsync could consume an error without the knowledge of a blocking one.
 */
import fs from 'node:fs';
import { CallState, ioThreads } from '../../system/io-threads.ts';
import { canSpareFiles } from '../../system/open-files.ts';
import { isUnsupportedSync } from '../../system/sync-files.ts';
import { threadPool } from '../../system/thread-pool.ts';
import { closeLate } from './late-close.ts';

/** Directories need `fsync`. For the contents of a file, `fdatasync` is enough. */
export type SyncCall = 'fsync' | 'fdatasync';

type OnEnd = (error: Error | null) => void;

export class FileSyncer {
  private readonly descriptor: number;
  private readonly call: SyncCall;
  private poolDescriptor: number | null = null;
  private isInPool = false;
  private threadState: CallState | null = null;
  private error: Error | null = null;

  constructor(descriptor: number, path: string, call: SyncCall = 'fdatasync') {
    this.descriptor = descriptor;
    this.call = call;
    if (!canSpareFiles(1)) return;
    try {
      const file = fs.fstatSync(descriptor);
      this.poolDescriptor = fs.openSync(path, file.isDirectory() ? 'r' : 'r+');
      const { dev, ino } = fs.fstatSync(this.poolDescriptor);
      if (dev !== file.dev || ino !== file.ino) this.close();
    } catch {
      // The file has been moved or deleted, but its own descriptor still works.
      this.close();
    }
  }

  syncInBackground(onEnd: OnEnd): void {
    const { poolDescriptor } = this;
    if (poolDescriptor === null || threadPool.isCongested) this.syncOnIoThread(onEnd);
    else this.syncInPool(poolDescriptor, onEnd);
  }

  syncBlocking(): void {
    try {
      fs[`${this.call}Sync`](this.descriptor);
    } catch (error) {
      throw this.record(error as Error);
    }
    if (this.threadState?.hasFailed())
      this.error ??= Object.assign(new Error('a concurrent fsync has failed'), { code: 'EIO' });
    if (this.error !== null) throw this.error;
  }

  private syncInPool(descriptor: number, onEnd: OnEnd): void {
    const attempt = threadPool.begin(() => this.syncOnIoThread(onEnd));
    this.isInPool = true;
    fs[this.call](descriptor, (error) => {
      this.isInPool = false;
      if (this.poolDescriptor === null) closeLate(descriptor);
      const outcome = this.record(error);
      if (threadPool.end(attempt)) onEnd(outcome);
    });
  }

  private syncOnIoThread(onEnd: OnEnd): void {
    this.threadState ??= new CallState();
    ioThreads.call(this.call, [this.descriptor], this.threadState).then(
      () => onEnd(this.error),
      (error: Error) => onEnd(this.record(error)),
    );
  }

  /** Returns the file's first error. An unsupported fsync has lost no data, so it must not hide a later error. */
  private record(error: Error | null): Error | null {
    if (error !== null && !isUnsupportedSync(error)) this.error ??= error;
    return this.error ?? error;
  }

  /** Closes the pool's descriptor, as soon as no call uses it. */
  close(): void {
    const { poolDescriptor } = this;
    this.poolDescriptor = null;
    if (poolDescriptor !== null && !this.isInPool) fs.closeSync(poolDescriptor);
  }
}
