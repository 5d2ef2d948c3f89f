/** Mutants that let a cursor reveal its position, or lose the key of stored cursors. */
import { detectedIn, type Mutant } from '../mutant.ts';

const inPages = detectedIn('threads/requests/hidden-cursors');
const inFiles = detectedIn('threads/files/cursor-key');
const inTables = detectedIn('threads/table/formats');
const filter = 'lib/maps/api/calls/item-filter.ts';

export const cursorMutants: readonly Mutant[] = [
  inPages('cursor-is-plain', 'a cursor is not encrypted', 'a filtered page', [
    'lib/core/base/cursor.ts',
    'if (scope.cipher?.hasKey !== true) return',
    'return',
  ]),
  inPages(
    'hidden-cursor-repeats',
    'equal cursors show that two pages end at the same rejected key',
    'a filtered page',
    [filter, 'positionOf(stop), true)', 'positionOf(stop))'],
  ),
  inTables(
    'keyless-page-ends-at-rejected-key',
    'a table without a key returns a rejected key in a plain cursor',
    'may only read',
    [filter, 'listing.scope.cipher?.hasKey === false', 'false'],
  ),
  detectedIn('sim/index-conditions')(
    'update-cursor-widens',
    '`updateMany` accepts the cursor of a range that starts later',
    'disjoint',
    ['lib/maps/api/bulk/update-cursor.ts', 'ownStart < start || '],
  ),
  inFiles('report-has-cursor-key', '`ringlet inspect` prints the key', 'shows the key', [
    'workers/storage/inspect/inspect.ts',
    ', cursorKey: undefined',
  ]),
];
