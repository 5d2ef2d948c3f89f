/** Reads and verifies all flushed records of a store, in the order of their rows. */
import { type SpaceName, spaceNames } from '../../../../lib/core/store/keyspace-id.ts';
import type { TableEntry } from './key-row.ts';
import type { RecordTables, TableChange } from './record-tables.ts';

/** The default number of records that are read at a time. */
const PAGE_COUNT = 32;

/** If the values of a page exceed this size, they are read one at a time. */
const LARGE_BYTES = 2 * 1024 * 1024;

/** A complete record, with its verified digest if the tables store one. */
export type TableRow = TableChange & Pick<TableEntry, 'complete'>;

export function* readTables(
  tables: RecordTables,
  spaces: readonly SpaceName[] = spaceNames,
  pageCount = PAGE_COUNT,
): Generator<TableRow> {
  for (const space of spaces) {
    for (const page of tables.pages(space, pageCount)) {
      const isLarge = page.reduce((sum, row) => sum + (row.complete?.size ?? 0), 0) > LARGE_BYTES;
      for (const part of isLarge ? page.map((entry) => [entry]) : [page]) {
        const entries = tables.withValues(part, ({ keyspaceId }) => keyspaceId);
        for (const [index, { key, record }] of entries.entries()) {
          const { keyspaceId, complete } = part[index]!;
          yield { keyspaceId, key, record, complete };
        }
      }
    }
  }
}
