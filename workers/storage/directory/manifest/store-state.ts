/** Identifies the state of a copied store from its files, without opening or changing them. */
import fs from 'node:fs';
import { crc32 } from 'node:zlib';
import type { HighWaterMark } from '../../../../lib/core/store/opening.ts';
import { HighWaterMarkFile } from '../../store/high-water-mark.ts';
import { StorePages } from '../../store/pages/store-pages.ts';
import { NO_BOOT } from '../../store/store-backup.ts';
import type { StoreMeta } from '../../store/store-meta.ts';
import { runBlocking } from '../../wal/disk-steps.ts';
import { contentSuffixes, logSuffixes } from '../../wal/file-names.ts';
import { commitNumberAt, lengthAt, ROW_HEAD_BYTES } from '../../wal/log-file.ts';
import { storeFilesIn } from '../directory-names.ts';

const SLICE_BYTES = 1024 * 1024;

export interface StoreState {
  readonly id: string;
  readonly storePath: string;
  /** The size of each file that is not empty, by its suffix. */
  readonly sizes: Readonly<Record<string, number>>;
  readonly mark: HighWaterMark | null;
  /** The metadata row, or `null` if it is missing or corrupt. */
  readonly meta: StoreMeta | null;
}

export function readStoreState(directory: string, id: string): StoreState {
  const { storePath, markPath } = storeFilesIn(directory, id);
  const sizes: Record<string, number> = {};
  for (const suffix of contentSuffixes) {
    const size = fs.statSync(storePath + suffix, { throwIfNoEntry: false })?.size ?? 0;
    if (size > 0) sizes[suffix] = size;
  }
  // A missing permission must not be reported as a missing file.
  if (fs.existsSync(markPath)) fs.accessSync(markPath, fs.constants.R_OK);
  const meta = '' in sizes ? peekMeta(storePath) : null;
  return { id, storePath, sizes, meta, mark: HighWaterMarkFile.peek(markPath) };
}

function peekMeta(storePath: string): StoreMeta | null {
  try {
    return runBlocking(StorePages.peek(storePath, (pages) => pages.metaOfAnyFormat()));
  } catch {
    // The error is reported when the store is opened or verified.
    return null;
  }
}

/** True if a backup has written the store, and no node has opened it since. */
export function isSealed({ meta }: StoreState): boolean {
  return meta?.bootId === NO_BOOT;
}

/**
 * Returns the last commit of a store that has no log, or one log of consecutive rows as a continuous
 * backup writes it. Returns `null` for any other store.
 */
export function lastCommitOf({ storePath, sizes, meta }: StoreState): number | null {
  if (meta === null || logSuffixes[1] in sizes) return null;
  const size = sizes[logSuffixes[0]];
  if (size === undefined) return meta.writtenNumber;
  const descriptor = fs.openSync(storePath + logSuffixes[0], 'r');
  try {
    const head = Buffer.alloc(ROW_HEAD_BYTES);
    let next = meta.writtenNumber;
    let at = 0;
    while (fs.readSync(descriptor, head, 0, head.length, at) === head.length) {
      if (commitNumberAt(head, 0) !== next++) return null;
      at += lengthAt(head, 0);
    }
    return at === size ? next - 1 : null;
  } finally {
    fs.closeSync(descriptor);
  }
}

/** Computes the CRC-32 of a file. It yields the checksum so far after each slice. */
export function* checksumSteps(file: string): Generator<number, void> {
  const descriptor = fs.openSync(file, 'r');
  try {
    const slice = Buffer.allocUnsafe(SLICE_BYTES);
    for (let checksum = 0; ; ) {
      const size = fs.readSync(descriptor, slice);
      if (size === 0) return;
      checksum = crc32(slice.subarray(0, size), checksum);
      yield checksum;
    }
  } finally {
    fs.closeSync(descriptor);
  }
}
