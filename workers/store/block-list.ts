/**
 * The block list of a sorted run, which maps each block to its pages in the block file. It is
 * stored as 32-bit numbers:
 *
 * | numbers | field                                                            |
 * | ------- | ---------------------------------------------------------------- |
 * | 1       | checksum of the rest, seeded with the run's number               |
 * | 1       | salt                                                             |
 * | 1       | index of the block that was written last                         |
 * | 1       | number of blocks                                                 |
 * | ...     | for each block, the page count of it and all earlier blocks      |
 * | ...     | the page numbers of all blocks                                   |
 */
import { crc32 } from 'node:zlib';
import { firstIndexWhere } from '../../lib/core/base/search.ts';
import { CorruptBlockError } from './store-errors.ts';

const NUMBER_BYTES = 4;

/** The number of header fields after the checksum: salt, newest block and block count. */
const HEAD_COUNT = 3;

export class BlockList {
  /**
   * A random number that seeds the blocks' checksums, so that earlier contents of the same pages
   * fail the check.
   */
  readonly salt: number;
  /**
   * The index of the block that was written last. A block file that is older than this list lacks
   * that block.
   */
  readonly newestBlock: number;
  /** The page numbers of all blocks, in block order. */
  readonly pages: Uint32Array;
  /** The highest page number that the run uses. */
  readonly lastPage: number;
  private readonly ends: Uint32Array;

  /** @param ends For each block, the index in `pages` after its last page. */
  constructor(salt: number, ends: Uint32Array, pages: Uint32Array, newestBlock = ends.length - 1) {
    this.salt = salt;
    this.ends = ends;
    this.pages = pages;
    this.lastPage = pages.reduce((max, page) => Math.max(max, page), 0);
    this.newestBlock = newestBlock;
  }

  /**
   * Decodes a stored block list, as encoded by {@link seal}.
   *
   * @throws {CorruptBlockError} if the list is missing or corrupt
   */
  static read(bytes: unknown, runNumber: number): BlockList {
    const isIntact =
      Buffer.isBuffer(bytes) &&
      bytes.length > HEAD_COUNT * NUMBER_BYTES &&
      bytes.readUInt32LE() === checksumOf(bytes, runNumber);
    if (!isIntact) throw new CorruptBlockError('has a corrupt block list');
    const numbers = new Uint32Array(bytes.length / NUMBER_BYTES - 1).map((_, index) =>
      bytes.readUInt32LE((index + 1) * NUMBER_BYTES),
    );
    const [salt, newestBlock, blockCount] = numbers;
    const end = HEAD_COUNT + blockCount!;
    return new BlockList(salt!, numbers.slice(HEAD_COUNT, end), numbers.slice(end), newestBlock);
  }

  seal(runNumber: number): Buffer {
    const { salt, newestBlock, ends, pages } = this;
    const bytes = Buffer.alloc((1 + HEAD_COUNT + ends.length + pages.length) * NUMBER_BYTES);
    let at = NUMBER_BYTES;
    for (const numbers of [[salt, newestBlock, ends.length], ends, pages]) {
      for (const number of numbers) at = bytes.writeUInt32LE(number, at);
    }
    bytes.writeUInt32LE(checksumOf(bytes, runNumber));
    return bytes;
  }

  pagesOf(block: number): Uint32Array {
    return this.pages.subarray(this.ends[block - 1] ?? 0, this.ends[block]);
  }

  /** Returns the only page of a block, or `null` if the block spans several pages. */
  pageOf(block: number): number | null {
    const start = block === 0 ? 0 : this.ends[block - 1]!;
    return this.ends[block] === start + 1 ? this.pages[start]! : null;
  }

  /**
   * Returns a new list in which the pages at these indexes of {@link pages} are replaced by
   * `targets`.
   */
  moved(indexes: readonly number[], targets: readonly number[]): BlockList {
    const { salt, ends } = this;
    const pages = this.pages.slice();
    for (const [at, index] of indexes.entries()) pages[index] = targets[at]!;
    const newestBlock = firstIndexWhere(ends.length, (block) => ends[block]! > indexes.at(-1)!);
    return new BlockList(salt, ends, pages, newestBlock);
  }
}

function checksumOf(bytes: Buffer, runNumber: number): number {
  return crc32(bytes.subarray(NUMBER_BYTES), runNumber >>> 0);
}
