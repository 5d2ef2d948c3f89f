/** Mutants of Merkle trees and anti-entropy. */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { healthy, missedWrites } from '../bucket-plans.ts';
import type { Mutant } from '../mutant.ts';

const antiEntropy = 'actors/maintenance/anti-entropy.ts';
const rangeTrees = 'actors/replica/range-trees.ts';
const rangeComparison = 'actors/maintenance/range-comparison.ts';

/** Only anti-entropy can restore the keys of a wiped node that no request touches again. */
const wipedReplica: Partial<Plan> = {
  ...healthy,
  keys: 30,
  operationsPerSecond: 50,
  faults: ['wipe'],
};

export const antiEntropyMutants: readonly Mutant[] = [
  {
    id: 'tree-misses-changes',
    bug: 'a Merkle tree is not updated when a record is written',
    checkers: ['I11', 'I4'],
    changes: [
      {
        file: rangeTrees,
        replace: 'if (trees !== undefined &&',
        by: 'if (false && trees !== undefined &&',
      },
    ],
    plan: healthy,
  },
  {
    id: 'tree-hashes-outline',
    bug: 'a write removes the hash of the old outline from a Merkle tree, instead of the old digest',
    checkers: ['I11', 'I4'],
    changes: [
      {
        file: 'actors/replica/partition-trees.ts',
        replace: 'replace(key, before, after, complete)',
        by: 'replace(key, before, after)',
      },
    ],
    plan: { ...healthy, valueBytes: 64 },
  },
  {
    id: 'stale-snapshot-is-restored',
    bug: 'after a crash, a node restores the Merkle trees of an earlier clean shutdown',
    checkers: ['I11', 'I4'],
    changes: [
      {
        file: 'actors/replica/shutdown-snapshot.ts',
        replace: 'writer.varint(commitNumber);',
        by: '',
      },
    ],
    plan: { ...missedWrites, durationMs: 6_000 },
  },
  {
    id: 'tree-build-races-writes',
    bug: 'a Merkle tree misses a record that is written behind the scan that is building the tree',
    checkers: ['test'],
    changes: [
      {
        file: rangeTrees,
        replace: 'if (scanned?.change(key, before, after, complete) === false)',
        by: 'if (false)',
      },
    ],
    test: { file: 'test/unit/replica/range-trees.test.ts', title: 'behind and ahead of its scan' },
  },
  {
    id: 'owners-are-not-compared',
    bug: 'replica nodes ignore a difference between their Merkle trees',
    checkers: ['I4'],
    changes: [
      {
        file: antiEntropy,
        replace: "return isEqualDigest(root, range) ? 'equal' : 'different';",
        by: "return 'equal';",
      },
    ],
    plan: wipedReplica,
  },
  {
    id: 'differences-count-as-writes',
    bug: 'anti-entropy attributes every differing leaf to a write in flight, and never repairs it',
    checkers: ['I4'],
    changes: [
      {
        file: rangeComparison,
        replace: 'if (!isClear) this.suspected.push(',
        by: 'if (false) this.suspected.push(',
      },
    ],
    plan: wipedReplica,
  },
  {
    id: 'failed-exchange-counts-as-synced',
    bug: 'an interrupted key exchange leaves only its first partition unsynced',
    checkers: ['scenario'],
    changes: [
      {
        file: rangeComparison,
        replace: 'this.dropExchanges(() => true);',
        by: 'const [first] = this.exchanges.keys(); this.dropExchanges((each) => each === first);',
      },
    ],
    scenario: 'disk/interrupted-refill',
  },
  {
    id: 'declined-partition-counts-as-synced',
    bug: 'a partition that the peer omits from a key exchange counts as compared',
    checkers: ['test'],
    changes: [{ file: rangeComparison, replace: '!compared.has(partition)', by: 'false' }],
    test: {
      file: 'test/unit/maintenance/anti-entropy.test.ts',
      title: 'a partition that the peer declines',
    },
  },
  {
    id: 'empty-step-skips-keys',
    bug: 'a step of a key exchange ignores the listed keys after its last local record',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/maintenance/range-keys.ts',
        replace: 'wantBefore(through ?? END_KEY,',
        by: 'if (through === null) wantBefore(END_KEY,',
      },
    ],
    test: {
      file: 'test/unit/maintenance/anti-entropy.test.ts',
      title: 'a step in which the peer finds no record',
    },
  },
  {
    id: 'repair-races-collection',
    bug: 'a repair gives up on tombstones that the other replicas have just collected',
    checkers: ['test'],
    changes: [{ file: rangeComparison, replace: 'if (this.awaitsCollection) return;', by: '' }],
    test: { file: 'test/scenario/scenario.test.ts', title: 'deletes/repair-during-collection' },
  },
];
