/** Reads and verifies all flushed records of a store, in order of keyspace ID and key. */
import type { RecordKey } from '../../../lib/core/base/address.ts';
import { type KeyspaceId, keyspaceIdOf, spaceNames } from '../../../lib/core/store/keyspace-id.ts';
import type { RecordTables, TableChange } from './record-tables.ts';

/** The number of records that are read at a time. Each may have several megabytes. */
const PAGE_COUNT = 32;

export function* readTables(tables: RecordTables): Generator<TableChange> {
  for (const space of spaceNames) {
    let partition = tables.nextPartition(space, null);
    for (; partition !== null; partition = tables.nextPartition(space, partition)) {
      yield* readKeyspace(tables, keyspaceIdOf(space, partition));
    }
  }
}

function* readKeyspace(tables: RecordTables, keyspaceId: KeyspaceId): Generator<TableChange> {
  for (let after: RecordKey | null = null; ; ) {
    const page = tables.withValues(keyspaceId, tables.entries(keyspaceId, after, PAGE_COUNT));
    for (const { key, record } of page) yield { keyspaceId, key, record };
    if (page.length < PAGE_COUNT) return;
    after = page.at(-1)!.key;
  }
}
