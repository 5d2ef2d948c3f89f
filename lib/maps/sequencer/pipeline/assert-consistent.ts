/** The expensive assertions of the pipeline (`pipeline.ts`), which run only in the simulator and in tests. */
import type { RecordKey } from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import type { InFlightMap } from '../../../core/base/in-flight-map.ts';
import type { RequestList } from '../../../core/runtime/request-list.ts';
import type { Batch, Change, StagedItem } from './batch.ts';

/** The checks are quadratic, so they are skipped with more pending changes than this. */
const CHANGE_COUNT_MAX = 64;

export function assertConsistent(
  changes: RequestList<Change>,
  latest: InFlightMap<RecordKey, StagedItem>,
): void {
  if (changes.count > CHANGE_COUNT_MAX) return;
  const earlier: Change[] = [];
  for (const change of changes.all()) {
    const { batch } = change;
    assert(batch.changes.includes(change), 'a pending change is in no batch');
    assert(batch.isRunning || batch.state === 'in-doubt', 'a pending change has ended');
    assert(
      batch.callers.every((caller) => caller.batch === batch),
      'a caller waits for another batch',
    );
    assert(!precedes(batch, batch), 'a batch waits for itself');
    for (const other of earlier) {
      const isOrdered = other.batch === batch || precedes(other.batch, batch);
      assert(
        isOrdered || !isOverwritten(other, change),
        'conflicting changes can commit in any order',
      );
    }
    earlier.push(change);
  }
  for (const { change } of latest.values())
    assert(earlier.includes(change), 'a staged write has no pending change');
}

/** True if a change writes what an earlier one has read or written. */
function isOverwritten(earlier: Change, { writes, entries }: Change): boolean {
  const isWritten = (key: RecordKey) =>
    earlier.writes.some(({ location }) => location.recordKey === key);
  return (
    writes.some(
      ({ location: { recordKey } }) => earlier.ranges.has(recordKey) || isWritten(recordKey),
    ) || entries.some(({ entry }) => earlier.ranges.has(entry.recordKey))
  );
}

function precedes(earlier: Batch, later: Batch): boolean {
  const found = new Set(later.predecessors);
  for (const { predecessors } of found) for (const batch of predecessors) found.add(batch);
  return found.has(earlier);
}
