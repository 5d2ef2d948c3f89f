/** Reads and verifies all flushed records of a store, in the order of their rows. */
import { type SpaceName, spaceNames } from '../../../lib/core/store/keyspace-id.ts';
import type { RecordTables, TableChange } from './record-tables.ts';

/** The number of records that are read at a time. */
const PAGE_COUNT = 32;

/** If a page has a record above this size, its values are read one at a time. */
const LARGE_BYTES = 64 * 1024;

export function* readTables(
  tables: RecordTables,
  spaces: readonly SpaceName[] = spaceNames,
): Generator<TableChange> {
  for (const space of spaces) {
    for (const page of tables.pages(space, PAGE_COUNT)) {
      const isLarge = page.some(({ complete }) => (complete?.size ?? 0) > LARGE_BYTES);
      for (const part of isLarge ? page.map((entry) => [entry]) : [page]) {
        const entries = tables.withValues(part, ({ keyspaceId }) => keyspaceId);
        for (const [index, { key, record }] of entries.entries())
          yield { keyspaceId: part[index]!.keyspaceId, key, record };
      }
    }
  }
}
