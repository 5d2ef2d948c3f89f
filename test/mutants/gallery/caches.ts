/** Mutants of the rules that decide which caches and replicas a read may trust. */
import type { Mutant } from '../mutant.ts';

const shortcuts = 'lib/client/read-shortcuts.ts';
const outages = 'lib/maps/sequencer/tracking/outage-tracker.ts';
const file = 'test/unit/client/read-shortcuts.test.ts';

export const cacheMutants: readonly Mutant[] = [
  {
    id: 'cache-without-a-majority',
    bug: 'the row cache serves reads although a majority is down',
    checkers: ['test'],
    changes: [
      {
        file: shortcuts,
        replace: 'ready.length >= quorumSize(r, owners.length)',
        by: 'ready.length > 0',
      },
    ],
    test: { file, title: 'only while a majority responds' },
  },
  {
    id: 'shortcut-ignores-hints',
    bug: 'a sloppy read bypasses the fallback node that holds a hint',
    checkers: ['test'],
    changes: [{ file: shortcuts, replace: 'strict ? owners : null', by: 'owners' }],
    test: { file, title: 'a hint affects only' },
  },
  {
    id: 'shortcut-hides-link-faults',
    bug: 'a read bypasses a faulty link between its replica nodes',
    checkers: ['test'],
    changes: [
      {
        file: shortcuts,
        replace: 'this.areLinksIntact(health.upOf(owners))',
        by: 'this.areLinksIntact([])',
      },
    ],
    test: { file, title: 'a link fault affects only' },
  },
  {
    id: 'shortcut-with-an-old-ring',
    bug: 'a client reads directly from the replica nodes of an outdated ring',
    checkers: ['test'],
    changes: [{ file: shortcuts, replace: 'ringEpoch !== lists.ring.epoch', by: 'false' }],
    test: { file, title: 'an outdated ring' },
  },
  {
    id: 'cache-forgets-earlier-outages',
    bug: 'an item stays cached although its replica nodes have failed one after another',
    checkers: ['test'],
    changes: [{ file: outages, replace: 'outage > ignoredCount', by: 'outage > checkedCount' }],
    test: { file, title: 'restarted one by one' },
  },
  {
    id: 'cache-outlives-a-removed-node',
    bug: 'an item stays cached although its only replica node was removed',
    checkers: ['test'],
    // The outage and the ring change each clear the cache.
    changes: [
      { file: outages, replace: 'return everyPartition;', by: '' },
      {
        file: 'lib/maps/sequencer/tracking/write-tracker.ts',
        replace: 'if (hasMoved) this',
        by: 'if (false) this',
      },
    ],
    test: { file, title: 'lost with a removed node' },
  },
  {
    id: 'cache-outlives-a-rollback',
    bug: 'a node keeps its cached records after it discovers that its store was rolled back',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/read-cache-publisher.ts',
        replace: 'if (this.isOpen) copies.clear();',
        by: '',
      },
    ],
    test: { file, title: 'withdraws its cached records' },
  },
  {
    id: 'get-trusts-wiped-nodes',
    bug: 'a get of a map item accepts a majority that has lost its records',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/reread.ts',
        replace: 'isBucketKey(subject) || !isPartialMajority',
        by: 'true',
      },
    ],
    test: { file: 'test/unit/client/reread.test.ts', title: 'only wiped replicas respond' },
  },
];
