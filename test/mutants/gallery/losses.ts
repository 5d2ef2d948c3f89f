/** Bugs in the decision whether a damaged cluster may continue, and in the recovery from a loss. */
import { type Mutant, threeCopies } from '../mutant.ts';

const plan: Mutant['plan'] = {
  ...threeCopies,
  nodes: 5,
  faults: ['wipe', 'restore', 'crash'],
  faultsPerSecond: 8,
  isWithinModel: false,
  rounds: 2,
  durationMs: 2000,
  operationsPerSecond: 150,
  sessions: 1,
  mapSessions: 3,
};

export const lossMutants: readonly Mutant[] = [
  {
    id: 'one-replica-is-enough',
    bug: 'a lost store is replaced as long as each partition has one other replica',
    checkers: ['I1', 'I2', 'I19', 'I20', 'I22', 'I23'],
    changes: [
      {
        file: 'lib/core/runtime/loss-tolerance.ts',
        replace: '2 * lost.length <= owners.length',
        by: 'lost.length < owners.length',
      },
    ],
    plan,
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
    checkers: ['I23'],
    changes: [
      { file: 'lib/recovery/map-metadata.ts', replace: 'isWhole: false', by: 'isWhole: true' },
    ],
    plan,
  },
];
