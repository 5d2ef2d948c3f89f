/**
 * Says where the blocks of a run are in the file of blocks. It is stored as numbers of 32 bits:
 *
 * | numbers | field                                                            |
 * | ------- | ---------------------------------------------------------------- |
 * | 1       | checksum of the rest, and of the number of the run               |
 * | 1       | the salt                                                         |
 * | 1       | the block that was written last                                  |
 * | 1       | the number of blocks                                             |
 * | ...     | for each block, how many pages it and all blocks before it have  |
 * | ...     | these pages                                                      |
 */
import { crc32 } from 'node:zlib';
import { firstIndexWhere } from '../../lib/core/base/search.ts';
import { CorruptBlockError } from './store-errors.ts';

const NUMBER_BYTES = 4;

/** Numbers between the checksum and the ends. */
const HEAD_COUNT = 3;

export class BlockList {
  /** A random number in the checksums of the blocks. It distinguishes them from all that their pages had before. */
  readonly salt: number;
  /** The block that was written last. A file that is older than this list lacks it. */
  readonly newestBlock: number;
  /** The pages of all blocks, in their order. */
  readonly pages: Uint32Array;
  /** The greatest of them. */
  readonly lastPage: number;
  private readonly ends: Uint32Array;

  /** @param ends For each block, where its pages end in `pages`. */
  constructor(salt: number, ends: Uint32Array, pages: Uint32Array, newestBlock = ends.length - 1) {
    this.salt = salt;
    this.ends = ends;
    this.pages = pages;
    this.lastPage = pages.reduce((max, page) => Math.max(max, page), 0);
    this.newestBlock = newestBlock;
  }

  /** Reads what {@link seal} made. @throws {CorruptBlockError} if it is missing or damaged */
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

  /** The only page of a block; `null` if it has several. */
  pageOf(block: number): number | null {
    const start = block === 0 ? 0 : this.ends[block - 1]!;
    return this.ends[block] === start + 1 ? this.pages[start]! : null;
  }

  /** The list after the pages at these indexes of {@link pages} were copied to others. */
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
