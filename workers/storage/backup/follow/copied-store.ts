/**
 * The files of one node in a copy of a continuous backup: the store file, one
 * write-ahead log (WAL) with the commits since the last checkpoint, and a high-water mark. They are
 * sealed like the files of a one-time backup (`workers/storage/store/store-backup.ts`).
 *
 * The store file is copied from the source once. After that, the source's new commits are appended
 * to the copy's WAL. A checkpoint applies that WAL to the store's tables and deletes it, which
 * bounds its size and the time needed to open the backup. It works by opening and closing the
 * copied store, so it runs the store's normal crash recovery, and migrates a store that an earlier
 * release has written.
 */
import fs from 'node:fs';
import path from 'node:path';
import { RingletError } from '../../../../lib/core/errors.ts';
import type { SessionDurability } from '../../../../lib/core/store/opening.ts';
import { readBootId } from '../../../system/boot-id.ts';
import { openPrivateFile } from '../../../system/sync-files.ts';
import { storeFiles, storeFilesIn } from '../../directory/directory-names.ts';
import { HighWaterMarkFile } from '../../store/high-water-mark.ts';
import { offlineMemory } from '../../store/offline-memory.ts';
import { openNodeStore } from '../../store/open-store.ts';
import { removeTruncatedWal } from '../../store/sqlite-wal.ts';
import { finalizeCopy } from '../../store/store-backup.ts';
import { copyStore } from '../../store/store-copy.ts';
import { diskFullError } from '../../store/store-errors.ts';
import type { StoreFiles } from '../../store/store-files.ts';
import { blocksSuffix, logSuffixes, tableSuffixes } from '../../wal/file-names.ts';
import { drawSalt } from '../../wal/log-file.ts';
import { seedOf } from '../../wal/write-ahead-log.ts';
import { hasUnrepairedLoss, verifyCopies } from '../writer/backup-verifier.ts';
import type { CopiedNode } from './copy-manifest.ts';

export class CopiedStore {
  readonly files: StoreFiles;
  readonly blocksPath: string;
  readonly logPath: string;
  /** The seed of the store's checksums. */
  readonly seed: number;
  private readonly directory: string;
  private readonly clusterId: string;
  private readonly id: string;

  constructor(directory: string, clusterId: string, id: string) {
    this.directory = directory;
    this.clusterId = clusterId;
    this.id = id;
    this.files = storeFilesIn(directory, id);
    this.blocksPath = this.files.storePath + blocksSuffix;
    this.logPath = this.files.storePath + logSuffixes[0];
    this.seed = seedOf(clusterId, id);
  }

  get fileBytes(): number {
    return sizeOf(this.files.storePath);
  }

  get blockBytes(): number {
    return sizeOf(this.blocksPath);
  }

  remove(): void {
    for (const name of storeFiles(this.id))
      fs.rmSync(path.join(this.directory, name), { force: true });
  }

  /**
   * Copies and verifies a store's file without its WAL, because a file copy of a log that is being
   * appended to may have holes.
   *
   * @returns `null` if the source is missing, or if it changed during every attempt
   * @throws {RingletError} RINGLET_STORE_CORRUPT, RINGLET_DISK_FULL, and SQLite and system errors
   */
  async copyFrom(source: StoreFiles): Promise<CopiedNode | null> {
    this.remove();
    const { files } = this;
    const copied = await copyStore(source, files, undefined, tableSuffixes);
    if (!copied.isConsistent || copied.fileBytes === null || copied.mark === null) return null;
    removeTruncatedWal(files.storePath, copied.walCheckpoint);
    fs.rmSync(files.markPath);
    const incarnation = await finalizeCopy(files, 0);
    const verdict = (await verifyCopies([files]))[0]!;
    if (verdict.problem !== null) {
      const problem = `the file is corrupt (${verdict.problem})`;
      const advice =
        'To salvage it, call `cluster.backup()` in the application, or run `ringlet backup` without --follow while the application is stopped.';
      throw new RingletError('RINGLET_STORE_CORRUPT', problem, { advice });
    }
    const commitNumber = await this.checkpoint(incarnation);
    if (commitNumber === null) return null;
    const position = { commitNumber, incarnation, row: null };
    const { id } = this;
    return {
      id,
      incarnation,
      fileBytes: this.fileBytes,
      logBytes: 0,
      salt: drawSalt(),
      position,
      formerIncarnation: incarnation,
      isSalvaged: verdict.isSalvaged,
      // The source's log may add gaps to a salvaged store, or close them.
      mayHaveLoss: verdict.isSalvaged || hasUnrepairedLoss(verdict),
    };
  }

