/**
 * One thread's part of a cluster backup. It copies the store of each of the thread's nodes between
 * turns.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { messageOf } from '../../../lib/core/errors.ts';
import type { NodeStore, RunningBackup } from '../../store/node-store.ts';
import { hostTime } from '../../system/host-time.ts';
import type { BackupProgress, StoreFiles } from '../../transport/thread-messages.ts';

/**
 * The number of pages (512 KiB) that all stores together copy between two turns. More would delay
 * requests.
 */
const SLICE_PAGES = 64;

/** How long a call waits for the store backups before it reports their progress. */
const REPORT_INTERVAL_MS = 100;

/** SQLite's cache for the target of a copy takes about 32 MiB, which may be an eighth of the budget. */
const BUDGET_BYTES_PER_COPY = 256 * 1024 * 1024;

/**
 * Returns the number of stores that one thread may copy at a time. Only a small budget limits it,
 * because a store that finishes early must retain its log until the last one has been copied.
 */
export function copyCountMax(budgetBytes: number, threadCount: number): number {
  if (budgetBytes >= defaultLimits.memoryBytesMax) return Number.POSITIVE_INFINITY;
  return Math.max(1, Math.round(budgetBytes / BUDGET_BYTES_PER_COPY / Math.max(1, threadCount)));
}

export interface BackupStatus extends BackupProgress {
  readonly isDone: boolean;
  /** A store that is too corrupt to be copied, if there is one. */
  readonly corrupt?: { readonly address: ActorAddress; readonly problem: string };
}

export class StoreBackups {
  private readonly backups = new Map<ActorAddress, RunningBackup>();

  begin(
    stores: readonly (readonly [ActorAddress, NodeStore, StoreFiles])[],
    countMax: number,
  ): void {
    const slicePages = Math.ceil(SLICE_PAGES / Math.min(stores.length, countMax));
    const copies: Promise<void>[] = [];
    for (const [address, store, target] of stores) {
      const backup = store.backUp(target, slicePages, copies.at(-countMax));
      assert(backup !== null, 'the store has a file');
      copies.push(backup.work);
      this.backups.set(address, backup);
    }
  }

  /**
   * Waits until all store backups have finished their current phase, or for
   * {@link REPORT_INTERVAL_MS}.
   *
   * @throws the error of a backup that has failed for another reason than corruption
   */
  async wait(): Promise<BackupStatus> {
    const isDone = await this.areIdle();
    const backups = [...this.backups.values()];
    const copiedBytes = backups.reduce((sum, { progress }) => sum + progress.copiedBytes, 0);
    const totalBytes = backups.reduce((sum, { progress }) => sum + progress.totalBytes, 0);
    const status = { copiedBytes, totalBytes, isDone };
    for (const [address, { error }] of this.backups) {
      if (error === null) continue;
      if (error.code !== 'RINGLET_STORE_CORRUPT') throw error;
      return { ...status, corrupt: { address, problem: messageOf(error.cause) } };
    }
    return status;
  }

  /**
   * Resolves to `true` once no backup is writing, or to `false` after {@link REPORT_INTERVAL_MS}.
   */
  private areIdle(): Promise<boolean> {
    const work = [...this.backups.values()].map((backup) => backup.work);
    const soon = hostTime.sleep(REPORT_INTERVAL_MS).then(() => false);
    return Promise.race([Promise.all(work).then(() => true), soon]);
  }

  /** Completes each store's backup with its commits up to the given number. */
  finish(commitNumbers: ReadonlyMap<ActorAddress, number>): void {
    for (const [address, backup] of this.backups) backup.finish(commitNumbers.get(address)!);
  }

  /**
   * Stops and discards all store backups.
   *
   * @returns `false` if a file is still being written, in which case the caller must call again
   */
  async end(): Promise<boolean> {
    this.stop();
    const hasEnded = await this.areIdle();
    if (hasEnded) this.backups.clear();
    return hasEnded;
  }

  stop(): void {
    for (const backup of this.backups.values()) backup.end();
  }
}
