/**
 * The writing side of a continuous backup's log shipping. It buffers the rows that were read from a
 * source store, and appends them to the write-ahead log (WAL) of its copy.
 */
import fs from 'node:fs';
import { openPrivateFile } from '../../../system/sync-files.ts';
import { commitNumberAt, lengthAt, ROW_HEAD_BYTES, sealRow } from '../../wal/log-file.ts';
import type { CopiedStore } from './copied-store.ts';
import type { CopiedNode } from './copy-manifest.ts';
import type { TailPosition } from './log-tail.ts';

/**
 * Rows are buffered in memory up to this size. A write after each read would make the reads too
 * slow to find a consistent cut.
 */
const WAITING_BYTES_MAX = 1024 * 1024;

/**
 * Appends rows to the WAL of a copied store. Each row gets that log's salt and a new checksum,
 * because the rows come from several source logs with different salts.
 */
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

  /**
   * Writes and fsyncs the remaining rows. The caller must fsync the directory if the log is new.
   *
   * @returns the node's updated manifest entry
   */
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
