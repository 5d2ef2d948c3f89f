/** Reads the stores of a closed cluster together, to find their damage and what survives of it. */
import { decodeHint } from '../../actors/replica/hint-table.ts';
import { walkOutlines } from '../../actors/replica/record-walk.ts';
import type { PartitionId, RecordKey } from '../core/base/address.ts';
import { copyBytes } from '../core/base/bytes.ts';
import { mergeRecords } from '../core/clock/version-set.ts';
import { preferenceList } from '../core/ring/preference-lists.ts';
import type { Ring } from '../core/ring/ring.ts';
import { coversKey, type Gap } from '../core/store/gaps.ts';
import type {
  PartitionEntry,
  PartitionStore,
  RecordSpace,
  StoreEntry,
} from '../core/store/partition-store.ts';

/** The open stores of a cluster, by node ID. */
export type StoreSet = ReadonlyMap<string, PartitionStore>;

export type KeyRange = Pick<Gap, 'partition' | 'from' | 'to'>;

const PAGE_COUNT = 64;

export function* partitionsOf(space: RecordSpace): Generator<PartitionId> {
  let partition = space.nextPartition(null);
  for (; partition !== null; partition = space.nextPartition(partition)) yield partition;
}

/** Lists the outlines of all partitions in one pass. The caller may remove the current record. */
export function outlinesOf(
  store: PartitionStore,
  after: RecordKey | null = null,
): Generator<PartitionEntry> {
  return walkOutlines(store, [...partitionsOf(store)], after);
}

/** Lists the entries of a range. The caller may change the store between two entries. */
export function* entriesIn<Entry extends StoreEntry>(
  source: { entries(...page: Parameters<RecordSpace['entries']>): Entry[] },
  { partition, from, to }: KeyRange,
): Generator<Entry> {
  // A page starts after a key, so the listing starts after the last key that precedes the range.
  let after =
    from === '' ? null : (source.entries(partition, from, 1, 'descending')[0]?.key ?? null);
  for (;;) {
    const page = source.entries(partition, after, PAGE_COUNT, 'ascending', to);
    yield* page.filter(({ key }) => key !== to);
    if (page.length < PAGE_COUNT) return;
    after = page.at(-1)!.key;
  }
}

/** Lists each key of a gap that any store has as a record or a hint, once and in no particular order. */
export function* knownKeys(stores: StoreSet, gap: Gap): Generator<RecordKey> {
  const seen = new Set<RecordKey>();
  for (const { outlines, hints } of stores.values()) {
    for (const source of [outlines, hints]) {
      for (const { key } of entriesIn<StoreEntry>(source, gap)) {
        if (seen.has(key) || !coversKey(gap, key)) continue;
        seen.add(key);
        yield key;
      }
    }
  }
}

/** Merges all intact replicas and hints of a key. Returns `null` if there are none. */
export function survivorOf(
  stores: StoreSet,
  partition: PartitionId,
  key: RecordKey,
): Uint8Array | null {
  let merged: Uint8Array | null = null;
  for (const store of stores.values()) {
    const hint = store.hints.get(partition, key);
    const hinted = hint instanceof Uint8Array ? copyBytes(decodeHint(hint).record) : null;
    for (const record of [hinted, store.get(partition, key)]) {
      if (!(record instanceof Uint8Array)) continue;
      merged = copyBytes(merged === null ? record : mergeRecords(merged, record));
    }
  }
  return merged;
}

export function replicaNodesOf(ring: Ring, partition: PartitionId, n: number): string[] {
  const addresses = preferenceList(ring, partition, n);
  return ring.members.filter(({ address }) => addresses.includes(address)).map(({ id }) => id);
}
