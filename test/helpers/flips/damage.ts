/**
 * Corrupts the files of a closed store by flipping a byte or bit, truncating a file, or deleting
 * files.
 */
import fs from 'node:fs';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-file.ts';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';

/** The files of one store. */
export interface StoreFiles {
  readonly database: string;
  /** SQLite's write-ahead log and the store's own WAL files. */
  readonly logs: readonly string[];
  readonly mark: string;
}

/**
 * Returns the paths of a store's files.
 * @param mark The path of the store's high-water mark.
 */
export function filesOf(store: string, mark = `${store}.mark`): StoreFiles {
  const logs = ['-wal', ...logSuffixes].map((end) => store + end);
  return { database: store, logs, mark };
}

/**
 * A kind of corruption: `flip` changes one byte, `cut` truncates a file, and `remove` deletes
 * files.
 */
export type DamageKind = 'flip' | 'cut' | 'remove';

const DRAW_ATTEMPT_COUNT = 4;

/** A description of a corruption, with enough detail to reproduce it. */
interface Damage {
  readonly kind: DamageKind;
  readonly text: string;
}

/** Applies one random corruption of the given kind. */
export function damage(files: StoreFiles, kind: DamageKind, random: Prng): Damage {
  switch (kind) {
    case 'flip':
      return { kind, text: flip(files, random) };
    case 'cut':
      return { kind, text: cut(files, random) };
    case 'remove':
      return { kind, text: remove(files, random) };
  }
}

/**
 * Changes one bit or one byte of a random file. Files are not weighted by size, so small files are
 * hit too.
 */
function flip(files: StoreFiles, random: Prng): string {
  const { database, logs, mark } = files;
  const others = logs.filter(isThere);
  const file = random.pick([database, database, database, ...others, mark]);
  const bytes = fs.readFileSync(file);
  const offset = drawOffset(bytes, random);
  const change = random.chance(0.5) ? 1 << random.int(8) : 1 + random.int(255);
  bytes[offset] = bytes[offset]! ^ change;
  fs.writeFileSync(file, bytes);
  return `byte ${offset} of ${file} xor ${change}`;
}

/**
 * Picks a random offset. Half of the offsets are near the start of a page, where SQLite keeps the
 * page header. Zero bytes are mostly avoided, because they are usually unused space.
 */
function drawOffset(bytes: Uint8Array, random: Prng): number {
  let offset = 0;
  for (let attempt = 0; attempt < DRAW_ATTEMPT_COUNT; attempt++) {
    const page = random.int(Math.ceil(bytes.length / PAGE_SIZE)) * PAGE_SIZE;
    const isNearBeginning = random.chance(0.5);
    offset = isNearBeginning
      ? Math.min(bytes.length - 1, page + random.int(128))
      : random.int(bytes.length);
    if (bytes[offset] !== 0) break;
  }
  return offset;
}

function cut({ database, logs }: StoreFiles, random: Prng): string {
  const there = logs.filter(isThere);
  const file = there.length > 0 && random.chance(0.8) ? random.pick(there) : database;
  // The file is truncated before its trailing zeros, because losing only a log's padding has no
  // effect.
  const size = random.int(fs.readFileSync(file).findLastIndex((byte) => byte !== 0) + 1);
  fs.truncateSync(file, size);
  return `${file} truncated to ${size} bytes`;
}

function remove({ database, logs, mark }: StoreFiles, random: Prng): string {
  const all = [database, ...logs, mark];
  const removed = random.pick([
    [random.pick(logs)],
    logs,
    [mark],
    [database],
    [database, ...logs],
    all,
  ]);
  for (const file of removed) fs.rmSync(file, { force: true });
  return `${removed.join(', ')} removed`;
}

/** Returns true if the file exists and is not empty. */
function isThere(file: string): boolean {
  return (fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0) > 0;
}
