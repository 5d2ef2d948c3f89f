/**
 * Finds the blocks of a closed store that the disk cannot read, and tells an outage from bad blocks.
 *
 * Invariants:
 * 1. A block counts as bad only if all retries fail while most of its file stays readable.
 * 2. A replaced file is kept as a hard link where possible, so that its bad blocks are not reused.
 */
import fs from 'node:fs';
import path from 'node:path';
import { ifExists } from '../../system/lost-files.ts';
import { readRetryDelaysMs } from '../../system/read-retries.ts';
import { renameFile } from '../../system/rename-file.ts';
import { openPrivateFile } from '../../system/sync-files.ts';
import { type DiskSteps, sleepSteps, syncDirectorySteps, syncSteps } from '../wal/disk-steps.ts';
import { blocksSuffix, logSuffixes, pinnedWalSuffix } from '../wal/file-names.ts';
import { FileSyncer } from '../wal/file-syncer.ts';
import type { NodeStoreOptions } from './node-store.ts';
import { isReadError } from './store-errors.ts';

const BLOCK_BYTES = 4096;

/** A file that begins with this many unreadable blocks is not read any further. */
const OUTAGE_BLOCK_COUNT = 256;

/**
 * - `readable`: No read has failed.
 * - `recovered`: Reads have failed, but all files are readable now.
 * - `unreadable`: A file that holds the flushed records has bad blocks.
 */
export type Readability = 'readable' | 'recovered' | 'unreadable';

/**
 * Reads all files of a store, which must be closed. A log or a high-water mark with bad blocks is
 * replaced by a copy that has zeros in their place, and its checksums then reveal what is missing.
 *
 * @throws the system's read error during an outage
 */
export function* examineBlocks(
  store: Pick<NodeStoreOptions, 'path' | 'markPath'>,
): DiskSteps<Readability> {
  const tables = [store.path, store.path + blocksSuffix];
  const logs = ['-wal', pinnedWalSuffix, ...logSuffixes].map((suffix) => store.path + suffix);
  const files = [...tables, ...logs, store.markPath ?? `${store.path}.mark`];
  const bad = yield* findUnreadable(files);
  if (bad.size === 0) return 'readable';
  for (const delayMs of readRetryDelaysMs) {
    yield* sleepSteps(delayMs);
    for (const [file, blocks] of bad) {
      if ((yield* readBlocks(file, blocks)).length < blocks.length) return 'recovered';
    }
  }
  // An outage may have begun near the end of the first pass, in which case this one throws.
  yield* findUnreadable(files);
  for (const [file, blocks] of bad) if (!tables.includes(file)) yield* replaceFile(file, blocks);
  return tables.some((file) => bad.has(file)) ? 'unreadable' : 'recovered';
}

/**
 * Copies a file with zeros in place of its bad blocks, and leaves the original unchanged.
 *
 * @throws the system's read error during an outage
 */
export function* copyReadableBlocks(file: string, target: string): DiskSteps {
  let bad = yield* readBlocks(file);
  for (const delayMs of readRetryDelaysMs) {
    if (bad.length === 0) break;
    yield* sleepSteps(delayMs);
    bad = yield* readBlocks(file, bad);
  }
  yield* copyAround(file, target, new Set(bad));
}

/** Returns the numbers of the unreadable blocks of each file that has any. */
function* findUnreadable(files: readonly string[]): DiskSteps<Map<string, number[]>> {
  const bad = new Map<string, number[]>();
  for (const file of files) {
    const blocks = yield* readBlocks(file);
    if (blocks.length > 0) bad.set(file, blocks);
  }
  return bad;
}

/** Reads the given blocks of a file, or all of them, and returns those that are unreadable. */
function* readBlocks(file: string, blocks?: readonly number[]): DiskSteps<number[]> {
  const descriptor = ifExists(() => fs.openSync(file, 'r'));
  if (descriptor === null) return [];
  try {
    const blockCount = Math.ceil(fs.fstatSync(descriptor).size / BLOCK_BYTES);
    const bytes = Buffer.allocUnsafe(BLOCK_BYTES);
    const bad: number[] = [];
    for (let index = 0; index < (blocks?.length ?? blockCount); index++) {
      const block = blocks?.[index] ?? index;
      try {
        fs.readSync(descriptor, bytes, 0, BLOCK_BYTES, block * BLOCK_BYTES);
      } catch (error) {
        bad.push(block);
        const isOutage =
          bad.length > Math.ceil(blockCount / 2) ||
          (bad.length === OUTAGE_BLOCK_COUNT && block < OUTAGE_BLOCK_COUNT);
        if (isOutage || !isReadError(error)) throw error;
      }
      yield;
    }
    return bad;
  } finally {
    fs.closeSync(descriptor);
  }
}

/** Atomically replaces a file by a copy in which the bad blocks are zeros. */
function* replaceFile(file: string, bad: readonly number[]): DiskSteps {
  const unfinished = `${file}.new`;
  fs.rmSync(unfinished, { force: true });
  try {
    yield* copyAround(file, unfinished, new Set(bad));
    keepUnreadable(file);
    renameFile(unfinished, file);
  } finally {
    fs.rmSync(unfinished, { force: true });
  }
  yield* syncDirectorySteps(path.dirname(file));
}

function* copyAround(file: string, target: string, bad: ReadonlySet<number>): DiskSteps {
  const from = fs.openSync(file, 'r');
  let to: number | undefined;
  let syncer: FileSyncer | undefined;
  try {
    to = openPrivateFile(target);
    syncer = new FileSyncer(to, target);
    const { size } = fs.fstatSync(from);
    for (let start = 0; start < size; start += BLOCK_BYTES) {
      const bytes = Buffer.alloc(Math.min(BLOCK_BYTES, size - start));
      if (!bad.has(start / BLOCK_BYTES)) fs.readSync(from, bytes, 0, bytes.length, start);
      fs.writeFileSync(to, bytes);
      yield;
    }
    yield* syncSteps(syncer);
  } finally {
    syncer?.close();
    fs.closeSync(from);
    if (to !== undefined) fs.closeSync(to);
  }
}

/** Gives a file that is about to be replaced the second name `<file>.unreadable-<n>`. */
function keepUnreadable(file: string): void {
  let number = 1;
  while (fs.existsSync(`${file}.unreadable-${number}`)) number++;
  try {
    fs.linkSync(file, `${file}.unreadable-${number}`);
  } catch {
    // Some file systems have no hard links. The copy has everything that can be read.
  }
}
