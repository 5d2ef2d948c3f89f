/**
 * Checks the page structure of a closed file like SQLite's `integrity_check`, but in short steps. Each
 * page must be well formed and used exactly once, and its entry in the pointer map must agree with that
 * use. The rows of index B-trees are not compared, because reading the tables verifies their order.
 */
import type { DiskSteps } from '../../wal/disk-steps.ts';
import { CorruptFileError } from '../store-errors.ts';
import {
  type Cell,
  FILE_HEADER_BYTES,
  overflowPagesOf,
  parseDeclaredPage,
  readRow,
  type TreeKind,
  treeKindOf,
} from './btree-page.ts';
import { PageUse, PointerMap, readFreeList } from './page-allocation.ts';
import type { PageFile } from './page-file.ts';

/** The offset in the file header of the last root page, which is 0 without a pointer map. */
const LAST_ROOT_OFFSET = 52;

/** The row IDs of a subtree are above the first bound, and at most the second. */
type Bounds = readonly [low: number, high: number];

export class PageCheck {
  private readonly file: PageFile;
  private readonly map: PointerMap;
  private readonly used: Uint8Array;
  private readonly roots = [1];
  private readonly lastRoot: number;

  constructor(file: PageFile) {
    this.file = file;
    this.map = new PointerMap(file.pageCount);
    this.used = new Uint8Array(file.pageCount + 1);
    this.lastRoot = file.read(1).readUInt32BE(LAST_ROOT_OFFSET);
  }

  /** @throws {CorruptFileError} at the first corrupt page */
  *run(): DiskSteps {
    const { file, map, roots } = this;
    if (this.lastRoot > 0) yield* map.read(file);
    // Checking the schema, which starts on page 1, appends the other roots.
    for (const root of roots) {
      const kind = root === 1 ? 'table' : (treeKindOf(file.read(root)) ?? 'table');
      yield* this.checkSubtree(root, 0, kind, root === 1, [-Infinity, Infinity]);
    }
    for (const pages of readFreeList(file)) {
      for (const page of pages) this.claim(page, PageUse.free, 0);
      yield;
    }
    check(this.lastRoot === 0 || this.lastRoot === Math.max(...roots), 1, 'has a corrupt header');
    const unused = map.uses.findIndex((use, page) => use !== 0 && this.used[page] === 0);
    check(unused < 0, unused, 'is neither used nor free');
  }

  private *checkSubtree(
    number: number,
    parent: number,
    kind: TreeKind,
    isSchema: boolean,
    [low, high]: Bounds,
  ): DiskSteps {
    this.claim(number, parent === 0 ? PageUse.root : PageUse.child, parent);
    const page = parseDeclaredPage(
      this.file.read(number),
      kind,
      number === 1 ? FILE_HEADER_BYTES : 0,
    );
    check(
      page?.isComplete === true && (parent === 0 || page.cells.length > 0),
      number,
      'is malformed',
    );
    yield;
    let previous = low;
    for (const cell of page.cells) {
      const isInOrder = kind === 'index' || (previous < cell.rowId && cell.rowId <= high);
      check(isInOrder, number, 'has rows out of order');
      if (cell.overflowPage !== 0) yield* this.checkOverflow(cell, number);
      if (!page.isLeaf)
        yield* this.checkSubtree(cell.child, number, kind, isSchema, [previous, cell.rowId]);
      else if (isSchema) {
        const root = readRow(this.file, cell)[3];
        if (typeof root === 'number' && root > 0) this.roots.push(root);
      }
      previous = cell.rowId;
    }
    if (!page.isLeaf)
      yield* this.checkSubtree(page.lastChild, number, kind, isSchema, [previous, high]);
  }

  private *checkOverflow(cell: Cell, owner: number): DiskSteps {
    let [previous, next, size] = [owner, 0, cell.local.length];
    for (const [number, page] of overflowPagesOf(this.file, cell)) {
      this.claim(
        number,
        previous === owner ? PageUse.firstOverflow : PageUse.laterOverflow,
        previous,
      );
      [previous, next, size] = [number, page.readUInt32BE(), size + page.length - 4];
      yield;
    }
    check(next === 0 && size >= cell.payloadBytes, previous, 'has a corrupt overflow pointer');
  }

  private claim(page: number, use: number, parent: number): void {
    check(this.used[page] === 0 && page > 0, page, 'is missing or used twice');
    this.used[page] = 1;
    if (this.lastRoot === 0 || page === 1) return;
    const { uses, parents } = this.map;
    check(uses[page] === use && parents[page] === parent, page, 'contradicts the pointer map');
  }
}

function check(isIntact: boolean, page: number, problem: string): asserts isIntact {
  if (!isIntact) throw new CorruptFileError(`the file is corrupt (page ${page} ${problem})`);
}
