/**
 * One node's part of a directory snapshot. SQLite never opens the files, so they may be corrupt or
 * have an earlier format. A store is copied in one of two ways:
 *
 * - If it may be running, its tables are copied, and its write-ahead log is followed up to the cut.
 * - Otherwise, all of its files are copied. That copy is valid only if they stay unchanged until the cut.
 */
import fs from 'node:fs';
import { ifExists } from '../../../system/lost-files.ts';
import { createPrivateFile } from '../../../system/sync-files.ts';
import { HighWaterMarkFile } from '../../store/high-water-mark.ts';
import { StorePages } from '../../store/pages/store-pages.ts';
import { copyStore } from '../../store/store-copy.ts';
import type { StoreFiles } from '../../store/store-files.ts';
import { runBlocking } from '../../wal/disk-steps.ts';
import { contentSuffixes, logSuffixes, tableSuffixes } from '../../wal/file-names.ts';
import { drawSalt } from '../../wal/log-file.ts';
import { hasLogs } from '../../wal/write-ahead-log.ts';
import type { FollowedLog } from '../follow/consistent-cut.ts';
import type { CopiedStore } from '../follow/copied-store.ts';
import { LogAppender } from '../follow/log-appender.ts';
import { LogTail, readLogStarts } from '../follow/log-tail.ts';

/** More commits than a store can make while one of its files is copied. */
const BEHIND_COMMIT_COUNT = 1_000_000_000;

export class NodeSnapshot {
  readonly id: string;
  /** The log that is being followed, or `null` if all files were copied. */
  log: FollowedLog | null = null;
  /** False if the store must be copied for the first time, or again. */
  isCopied = false;
  /**
   * True if the node is running, but its log is corrupt. The copy cannot reach the cut, so it opens
   * as rolled back and catches up from the other replicas.
   */
  isBehind = false;
  private readonly source: StoreFiles;
  private readonly target: CopiedStore;
  private fingerprint = '';
  private incarnation = 0;
  /** The commit after which the log could not be followed in the last attempt. */
  private brokenNumber: number | null = null;
  private canFollow = true;

  constructor(id: string, source: StoreFiles, target: CopiedStore) {
    this.id = id;
    this.source = source;
    this.target = target;
  }

  /** The size of the source's tables, and how much of them the copy has so far. */
  get progress(): { readonly copiedBytes: number; readonly totalBytes: number } {
    const totalBytes = tableBytesOf(this.source);
    const copiedBytes = this.isCopied ? totalBytes : tableBytesOf(this.target.files);
    return { copiedBytes: Math.min(copiedBytes, totalBytes), totalBytes };
  }

  /** Copies the store. If it changes too fast, {@link isCopied} stays false. */
  async copy(mayBeRunning: boolean, signal: AbortSignal): Promise<void> {
    const { id, source, target } = this;
    this.remove();
    this.fingerprint = fingerprintOf(source);
    const isFollowed = mayBeRunning && this.canFollow && hasLogs(source.storePath);
    const suffixes = isFollowed ? tableSuffixes : contentSuffixes;
    const logStarts = readLogStarts(source, target.seed);
    const copied = await copyStore(source, target.files, signal, suffixes);
    this.isCopied = copied.isConsistent;
    if (!isFollowed || !this.isCopied) return;

    const { storePath } = target.files;
    const steps = StorePages.peek(storePath, (all) => all.metaOfAnyFormat(), copied.walCheckpoint);
    const meta = copied.fileBytes === null ? null : runBlocking(steps);
    // If the metadata is corrupt, salvage needs all commits that the logs still have.
    const commitNumber = meta?.writtenNumber ?? logStarts.sort((a, b) => a - b)[0] ?? 0;
    this.incarnation = meta?.incarnation ?? copied.mark?.incarnation ?? 0;
    const { incarnation } = this;
    const position = { commitNumber, incarnation, row: null };
    for (const suffix of logSuffixes) createPrivateFile(storePath + suffix);
    const node = { id, incarnation, formerIncarnation: incarnation, position };
    const appender = new LogAppender(target, { ...node, logBytes: 0, salt: drawSalt() });
    this.log = { id, tail: new LogTail(source, target.seed, position), appender };
  }

  /** Chooses how to copy the store again after its log could not be followed. */
  onBrokenLog(): void {
    const { commitNumber } = this.log!.tail.position;
    const { isUnchanged } = this;
    // A log that was merely reused too early would have broken at a later commit this time.
    this.isBehind = !isUnchanged && commitNumber === this.brokenNumber;
    this.canFollow = !isUnchanged && !this.isBehind;
    this.brokenNumber = commitNumber;
    this.remove();
  }

  /** Discards the copy unless it has the store's state at the cut that has just been found. */
  checkAtCut(): void {
    if (this.isBehind) return;
    const { log } = this;
    if (log === null ? this.isUnchanged : log.tail.position.incarnation === this.incarnation)
      return;
    this.canFollow = true;
    this.remove();
  }

  private get isUnchanged(): boolean {
    return fingerprintOf(this.source) === this.fingerprint;
  }

  /** Completes the copied log, and sets the high-water mark to the cut. */
  finish(): void {
    const { log } = this;
    const { markPath } = this.target.files;
    log?.appender.finish(log.tail.position);
    const stored = HighWaterMarkFile.peek(markPath);
    if (stored === null || (log === null && !this.isBehind)) return;
    const commitNumber =
      log?.tail.position.commitNumber ?? stored.commitNumber + BEHIND_COMMIT_COUNT;
    const mark = new HighWaterMarkFile(markPath);
    try {
      mark.write({ ...stored, commitNumber }, mark.needsVerification);
    } finally {
      mark.close();
    }
  }

  remove(): void {
    this.close();
    this.isCopied = false;
    this.target.remove();
  }

  close(): void {
    this.log?.tail.close();
    this.log = null;
  }
}

/**
 * Returns a string that changes whenever a store is written to. It includes the high-water mark,
 * because the modification times of some file systems are coarse or updated late.
 */
function fingerprintOf({ storePath, markPath }: StoreFiles): string {
  const files = contentSuffixes.map((suffix) => {
    const status = fs.statSync(storePath + suffix, { bigint: true, throwIfNoEntry: false });
    return `${status?.ino} ${status?.size} ${status?.mtimeNs}`;
  });
  return [...files, ifExists(() => fs.readFileSync(markPath, 'latin1'))].join();
}

function tableBytesOf({ storePath }: StoreFiles): number {
  const sizeOf = (file: string) => fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0;
  return tableSuffixes.reduce((sum, suffix) => sum + sizeOf(storePath + suffix), 0);
}
