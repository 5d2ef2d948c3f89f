/**
 * Reads records from a possibly corrupt value table. It indexes the leaves itself, so it needs no intact
 * interior page. Each record is verified against its key row, which rules out an outdated version.
 */
import { firstIndexOf } from '../../../lib/core/base/search.ts';
import { CORRUPT, type StoreEntry } from '../../../lib/core/store/partition-store.ts';
import type { DiskSteps } from '../../wal/disk-steps.ts';
import { type Cell, readBtreePage, readRow } from '../pages/btree-page.ts';
import type { PageTree } from '../pages/page-tree.ts';
import { type ValueReference, verifyValue } from '../tables/key-row.ts';
import { bytesOf } from '../tables/statements.ts';
import { partIdOf } from '../tables/value-table.ts';

/** The leaves to search, relative to the first one whose median is not below the ID. */
const NEARBY_LEAVES = [0, -1, 1, -2];

export class ValueLookup {
  private readonly tree: PageTree;
  /** The leaves, sorted by their median row ID, which a single corrupt ID hardly changes. */
  private readonly leaves: number[] = [];
  private readonly medianIds: Float64Array;
  /** The cells of the last leaf that had a match, which often has the next key's record too. */
  private recent: readonly Cell[] = [];

  constructor(tree: PageTree) {
    this.tree = tree;
    this.medianIds = new Float64Array(tree.file.pageCount + 1);
  }

  *load(root: number): DiskSteps {
    for (const [number, { cells }] of this.tree.tableLeaves(root)) {
      const ids = cells.flatMap(({ rowId }) => rowId || []).sort((one, other) => one - other);
      if (ids.length === 0) continue;
      this.medianIds[number] = ids[ids.length >>> 1]!;
      this.leaves.push(number);
      yield;
    }
    this.leaves.sort((one, other) => this.medianIds[one]! - this.medianIds[other]!);
  }

  read(reference: ValueReference): StoreEntry['record'] {
    for (let record of this.candidates(reference.id)) {
      for (let index = 1; record.length < reference.size; index++) {
        const [part] = this.candidates(partIdOf(reference.id, index));
        if (part === undefined) break;
        record = Buffer.concat([record, part]);
      }
      if (verifyValue(reference, record) !== CORRUPT) return record;
    }
    return CORRUPT;
  }

  /** Yields the rows with an ID. Corruption can give several rows the same one. */
  private *candidates(id: number): Generator<Uint8Array> {
    yield* this.matches(this.recent, id);
    const index = firstIndexOf(this.leaves, (leaf) => this.medianIds[leaf]! >= id);
    for (const distance of NEARBY_LEAVES) {
      const page = readBtreePage(this.tree.file, this.leaves[index + distance] ?? 0, 'table');
      yield* this.matches(page?.cells ?? [], id);
    }
  }

  private *matches(cells: readonly Cell[], id: number): Generator<Uint8Array> {
    for (const cell of cells) {
      if (cell.rowId !== id) continue;
      this.recent = cells;
      yield bytesOf(readRow(this.tree.file, cell)[2]);
    }
  }
}
