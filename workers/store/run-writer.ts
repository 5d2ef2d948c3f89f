/**
 * Writes a run, slice by slice. Nobody reads it before the transaction with its last slice: until
 * then its blocks do not count, and all that is in them is elsewhere too.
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

/** Rows of a slice, unless fewer are left. */
export const RUN_SLICE_COUNT = 512;

/** Most bytes that the start of a block takes besides its key, and those of the list of starts itself. */
const START_BYTES = 16;

const NOTHING = new Uint8Array(0);

interface RowKey {
  readonly keyspaceId: KeyspaceId;
  readonly key: RecordKey;
}

/** The blocks of a slice. */
interface PackedSlice {
  /** Rows that are in them. The others come again with the next slice. */
  readonly rowCount: number;
  readonly blocks: readonly Buffer[];
  /** The first row of each. */
  readonly starts: readonly RowKey[];
  /** Rows that replace or remove others: see {@link RunWriter.obsoleteCount}. */
  readonly obsoleteCount: number;
}

export class RunWriter {
  private readonly tables: RunTables;
  private readonly number: number;
  private readonly salt = drawSalt();
  /** The pages that it has taken. Those behind the last of {@link ends} are of a slice that may yet fail. */
  private readonly pages: number[] = [];
  /** For each block that was written, where its pages end. */
  private readonly ends: number[] = [];
  /** The run, once the last slice is written; `null` if it has no rows. */
  private run: Run | null = null;
  private readonly filter: BloomFilter;
  /** The first row of each block that was written. */
  private readonly starts: RowKey[] = [];
  private rowCount = 0;
  /** Rows that a merge with the older runs would save: about as many as keys that these have too, and all removals. */
  private obsoleteCount = 0;
  private readonly older: readonly Run[];
  private readonly replaced: readonly Run[];

  /**
   * @param rowCountMax A bound of what will be written.
   * @param replaced The runs whose place it takes.
   */
  constructor(tables: RunTables, number: number, rowCountMax: number, replaced: readonly Run[]) {
    this.tables = tables;
    this.number = number;
    this.replaced = replaced;
    this.older = tables.runs.filter((run) => run.number < number && !replaced.includes(run));
    this.filter = BloomFilter.forCount(rowCountMax);
  }

  /**
   * Packs the next rows. Nothing is written yet.
   *
   * @param seal Gives the sealed record of a row, which may be overwritten by the next call.
   * @param isLast No rows follow, so that the last block need not be full.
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

  /** Call this in a transaction, and again if that has failed. @param isLast No slice follows. */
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

  /** Call this when that transaction has committed. */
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

  /** The run, with the blocks of a last slice; `null` if it has no rows. */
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
