/**
 * Reads the sorted runs of formats 4 and 5. A run is a sequence of blocks with this layout:
 *
 * | bytes | field                                                                |
 * | ----- | -------------------------------------------------------------------- |
 * | 4     | checksum of the row count and the end offsets                        |
 * | 4     | row count                                                            |
 * | ...   | each row: keyspace ID (3 bytes), key length (3), key, sealed record  |
 * | ...   | free space                                                           |
 * | 4     | for each row, its end offset, in reverse order                       |
 *
 * Invariant: every row is returned under its true key, or the read throws.
 */
import { crc32 } from 'node:zlib';
import type Database from 'better-sqlite3';
import { CORRUPT } from '../../../../lib/core/store/partition-store.ts';
import { CorruptBlockError } from '../store-errors.ts';
import { checkTablePages, hasColumn } from './legacy-schema.ts';
import { correctByte, type LegacyRow, unseal } from './sealed-record.ts';

/** The page size of the block file. A block is one page, unless a single row needs more. */
export const BLOCK_PAGE_BYTES = 8192;

const BLOCK_HEAD_BYTES = 8;
const ROW_HEAD_BYTES = 6;
const WORD_BYTES = 4;
const PROBE_COUNT = 7;

/** A row of the table `run`. */
interface RunRow {
  readonly number: number;
  /** The ID of the run's first row in the table `block`, or 0 if it is in the block file. */
  readonly first_block: number;
  /** A block that has one row for each block of the run. */
  readonly starts: Buffer;
  /** A checksum, followed by a Bloom filter of the run's keys. */
  readonly filter: Buffer;
}

/** The location of a run in the block file. */
interface BlockList {
  /** Seeds the checksums of the blocks, so that earlier contents of their pages are rejected. */
  readonly salt: number;
  /** For each block, the index in `pages` after its last page. */
  readonly ends: Uint32Array;
  readonly pages: Uint32Array;
}

export interface SortedRun extends RunRow {
  readonly list: BlockList | null;
}

/** Provides the bytes of blocks, from the block file and from the table `block`. */
export interface BlockSource {
  readPages(pages: Uint32Array): Buffer;
  readBlockRow(id: number): unknown;
}

/** Returns the runs of a store, newest first. */
export function listRuns(database: Database.Database): SortedRun[] {
  if (!hasColumn(database, 'run', 'first_block')) return [];
  checkTablePages(database, 'run');
  const runs = database.prepare<[], RunRow>('SELECT * FROM run ORDER BY number DESC').all();
  const lists = new Map(
    hasColumn(database, 'block_list', 'list')
      ? database.prepare<[], [number, unknown]>('SELECT number, list FROM block_list').raw().all()
      : [],
  );
  if (lists.size !== runs.filter((run) => run.first_block === 0).length) {
    throw new CorruptBlockError('has block lists that do not match the sorted runs in the store');
  }
  return runs.map((run) => ({
    ...run,
    list: run.first_block === 0 ? decodeList(lists.get(run.number), run.number) : null,
  }));
}

/**
 * Decodes a block list. Its 32-bit words are a checksum, the salt, the index of the newest block,
 * the number of blocks, `ends` and `pages`.
 */
function decodeList(bytes: unknown, runNumber: number): BlockList {
  const isIntact =
    Buffer.isBuffer(bytes) &&
    bytes.length >= 4 * WORD_BYTES &&
    bytes.readUInt32LE() === crc32(bytes.subarray(WORD_BYTES), runNumber >>> 0);
  if (!isIntact) throw new CorruptBlockError('has a corrupt block list');
  const words = new Uint32Array(bytes.length / WORD_BYTES).map((_, index) =>
    bytes.readUInt32LE(index * WORD_BYTES),
  );
  const end = 4 + words[3]!;
  return { salt: words[1]!, ends: words.subarray(4, end), pages: words.subarray(end) };
}

/** Yields the rows of a run in their stored order. */
export function* readRun(run: SortedRun, source: BlockSource): Generator<LegacyRow, void> {
  const { list, number } = run;
  const blockCount = list?.ends.length ?? splitBlock(run.starts, number, -1).length;
  for (let index = 0; index < blockCount; index++) {
    const block =
      list === null
        ? source.readBlockRow(run.first_block + index)
        : source.readPages(list.pages.subarray(list.ends[index - 1] ?? 0, list.ends[index]));
    for (const bytes of splitBlock(block, list?.salt ?? number, index)) {
      const row = decodeRow(bytes);
      yield row.content === CORRUPT ? recoverKey(bytes, run.filter) : row;
    }
  }
}

/** Verifies the structure of a run's block, and returns the bytes of each row. */
function splitBlock(block: unknown, salt: number, index: number): Buffer[] {
  if (Buffer.isBuffer(block) && block.length >= BLOCK_HEAD_BYTES) {
    const count = block.readUInt32LE(WORD_BYTES);
    const seed = (Math.imul(salt, 0x9e3779b1) + index) >>> 0;
    const ends = block.subarray(block.length - WORD_BYTES * count);
    const checksum = crc32(ends, crc32(block.subarray(WORD_BYTES, BLOCK_HEAD_BYTES), seed));
    const startOf = (row: number) =>
      row === 0 ? BLOCK_HEAD_BYTES : block.readUInt32LE(block.length - WORD_BYTES * row);
    if (block.readUInt32LE() === checksum) {
      return Array.from({ length: count }, (_, row) =>
        block.subarray(startOf(row), startOf(row + 1)),
      );
    }
  }
  throw new CorruptBlockError('is corrupt, or is older or newer than the store file');
}

function keyEndOf(bytes: Buffer): number {
  return ROW_HEAD_BYTES + bytes.readUIntLE(3, 3);
}

function decodeRow(bytes: Buffer): LegacyRow {
  const keyEnd = keyEndOf(bytes);
  return unseal(
    bytes.readUIntLE(0, 3),
    bytes.subarray(ROW_HEAD_BYTES, keyEnd),
    bytes.subarray(keyEnd),
  );
}

/**
 * Establishes the key of a row that fails its checksum. One corrupt byte in the key is corrected.
 * Otherwise the key is trusted only if the run's Bloom filter has it.
 */
function recoverKey(bytes: Buffer, filter: Buffer): LegacyRow {
  correctByte(bytes.subarray(0, keyEndOf(bytes)), () => decodeRow(bytes));
  const row = decodeRow(bytes);
  if (!isInFilter(row, filter)) throw new CorruptBlockError('has a row with a corrupt key');
  return row;
}

function isInFilter({ keyspaceId, key }: LegacyRow, filter: Buffer): boolean {
  const bits = filter.subarray(WORD_BYTES);
  let hash = keyspaceId ^ 0x811c9dc5;
  for (const byte of Buffer.from(key, 'latin1')) hash = Math.imul(hash ^ byte, 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
  hash ^= hash >>> 13;
  const mixed = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  const step = (mixed ^ (mixed >>> 13)) | 1;
  for (let probe = 0; probe < PROBE_COUNT; probe++) {
    const bit = ((hash + probe * step) >>> 0) % (8 * bits.length);
    if ((bits[bit >>> 3]! & (1 << (bit & 7))) === 0) return false;
  }
  return true;
}
