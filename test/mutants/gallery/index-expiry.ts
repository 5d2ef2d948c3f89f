/** Mutants of the rules that keep indexes correct when the clock jumps forward and back. */
import type { Mutant } from '../mutant.ts';

const file = 'test/sim/index-clock-steps.test.ts';

export const indexExpiryMutants: readonly Mutant[] = [
  {
    id: 'entry-collected-before-item',
    bug: 'an expired index entry is collected while a member stores its item',
    checkers: ['test'],
    changes: [
      { file: 'actors/maintenance/collector.ts', replace: ' && !hasBit(retained, index)', by: '' },
    ],
    test: { file, title: 'after a close during' },
  },
  {
    id: 'entry-collected-before-replay',
    bug: 'an intent does not retain the index entries of its items',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/gc-retention.ts',
        replace: 'of readIntents(store, ring)',
        by: 'of []',
      },
    ],
    test: { file, title: 'replayed transaction' },
  },
  {
    id: 'entry-collected-in-flight',
    bug: 'a clock jump lets an index entry be collected while its item is in flight',
    checkers: ['test'],
    changes: [{ file: 'actors/replica/tombstone-search.ts', replace: ' || hasJumped', by: '' }],
    test: { file, title: 'in flight during a jump' },
  },
  {
    id: 'entry-retained-forever',
    bug: 'a retained index entry is not collected later',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/maintenance/collector.ts',
        replace: 'retained.some(isIndexKey)',
        by: 'false',
      },
    ],
    test: { file, title: 'by the next scan' },
  },
  {
    id: 'entry-of-minority-item-deleted',
    bug: 'a query deletes the entry of an item that repair then restores',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/index/item-indexes.ts',
        replace: 'found.sequenceNumber === 0 &&',
        by: 'false &&',
      },
    ],
    test: { file, title: 'only one replica' },
  },
  {
    id: 'count-trusts-collected-items',
    bug: 'exact ranges survive a process that has only collected garbage',
    checkers: ['test'],
    changes: [{ file: 'lib/maps/sequencer/sequencer.ts', replace: 'hasCollected || ', by: '' }],
    test: { file, title: 'did not use its maps' },
  },
  {
    id: 'set-back-clock-ignored',
    bug: 'reads disagree on an item whose removal a clean shutdown has interrupted',
    checkers: ['test'],
    changes: [
      { file: 'lib/maps/sequencer/recovery/recovery.ts', replace: ' || isSetBack', by: '' },
    ],
    test: { file, title: 'that a process leaves' },
  },
];
