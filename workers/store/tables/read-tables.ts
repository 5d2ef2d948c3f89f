/** Reads and verifies all flushed records of a store, in order of keyspace ID and key. */
import type { RecordKey } from '../../../lib/core/base/address.ts';
import {
  type KeyspaceId,
  keyspaceIdOf,
  type SpaceName,
  spaceNames,
} from '../../../lib/core/store/keyspace-id.ts';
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
    let partition = tables.nextPartition(space, null);
    for (; partition !== null; partition = tables.nextPartition(space, partition)) {
      yield* readKeyspace(tables, keyspaceIdOf(space, partition));
    }
  }
}

function* readKeyspace(tables: RecordTables, keyspaceId: KeyspaceId): Generator<TableChange> {
  for (let after: RecordKey | null = null; ; ) {
    const page = tables.entries(keyspaceId, after, PAGE_COUNT);
    const isLarge = page.some(({ complete }) => (complete?.size ?? 0) > LARGE_BYTES);
    for (const part of isLarge ? page.map((entry) => [entry]) : [page]) {
      for (const { key, record } of tables.withValues(keyspaceId, part))
        yield { keyspaceId, key, record };
    }
    if (page.length < PAGE_COUNT) return;
    after = page.at(-1)!.key;
  }
}
