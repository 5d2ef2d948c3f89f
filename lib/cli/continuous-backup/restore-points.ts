/**
 * The restore points of a continuous backup (`ringlet backup --follow --keep`). A restore point is a
 * snapshot of the backup in a directory that is named after its time. It is saved and verified in
 * the background while the follower keeps running. Backup retention then deletes all but the `keep`
 * most recent ones (`workers/storage/backup/writer/backup-retention.ts`).
 *
 * Invariant: a restore point gets its timestamped name only after it was verified, and
 * older ones are deleted only after that.
 */
import fs from 'node:fs';
import path from 'node:path';
import {
  deleteOldBackups,
  describeModified,
  type Follower,
  newTimedName,
  RESTORE_POINT_FILE,
  readUnrepairedNodes,
  timedNames,
  timeOfName,
  unrepairedLossError,
} from '../../../workers/internal.ts';
import { renameFile } from '../../../workers/system/rename-file.ts';
import { createPrivateFile, syncDirectory } from '../../../workers/system/sync-files.ts';
import { messageOf, quote } from '../../core/errors.ts';

/** The delay before a failed restore point is retried, unless the regular interval is shorter. */
const RETRY_MS = 600_000;

export type RestorePointEvent =
  | { readonly type: 'saved'; readonly path: string; readonly removed: readonly string[] }
  | { readonly type: 'unsaved'; readonly reason: string }
  /** A restore point was saved, but an old one could not or must not be deleted. */
  | { readonly type: 'undeleted'; readonly reason: string };

interface RestorePointOptions {
  readonly keep: number;
  readonly everyMs: number;
}

/**
 * Saves a restore point when one is due, and deletes the oldest ones. At most one save is in
 * flight.
 */
export class RestorePoints {
  private readonly follower: Follower;
  private readonly options: RestorePointOptions;
  private readonly emit: (event: RestorePointEvent) => void;
  /** The temporary directory of the restore point that is being saved. */
  private readonly unfinished: string;
  /**
   * The file that records the name of the last restore point and identifies its content, so that
   * the command does not save a duplicate after a restart.
   */
  private readonly lastFile: string;
  private readonly ending = new AbortController();
  private work: Promise<void> | null = null;
  private retryMs = 0;
  private reportedModified: readonly string[] = [];

  constructor(
    follower: Follower,
    options: RestorePointOptions,
    emit: (event: RestorePointEvent) => void,
  ) {
    this.follower = follower;
    this.options = options;
    this.emit = emit;
    this.unfinished = path.join(follower.paths.copiesPath, 'new-state');
    this.lastFile = path.join(follower.paths.copiesPath, RESTORE_POINT_FILE);
  }

  /**
   * Starts saving a restore point in the background if one is due. Call this after each successful
   * update of the continuous backup.
   */
  saveIfDue(): void {
    if (this.work !== null || this.ending.signal.aborted || performance.now() < this.retryMs)
      return;
    this.work = this.save()
      .catch((error: unknown) => this.onFailed(error))
      .finally(() => {
        this.work = null;
      });
  }

  private async save(): Promise<void> {
    const { follower, unfinished } = this;
    const { content, paths } = follower;
    const nowMs = Date.now();
    if (!this.isDue(nowMs)) return;
    const name = newTimedName(paths.path, nowMs);
    fs.rmSync(unfinished, { recursive: true, force: true });
    if (!(await follower.saveSnapshot(unfinished, this.ending.signal))) return;
    const backupPath = path.join(paths.path, name);
    renameFile(unfinished, backupPath);
    syncDirectory(paths.path);
    const { removed, modified, error } = await deleteOldBackups(backupPath, this.options.keep);
    try {
      fs.rmSync(this.lastFile, { force: true });
      createPrivateFile(this.lastFile, `${name} ${content}`);
    } catch {
      // The error is ignored. If the last restore point is not recorded, the only cost is one more
      // restore point with the same content.
    }
    this.emit({ type: 'saved', path: backupPath, removed });
    const unrepaired = readUnrepairedNodes(backupPath);
    if (unrepaired.length > 0) {
      this.emit({ type: 'undeleted', reason: unrepairedLossError(backupPath, unrepaired).message });
    }
    if (error !== null) this.emit({ type: 'undeleted', reason: error.message });
    for (const kept of modified) {
      if (!this.reportedModified.includes(kept))
        this.emit({ type: 'undeleted', reason: describeModified(kept) });
    }
    this.reportedModified = modified;
  }

  private isDue(nowMs: number): boolean {
    // Restore points with future timestamps are ignored, because the clock may have been set back.
    const last = timedNames(this.follower.paths.path).findLast((name) => timeOfName(name) <= nowMs);
    if (last === undefined) return true;
    if (timeOfName(last) > nowMs - this.options.everyMs) return false;
    try {
      return fs.readFileSync(this.lastFile, 'utf8') !== `${last} ${this.follower.content}`;
    } catch {
      // If the record of the last restore point is missing or unreadable, a new restore point is
      // due. Otherwise, none would ever be saved again.
      return true;
    }
  }

  private async onFailed(error: unknown): Promise<void> {
    this.retryMs = performance.now() + Math.min(RETRY_MS, this.options.everyMs);
    // The partial restore point is deleted to free its space, because the disk may be full. If the
    // deletion fails, the next attempt to save reports the error.
    await fs.promises.rm(this.unfinished, { recursive: true, force: true }).catch(() => {});
    if (this.ending.signal.aborted) return;
    this.emit({
      type: 'unsaved',
      reason: `${quote(this.follower.paths.path)}: ${messageOf(error)}`,
    });
  }

  /** Aborts the restore point that is being saved, if any. */
  async close(): Promise<void> {
    this.ending.abort();
    await this.work;
  }
}
