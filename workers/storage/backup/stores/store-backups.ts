/**
 * One thread's part of a cluster backup. It flushes and copies the store of each of the thread's
 * nodes between turns.
 */
import type { ActorAddress } from '../../../../lib/core/base/address.ts';
import { assert } from '../../../../lib/core/base/assert.ts';
import { defaultLimits } from '../../../../lib/core/config/limits.ts';
import { messageOf } from '../../../../lib/core/errors.ts';
import { hostTime } from '../../../system/host-time.ts';
import type { NodeStore, RunningBackup, RunningFlush } from '../../store/node-store.ts';
import type { CopyStatus, StoreFiles } from '../../store/store-files.ts';

/**
 * The number of pages (512 KiB) that all stores together copy between two turns. More would delay
 * requests.
 */
const SLICE_PAGES = 64;

/** How long a call waits for the store backups before it reports their progress. */
const REPORT_INTERVAL_MS = 100;

/** The size up to which SQLite's cache for the target of a copy grows. */
const CACHE_BYTES = 32 * 1024 * 1024;
const BUDGET_BYTES_PER_COPY = 8 * CACHE_BYTES;

/** This limit bounds the total size of those caches on a thread with many nodes. */
const COPY_COUNT_MAX = 16;

/** Up to this total size, a thread copies one store at a time, because it retains their logs only briefly. */
const SERIAL_BYTES_MAX = 256 * 1024 * 1024;

/**
 * Returns the number of large stores that one thread may copy at a time. A higher number is safer,
 * because a store that finishes early must retain its log until the last one has been copied.
 */
export function copyCountMax(budgetBytes: number, threadCount: number): number {
  if (budgetBytes >= defaultLimits.memoryBytesMax) return COPY_COUNT_MAX;
  return Math.max(1, Math.round(budgetBytes / BUDGET_BYTES_PER_COPY / Math.max(1, threadCount)));
}

/**
 * Returns the number of stores of these sizes to copy at a time. Tiny stores are copied together, because
 * their caches stay small, and because each copy waits for several turns of a busy thread.
 */
export function concurrencyFor(sizes: readonly number[], budgetCountMax: number): number {
  const bytes = sizes.reduce((sum, size) => sum + size, 0);
  const fittingCount = Math.floor(CACHE_BYTES / Math.max(1, ...sizes));
  return Math.max(fittingCount, bytes <= SERIAL_BYTES_MAX ? 1 : budgetCountMax);
}

export interface BackupStatus extends CopyStatus {
  readonly isDone: boolean;
  /** A store that is too corrupt to be copied, if there is one. */
  readonly corrupt?: { readonly address: ActorAddress; readonly problem: string };
}

export function sumStatus(parts: readonly Partial<CopyStatus>[]): CopyStatus {
  const sum = (name: keyof CopyStatus) => parts.reduce((all, part) => all + (part[name] ?? 0), 0);
  return {
    copiedBytes: sum('copiedBytes'),
    totalBytes: sum('totalBytes'),
    flushedBytes: sum('flushedBytes'),
    unflushedBytes: sum('unflushedBytes'),
  };
}

export class StoreBackups {
  private readonly backups = new Map<ActorAddress, RunningBackup>();
  private flushes: readonly RunningFlush[] = [];

  begin(
    stores: readonly (readonly [ActorAddress, NodeStore, StoreFiles])[],
    budgetCountMax: number,
  ): void {
    const countMax = concurrencyFor(
      stores.map(([, store]) => store.dataBytes ?? 0),
      budgetCountMax,
    );
    this.flushes = stores.flatMap(([, store]) => store.flushForBackup?.() ?? []);
    // No store is copied during the flushes, because it would have to retain its log until they end.
    const flushed = Promise.all(this.flushes.map(({ work }) => work)).then(() => {});
    const slicePages = Math.ceil(SLICE_PAGES / Math.min(stores.length, countMax));
    const copies: Promise<void>[] = [];
    for (const [address, store, target] of stores) {
      const backup = store.backUp(target, slicePages, copies.at(-countMax) ?? flushed);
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
    const copies = [...this.backups.values()].map(({ progress }) => progress);
    const status = { ...sumStatus([...copies, ...this.flushes]), isDone };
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
    for (const flush of this.flushes) flush.end();
    this.flushes = [];
    for (const backup of this.backups.values()) backup.end();
  }
}
