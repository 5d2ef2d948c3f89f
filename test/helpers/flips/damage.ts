/**
 * Damages the files of a closed store: changes single bytes or bits, cuts off ends, or removes
 * files.
 */
import fs from 'node:fs';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { PAGE_SIZE } from '../../../workers/store/store-file.ts';
import { blocksSuffix, logSuffixes } from '../../../workers/wal/file-names.ts';

/** The files of one store. */
export interface StoreFiles {
  readonly database: string;
  /** Only a store with runs has this file. */
  readonly blocks: string;
  /** SQLite's write-ahead log, and the log files. */
  readonly logs: readonly string[];
  readonly mark: string;
}

/** @param mark Where its high-water mark is. */
export function filesOf(store: string, mark = `${store}.mark`): StoreFiles {
  const logs = ['-wal', ...logSuffixes].map((end) => store + end);
  return { database: store, blocks: store + blocksSuffix, logs, mark };
}

/** How the files are damaged. `flip` changes one byte of one file. */
export type DamageKind = 'flip' | 'cut' | 'remove';

const DRAW_ATTEMPT_COUNT = 4;

/** A description of the damage, from which it can be reproduced. */
interface Damage {
  readonly kind: DamageKind;
  readonly text: string;
}

/** Damages the files once, at a random place. */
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

/** Changes one bit or a whole byte of a file, however small it is. */
function flip(files: StoreFiles, random: Prng): string {
  const { database, blocks, logs, mark } = files;
  const others = [blocks, blocks, ...logs].filter(isThere);
  const file = random.pick([database, database, database, ...others, mark]);
  const bytes = fs.readFileSync(file);
  const offset = drawOffset(bytes, random);
  const change = random.chance(0.5) ? 1 << random.int(8) : 1 + random.int(255);
  bytes[offset] = bytes[offset]! ^ change;
  fs.writeFileSync(file, bytes);
  return `byte ${offset} of ${file} xor ${change}`;
}

/**
 * Draws a random place. Half of the places are near the beginning of a page, where SQLite keeps the
 * page's structure. Zeros are mostly avoided, because unused space consists of them.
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

function cut({ database, blocks, logs }: StoreFiles, random: Prng): string {
  const there = [blocks, ...logs].filter(isThere);
  const file = there.length > 0 && random.chance(0.8) ? random.pick(there) : database;
  // A log file ends with zeros, which nobody misses.
  const size = random.int(fs.readFileSync(file).findLastIndex((byte) => byte !== 0) + 1);
  fs.truncateSync(file, size);
  return `${file} cut to ${size} bytes`;
}

function remove({ database, blocks, logs, mark }: StoreFiles, random: Prng): string {
  const all = [database, blocks, ...logs, mark];
  const removed = random.pick([
    [random.pick([...logs, ...[blocks].filter(isThere)])],
    logs,
    [mark],
    [database],
    [database, ...logs],
    all,
  ]);
  for (const file of removed) fs.rmSync(file, { force: true });
  return `${removed.join(', ')} removed`;
}

/** An empty log counts as missing. */
function isThere(file: string): boolean {
  return (fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0) > 0;
}
