/**
 * Determines the children of B-tree pages from three independent sources: the pointers in each page,
 * the pointer map, which records each page's parent, and the free list. If one of them is corrupt, the
 * other two outvote it.
 *
 * A page that no root leads to is an orphan. It has either lost its parent or been freed, and its
 * content does not show which, because not all freed pages are erased (see `free-pages.ts`).
 *
 * Invariant: a page that is recorded as free is never returned. It may contain deleted rows with valid
 * checksums.
 */
import type { DiskSteps } from '../../wal/disk-steps.ts';
import {
  type BtreePage,
  overflowPagesOf,
  pointersOf,
  readBtreePage,
  type TreeKind,
  treeKindOf,
} from './btree-page.ts';
import { PageUse, PointerMap, pagesInTrunk, readFreeList } from './page-allocation.ts';
import type { PageFile } from './page-file.ts';

/** SQLite's limit on the depth of a B-tree. */
const DEPTH_MAX = 20;

export class PageTree {
  readonly file: PageFile;
  /** The orphans of each kind of B-tree, without those that are known to be free. */
  readonly orphans: Readonly<Record<TreeKind, number[]>> = { index: [], table: [] };
  private readonly map: PointerMap;
  /** The pointer map's children of each page, as linked lists. */
  private readonly firstChildren: Uint32Array;
  private readonly nextSiblings: Uint32Array;
  /** Contains 1 for each page that is recorded as free or as a root. */
  private readonly parentless: Uint8Array;
  /** Contains 1 for each page that a root leads to. */
  private readonly reached: Uint8Array;

  constructor(file: PageFile) {
    this.file = file;
    this.map = new PointerMap(file.pageCount);
    this.firstChildren = new Uint32Array(file.pageCount + 1);
    this.nextSiblings = new Uint32Array(file.pageCount + 1);
    this.parentless = new Uint8Array(file.pageCount + 1);
    this.reached = new Uint8Array(file.pageCount + 1);
  }

  /** Reads the pointer map and the free list, and finds the orphans. */
  *load(roots: ReadonlyMap<number, TreeKind>, hasPointerMap: boolean): DiskSteps {
    const { file, map } = this;
    if (hasPointerMap) yield* map.read(file);
    const trees = new Map(roots);
    for (const [page, use] of map.uses.entries()) {
      if (use === PageUse.root || use === PageUse.free) this.parentless[page] = 1;
      if (use === PageUse.root && !trees.has(page))
        trees.set(page, treeKindOf(file.read(page)) ?? 'table');
      if (use !== PageUse.child) continue;
      this.nextSiblings[page] = this.firstChildren[map.parents[page]!]!;
      this.firstChildren[map.parents[page]!] = page;
    }
    for (const pages of readFreeList(file)) {
      for (const page of pages) this.parentless[page] = 1;
      yield;
    }
    for (const [root, kind] of trees) yield* this.markReached(root, kind);
    yield* this.findOrphans();
  }

  private *markReached(root: number, kind: TreeKind): DiskSteps {
    for (const [number, { cells }] of this.pagesOf(root, kind)) {
      this.reached[number] = 1;
      for (const cell of cells) {
        if (cell.overflowPage === 0 || this.map.uses[cell.overflowPage] !== 0) continue;
        for (const [overflow] of overflowPagesOf(this.file, cell)) this.reached[overflow] = 1;
      }
      yield;
    }
  }

  private *findOrphans(): DiskSteps {
    const { file, map, parentless } = this;
    const found: [number, TreeKind][] = [];
    for (let number = 2; number <= file.pageCount; number++) {
      const use = map.uses[number];
      if (this.reached[number] === 1 || (use !== 0 && use !== PageUse.child)) continue;
      const page = file.read(number);
      const kind = treeKindOf(page);
      if (kind !== null) found.push([number, kind]);
      else if (use === 0) for (const free of this.pagesInOrphanedTrunk(page)) parentless[free] = 1;
      yield;
    }
    for (const [number, kind] of found)
      if (parentless[number] === 0) this.orphans[kind].push(number);
  }

  /** Recognizes a trunk page of the free list by its content, because the header may be lost. */
  private pagesInOrphanedTrunk(page: Buffer): number[] {
    const { pageCount } = this.file;
    const listed = (page.readUInt32BE() <= pageCount && pagesInTrunk(page)) || [];
    const isValid =
      new Set(listed).size === listed.length &&
      listed.every((number) => number > 2 && number <= pageCount);
    // A value can look like a trunk page, but would list pages that are in use.
    const used = listed.filter(
      (number) => this.reached[number] === 1 || this.map.uses[number]! > PageUse.free,
    );
    return isValid && 2 * used.length < listed.length ? listed : [];
  }

  /**
   * Returns true if a B-tree page is certainly in use. The free list cannot prove that, because nothing
   * would reveal that one of its entries is corrupt.
   */
  isInUse(number: number): boolean {
    const isLinked = this.reached[number] === 1 || this.map.uses[number] === PageUse.child;
    return isLinked && !this.file.isTorn;
  }

  /**
   * Returns the children of a page in no particular order.
   *
   * @param path The page numbers from the root to this page.
   * @param page The page's content, or `null` if it is unreadable.
   */
  childrenOf(path: readonly number[], page: BtreePage | null, kind: TreeKind): number[] {
    if (path.length >= DEPTH_MAX) return [];
    const number = path.at(-1)!;
    const pointers = new Set(pointersOf(page));
    const candidates = new Set(pointers);
    for (
      let child = this.firstChildren[number] ?? 0;
      child !== 0;
      child = this.nextSiblings[child]!
    ) {
      candidates.add(child);
    }
    return [...candidates].filter((child) => {
      if (child < 2 || child > this.file.pageCount || path.includes(child)) return false;
      const parent = this.map.uses[child] === PageUse.child ? this.map.parents[child]! : 0;
      if (parent === number && pointers.has(child)) return true;
      if (this.parentless[child] === 1) return false;
      return (
        parent === number || !pointersOf(readBtreePage(this.file, parent, kind)).includes(child)
      );
    });
  }

  /** Yields the readable pages of a B-tree in no particular order. */
  *pagesOf(root: number, kind: TreeKind): Generator<[number: number, page: BtreePage]> {
    const visited = new Uint8Array(this.file.pageCount + 1);
    for (const paths = [[root]]; paths.length > 0; ) {
      const path = paths.pop()!;
      const number = path.at(-1)!;
      if (visited[number] === 1) continue;
      visited[number] = 1;
      const page = readBtreePage(this.file, number, kind);
      if (page !== null) yield [number, page];
      for (const child of this.childrenOf(path, page, kind).reverse()) paths.push([...path, child]);
    }
  }
}
