/**
 * A sorted run (an SSTable), which is the immutable output of a flush or a compaction. Its rows are
 * sorted by key and packed into blocks. They have checksums and include removal markers. A sparse
 * block index and a Bloom filter stay in memory, so a lookup reads at most one block.
 *
 * Invariants:
 * 1. The block index `starts` has the keyspace ID and key of the first row of each block.
 * 2. Reading a block that is corrupt, missing or from another run throws {@link CorruptBlockError}.
 * 3. A cursor returns every row under its true key, or throws. Only a cursor can establish that a
 *    key is absent or that a range has ended.
 */
import {
  isBefore,
  type KeyOrder,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import {
  type KeyspaceId,
  keyspaceIdOf,
  PARTITION_COUNT_MAX,
  partitionOfKeyspace,
  type SpaceName,
} from '../../lib/core/store/keyspace-id.ts';
import type { Layer } from '../../lib/core/store/layers.ts';
import type { StoreEntry } from '../../lib/core/store/partition-store.ts';
import { hashOf } from '../wal/write-buffer.ts';
import { BLOCK_BYTES, type BlockFile } from './block-file.ts';
import type { BlockList } from './block-list.ts';
import { BloomFilter } from './bloom-filter.ts';
import type { LegacyBlocks } from './legacy-blocks.ts';
import { PackedRows, type SealedRow } from './packed-rows.ts';
import { isRemovalSealed, SEAL_BYTES } from './sealed-record.ts';
import { CorruptBlockError, RowOrderError } from './store-errors.ts';

/** A run's metadata, as stored in the SQLite table `run`. */
export type RunRow = [
  number: number,
  /**
   * The ID of the run's first legacy block if it was written in store format 4, and otherwise 0.
   */
  firstBlock: number,
  count: number,
  starts: unknown,
  filter: unknown,
];

/** The number of blocks that {@link Run.estimateObsolete} samples. */
const SAMPLE_COUNT = 8;

const NO_KEY = Buffer.alloc(0);

/** A scratch buffer for the page that a point lookup reads, shared by all stores of the thread. */
const searchedPage = Buffer.alloc(BLOCK_BYTES);

/** The files and tables from which a run reads its blocks. */
interface BlockSources {
  readonly blocks: BlockFile;
  readonly legacyBlocks: LegacyBlocks | null;
}

/**
 * Returns the checksum seed of a block, which distinguishes it from earlier blocks in the same
 * pages.
 *
 * @param salt The run's salt, or its number in store format 4.
 */
export function seedOfBlock(salt: number, index: number): number {
  return (Math.imul(salt, 0x9e3779b1) + index) >>> 0;
}

/** Returns the checksum seed of a run's block index. */
export function seedOfStarts(runNumber: number): number {
  return seedOfBlock(runNumber, -1);
}

/**
 * Estimates how many rows this row makes obsolete, so that a compaction would drop them. An older
 * row with the same key counts as one. If this row is a removal marker, it counts as one too.
 */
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
  /** The number of rows in the run. */
  readonly count: number;
  /**
   * The estimated number of rows that a compaction with the older runs would drop: removal markers
   * and overwritten rows. It is not stored, so it is `null` for a loaded run until it is estimated.
   */
  obsoleteCount: number | null = null;
  /** The pages of the run's blocks, or `null` if the run was written in store format 4. */
  list: BlockList | null;
  private readonly starts: PackedRows;
  /** The run's Bloom filter, or `null` if the stored filter is corrupt. */
  private readonly filter: BloomFilter | null;
  private readonly sources: BlockSources;
  /**
   * A cache of the last block read, which a scan would otherwise read again for each page of
   * results.
   */
  private last: { readonly index: number; readonly rows: PackedRows } | null = null;

  /** @throws {RowOrderError} if the run's block index is corrupt */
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

  /** Returns the index of the only block that can contain this key. */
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
    this.verifyKeys(rows, index);
    this.last = { index, rows };
    return rows;
  }

  /**
   * Verifies that the keys of a block can be trusted. The key of a row that fails its checksum must
   * be in order and in the Bloom filter. The block index has no checksum, so it is compared too.
   */
  private verifyKeys(rows: PackedRows, block: number): void {
    for (const index of rows.correctKeys()) {
      const isPlausible =
        this.mayHave(hashOf(rows.keyspaceIdAt(index), rows.keyAt(index))) &&
        (index === 0 || rows.compareTo(index, rows, index - 1) > 0) &&
        (index === rows.count - 1 || rows.compareTo(index, rows, index + 1) < 0);
      if (!isPlausible) throw new CorruptBlockError('has a row with a corrupt key');
    }
    if (rows.compareTo(0, this.starts, block) !== 0) {
      throw new CorruptBlockError('does not match its block index');
    }
  }

  /**
   * Works like {@link readBlock}, but uses a shared buffer and does not verify the keys. The rows
   * are valid until the next call on any run.
   */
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
   * Estimates {@link obsoleteCount} from a sample of the blocks.
   *
   * @param older The runs that are older than this one.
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
   * Returns a key's record with its checksum, or `null` if the run does not have the key.
   *
   * @param hash The hash of the keyspace ID and key, for the Bloom filter.
   */
  get(keyspaceId: KeyspaceId, key: Uint8Array, hash: number): Uint8Array | null {
    return this.mayHave(hash) ? this.search(keyspaceId, key) : null;
  }

  /** Returns false if the Bloom filter rules out every key with this hash. */
  mayHave(hash: number): boolean {
    return this.filter?.mayHave(hash) !== false;
  }

  private search(keyspaceId: KeyspaceId, key: Uint8Array): Uint8Array | null {
    const rows = this.peekBlock(this.blockOf(keyspaceId, key));
    const index = rows.find(keyspaceId, key);
    if (index < rows.count && rows.compare(index, keyspaceId, key) === 0) {
      return Buffer.from(rows.sealedAt(index));
    }
    const { row } = new RunCursor(this, keyspaceId, key);
    const isFound = row?.keyspaceId === keyspaceId && Buffer.from(row.key, 'latin1').equals(key);
    return isFound ? row.sealed : null;
  }

  entries(
    keyspaceId: KeyspaceId,
    after: RecordKey | null,
    countMax: number,
    order: KeyOrder = 'ascending',
    through: RecordKey | null = null,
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
      if (through !== null && isBefore(through, last, order)) break;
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

/** A cursor that moves forward and backward over the rows of a run. */
export class RunCursor {
  /** The current row, or `null` if the cursor is before the first row or after the last. */
  row: SealedRow | null = null;
  private readonly run: Run;
  private blockIndex: number;
  private rowIndex: number;
  private block: PackedRows;

  static atStart(run: Run): RunCursor {
    return new RunCursor(run, 0 as KeyspaceId, NO_KEY);
  }

  /** Positions the cursor on the first row at or after this key. */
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
    // At either end of the run, the cursor stays next to the outermost row, so that it can move
    // back.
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
