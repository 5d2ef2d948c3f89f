/**
 * Reads the rows of a possibly corrupt index B-tree in key order.
 *
 * Invariants:
 * 1. Rows are returned in strictly ascending order.
 * 2. Wherever a row may be missing, a {@link Hole} is returned in its place.
 */
import { type Column, pointersOf, readBtreePage, readRow } from './btree-page.ts';
import type { PageTree } from './page-tree.ts';

export interface IndexRow {
  /** A nonempty string that sorts like the row's primary key, and before {@link END}. */
  readonly position: string;
  readonly isIntact: boolean;
}

export const END = '\uffff';

export class Hole<Row> {
  /** The rows nearby that fail their checksums. Their positions may be wrong. */
  readonly corruptRows: readonly Row[];

  constructor(corruptRows: readonly Row[]) {
    this.corruptRows = corruptRows;
  }
}

/** A page in which no byte is corrupt. It can still be an older version of itself. */
export interface WellFormedPage<Row> {
  /** The rows that the scan returns, in ascending order. */
  readonly rows: readonly Row[];
  /** True if it has further rows, which are outside the bounds that its parent gives it. */
  readonly exceedsBounds: boolean;
}

/** A row of a page, or one of its subtrees with the position at which it is visited. */
type Item<Row> = Row | { readonly position: string; readonly child: number };

export function byPosition(one: { position: string }, other: { position: string }): number {
  return Number(one.position > other.position) - Number(one.position < other.position);
}

export class IndexScan<Row extends IndexRow> {
  private readonly tree: PageTree;
  private readonly decode: (columns: Column[]) => Row | null;
  private last = '';
  /** The page of the last returned row, or `null` if that page is corrupt. */
  page: WellFormedPage<Row> | null = null;

  /** @param decode Returns `null` if the columns have no valid key. */
  constructor(tree: PageTree, decode: (columns: Column[]) => Row | null) {
    this.tree = tree;
    this.decode = decode;
  }

  /**
   * Yields the rows of a subtree that are before `end`, and `undefined` wherever the scan may pause.
   *
   * @param path The page numbers from the root of the tree to that of the subtree.
   */
  *rows(path: readonly number[], end: string = END): Generator<Row | Hole<Row> | undefined, void> {
    const { items, hole, wellFormed } = yield* this.itemsOf(path, end);
    yield hole;
    for (const [index, item] of items.entries()) {
      if ('child' in item) {
        yield* this.rows([...path, item.child], items[index + 1]?.position ?? end);
      } else {
        this.last = item.position;
        this.page = wellFormed;
        yield item;
      }
      if (hole !== undefined) yield hole;
    }
  }

  /** Sorts a page's rows and children. Returns a hole too, unless the page is entirely intact. */
  private *itemsOf(
    path: readonly number[],
    end: string,
  ): Generator<
    undefined,
    { items: Item<Row>[]; hole: Hole<Row> | undefined; wellFormed: WellFormedPage<Row> | null }
  > {
    const { tree } = this;
    const page = readBtreePage(tree.file, path.at(-1)!, 'index');
    const children = new Set(tree.childrenOf(path, page, 'index'));
    const pointers = pointersOf(page);
    const rows = new Map<string, Row>();
    const corrupt: Row[] = [];
    /** The upper bound of each child according to the page. */
    const bounds = new Map([[page?.lastChild, end]]);
    let intactCount = 0;
    for (const cell of page?.cells ?? []) {
      const row = this.decode(readRow(tree.file, cell));
      if (row?.isIntact) intactCount++;
      if (row === null || !this.isInside(row.position, end)) continue;
      if (row.isIntact) {
        rows.set(row.position, row);
        bounds.set(cell.child, row.position);
      } else corrupt.push(row);
    }
    const hasValidPointers =
      new Set(pointers).size === pointers.length && pointers.every((child) => children.has(child));
    let isIntact = page?.isComplete === true && rows.size === page.cells.length && hasValidPointers;
    // Only a root can be empty.
    isIntact &&= rows.size > 0 || path.length === 1;

    const subtrees: Item<Row>[] = [];
    for (const child of children) {
      const bound = hasValidPointers ? bounds.get(child) : undefined;
      const position = bound ?? this.firstPositionIn([...path, child], end);
      if (position !== undefined) subtrees.push({ position, child });
      if (bound !== undefined) continue;
      isIntact &&= position === undefined;
      yield;
    }
    // The sort is stable, so a subtree precedes the row that is its upper bound.
    const items = [...subtrees, ...rows.values()].sort(byPosition);
    const wellFormed =
      page?.isComplete && intactCount === page.cells.length
        ? { rows: [...rows.values()].sort(byPosition), exceedsBounds: rows.size < intactCount }
        : null;
    return { items, wellFormed, hole: isIntact ? undefined : new Hole(corrupt) };
  }

  private isInside(position: string, end: string): boolean {
    return this.last < position && position < end;
  }

  /** Locates a subtree whose parent does not say where it belongs. */
  private firstPositionIn(path: readonly number[], end: string): string | undefined {
    const scan = new IndexScan(this.tree, this.decode);
    scan.last = this.last;
    for (const item of scan.rows(path, end)) {
      if (item !== undefined && !(item instanceof Hole)) return item.position;
    }
    return undefined;
  }
}
