/**
 * Determines the children of B-tree pages from three independent sources: the pointers in each page,
 * the pointer map, which records each page's parent, and the free list. If one of them is corrupt, the
 * other two outvote it.
 *
 * Invariant: a free page is never returned. It may contain deleted rows with valid checksums.
 */
import type { DiskSteps } from '../../wal/disk-steps.ts';
import { type BtreePage, pointersOf, readBtreePage, type TreeKind } from './btree-page.ts';
import type { PageFile } from './page-file.ts';

/** The types of entries in the pointer map. */
const Entry = { root: 1, free: 2, child: 5 } as const;
const ENTRY_BYTES = 5;

/** The offset in the file header of the free list's first page. */
const FREE_LIST = 32;

/** SQLite never uses the page at this offset, which is reserved for file locks. */
const LOCK_OFFSET = 2 ** 30;

/** SQLite's limit on the depth of a B-tree. */
const DEPTH_MAX = 20;

export class PageTree {
  readonly file: PageFile;
  private readonly parents: Uint32Array;
  /** The pointer map's children of each page, as linked lists. */
  private readonly firstChildren: Uint32Array;
  private readonly nextSiblings: Uint32Array;
  /** Contains 1 for each page that is recorded as free or as a root. */
  private readonly parentless: Uint8Array;

  constructor(file: PageFile) {
    this.file = file;
    this.parents = new Uint32Array(file.pageCount + 1);
    this.firstChildren = new Uint32Array(file.pageCount + 1);
    this.nextSiblings = new Uint32Array(file.pageCount + 1);
    this.parentless = new Uint8Array(file.pageCount + 1);
  }

  *readPointerMap(): DiskSteps {
    const { pageCount, pageSize } = this.file;
    const distance = Math.floor(pageSize / ENTRY_BYTES) + 1;
    for (let first = 2; first <= pageCount; first += distance) {
      const mapPage = (first - 1) * pageSize === LOCK_OFFSET ? first + 1 : first;
      const map = this.file.read(mapPage);
      for (let page = mapPage + 1; page < first + distance && page <= pageCount; page++) {
        const at = ENTRY_BYTES * (page - mapPage - 1);
        const [type, parent] = [map[at], map.readUInt32BE(at + 1)];
        if (parent === 0 && (type === Entry.root || type === Entry.free)) this.parentless[page] = 1;
        if (type !== Entry.child || parent > pageCount) continue;
        this.parents[page] = parent;
        this.nextSiblings[page] = this.firstChildren[parent]!;
        this.firstChildren[parent] = page;
      }
      yield;
    }
  }

  *readFreeList(): DiskSteps {
    const visited = new Set([0]);
    for (let next = this.file.read(1).readUInt32BE(FREE_LIST); !visited.has(next); ) {
      visited.add(next);
      this.parentless[next] = 1;
      const trunk = this.file.read(next);
      const end = 8 + 4 * trunk.readUInt32BE(4);
      if (end > trunk.length) return;
      for (let at = 8; at < end; at += 4) this.parentless[trunk.readUInt32BE(at)] = 1;
      next = trunk.readUInt32BE();
      yield;
    }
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
      const parent = this.parents[child]!;
      if (parent === number && pointers.has(child)) return true;
      if (this.parentless[child] === 1) return false;
      return (
        parent === number || !pointersOf(readBtreePage(this.file, parent, kind)).includes(child)
      );
    });
  }

  /** Yields the readable leaves of a table B-tree in no particular order. */
  *tableLeaves(root: number): Generator<[number: number, page: BtreePage]> {
    const visited = new Uint8Array(this.file.pageCount + 1);
    for (const paths = [[root]]; paths.length > 0; ) {
      const path = paths.pop()!;
      const number = path.at(-1)!;
      if (visited[number] === 1) continue;
      visited[number] = 1;
      const page = readBtreePage(this.file, number, 'table');
      if (page?.isLeaf) yield [number, page];
      for (const child of this.childrenOf(path, page, 'table').reverse())
        paths.push([...path, child]);
    }
  }
}
