/** Mutants that make a watch miss or delay a change. */
import { detectedIn, type Mutant } from '../mutant.ts';

const watchOrder = detectedIn('sim/watch-order');
const watch = 'lib/maps/sequencer/watch/item-watch.ts';
const feed = 'lib/maps/sequencer/tracking/change-feed.ts';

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
        replace: 'item.itemVersion === 0 &&',
        by: 'false &&',
      },
    ],
    test: { file: 'test/sim/watch.test.ts', title: 'garbage-collected' },
  },
  watchOrder(
    'changes-wait-for-reread',
    'a watch holds back the changes of greater keys while an initial item waits to be reread',
    'delays no other item',
    [watch, 'private isInStep = false;', 'private isInStep = false; held = [];'],
    [
      watch,
      'this.queue.add(change);',
      `this.held.push(change);
      if (![...this.changing.keys()].some((key) => key < recordKey))
        for (const held of this.held.splice(0)) this.queue.add(held);`,
    ],
  ),
  watchOrder(
    'listing-pauses-at-pending-write',
    'the initial listing of a watch stops at an item until its write has completed',
    'delays no other item',
    [
      'lib/maps/sequencer/watch/item-watches.ts',
      'count === STEP_COUNT_MAX',
      'count === STEP_COUNT_MAX || this.sequencer.tracker.isPending(key)',
    ],
  ),
  detectedIn('unit/map/change-feed')(
    'feed-notifies-by-key',
    'listeners receive a commit in the order of its keys instead of their own',
    'in the order in which they were added',
    [feed, 'one.subscription.number - other.subscription.number', '0'],
  ),
  detectedIn('sim/isolation/growth')(
    'write-visits-every-watch',
    'a write checks the range of every watch',
    'open watches of separate groups',
    ['lib/maps/sequencer/tracking/range-index.ts', 'from[length] === to[length]', 'false'],
  ),
];
