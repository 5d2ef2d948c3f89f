/**
 * Reads the key rows of the pages that have lost their parents (see `workers/storage/store/pages/page-tree.ts`).
 *
 * Such a page may be free, so a valid checksum does not make its rows current. Nor does the manifest,
 * which lists keys but not their versions. A row is current only if the pointer map records its page as
 * in use, or if the value table confirms it. All other rows are unconfirmed.
 */
import { hashOfKey } from '../../../../lib/core/store/key-hash.ts';
import { spaceNames } from '../../../../lib/core/store/keyspace-id.ts';
import type { DiskSteps } from '../../wal/disk-steps.ts';
import { readBtreePage, readRow } from '../pages/btree-page.ts';
import { byPosition } from '../pages/index-scan.ts';
import type { PageTree } from '../pages/page-tree.ts';
import { decodeRow, type FoundRow } from './key-survey.ts';
import { type KeyRange, keyAt, keyspaceAt, type RecordOrder } from './positions.ts';
import type { ValueLookup } from './value-lookup.ts';

interface OrphanedRow extends FoundRow {
  readonly page: number;
}

/** The rows that orphans have for one key. */
export interface OrphanedKey {
  readonly position: string;
  readonly rows: readonly FoundRow[];
  /** The row that is certainly current, if there is one. */
  readonly current: FoundRow | undefined;
}

/** Merges the rows of all orphans in key order. It holds only the pages that span the current key. */
export class OrphanedRows {
  private readonly order: RecordOrder;
  private readonly tree: PageTree;
  private readonly values: ValueLookup;
  /** The unread pages with the positions of their first rows, in descending order. */
  private readonly pages: { readonly number: number; readonly position: string }[] = [];
  /** The remaining rows of the pages that have been read, in descending order. */
  private readonly rows: OrphanedRow[] = [];

  constructor(order: RecordOrder, tree: PageTree, values: ValueLookup) {
    this.order = order;
    this.tree = tree;
    this.values = values;
  }

  /** Returns true if any orphan has an intact row. */
  *load(): DiskSteps<boolean> {
    for (const number of this.tree.orphans.index) {
      const [first] = this.rowsOf(number).sort(byPosition);
      if (first !== undefined) this.pages.push({ number, position: first.position });
      yield;
    }
    return this.pages.sort(descending).length > 0;
  }

  /**
   * Yields the keys of a range, and `undefined` wherever the caller may pause. Each call continues
   * after the keys of the previous one.
   */
  *keysIn({ from, to }: KeyRange): Generator<OrphanedKey | undefined, void> {
    const { pages, rows } = this;
    for (;;) {
      const position = rows.at(-1)?.position ?? to;
      const page = pages.at(-1);
      if (page !== undefined && page.position <= position && page.position < to) {
        rows.push(...this.rowsOf(pages.pop()!.number));
        rows.sort(descending);
        yield;
      } else if (position < to) {
        const same = rows.splice(rows.findLastIndex((row) => row.position !== position) + 1);
        if (position >= from) yield { position, rows: same, current: same.find(this.isCurrent) };
      } else return;
    }
  }

  private readonly isCurrent = ({ page, position, entry: { complete } }: OrphanedRow): boolean =>
    this.tree.isInUse(page) ||
    (complete !== undefined &&
      this.values.confirms(complete, hashOfKey(keyspaceAt(position), keyAt(position))));

  /** A row's checksum covers its keyspace, so it also identifies the row's table. */
  private rowsOf(page: number): OrphanedRow[] {
    const { file } = this.tree;
    return (readBtreePage(file, page, 'index')?.cells ?? []).flatMap((cell) => {
      const columns = readRow(file, cell);
      for (const space of spaceNames) {
        const row = decodeRow(this.order, space, columns);
        if (row?.isIntact) return { ...row, page };
      }
      return [];
    });
  }
}

function descending(one: { position: string }, other: { position: string }): number {
  return byPosition(other, one);
}
