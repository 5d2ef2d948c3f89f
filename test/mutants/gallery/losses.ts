/** Bugs in the decision whether a damaged cluster may continue, and in the recovery from a loss. */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { healthy } from '../bucket-plans.ts';
import { busyMap } from '../map-plans.ts';
import type { Mutant } from '../mutant.ts';

/** Nodes lose their stores faster than they can recover, so a majority is soon affected. */
const lostStores: Partial<Plan> = { faults: ['wipe'], isWithinModel: false };

export const lossMutants: readonly Mutant[] = [
  {
    id: 'one-replica-is-enough',
    bug: 'a lost store is replaced as long as each partition has one other replica',
    checkers: ['I1', 'I2'],
    changes: [
      {
        file: 'lib/core/runtime/loss-tolerance.ts',
        replace: '2 * lost.length <= owners.length',
        by: 'lost.length < owners.length',
      },
    ],
    // Lost messages leave the last replica without some writes.
    plan: {
      ...healthy,
      ...lostStores,
      keys: 100,
      faults: ['wipe', 'loss'],
      loss: 0.3,
      faultsPerSecond: 2,
      operationsPerSecond: 100,
      rounds: 12,
      durationMs: 12_000,
    },
  },
  {
    id: 'recovering-node-is-complete',
    bug: 'a node that is still recovering from a loss stands in for a second one',
    checkers: ['test'],
    changes: [
      { file: 'actors/replica/partition-metadata.ts', replace: '[...this.amnesic]', by: '[]' },
    ],
    test: {
      file: 'test/threads/files/lost-majority.test.ts',
      title: 'a node that is still recovering from a loss cannot stand in for a second one',
    },
  },
  {
    id: 'recovery-keeps-indexes',
    bug: 'the indexes stay complete after their entries were removed for a loss',
    checkers: ['I33'],
    isBulk: true,
    changes: [{ file: 'lib/recovery/map-metadata.ts', replace: '.map(asIncomplete)', by: '' }],
    plan: { ...busyMap, ...lostStores, nodes: 5, faultsPerSecond: 3, rounds: 4, durationMs: 4_000 },
  },
];
