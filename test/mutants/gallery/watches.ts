/** Mutants that make a watch miss a change. */
import type { Mutant } from '../mutant.ts';

export const watchMutants: readonly Mutant[] = [
  {
    id: 'watch-drops-blind-delete',
    bug: 'a watch omits a delete whose previous value was not read',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/watch/item-watches.ts',
        replace: 'wantsBlindDeletes: true',
        by: 'wantsBlindDeletes: false',
      },
    ],
    test: {
      file: 'test/sim/watch.test.ts',
      title:
        'a watch that starts during `clear` reports the delete of each item that a later read finds',
    },
  },
  {
    id: 'read-overtakes-watch',
    bug: 'a read of a remote client overtakes the start of its watch',
    checkers: ['test'],
    changes: [
      { file: 'workers/transport/remote-items.ts', replace: 'this.startingWatchCount++;', by: '' },
    ],
    test: {
      file: 'test/threads/shared/watch-start.test.ts',
      title: 'each change is visible either to a watch or to a later read of its client',
    },
  },
  {
    id: 'watch-omits-collected-item',
    bug: 'a watch omits the expiry of an item that has been garbage-collected',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/watch/item-watches.ts',
        replace: 'item.ticket === 0 &&',
        by: 'false &&',
      },
    ],
    test: { file: 'test/sim/watch.test.ts', title: 'garbage-collected' },
  },
];
