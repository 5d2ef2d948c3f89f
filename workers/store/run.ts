/**
 * A run: the records of a full buffer, in order and packed into blocks. It never changes. Its rows
 * are sealed, and include removals.
 *
 * Invariants:
 * 1. `starts` has the place and key of the first row of each block.
 * 2. A block that is damaged, missing or of another run is not read: {@link CorruptBlockError}.
 */
import type { KeyOrder, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import {
  type KeyspaceId,
  keyspaceIdOf,
  PARTITION_COUNT_MAX,
  partitionOfKeyspace,
  type SpaceName,
} from '../../lib/core/store/keyspace-id.ts';
import type { Layer } from '../../lib/core/store/layers.ts';
import { CORRUPT, type StoreEntry } from '../../lib/core/store/partition-store.ts';
import { hashOf } from '../wal/write-buffer.ts';
import { BLOCK_BYTES, type BlockFile } from './block-file.ts';
import type { BlockList } from './block-list.ts';
import { BloomFilter } from './bloom-filter.ts';
import type { LegacyBlocks } from './legacy-blocks.ts';
import { PackedRows, type SealedRow } from './packed-rows.ts';
import { isRemovalSealed, SEAL_BYTES } from './sealed-record.ts';
import { CorruptBlockError, RowOrderError } from './store-errors.ts';

/** A row of the table `run`. */
export type RunRow = [
  number: number,
  /** 0 unless the run was written in format 4. */
  firstBlock: number,
  count: number,
  starts: unknown,
  filter: unknown,
];

/** Blocks that {@link Run.estimateObsolete} reads. */
const SAMPLE_COUNT = 8;

const NO_KEY = Buffer.alloc(0);

/** The page that a search has read last, in any store of the thread. */
const searchedPage = Buffer.alloc(BLOCK_BYTES);

/** Where blocks are read from. */
interface BlockSources {
  readonly blocks: BlockFile;
  readonly legacyBlocks: LegacyBlocks | null;
}

/** Distinguishes a block from others that were in its place before. @param salt In format 4 the number of the run. */
export function seedOfBlock(salt: number, index: number): number {
  return (Math.imul(salt, 0x9e3779b1) + index) >>> 0;
}

/** The seed of `starts`. */
export function seedOfStarts(runNumber: number): number {
  return seedOfBlock(runNumber, -1);
}

/** How many rows a merge with these runs would probably save for a row: an older one, and itself if it is a removal. */
export function countObsolete(
  { keyspaceId, key }: Pick<SealedRow, 'keyspaceId' | 'key'>,
  sealed: Uint8Array,
  hash: number,
  older: readonly Run[],
): number {
  const isRemoval =
    sealed.length === SEAL_BYTES && isRemovalSealed(keyspaceId, Buffer.from(key, 'latin1'), sealed);
  return Number(isRemoval) + Number(older.some((run) => run.mayHave(hash)));
}

export class Run implements Layer {
  readonly number: number;
  readonly firstBlock: number;
  /** Rows. */
  readonly count: number;
  /**
   * Rows that a merge with the older runs would save: removals, and older rows of its keys. `null` if that is
   * not known: the file does not tell.
   */
  obsoleteCount: number | null = null;
  /** Where its blocks are; `null` if it was written in format 4. */
  list: BlockList | null;
  private readonly starts: PackedRows;
  /** `null` if it is damaged. */
  private readonly filter: BloomFilter | null;
  private readonly sources: BlockSources;
  /** The block that was read last: a listing reads it again for each of its pages. */
  private last: { readonly index: number; readonly rows: PackedRows } | null = null;

  /** @throws {RowOrderError} if `starts` is damaged */
  constructor(
    [number, firstBlock, count, starts, filter]: RunRow,
    list: BlockList | null,
    sources: BlockSources,
  ) {
    const rows = PackedRows.read(starts, seedOfStarts(number));
    if (rows === null) throw new RowOrderError();
    this.number = number;
    this.firstBlock = firstBlock;
    this.count = count;
    this.starts = rows;
    this.filter = BloomFilter.read(filter);
    this.list = list;
    this.sources = sources;
  }

  get blockCount(): number {
    return this.starts.count;
  }

  /** The block that has a position, or ends before it. */
  blockOf(keyspaceId: KeyspaceId, key: Uint8Array): number {
    const next = this.starts.find(keyspaceId, key);
    const isStart = next < this.blockCount && this.starts.compare(next, keyspaceId, key) === 0;
    return isStart ? next : Math.max(0, next - 1);
  }

  readBlock(index: number): PackedRows {
    if (this.last?.index === index) return this.last.rows;
    const { list, sources } = this;
    const bytes =
      list === null
        ? sources.legacyBlocks!.read(this.firstBlock + index)
        : sources.blocks.readAll(list.pagesOf(index));
    const rows = this.rowsIn(bytes, index);
    this.last = { index, rows };
    return rows;
  }

  /** As {@link readBlock}, but the rows are valid until the next call for any run. */
  private peekBlock(index: number): PackedRows {
    const page = this.list?.pageOf(index) ?? null;
    if (page === null) return this.readBlock(index);
    this.sources.blocks.read(page, searchedPage);
    return this.rowsIn(searchedPage, index);
  }

  private rowsIn(bytes: unknown, index: number): PackedRows {
    const rows = PackedRows.read(bytes, seedOfBlock(this.list?.salt ?? this.number, index));
    if (rows === null)
      throw new CorruptBlockError('is corrupt, or is older or newer than the store file');
    return rows;
  }

  /**
   * Estimates {@link obsoleteCount} by some of the blocks.
   *
   * @param older The runs below it.
   */
  estimateObsolete(older: readonly Run[]): number {
    let [seenCount, obsoleteCount] = [0, 0];
    for (let sample = 0; sample < SAMPLE_COUNT; sample++) {
      const rows = this.readBlock(Math.floor(((sample + 0.5) * this.blockCount) / SAMPLE_COUNT));
      for (let index = 0; index < rows.count; index++) {
        const row = { keyspaceId: rows.keyspaceIdAt(index), key: rows.keyAt(index) };
        obsoleteCount += countObsolete(
          row,
          rows.sealedAt(index),
          hashOf(row.keyspaceId, row.key),
          older,
        );
      }
      seenCount += rows.count;
    }
    return Math.round((obsoleteCount / seenCount) * this.count);
  }

  /**
   * The sealed record of a key; `null` if there is none.
   *
   * @param hash That of place and key.
   */
  get(keyspaceId: KeyspaceId, key: Uint8Array, hash: number): Uint8Array | typeof CORRUPT | null {
    return this.mayHave(hash) ? this.search(keyspaceId, key) : null;
  }

  /** False if no key with this hash has a row. */
  mayHave(hash: number): boolean {
    return this.filter?.mayHave(hash) !== false;
  }

  /** As {@link get}, but finds a row by its damaged key too, which the filter does not know. */
  search(keyspaceId: KeyspaceId, key: Uint8Array): Uint8Array | typeof CORRUPT | null {
    const rows = this.peekBlock(this.blockOf(keyspaceId, key));
    const index = rows.find(keyspaceId, key);
    if (index < rows.count && rows.compare(index, keyspaceId, key) === 0) {
      return Buffer.from(rows.sealedAt(index));
    }
    return rows.hasMisled(keyspaceId, key) ? CORRUPT : null;
  }

  entries(
    keyspaceId: KeyspaceId,
    after: RecordKey | null,
    countMax: number,
    order: KeyOrder = 'ascending',
  ): StoreEntry[] {
    const isAscending = order === 'ascending';
    const key = after === null ? NO_KEY : Buffer.from(after, 'latin1');
    const isFromEnd = !isAscending && after === null;
    const cursor = new RunCursor(
      this,
      isFromEnd ? ((keyspaceId + 1) as KeyspaceId) : keyspaceId,
      key,
    );
    if (!isAscending) cursor.back();
    else if (after !== null && cursor.row?.keyspaceId === keyspaceId && cursor.row.key === after) {
      cursor.next();
    }
    const found: StoreEntry[] = [];
    let last = after;
    for (; found.length < countMax; isAscending ? cursor.next() : cursor.back()) {
      const { row } = cursor;
      if (row === null || row.keyspaceId !== keyspaceId) break;
      if (last !== null && (isAscending ? row.key <= last : row.key >= last)) {
        throw new RowOrderError();
      }
      last = row.key;
      found.push({ key: row.key, record: row.sealed });
    }
    return found;
  }

  nextPartition(space: SpaceName, after: PartitionId | null): PartitionId | null {
    const first =
      after === null ? keyspaceIdOf(space, 0 as PartitionId) : keyspaceIdOf(space, after) + 1;
    const { row } = new RunCursor(this, first as KeyspaceId, NO_KEY);
    const end = keyspaceIdOf(space, 0 as PartitionId) + PARTITION_COUNT_MAX;
    return row === null || row.keyspaceId >= end ? null : partitionOfKeyspace(row.keyspaceId);
  }
}

/** A position among the rows of a run. */
export class RunCursor {
  /** The row there; `null` before the first and after the last one. */
  row: SealedRow | null = null;
  private readonly run: Run;
  private blockIndex: number;
  private rowIndex: number;
  private block: PackedRows;

  static atStart(run: Run): RunCursor {
    return new RunCursor(run, 0 as KeyspaceId, NO_KEY);
  }

  /** At the first row that does not come before this position. */
  constructor(run: Run, keyspaceId: KeyspaceId, key: Uint8Array) {
    this.run = run;
    this.blockIndex = run.blockOf(keyspaceId, key);
    this.block = run.readBlock(this.blockIndex);
    this.rowIndex = this.block.find(keyspaceId, key);
    if (this.rowIndex === this.block.count) this.enterBlock(1);
    this.read();
  }

  next(): void {
    if (++this.rowIndex >= this.block.count) this.enterBlock(1);
    this.read();
  }

  back(): void {
    if (--this.rowIndex < 0) this.enterBlock(-1);
    this.read();
  }

  private enterBlock(step: 1 | -1): void {
    const index = this.blockIndex + step;
    // Outside, the position stays beside the first or last row, so that the way back is open.
    if (index < 0 || index >= this.run.blockCount) return;
    this.blockIndex = index;
    this.block = this.run.readBlock(index);
    this.rowIndex = step === 1 ? 0 : this.block.count - 1;
  }

  private read(): void {
    const { block, rowIndex } = this;
    const isInside = rowIndex >= 0 && rowIndex < block.count;
    this.row = isInside
      ? {
          keyspaceId: block.keyspaceIdAt(rowIndex),
          key: block.keyAt(rowIndex),
          sealed: block.sealedAt(rowIndex),
        }
      : null;
  }
}
