/**
 * The files of one node in a copy that follows: a store file with its blocks, one log with the commits
 * since, and a high-water mark. They are sealed as those of a backup are (`workers/store/store-backup.ts`).
 */
import fs from 'node:fs';
import path from 'node:path';
import { defaultLimits } from '../../lib/core/config/limits.ts';
import { storeFiles, storeFilesIn } from '../directory/directory-names.ts';
import { removeCutLog } from '../store/copied-log.ts';
import { HighWaterMarkFile } from '../store/high-water-mark.ts';
import { openNodeStore } from '../store/open-store.ts';
import { sealCopy } from '../store/store-backup.ts';
import { copyStore } from '../store/store-copy.ts';
import { diskFullError } from '../store/store-errors.ts';
import { readBootId } from '../system/boot-id.ts';
import { openPrivateFile } from '../system/sync-files.ts';
import type { StoreFiles } from '../transport/thread-messages.ts';
import { seedOf } from '../wal/commit-log.ts';
import { blocksSuffix, logSuffixes, tableSuffixes } from '../wal/file-names.ts';
import { commitNumberAt, drawSalt, lengthAt, ROW_HEAD_BYTES, sealRow } from '../wal/log-file.ts';
import type { CopiedNode } from './copy-manifest.ts';
import type { TailPosition } from './log-tail.ts';

/** Rows wait in memory up to this size. A write after each read would make the reads too slow to meet a moment. */
const WAITING_BYTES_MAX = 1024 * 1024;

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

  get blockBytes(): number {
    return sizeOf(this.blocksPath);
  }

  remove(): void {
    for (const name of storeFiles(this.id))
      fs.rmSync(path.join(this.directory, name), { force: true });
  }

  /**
   * Copies the file of a store, without its journal: a log that is copied as a file while rows are
   * added may get holes.
   *
   * @returns `null` if the source is gone, or changed during each attempt
   * @throws {RingletError} RINGLET_STORE_CORRUPT, RINGLET_DISK_FULL, and errors of SQLite and the system
   */
  async copyFrom(source: StoreFiles): Promise<CopiedNode | null> {
    this.remove();
    const { files } = this;
    const copied = await copyStore(source, files, undefined, tableSuffixes);
    if (!copied.isWhole || copied.fileBytes === null || copied.mark === null) return null;
    removeCutLog(files.storePath, copied.copiedLog);
    fs.rmSync(files.markPath);
    const incarnation = await sealCopy(files, 0);
    // This brings a file of an earlier release to the format that has logs.
    const commitNumber = await this.checkpoint(incarnation);
    const position = { commitNumber, incarnation, row: null };
    const { id } = this;
    return {
      id,
      incarnation,
      blockBytes: this.blockBytes,
      logBytes: 0,
      salt: drawSalt(),
      position,
      formerIncarnation: incarnation,
    };
  }

  /**
   * Moves the rows of the log into the tables, by opening and closing the store.
   *
   * @returns its last commit
   */
  async checkpoint(incarnation: number): Promise<number> {
    const { storePath, markPath } = this.files;
    const store = openNodeStore({
      path: storePath,
      markPath,
      clusterId: this.clusterId,
      nodeId: this.id,
      durability: 'full',
      limits: defaultLimits,
      hasPeers: false,
      // No node runs on the store, so it names no write.
      createIncarnation: () => incarnation,
      bootId: readBootId(),
    });
    const { commitNumber } = store;
    store.close();
    // A store on a full disk closes without an error, and keeps its journal.
    if (fs.existsSync(this.logPath)) throw diskFullError(storePath);
    await sealCopy(this.files, commitNumber);
    return commitNumber;
  }

  /** Cuts off the rows that a pass has added which did not end. */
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
   * @param isBehind The source may have commits of the copy's moment that the copy lacks. The mark
   * then counts one more than there are, so that the node asks the others when it starts.
   */
  writeMark({ position, incarnation }: CopiedNode, isBehind: boolean): void {
    const commitNumber = position.commitNumber + Number(isBehind);
    const mark = new HighWaterMarkFile(this.files.markPath);
    try {
      const before = mark.stored?.commitNumber ?? -1;
      if (before === commitNumber) return;
      mark.write({ commitNumber, incarnation });
      // A mark that a loss of power sets back does no harm, unless it tells of missing commits.
      if (isBehind || before > commitNumber) mark.sync();
    } finally {
      mark.close();
    }
  }

  /** `opened`: a cluster has had the store. `damaged`: a file is missing or cut off. */
  verify({ incarnation, logBytes, blockBytes = 0 }: CopiedNode): 'sound' | 'opened' | 'damaged' {
    const mark = HighWaterMarkFile.peek(this.files.markPath);
    if (mark !== null && mark.incarnation !== incarnation) return 'opened';
    const hasFullLength = sizeOf(this.logPath) >= logBytes && this.blockBytes >= blockBytes;
    const isWhole = mark !== null && hasFullLength && fs.existsSync(this.files.storePath);
    return isWhole ? 'sound' : 'damaged';
  }
}

/** 0 if the file is missing. */
function sizeOf(file: string): number {
  return fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0;
}

/** Adds rows to the log of a copied store. They get its salt, since they come from several files. */
export class LogAppender {
  private readonly store: CopiedStore;
  private readonly node: CopiedNode;
  private waiting: Buffer[] = [];
  private waitingBytes = 0;
  private logBytes: number;

  constructor(store: CopiedStore, node: CopiedNode) {
    this.store = store;
    this.node = node;
    this.logBytes = node.logBytes;
  }

  get hasRows(): boolean {
    return this.logBytes + this.waitingBytes > this.node.logBytes;
  }

  add(rows: Buffer): void {
    this.waiting.push(Buffer.from(rows));
    this.waitingBytes += rows.length;
    if (this.waitingBytes >= WAITING_BYTES_MAX) this.write(false);
  }

  /** Makes all rows durable, but not the name of a new log. @returns the node with them */
  finish(position: TailPosition): CopiedNode {
    if (this.hasRows) this.write(true);
    const before = this.node.position.incarnation;
    const formerIncarnation =
      position.incarnation === before ? this.node.formerIncarnation : before;
    return { ...this.node, logBytes: this.logBytes, position, formerIncarnation };
  }

  private write(isLast: boolean): void {
    const { position, salt } = this.node;
    const first = Buffer.alloc(this.logBytes === 0 ? ROW_HEAD_BYTES : 0);
    const bytes = Buffer.concat([first, ...this.waiting]);
    const seal = (row: Buffer, commitNumber: number) =>
      sealRow(row, this.store.seed, salt, { commitNumber, syncedNumber: position.commitNumber });
    if (first.length > 0) seal(bytes.subarray(0, ROW_HEAD_BYTES), position.commitNumber);
    for (let at = first.length; at < bytes.length; ) {
      const row = bytes.subarray(at, at + lengthAt(bytes, at));
      seal(row, commitNumberAt(row, 0));
      at += row.length;
    }
    const descriptor = openPrivateFile(this.store.logPath);
    try {
      for (let done = 0; done < bytes.length; ) {
        done += fs.writeSync(descriptor, bytes, done, bytes.length - done, this.logBytes + done);
      }
      if (isLast) fs.fdatasyncSync(descriptor);
    } finally {
      fs.closeSync(descriptor);
    }
    this.logBytes += bytes.length;
    this.waiting = [];
    this.waitingBytes = 0;
  }
}
