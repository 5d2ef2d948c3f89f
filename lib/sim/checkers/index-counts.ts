/**
 * Checks the counts that read only index entries against the history of a map's operations (I23). A
 * count must include each item in exactly one state that the item may have had during the call.
 */

import { keyAfterPrefix } from '../../client/bucket/scan.ts';
import type { RecordKey } from '../../core/base/address.ts';
import type { Ring } from '../../core/ring/ring.ts';
import { entryPartition } from '../../maps/contract/format/entry-keys.ts';
import { entireIndex } from '../../maps/contract/format/key-ranges.ts';
import type { MapIndex } from '../../maps/contract/format/map-index.ts';
import type { EntrySelection } from '../../maps/contract/store/index-access.ts';
import { entryOfWriter } from './index-entries.ts';
import type { ItemOperation } from './item-history.ts';

export interface IndexCount {
  /** The encoded value whose entries were counted, or `null` for the entire index. */
  readonly value: string | null;
  readonly beganMs: number;
  readonly endedMs: number;
  readonly count: number;
}

export function selectionOf(
  ring: Ring,
  map: string,
  index: MapIndex,
  value: string | null,
): EntrySelection {
  const { id } = index;
  const entire = entireIndex(map, id);
  if (value === null) return { map, id, ranges: [entire] };
  const from = (entire.from + value) as RecordKey;
  const partition = entryPartition(ring, map, index, from);
  return { map, id, ranges: [{ partition, from, to: keyAfterPrefix(from) as RecordKey }] };
}

/** Returns the problem with a count, or `null` if the operations explain it. */
export function checkCount(
  counted: IndexCount,
  keys: readonly RecordKey[],
  operations: readonly ItemOperation[],
): string | null {
  const { value, count, beganMs, endedMs } = counted;
  const matches = (writer: number): boolean =>
    writer >= 0 && (value === null || entryOfWriter(writer) === value);
  const states = keys.map((key) => possibleWriters(key, counted, operations));
  const min = states.filter((writers) => writers.every(matches)).length;
  const max = states.filter((writers) => writers.some(matches)).length;
  if (min <= count && count <= max) return null;
  return `an index count from ${beganMs} to ${endedMs} ms returned ${count}, but ${min} to ${max} items matched`;
}

/** Returns the operations whose value an item may have had during a count. -1 stands for no value. */
function possibleWriters(
  key: RecordKey,
  { beganMs, endedMs }: IndexCount,
  operations: readonly ItemOperation[],
): number[] {
  const isEarlier = (one: ItemOperation): boolean =>
    one.outcome === 'done' && one.endedMs < beganMs;
  const last = operations.findLast((one) => isEarlier(one) && one.keys.includes(key));
  const lastWrite = operations.findLast((one) => isEarlier(one) && one.writes.includes(key));
  const later = operations.filter((one) => {
    // A write whose caller has given up can still follow a read of the same process, but not a write.
    const mayContinue = one.outcome === 'open' && one.processIndex === last?.processIndex;
    if (one.endedMs < ((mayContinue ? lastWrite : last)?.beganMs ?? 0)) return false;
    return one.beganMs <= endedMs && one.outcome !== 'failed' && one.writes.includes(key);
  });
  return [last?.writerAt(key) ?? -1, ...later.map((one) => one.writerAt(key))];
}
