/**
 * Writes a sorted run for a flush or a compaction, one batch of rows (a slice) at a time. The run
 * becomes visible with the transaction of its last slice. Until then nothing refers to its blocks,
 * and all of their rows also exist elsewhere.
 */
import type { RecordKey } from '../../lib/core/base/address.ts';
import type { KeyspaceId } from '../../lib/core/store/keyspace-id.ts';
import { drawSalt } from '../wal/log-file.ts';
import { hashOf } from '../wal/write-buffer.ts';
import { BLOCK_BYTES } from './block-file.ts';
import { BlockList } from './block-list.ts';
import { BloomFilter } from './bloom-filter.ts';
import { RowPacker } from './packed-rows.ts';
import { countObsolete, Run, type RunRow, seedOfBlock, seedOfStarts } from './run.ts';
import type { RunTables } from './run-tables.ts';

/**
 * The number of rows that one step of a flush or compaction writes to a run, unless fewer remain.
 */
export const RUN_SLICE_COUNT = 512;

/**
 * An upper bound for the overhead of each entry in a run's block index, and for the header of that
 * index.
 */
const START_BYTES = 16;

const NOTHING = new Uint8Array(0);

interface RowKey {
  readonly keyspaceId: KeyspaceId;
  readonly key: RecordKey;
}

/** A batch of rows (a slice) that has been packed into blocks, to be written in one step. */
interface PackedSlice {
  /**
   * The number of rows that were packed into the blocks. The caller passes the remaining rows again
   * with the next batch.
   */
  readonly rowCount: number;
  readonly blocks: readonly Buffer[];
  /** The key of the first row of each block. */
  readonly starts: readonly RowKey[];
  /**
   * This batch's estimated contribution to the obsolete rows, which a compaction with the older
   * runs would drop. Each removal marker counts, and so does each older row that the batch
   * overwrites.
   */
  readonly obsoleteCount: number;
}

export class RunWriter {
  private readonly tables: RunTables;
  private readonly number: number;
  private readonly salt = drawSalt();
  /**
   * The pages allocated for the run so far. Pages beyond the last entry of {@link ends} are
   * provisional, because their transaction may still fail.
   */
  private readonly pages: number[] = [];
  /** For each written block, the index in `pages` after its last page. */
  private readonly ends: number[] = [];
  /** The finished run, or `null` until its last rows are written or if it has no rows. */
  private run: Run | null = null;
  private readonly filter: BloomFilter;
  /** The key of the first row of each written block. */
  private readonly starts: RowKey[] = [];
  private rowCount = 0;
  /**
   * The estimated number of rows that a compaction with the older runs would drop: overwritten rows
   * and removal markers.
   */
  private obsoleteCount = 0;
  private readonly older: readonly Run[];
  private readonly replaced: readonly Run[];

  /**
   * @param rowCountMax An upper bound for the number of rows, which sizes the Bloom filter.
   * @param replaced The runs that the new run replaces.
   */
  constructor(tables: RunTables, number: number, rowCountMax: number, replaced: readonly Run[]) {
    this.tables = tables;
    this.number = number;
    this.replaced = replaced;
    this.older = tables.runs.filter((run) => run.number < number && !replaced.includes(run));
    this.filter = BloomFilter.forCount(rowCountMax);
  }

  /**
   * Packs the next rows into blocks without writing them.
   *
   * @param seal Returns a row's record with its checksum. Its next call may overwrite the result.
   * @param isLast True if no rows follow, so the last block need not be full.
   */
  pack<Row extends RowKey>(
    rows: readonly Row[],
    seal: (row: Row, keyBytes: Buffer) => Uint8Array,
    isLast: boolean,
  ): PackedSlice {
    const blocks: Buffer[] = [];
    const starts: RowKey[] = [];
    let packer = new RowPacker(BLOCK_BYTES);
    let [rowCount, obsoleteCount, obsoleteInBlock] = [0, 0, 0];
    const endBlock = () => {
      const { keyspaceId, key } = rows[rowCount]!;
      starts.push({ keyspaceId, key });
      rowCount += packer.count;
      obsoleteCount += obsoleteInBlock;
      obsoleteInBlock = 0;
      blocks.push(packer.finish(seedOfBlock(this.salt, this.starts.length + blocks.length)));
      packer = new RowPacker(BLOCK_BYTES);
    };
    for (const row of rows) {
      const keyBytes = Buffer.from(row.key, 'latin1');
      const sealed = seal(row, keyBytes);
      const hash = hashOf(row.keyspaceId, row.key);
      this.filter.add(hash);
      if (!packer.add(row.keyspaceId, keyBytes, sealed)) {
        endBlock();
        packer.add(row.keyspaceId, keyBytes, sealed);
      }
      obsoleteInBlock += countObsolete(row, sealed, hash, this.older);
    }
    if (packer.count > 0 && (isLast || blocks.length === 0)) endBlock();
    return { rowCount, blocks, starts, obsoleteCount };
  }

  /**
   * Writes the blocks of a batch of rows, and registers the run if this batch is the last. Call
   * this in a transaction. It can be retried if the transaction fails.
   */
  write(slice: PackedSlice, isLast: boolean): void {
    const { allocator } = this.tables;
    allocator.free(this.pages.splice(this.ends.at(-1) ?? 0));
    const bytes = Buffer.concat(slice.blocks);
    this.pages.push(...allocator.write(bytes, bytes.length / BLOCK_BYTES));
    if (!isLast) return;
    const run = this.finish(slice);
    this.tables.replace(this.replaced, run);
    this.run = run && new Run(run.row, run.list, this.tables);
  }

  /**
   * Advances the writer's position past a batch of rows. Call this after the transaction that wrote
   * the batch has committed.
   */
  advance(slice: PackedSlice, isLast: boolean): void {
    this.rowCount += slice.rowCount;
    this.obsoleteCount += slice.obsoleteCount;
    this.starts.push(...slice.starts);
    this.ends.push(...this.endsOf(slice));
    if (!isLast) return;
    if (this.run !== null) this.run.obsoleteCount = this.obsoleteCount;
    this.tables.adopt(this.replaced, this.run);
  }

  private endsOf({ blocks }: PackedSlice): number[] {
    let end = this.ends.at(-1) ?? 0;
    return blocks.map(({ length }) => {
      end += length / BLOCK_BYTES;
      return end;
    });
  }

  /**
   * Returns the metadata of the complete run, including its last batch of rows, or `null` if the
   * run has no rows.
   */
  private finish(last: PackedSlice): { row: RunRow; list: BlockList } | null {
    const starts = [...this.starts, ...last.starts];
    if (starts.length === 0) return null;
    const size = starts.reduce((sum, { key }) => sum + key.length + START_BYTES, START_BYTES);
    const packer = new RowPacker(size);
    for (const { keyspaceId, key } of starts)
      packer.add(keyspaceId, Buffer.from(key, 'latin1'), NOTHING);
    const packed = packer.finish(seedOfStarts(this.number));
    const ends = Uint32Array.from([...this.ends, ...this.endsOf(last)]);
    return {
      row: [this.number, 0, this.rowCount + last.rowCount, packed, this.filter.seal()],
      list: new BlockList(this.salt, ends, Uint32Array.from(this.pages)),
    };
  }

  /** Frees the pages of a run that will not be finished. */
  abort(): void {
    this.tables.allocator.free(this.pages.splice(0));
  }
}
