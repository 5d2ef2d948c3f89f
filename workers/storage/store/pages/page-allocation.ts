/**
 * Parses the two structures in which SQLite records the use of pages: the pointer map, which has the
 * type and the parent of each page, and the free list, whose trunk pages list the free pages.
 */
import type { PageFile } from './page-file.ts';

/** The types of entries in the pointer map. */
export const PageUse = { root: 1, free: 2, firstOverflow: 3, laterOverflow: 4, child: 5 } as const;
const ENTRY_BYTES = 5;

/** The offset in the file header of the free list's first trunk page. */
const FREE_LIST_OFFSET = 32;

/** SQLite never uses the page at this offset, which is reserved for file locks. */
const LOCK_OFFSET = 2 ** 30;

export class PointerMap {
  /** The {@link PageUse} of each page, or 0 if its entry is missing or invalid. */
  readonly uses: Uint8Array;
  readonly parents: Uint32Array;

  constructor(pageCount: number) {
    this.uses = new Uint8Array(pageCount + 1);
    this.parents = new Uint32Array(pageCount + 1);
  }

  *read(file: PageFile): Generator<undefined, void> {
    const { pageCount, pageSize } = file;
    const lockPage = LOCK_OFFSET / pageSize + 1;
    const distance = Math.floor(pageSize / ENTRY_BYTES) + 1;
    for (let first = 2; first <= pageCount; first += distance) {
      const mapPage = first === lockPage ? first + 1 : first;
      const map = file.read(mapPage);
      for (let page = mapPage + 1; page < first + distance && page <= pageCount; page++) {
        const at = ENTRY_BYTES * (page - mapPage - 1);
        const [use, parent] = [map[at]!, map.readUInt32BE(at + 1)];
        const needsParent = use > PageUse.free;
        if (use > PageUse.child || parent > pageCount || needsParent !== parent > 0) continue;
        this.uses[page] = use;
        this.parents[page] = parent;
      }
      yield;
    }
  }
}

/** Returns the free pages that a trunk page lists, or `null` if their number is invalid. */
export function pagesInTrunk(trunk: Buffer): number[] | null {
  const length = trunk.readUInt32BE(4);
  if (8 + 4 * length > trunk.length) return null;
  return Array.from({ length }, (_, index) => trunk.readUInt32BE(8 + 4 * index));
}

/** Yields each trunk page of the free list together with the pages that it lists. */
export function* readFreeList(file: Pick<PageFile, 'read'>): Generator<number[]> {
  const visited = new Set([0]);
  for (let next = file.read(1).readUInt32BE(FREE_LIST_OFFSET); !visited.has(next); ) {
    visited.add(next);
    const trunk = file.read(next);
    const listed = pagesInTrunk(trunk);
    yield [next, ...(listed ?? [])];
    if (listed === null) return;
    next = trunk.readUInt32BE();
  }
}