  /**
   * Applies the WAL to the store's tables and deletes it, by opening and closing the store.
   *
   * @returns the number of the store's last commit, or `null` if the store is corrupt
   */
  async checkpoint(incarnation: number): Promise<number | null> {
    const { storePath, markPath } = this.files;
    const store = openNodeStore({
      path: storePath,
      markPath,
      clusterId: this.clusterId,
      nodeId: this.id,
      durability: 'full',
      ...offlineMemory(1),
      hasPeers: false,
      // The incarnation can be reused, because no node runs on this store and creates dots with it.
      createIncarnation: () => incarnation,
      bootId: readBootId(),
    });
    const { commitNumber } = store;
    store.close();
    // Opening a corrupt store salvages it, but the source still has the records that this loses.
    const setAside = fs
      .readdirSync(this.directory)
      .filter((name) => name.startsWith(`${this.id}.db.corrupt-`));
    for (const name of setAside) fs.rmSync(path.join(this.directory, name));
    if (setAside.length > 0) return null;
    // On a full disk, a store closes without an error but keeps its WAL.
    if (fs.existsSync(this.logPath)) throw diskFullError(storePath);
    await finalizeCopy(this.files, commitNumber);
    return commitNumber;
  }

  /** Seals the store again. With a level other than `full`, it opens as rolled back. */
  async seal({ position }: CopiedNode, durability: SessionDurability = 'full'): Promise<void> {
    await finalizeCopy(this.files, position.commitNumber, () => durability);
  }

  /**
   * Truncates the copied WAL to the size in the manifest, which removes any rows that an
   * interrupted update appended.
   */
  truncateLog({ logBytes }: CopiedNode): void {
    if (sizeOf(this.logPath) <= logBytes) return;
    const descriptor = openPrivateFile(this.logPath);
    try {
      fs.ftruncateSync(descriptor, logBytes);
      fs.fdatasyncSync(descriptor);
    } finally {
      fs.closeSync(descriptor);
    }
  }

  /**
   * Writes the copy's high-water mark.
   *
   * @param isBehind True if the copy may lack commits that the source had at the consistent cut.
   * The mark is then set one commit too high, so that the restored node catches up from its peers.
   */
  writeMark({ position, incarnation }: CopiedNode, isBehind: boolean): void {
    const commitNumber = position.commitNumber + Number(isBehind);
    const mark = new HighWaterMarkFile(this.files.markPath);
    try {
      const before = mark.stored?.commitNumber ?? -1;
      if (before === commitNumber) return;
      mark.write({ commitNumber, incarnation });
      // A power loss may revert the high-water mark to its previous value. The fsync is needed only
      // if the old or the new value signals missing commits.
      if (isBehind || before > commitNumber) mark.sync();
    } finally {
      mark.close();
    }
  }

  /**
   * Checks the copied files against the manifest. Returns `opened` if a cluster has used the store,
   * and `corrupt` if a file is missing or truncated.
   */
  verify({
    incarnation,
    logBytes,
    fileBytes = 0,
    blockBytes = 0,
  }: CopiedNode): 'intact' | 'opened' | 'corrupt' {
    const mark = HighWaterMarkFile.peek(this.files.markPath);
    if (mark !== null && mark.incarnation !== incarnation) return 'opened';
    const hasFullLength =
      sizeOf(this.logPath) >= logBytes &&
      this.fileBytes >= fileBytes &&
      this.blockBytes >= blockBytes;
    const isWhole = mark !== null && hasFullLength && fs.existsSync(this.files.storePath);
    return isWhole ? 'intact' : 'corrupt';
  }
}

/** Returns the size of a file, or 0 if it is missing. */
function sizeOf(file: string): number {
  return fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0;
}
