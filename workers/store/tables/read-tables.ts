/** Reads and verifies all flushed records of a store, in the order of their rows. */
import { type SpaceName, spaceNames, spaceOf } from '../../../lib/core/store/keyspace-id.ts';
import type { RecordTables, RowPosition, TableChange } from './record-tables.ts';

/** The number of records that are read at a time. */
const PAGE_COUNT = 32;

/** If a page has a record above this size, its values are read one at a time. */
const LARGE_BYTES = 64 * 1024;

/** @param after The last row of an earlier read, which this one continues. */
export function* readTables(
  tables: RecordTables,
  spaces: readonly SpaceName[] = spaceNames,
  after: RowPosition | null = null,
): Generator<TableChange> {
  const firstSpace = after && spaceOf(after.keyspaceId);
  for (const space of firstSpace === null ? spaces : spaces.slice(spaces.indexOf(firstSpace))) {
    for (let page of tables.pages(space, PAGE_COUNT, space === firstSpace ? after! : undefined)) {
      if (after !== null)
        page = page.filter((row) => row.key !== after.key || row.keyspaceId > after.keyspaceId);
      const isLarge = page.some(({ complete }) => (complete?.size ?? 0) > LARGE_BYTES);
      for (const part of isLarge ? page.map((entry) => [entry]) : [page]) {
        const entries = tables.withValues(part, ({ keyspaceId }) => keyspaceId);
        for (const [index, { key, record }] of entries.entries())
          yield { keyspaceId: part[index]!.keyspaceId, key, record };
      }
    }
  }
}
