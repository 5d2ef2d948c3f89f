/** A manual clock for a store's idle detection. */
import { setImmediate } from 'node:timers/promises';
import type { IdleOptions } from '../../../workers/storage/store/idle-detector.ts';
import type { NodeStore } from '../../../workers/storage/store/open-store.ts';
import { Disk } from '../../../workers/storage/wal/disk.ts';

/** A disk that counts its background fsyncs. */
class CountingDisk extends Disk {
  startedCount = 0;
  readonly pending = new Set<number>();

  override sync(...[file, onEnd]: Parameters<Disk['sync']>): void {
    const number = this.startedCount++;
    this.pending.add(number);
    super.sync(file, (error) => {
      this.pending.delete(number);
      onEnd(error);
    });
  }
}

export class IdleClock implements IdleOptions {
  readonly periodMs = 1000;
  readonly disk = new CountingDisk();
  /** The options that connect a store to this clock. */
  readonly options = { idle: this as IdleOptions, disk: this.disk };
  private nowMs = 0;
  readonly now = (): number => this.nowMs;

  /** Advances the time, and then runs the store's background work until none is left. */
  async pass(store: NodeStore, periodCount = 1, afterStep = () => {}): Promise<void> {
    this.nowMs += periodCount * this.periodMs;
    for (let hasMore = true; hasMore; ) {
      while (this.disk.pending.size > 0) await setImmediate();
      hasMore = store.maintain(64);
      afterStep();
      hasMore ||= this.disk.pending.size > 0;
    }
  }
}
