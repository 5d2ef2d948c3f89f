/**
 * Copies the files of a store, whether or not it is in use. This serves offline inspection, readers
 * in other processes, and the backup of a stopped node.
 *
 * Invariants:
 * 1. The source's files are not modified, and the process that has them open never waits.
 * 2. A copy that {@link copyStore} reports as consistent is a state that the store really had, even
 *    if a process was writing to it.
 */
import fs from 'node:fs';
import path from 'node:path';
import { codeOf } from '../../../lib/core/errors.ts';
import type { HighWaterMark } from '../../../lib/core/store/opening.ts';
import { copyChangingFile } from '../../system/copy-file.ts';
import { blocksSuffix, contentSuffixes, logSuffixes, pinnedWalSuffix } from '../wal/file-names.ts';
import { ROW_HEAD_BYTES } from '../wal/log-file.ts';
import { holdStoreFiles } from '../wal/replication-slots.ts';
import { HighWaterMarkFile } from './high-water-mark.ts';
import { needsPinnedWal } from './pinned-wal.ts';
import { readPart, type WalCheckpoint } from './sqlite-wal.ts';
import type { StoreFiles } from './store-files.ts';

/** The maximum number of attempts to copy a store that keeps changing. */
const COPY_ATTEMPTS = 5;

/**
 * The size of the header of each file that can be overwritten in place. Each header has a random
 * number that changes before any overwrite, so comparing headers reveals changes during a copy.
 */
const headerSizes: readonly (readonly [suffix: string, size: number])[] = [
  ['-wal', 32],
  // A process of an earlier release may have the store open.
  [blocksSuffix, 4],
  ...logSuffixes.map((suffix) => [suffix, ROW_HEAD_BYTES] as const),
];

type FileCopier = typeof copyChangingFile;

export interface StoreCopy {
  readonly mark: HighWaterMark | null;
  /** Returns the high-water mark that applies to a store file with this incarnation. */
  readonly markOf: (incarnation: number) => HighWaterMark | null;
  /** The last checkpoint of SQLite's WAL, as recorded in the high-water mark file. */
  readonly walCheckpoint: WalCheckpoint | null;
  /**
   * The combined size of the SQLite file and any block file, or `null` if the SQLite file is
   * missing. `logBytes` is the same for all WAL files.
   */
  readonly fileBytes: number | null;
  readonly logBytes: number | null;
  /**
   * False if the store changed during every attempt, so the copied files may not match each other.
   */
  readonly isConsistent: boolean;
}

/**
 * Copies a store and its high-water mark, replacing any files at the target.
 *
 * The mark is copied first, because it must not be ahead of the store. The WAL files are copied
 * last, so they still have any records that were flushed during the copy. Records can be missing
 * only if a WAL file was reused, which changes its header and causes a retry. For the same reason,
 * the block file of format 5 is copied after the files that refer to it.
 *
 * A busy store checkpoints more often than a large file can be copied. If the first attempt fails, a
 * replication slot therefore asks the store to postpone its checkpoints.
 *
 * @param signal Aborts the copy between two attempts.
 * @param suffixes The files to copy. Defaults to all files that hold data.
 * @param copier Copies one file.
 */
export async function copyStore(
  source: StoreFiles,
  target: StoreFiles,
  signal?: AbortSignal,
  suffixes: readonly string[] = contentSuffixes,
  copier: FileCopier = copyChangingFile,
): Promise<StoreCopy> {
  let release: (() => void) | undefined;
  try {
    for (let attempt = 1; ; attempt++) {
      signal?.throwIfAborted();
      const copy = await copyOnce(source, target, suffixes, copier);
      if (copy.isConsistent || attempt === COPY_ATTEMPTS) return copy;
      release ??= holdStoreFiles(source.markPath, path.basename(source.storePath, '.db'));
    }
  } finally {
    release?.();
  }
}

async function copyOnce(
  source: StoreFiles,
  target: StoreFiles,
  suffixes: readonly string[],
  copier: FileCopier,
): Promise<StoreCopy> {
  const state = stateOf(source.storePath);
  const hasMark = (await copyFile(source.markPath, target.markPath, copier)) !== null;
  const sizes = new Map<string, number>();
  for (const suffix of suffixes) {
    const from = suffix === '-wal' && needsPinnedWal(source.storePath) ? pinnedWalSuffix : suffix;
    const size = await copyFile(source.storePath + from, target.storePath + suffix, copier);
    if (size !== null) sizes.set(suffix, size);
  }
  const isConsistent = stateOf(source.storePath) === state;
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

/**
 * Returns a fingerprint of a store's files, to compare before and after copying them. If it has
 * changed, the copied SQLite file may not match the other copied files.
 */
function stateOf(file: string): string {
  const status = fs.statSync(file, { bigint: true, throwIfNoEntry: false });
  if (status === undefined) return 'missing';
  const [header, ...others] = headerSizes.map(([suffix, size]) => readStart(file + suffix, size));
  // If SQLite has no WAL, its file changes only when a process opens or closes the store.
  return header === ''
    ? `${status.ino} ${status.size} ${status.mtimeNs}`
    : `${status.ino} ${header} ${others.join(' ')}`;
}

/**
 * Returns the first bytes of a file in hexadecimal, or an empty string if the file is missing or
 * too short.
 */
function readStart(file: string, size: number): string {
  return readPart(file, 0, size)?.toString('hex') ?? '';
}

/** Copies one file and returns its size, or `null` if the source does not exist. */
async function copyFile(
  source: string,
  target: string,
  copier: FileCopier,
): Promise<number | null> {
  fs.rmSync(target, { force: true });
  try {
    await copier(source, target);
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return null;
    throw error;
  }
  // A copy may inherit the permissions of its source, and SQLite must be able to write to it.
  fs.chmodSync(target, 0o600);
  return fs.statSync(target).size;
}
