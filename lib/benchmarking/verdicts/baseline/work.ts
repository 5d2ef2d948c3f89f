/**
 * The rules by which both gates compare the work of an operation with its baseline. More work is a
 * regression. Less work is an improvement, unless the operation has stopped doing its job.
 */
import type { LogicalWork } from '../../../core/base/work-counts.ts';
import type { Work } from '../../workloads/task.ts';

export type WorkName = keyof LogicalWork | keyof Work;

/** The totals or the means of one operation. A baseline may lack some of them. */
export type WorkFigures = Readonly<Partial<Record<WorkName, number>>>;

export type WorkChange =
  | 'same'
  | 'less work'
  | 'more work'
  | 'does nothing'
  | 'writes nothing'
  | 'finds nothing';

/**
 * The rows that an operation may read for each call that it saves. The fix of an N+1 query may examine an
 * index entry and an item in place of each get, but it may not scan the whole map.
 */
const ROWS_PER_CALL = 2;

/** The rows that an operation must save for each call that it adds, as when two lookups replace a scan. */
const SAVED_ROWS_PER_CALL = 20;

/** A saved call is worth at least this many bytes for each of its rows, even if the values are smaller. */
const ROW_BYTES_MIN = 100;

/**
 * Compares one figure that both runs have.
 * @param margin The factor by which the figure can vary without a change of the code.
 * @returns the change, and the highest value that passes
 */
export function compareWork(
  name: WorkName,
  before: WorkFigures,
  after: WorkFigures,
  margin: number,
): { change: WorkChange; allowed: number } {
  const [was, is] = [before[name]!, after[name]!];
  const allowed = was * margin + creditOf(name, before, after);
  if (is > allowed) return { change: 'more work', allowed };
  if (is * margin >= was) return { change: 'same', allowed };
  return { change: (is === 0 ? lossOf(name, after) : null) ?? 'less work', allowed };
}

/** Returns the increase of a figure that the operation has paid for by saving other work. */
function creditOf(name: WorkName, before: WorkFigures, after: WorkFigures): number {
  const savedOf = (of: WorkName): number => Math.max(0, (before[of] ?? 0) - (after[of] ?? 0));
  switch (name) {
    case 'calls':
      return savedOf('rowsExamined') / SAVED_ROWS_PER_CALL;
    case 'reads':
      return savedOf('items') / SAVED_ROWS_PER_CALL;
    case 'items':
      return ROWS_PER_CALL * savedOf('reads');
    case 'rowsExamined':
    case 'rowsReturned':
      return ROWS_PER_CALL * savedOf('calls');
    case 'bytesRead': {
      const rowBytes = before.rowsReturned ? before.bytesRead! / before.rowsReturned : 0;
      return ROWS_PER_CALL * savedOf('calls') * Math.max(rowBytes, ROW_BYTES_MIN);
    }
    // A transaction that replaces single writes also stores its intent record.
    case 'replicaWrites':
      return before.replicaWrites === 0 ? 0 : savedOf('calls');
    default:
      return 0;
  }
}

/** Returns what an operation has stopped doing if a figure has fallen to zero, or `null` if that is harmless. */
function lossOf(name: WorkName, after: WorkFigures): WorkChange | null {
  switch (name) {
    case 'calls':
    case 'reads':
      return after.calls || after.writes ? null : 'does nothing';
    case 'rowsWritten':
    case 'writes':
      return after.rowsWritten ? null : 'writes nothing';
    // A write that no longer reads its item first has nothing to find.
    case 'rowsReturned':
      return after.rowsExamined === 0 && after.rowsWritten ? null : 'finds nothing';
    case 'items':
      return after.reads === 0 ? null : 'finds nothing';
    default:
      return null;
  }
}
