/**
 * Copies the files of a store, while it is in use or not: for inspection, for another process that
 * reads, and for the backup of a node that does not run.
 *
 * Invariants:
 * 1. The source is not changed, and the process that has it open is not disturbed.
 * 2. A copy that {@link copyStore} calls whole is a state in which the store has been, even if a
 *    process was writing to it.
 */
import fs from 'node:fs';
import { codeOf } from '../../lib/core/errors.ts';
import type { HighWaterMark } from '../../lib/core/store/opening.ts';
import { copyChangingFile } from '../system/copy-file.ts';
import type { StoreFiles } from '../transport/thread-messages.ts';
import { blocksSuffix, contentSuffixes, logSuffixes } from '../wal/file-names.ts';
import { ROW_HEAD_BYTES } from '../wal/log-file.ts';
import { STAMP_BYTES } from './block-file.ts';
import { HighWaterMarkFile } from './high-water-mark.ts';
import { readPart, type WalCheckpoint } from './sqlite-wal.ts';

/** Attempts at copying a store that changes meanwhile. */
const COPY_ATTEMPTS = 5;

/** Random numbers at the beginning of these files change before anything in them is overwritten. */
const headerSizes: readonly (readonly [suffix: string, size: number])[] = [
  ['-wal', 32],
  [blocksSuffix, STAMP_BYTES],
  ...logSuffixes.map((suffix) => [suffix, ROW_HEAD_BYTES] as const),
];

export interface StoreCopy {
  readonly mark: HighWaterMark | null;
  /** The high-water mark that applies to a file of this incarnation. */
  readonly markOf: (incarnation: number) => HighWaterMark | null;
  /** The part of SQLite's write-ahead log that the file has already, by the mark. */
  readonly walCheckpoint: WalCheckpoint | null;
  /** The size of the store file with that of the blocks, and of all its logs together; `null` if there are none. */
  readonly fileBytes: number | null;
  readonly logBytes: number | null;
  /**
   * False if the store changed during every attempt. Then the file and the log may not fit
   * together.
   */
  readonly isConsistent: boolean;
}

/**
 * Copies a store and its high-water mark. What is at the target is replaced.
 *
 * The mark is copied first, because it must not be ahead of the store. The logs are copied last. If
 * records move from a log to the file meanwhile, the copy of the log still has them. Only if the
 * log was started anew are they missing, which shows in its header. In the same way the blocks are
 * copied after the files that name them.
 *
 * @param signal Ends it between two attempts. @default none
 * @param suffixes The files to copy. @default all that hold what is stored
 */
export async function copyStore(
  source: StoreFiles,
  target: StoreFiles,
  signal?: AbortSignal,
  suffixes: readonly string[] = contentSuffixes,
): Promise<StoreCopy> {
  for (let attempt = 1; ; attempt++) {
    signal?.throwIfAborted();
    const state = stateOf(source.storePath);
    const hasMark = (await copyFile(source.markPath, target.markPath)) !== null;
    const sizes = new Map<string, number>();
    for (const suffix of suffixes) {
      const size = await copyFile(source.storePath + suffix, target.storePath + suffix);
      if (size !== null) sizes.set(suffix, size);
    }
    const isConsistent = stateOf(source.storePath) === state;
    if (!isConsistent && attempt < COPY_ATTEMPTS) continue;
    const fileBytes = sizes.has('') ? sizes.get('')! + (sizes.get(blocksSuffix) ?? 0) : null;
    const logs = ['-wal', ...logSuffixes].flatMap((suffix) => sizes.get(suffix) ?? []);
    const mark = hasMark ? HighWaterMarkFile.read(target.markPath) : null;
    return {
      mark: mark?.stored ?? null,
      markOf: (incarnation) => mark?.markOf(incarnation) ?? null,
      walCheckpoint: mark?.walCheckpoint ?? null,
      fileBytes,
      logBytes: logs.length === 0 ? null : logs.reduce((sum, size) => sum + size, 0),
      isConsistent,
    };
  }
}

/**
 * A text that changes whenever a copy of the file and later copies of the logs could belong to
 * different states.
 */
function stateOf(file: string): string {
  const status = fs.statSync(file, { bigint: true, throwIfNoEntry: false });
  if (status === undefined) return 'missing';
  const [header, ...others] = headerSizes.map(([suffix, size]) => readStart(file + suffix, size));
  // Without a write-ahead log the file changes only when a process opens or closes the store.
  return header === ''
    ? `${status.ino} ${status.size} ${status.mtimeNs}`
    : `${status.ino} ${header} ${others.join(' ')}`;
}

/** The first bytes of a file in hexadecimal; empty if the file is shorter or missing. */
function readStart(file: string, size: number): string {
  return readPart(file, 0, size)?.toString('hex') ?? '';
}

/** @returns the size; `null` if there is no such file */
async function copyFile(source: string, target: string): Promise<number | null> {
  fs.rmSync(target, { force: true });
  try {
    await copyChangingFile(source, target);
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return null;
    throw error;
  }
  // A copy may inherit the permissions of its source, and SQLite must be able to write to it.
  fs.chmodSync(target, 0o600);
  return fs.statSync(target).size;
}
