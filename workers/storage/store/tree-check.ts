/**
 * Compares the records of a store with its Merkle trees while no node runs on it, which reveals lost
 * page writes (`actors/replica/stale-keys.ts`). The trees come from the shutdown snapshot, so a store
 * that has committed anything since cannot be checked. The check reads no values, and yields after
 * each record.
 */
import { PartitionTrees } from '../../../actors/replica/partition-trees.ts';
import { readSavedTrees, type SnapshotSource } from '../../../actors/replica/shutdown-snapshot.ts';
import { StaleKeys } from '../../../actors/replica/stale-keys.ts';
import type { PartitionId } from '../../../lib/core/base/address.ts';
import type { Gap } from '../../../lib/core/store/gaps.ts';
import { keyspaceIdOf, partitionOfKeyspace, spaceOf } from '../../../lib/core/store/keyspace-id.ts';
import { CORRUPT, type PartitionEntry } from '../../../lib/core/store/partition-store.ts';
import { isRemoval } from '../../../lib/core/store/removal-marker.ts';
import type { LogIndex } from '../wal/log-index.ts';
import type { RecordTables } from './tables/record-tables.ts';

const PAGE_COUNT = 256;

interface CheckedStore extends SnapshotSource {
  /** Lists the outlines of all records, in any order. */
  listOutlines(): Iterable<PartitionEntry>;
}

/** Returns the keys that may be stale according to the shutdown snapshot. */
export function* findStaleGaps(store: CheckedStore): Generator<undefined, Gap[]> {
  const saved = readSavedTrees(store);
  if (saved.size === 0) return [];
  const built = yield* buildTrees(store);
  const stale = new Map(
    [...saved].flatMap(([partition, trees]) => {
      const difference = trees.compare(built.get(partition) ?? new PartitionTrees());
      if (difference === null) return [];
      return [[partition, { difference, keys: new StaleKeys(difference.leaves) }] as const];
    }),
  );
  if (stale.size === 0) return [];
  for (const { partition, key } of store.listOutlines()) {
    stale.get(partition)?.keys.visit(key);
    yield;
  }
  return [...stale].flatMap(([partition, { keys, difference }]) =>
    keys.gapsOf(partition, difference),
  );
}

function* buildTrees(store: CheckedStore): Generator<undefined, Map<PartitionId, PartitionTrees>> {
  const built = new Map<PartitionId, PartitionTrees>();
  for (const { partition, key, record, complete } of store.listOutlines()) {
    const trees = built.get(partition) ?? new PartitionTrees();
    built.set(partition, trees);
    if (record === CORRUPT) trees.addCorruptKey(key);
    else trees.add(key, record, complete);
    yield;
  }
  return built;
}

/** Combines the tables of a file with its replayed log. Unlike a store, it also reads formats 6 to 9. */
export function replayedStore(
  tables: RecordTables,
  logged: LogIndex,
  state: Omit<SnapshotSource, 'notes'>,
): CheckedStore {
  return {
    ...state,
    notes: {
      get(partition, key) {
        const keyspaceId = keyspaceIdOf('notes', partition);
        const record = logged.get(keyspaceId, key);
        if (record === null) return tables.get(keyspaceId, key);
        return isRemoval(record) ? null : record;
      },
    },
    *listOutlines() {
      for (const page of tables.pages('records', PAGE_COUNT)) {
        for (const { keyspaceId, key, record, complete } of page) {
          if (logged.has(keyspaceId, key)) continue;
          yield { partition: partitionOfKeyspace(keyspaceId), key, record, complete };
        }
      }
      for (const { keyspaceId, key } of logged.sorted.keys()) {
        if (spaceOf(keyspaceId) !== 'records') continue;
        const record = logged.get(keyspaceId, key)!;
        if (!isRemoval(record)) yield { partition: partitionOfKeyspace(keyspaceId), key, record };
      }
    },
  };
}
