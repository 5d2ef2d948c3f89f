/**
 * Finds out how the records of a corrupt file are sorted. The format version in the header has no
 * checksum, so only verified rows count as evidence. A row or segment never verifies in the wrong order.
 */
import { PARTITION_COUNT_MAX } from '../../../../lib/core/store/keyspace-id.ts';
import type { DiskSteps } from '../../wal/disk-steps.ts';
import { type BtreePage, readBtreePage, readRow } from '../pages/btree-page.ts';
import type { PageTree } from '../pages/page-tree.ts';
import type { StorePages } from '../pages/store-pages.ts';
import { KEY_ORDER_FORMAT_VERSION } from '../tables/key-table.ts';
import { decodeRow } from './key-survey.ts';
import { manifestRanges } from './manifest-ranges.ts';
import { type RecordOrder, runAt } from './positions.ts';

export function* findRecordOrder(pages: StorePages, tree: PageTree): DiskSteps<RecordOrder> {
  if (pages.meta !== null)
    return pages.meta.formats[0]! >= KEY_ORDER_FORMAT_VERSION ? 'key' : 'partition';
  for (const page of possibleRecordPages(pages, tree)) {
    for (const cell of page?.cells ?? []) {
      const columns = readRow(tree.file, cell);
      for (const order of ['key', 'partition'] as const)
        if (decodeRow(order, 'records', columns)?.isIntact) return order;
    }
    yield;
  }
  for (const { from, tags } of manifestRanges('key', tree, pages.rootOf('manifest'))) {
    if (runAt(from) >= PARTITION_COUNT_MAX) break;
    if (tags !== null) return 'key';
  }
  return 'partition';
}

function* possibleRecordPages(pages: StorePages, tree: PageTree): Generator<BtreePage | null> {
  for (const [, page] of tree.pagesOf(pages.rootOf('record'), 'index')) yield page;
  for (const number of tree.orphans.index) yield readBtreePage(tree.file, number, 'index');
}
