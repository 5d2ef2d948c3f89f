/**
 * Reads records from a possibly corrupt value table. It indexes the leaves itself, so it needs no intact
 * interior page. Each record is verified against its key row, which rules out an outdated version.
 */
import { firstIndexOf } from '../../../../lib/core/base/search.ts';
import { CORRUPT, type StoreEntry } from '../../../../lib/core/store/partition-store.ts';
import type { DiskSteps } from '../../wal/disk-steps.ts';
import {
  type BtreePage,
  type Cell,
  type Column,
  readBtreePage,
  readRow,
} from '../pages/btree-page.ts';
import type { PageTree } from '../pages/page-tree.ts';
import { type ValueReference, verifyValue } from '../tables/key-row.ts';
import { bytesOf } from '../tables/statements.ts';
import { partIdOf } from '../tables/value-table.ts';

/** The leaves to search, relative to the first one whose median is not below the ID. */
const NEARBY_LEAVES = [0, -1, 1, -2];

/** The number of consecutive IDs that share an entry in the index of orphans. */
const BLOCK_ID_COUNT = 256;

interface Leaf {
  readonly number: number;
  readonly cells: readonly Cell[];
}

export class ValueLookup {
  private readonly tree: PageTree;
  /** The leaves, sorted by their median row ID, which a single corrupt ID hardly changes. */
  private readonly leaves: number[] = [];
  private readonly medianIds: Float64Array;
  /** The orphaned leaves by block of IDs. They can overlap, because some of them may be free. */
  private readonly orphans = new Map<number, { number: number; low: number; high: number }[]>();
  /** The last leaf that had a match, which often has the next key's record too. */
  private recent: Leaf = { number: 0, cells: [] };

  constructor(tree: PageTree) {
    this.tree = tree;
    this.medianIds = new Float64Array(tree.file.pageCount + 1);
  }

  *load(root: number): DiskSteps {
    for (const [number, page] of this.tree.pagesOf(root, 'table')) {
      const ids = sortedIdsOf(page);
      if (ids.length === 0) continue;
      this.medianIds[number] = ids[ids.length >>> 1]!;
      this.leaves.push(number);
      yield;
    }
    this.leaves.sort((one, other) => this.medianIds[one]! - this.medianIds[other]!);
    for (const number of this.tree.orphans.table) {
      const ids = sortedIdsOf(readBtreePage(this.tree.file, number, 'table'));
      const orphan = { number, low: ids[0]!, high: ids.at(-1)! };
      for (const block of new Set(ids.map(blockOf))) {
        if (!this.orphans.has(block)) this.orphans.set(block, []);
        this.orphans.get(block)!.push(orphan);
      }
      yield;
    }
  }

  read(reference: ValueReference): StoreEntry['record'] {
    for (const [, , first] of this.rows(reference.id)) {
      const record = this.complete(reference, first);
      if (record !== CORRUPT) return record;
    }
    return CORRUPT;
  }

  /**
   * Returns true if a page that is in use has exactly this record of this key. That proves a key row
   * current, because the record is overwritten or removed in the same transaction as its key row.
   */
  confirms(reference: ValueReference, keyHash: number): boolean {
    for (const [number, hash, first] of this.rows(reference.id)) {
      if (hash !== keyHash || !this.tree.isInUse(number)) continue;
      if (this.complete(reference, first) !== CORRUPT) return true;
    }
    return false;
  }

  /** Appends the other parts of a split record, and verifies the result. */
  private complete(reference: ValueReference, first: Uint8Array): StoreEntry['record'] {
    let record = first;
    for (let index = 1; record.length < reference.size; index++) {
      const [part] = this.rows(partIdOf(reference.id, index));
      if (part === undefined) break;
      record = Buffer.concat([record, part[2]]);
    }
    return verifyValue(reference, record);
  }

  /** Yields the rows with an ID. Corruption and free pages can give several rows the same one. */
  private *rows(id: number): Generator<[page: number, keyHash: Column, record: Uint8Array]> {
    for (const leaf of this.leavesNear(id)) {
      for (const cell of leaf.cells) {
        if (cell.rowId !== id) continue;
        this.recent = leaf;
        const [, keyHash = null, record] = readRow(this.tree.file, cell);
        yield [leaf.number, keyHash, bytesOf(record)];
      }
    }
  }

  private *leavesNear(id: number): Generator<Leaf> {
    yield this.recent;
    const index = firstIndexOf(this.leaves, (leaf) => this.medianIds[leaf]! >= id);
    const numbers = NEARBY_LEAVES.flatMap((distance) => this.leaves[index + distance] ?? []);
    for (const { number, low, high } of this.orphans.get(blockOf(id)) ?? [])
      if (low <= id && id <= high) numbers.push(number);
    for (const number of numbers)
      yield { number, cells: readBtreePage(this.tree.file, number, 'table')?.cells ?? [] };
  }
}

function sortedIdsOf(page: BtreePage | null): number[] {
  if (!page?.isLeaf) return [];
  return page.cells.flatMap(({ rowId }) => rowId || []).sort((one, other) => one - other);
}

function blockOf(id: number): number {
  return Math.floor(id / BLOCK_ID_COUNT);
}
