/** Mutants of Merkle trees and anti-entropy. */
import { type Mutant, threeCopies } from '../mutant.ts';

const antiEntropy = 'actors/maintenance/anti-entropy.ts';
const rangeTrees = 'actors/replica/range-trees.ts';
const rangeComparison = 'actors/maintenance/range-comparison.ts';

export const antiEntropyMutants: readonly Mutant[] = [
  {
    id: 'tree-misses-changes',
    bug: 'a Merkle tree is not updated when a record is written',
    checkers: ['I11', 'I4'],
    changes: [
      {
        file: rangeTrees,
        replace: 'const trees = this.partitions.get(partition);\n    if (trees !== undefined &&',
        by: 'const trees = this.partitions.get(partition);\n    if (false && trees !== undefined &&',
      },
    ],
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
    plan: { valueBytes: 64 },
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
    plan: { ...threeCopies, faults: ['crash'], faultsPerSecond: 4 },
  },
  {
    id: 'tree-build-races-writes',
    bug: 'a Merkle tree misses a record that is written behind the scan that is building the tree',
    checkers: ['I11', 'I4'],
    changes: [
      {
        file: rangeTrees,
        replace: 'if (scan !== null && hasPassed(scan, partition, key)) {',
        by: 'if (false) {',
      },
    ],
    plan: {
      nodes: 3,
      n: 3,
      // With many keys in few partitions, a scan spans several turns, and writes fall between them.
      keys: 300,
      partitions: 8,
      valueBytes: 8,
      sessions: 40,
      mapSessions: 0,
      deleteShare: 0,
      readShare: 0.2,
      operationsPerSecond: 4_000,
      faults: ['crash'],
      faultsPerSecond: 4,
      buggify: true,
    },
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
    plan: { ...threeCopies, strict: true, faults: ['partition', 'wipe', 'crash'] },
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
    plan: { ...threeCopies, strict: true, faults: ['partition', 'wipe', 'crash'] },
  },
];
