/** Mutants of `updateMany` and `drop`, which the bulk run of a seed detects. */
import { busyMap } from '../map-plans.ts';
import type { Mutant } from '../mutant.ts';

const updateMany = 'lib/api/map/bulk/update-many.ts';

const bulk = {
  checkers: ['I29'],
  isBulk: true,
  // Fsyncs take time, so other writes often complete between a scan and its updates.
  plan: { ...busyMap, syncMs: 4 },
} as const;

export const bulkMutants: readonly Mutant[] = [
  {
    ...bulk,
    id: 'update-many-trusts-scan',
    bug: '`updateMany` overwrites an item that was written since its scan.',
    changes: [{ file: updateMany, replace: 'current!.ticket === scanned.ticket', by: 'true' }],
  },
  {
    ...bulk,
    id: 'drop-keeps-entries',
    bug: '`drop` removes the definition of an index, but not its entries.',
    changes: [
      {
        file: 'lib/api/map/index/backfill.ts',
        replace: "await items.set('removeIndex', location, REMOVAL, settings);",
        by: '',
      },
    ],
  },
];
