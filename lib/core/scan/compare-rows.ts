/**
 * Builds a page from the rows that nodes have listed for a direct read of a range.
 *
 * Invariants:
 * 1. The page ends at the last key that every reply covers.
 * 2. It has a record only if all nodes of the quorum have listed the same digest, and it silently omits
 *    a key only if none of them has a value. Nothing is merged, so neither tombstones nor GC epochs
 *    need to be compared.
 */
import {
  type ActorAddress,
  isBefore,
  type KeyOrder,
  keyAfter,
  type PartitionId,
  type RecordKey,
} from '../base/address.ts';
import type { NodeReadReply } from '../protocol/messages.ts';
import { nearestEnd } from './merge-pages.ts';
import { agreedRecord, RowCursor, RowStatus } from './read-rows.ts';

/** An entry of a page. It has no record if its key needs a get, as a large value does. */
export interface FoundRecord {
  readonly key: RecordKey;
  readonly partition: PartitionId;
  readonly record: Uint8Array | null;
  /** The node that returned this key. */
  readonly coordinator: ActorAddress;
}

export interface DirectPage {
  /** The entries in scan order, except for those in `declined` and `differing`. */
  readonly found: FoundRecord[];
  readonly through: RecordKey | null;
  /** The partitions that a coordinator must read, up to `through`. */
  readonly declined: ReadonlySet<PartitionId>;
  /** For other partitions, the range that a coordinator must read because the replicas differ in it. */
  readonly differing: ReadonlyMap<PartitionId, { from: RecordKey; to: RecordKey }>;
}

/**
 * @param readersOf The quorum of each partition. All of its nodes have replied, unless it is `declined`.
 */
export function compareRows(
  replies: ReadonlyMap<ActorAddress, NodeReadReply>,
  readersOf: readonly (readonly ActorAddress[] | null)[],
  declined: ReadonlySet<PartitionId>,
  order: KeyOrder,
): DirectPage {
  const through = nearestEnd([...replies.values()], order);
  const byNode: RowCursor[] = [];
  const heap: Head[] = [];
  for (const [node, reply] of replies) {
    const cursor = new RowCursor(reply);
    byNode[node] = cursor;
    cursor.nextListed();
    if (cursor.key !== null) heap.push({ key: cursor.key, cursor });
  }
  heap.sort((a, b) => (isBefore(a.key, b.key, order) ? -1 : 1));
  const found: FoundRecord[] = [];
  const differing = new Map<PartitionId, { from: RecordKey; to: RecordKey }>();
  for (let first = firstOf(heap, order); first !== null; first = firstOf(heap, order)) {
    const { partition } = first;
    const key = first.key!;
    if (through !== null && isBefore(through, key, order)) break;
    if (declined.has(partition)) {
      first.nextListed();
      continue;
    }
    const readers = readersOf[partition]!;
    const supplier = byNode[readers[0]!]!;
    // A coordinated page would omit a large record too, and its get consults a quorum anyway.
    const isLarge =
      supplier.record === null &&
      supplier.status === RowStatus.found &&
      supplier.key === key &&
      supplier.partition === partition;
    let record = agreedRecord(byNode, readers);
    for (let rank = 0; rank < readers.length; rank++) {
      const cursor = byNode[readers[rank]!]!;
      if (cursor.key === key && cursor.partition === partition) cursor.nextListed();
      else record = null;
    }
    if (record !== null || isLarge)
      found.push({ key, partition, record, coordinator: readers[0]! });
    else if (!differing.has(partition)) differing.set(partition, { from: key, to: keyAfter(key) });
    else if (order === 'ascending') differing.get(partition)!.to = keyAfter(key);
    else differing.get(partition)!.from = key;
  }
  const isOutside = ({ partition, key }: FoundRecord): boolean => {
    const range = differing.get(partition);
    return range === undefined || key < range.from || key >= range.to;
  };
  return {
    found: differing.size === 0 ? found : found.filter(isOutside),
    through,
    declined,
    differing,
  };
}

/** A cursor in a binary heap, with the key that it had when it was last placed. */
interface Head {
  key: RecordKey;
  readonly cursor: RowCursor;
}

/** Returns the cursor with the next key. Cursors that have advanced sink once they reach the top. */
function firstOf(heap: Head[], order: KeyOrder): RowCursor | null {
  while (heap.length > 0) {
    let head = heap[0]!;
    const { key } = head.cursor;
    if (key === head.key) return head.cursor;
    if (key !== null) head.key = key;
    else if (heap.length === 1) break;
    else head = heap.pop()!;
    let index = 0;
    for (let child = 1; child < heap.length; child = 2 * index + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1]!.key, heap[child]!.key, order))
        child++;
      if (!isBefore(heap[child]!.key, head.key, order)) break;
      heap[index] = heap[child]!;
      index = child;
    }
    heap[index] = head;
  }
  return null;
}
