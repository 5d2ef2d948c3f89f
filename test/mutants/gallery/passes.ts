/** Bugs in the passes and counts that read several partitions together. */
import type { Mutant } from '../mutant.ts';

export const passMutants: readonly Mutant[] = [
  {
    id: 'walk-stops-within-key',
    bug: 'a step of a walk ends between two partitions that have the same key',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/record-walk.ts',
        replace: 'isStopped && entries[index + 1]?.key !== entry.key',
        by: 'isStopped',
      },
    ],
    test: { file: 'test/unit/maintenance/record-walk.test.ts', title: 'visits each record once' },
  },
  {
    id: 'walk-ends-at-skip-limit',
    bug: 'a walk reports its end after it has passed many rows of other partitions',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/record-walk.ts',
        replace: 'if (!hasMore) return stop;',
        by: 'if (!hasMore) return null;',
      },
    ],
    test: {
      file: 'test/unit/maintenance/record-walk.test.ts',
      title: 'many rows of other partitions',
    },
  },
  {
    id: 'trees-built-one-by-one',
    bug: 'a node reads its store once for each missing Merkle tree',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/maintenance/tree-builder.ts',
        replace: '? missing :',
        by: '? missing.slice(0, 1) :',
      },
    ],
    test: { file: 'test/sim/local-passes.test.ts', title: 'one pass rebuilds' },
  },
  {
    id: 'tree-scan-keeps-corrupt-record',
    bug: 'a new Merkle tree includes a record that was found corrupt during its scan',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/range-trees.ts',
        replace: 'scanned?.isKnownCorrupt(key) === false',
        by: 'false',
      },
    ],
    test: { file: 'test/unit/replica/range-trees.test.ts', title: 'corruption behind a scan' },
  },
  {
    id: 'unscanned-partition-counts-as-empty',
    bug: 'a partition that has left its first scan gets empty Merkle trees',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/range-trees.ts',
        replace: 'if (!this.partitions.has(partition)) this.invalid.add(partition);',
        by: '',
      },
    ],
    test: { file: 'test/unit/replica/range-trees.test.ts', title: 'an untracked partition' },
  },
  {
    id: 'rejoin-omits-foreign-epochs',
    bug: 'a member tells a rejoining node only the GC epochs of its own partitions',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/partition-metadata.ts',
        replace: 'let { end } = this.foreignEpochs;',
        by: 'let end = 0;',
      },
    ],
    test: {
      file: 'test/unit/replica/partition-metadata.test.ts',
      title: 'the GC epochs for a rejoining member',
    },
  },
  {
    id: 'postponed-round-is-forgotten',
    bug: 'a clean shutdown saves a partition with a postponed GC round as having no tombstones',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/tombstone-search.ts',
        replace: ' || this.postponed.has(partition)',
        by: '',
      },
    ],
    test: { file: 'test/unit/maintenance/large-cluster-gc.test.ts', title: 'a full round starts' },
  },
  {
    id: 'tree-scan-misses-last-writes',
    bug: 'a Merkle tree misses a write between the end of its scan and its replacement',
    checkers: ['scenario'],
    changes: [
      {
        file: 'actors/replica/range-trees.ts',
        replace: 'key > this.scanPosition)',
        by: "key > this.scanPosition || this.scanPosition > 'z')",
      },
    ],
    scenario: 'files/interrupted-pass',
  },
  {
    id: 'interrupted-search-is-saved',
    bug: 'a shutdown saves the partitions of an unfinished tombstone search as searched',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/tombstone-search.ts',
        replace: 'this.scans.has(partition)',
        by: 'this.ready?.partition === partition',
      },
      // An earlier release ignores the saved scan, which would otherwise hide the bug.
      {
        file: 'actors/replica/tombstone-search.ts',
        replace: 'this.scans.size === 0 || after === null',
        by: 'true',
      },
    ],
    test: { file: 'test/unit/maintenance/restart.test.ts', title: 'that a shutdown interrupts' },
  },
  {
    id: 'scrub-resumes-old-position',
    bug: 'the scrub resumes in all partitions at a key that it had reached in only one',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/maintenance/scrub-cursor.ts',
        replace: '(flags & IS_IN_KEY_ORDER) === 0',
        by: 'false',
      },
    ],
    test: { file: 'test/unit/maintenance/restart.test.ts', title: 'from an earlier release' },
  },
  {
    id: 'count-keeps-overlapping-group',
    bug: 'a count uses the summaries of a group that no longer receives all its writes',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/count-index.ts',
        replace: 'if (groups.has(partition))',
        by: 'if (false)',
      },
    ],
    test: { file: 'test/unit/replica/count-index.test.ts', title: 'overlapping groups' },
  },
  {
    id: 'count-ignores-split',
    bug: 'a count omits a group of partitions that its coordinator has split',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/contract/reads/count-slices.ts',
        replace: 'if (mustSplit)',
        by: 'if (false)',
      },
    ],
    test: { file: 'test/sim/index-counts.test.ts', title: 'split their groups' },
  },
  {
    id: 'index-count-ignores-split',
    bug: 'an index count omits a group of partitions that its coordinator has split',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/counts/entry-counter.ts',
        replace: 'if (mustSplit)',
        by: 'if (false)',
      },
    ],
    test: { file: 'test/sim/index-counts.test.ts', title: 'split their groups' },
  },
  {
    id: 'verifier-ignores-split',
    bug: 'index entries count as verified although their coordinator has split the request',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/maps/sequencer/counts/entry-pages.ts',
        replace: 'if (mustSplit)',
        by: 'if (false)',
      },
    ],
    test: { file: 'test/sim/index-counts.test.ts', title: 'split their groups' },
  },
  {
    id: 'count-pass-repeats-keys',
    bug: 'a shared pass counts the keys that a group had counted before it joined',
    checkers: ['test'],
    changes: [{ file: 'actors/replica/count-pass.ts', replace: 'key < start', by: 'false' }],
    test: { file: 'test/unit/replica/count-index.test.ts', title: 'share a pass' },
  },
  {
    id: 'count-pass-overlaps-summary',
    bug: 'a shared pass adds a summary that overlaps another, so one of them misses writes',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/count-index.ts',
        replace: 'segments[index]!.from < part.to',
        by: 'false',
      },
    ],
    test: { file: 'test/unit/replica/count-index.test.ts', title: 'share a pass' },
  },
  {
    id: 'count-pass-is-not-shared',
    bug: 'a count reads a store once for each group of partitions',
    checkers: ['test'],
    changes: [
      { file: 'actors/replica/count-pass.ts', replace: 'this.starts.size > 1', by: 'false' },
    ],
    test: { file: 'test/sim/local-passes.test.ts', title: 'once for all groups' },
  },
];
