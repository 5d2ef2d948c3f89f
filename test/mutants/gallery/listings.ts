/** Mutants of scans, which make a listing disagree with gets of the same keys. */
import { healthy } from '../bucket-plans.ts';
import { unreplicatedMap } from '../map-plans.ts';
import type { Mutant } from '../mutant.ts';

export const listingMutants: readonly Mutant[] = [
  {
    id: 'scan-trusts-a-wiped-node',
    bug: 'a scan of a map succeeds with a wiped and a stale replica while the current one is unreachable',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/request/scan-coordinator.ts',
        replace: 'isWhole = isReliable(scan.core)',
        by: 'isWhole = true',
      },
    ],
    test: {
      file: 'test/sim/listing-agreement.test.ts',
      title: 'fail while the only current replica is unreachable',
    },
  },
  {
    id: 'scan-expires-by-node-clock',
    bug: 'a node whose clock is ahead takes values for deleted, and its scans skip them from then on',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/page-reader.ts',
        replace: 'let deletedCount = countLeadingTombstones(page.entries);',
        by: `let deletedCount = [...page.entries, null].findIndex(
          (entry) => !entry || !hasNoValue(entry.key, entry.record, context.wallMs - 60_000));`,
      },
    ],
    test: {
      file: 'test/sim/listing-agreement.test.ts',
      title: 'skewNodes: listings agree with gets during and after clock steps',
    },
  },
  {
    id: 'count-summary-misses-a-write',
    bug: 'a write does not update the summary of its segment, so a repeated count is stale',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      {
        file: 'actors/replica/own-records.ts',
        replace: '    countIndex.onChange(partition, key, before, after);\n',
        by: '',
      },
    ],
    plan: { ...unreplicatedMap, scanShare: 0.6, operationsPerSecond: 1_000, durationMs: 3_000 },
  },
  {
    id: 'count-summary-ignores-clock-steps',
    bug: 'a summary omits its expired items even after the clock has been set back',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/count-segment.ts',
        replace: 'this.validFromMs <= wallMs && ',
        by: '',
      },
    ],
    test: { file: 'test/unit/replica/count-index.test.ts', title: 'counts match a model' },
  },
  {
    id: 'scan-confirms-any-digest',
    bug: 'a coordinator accepts its own count although another replica differs',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/request/scan-coordinator.ts',
        replace: 'if (isAgreed) return false;',
        by: 'return false;',
      },
    ],
    test: {
      file: 'test/sim/repeated-counts.test.ts',
      title: 'a count merges only the keys near those',
    },
  },
  {
    id: 'merged-page-skips-live-partition',
    bug: 'a node skips a range that is deleted in only one of the requested partitions',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/deleted-ranges.ts',
        replace: 'if (end === position) return position;',
        by: 'if (end === position) continue;',
      },
    ],
    test: {
      file: 'test/unit/replica/deleted-ranges.test.ts',
      title: 'writes and GC (partitions: 3)',
    },
  },
  {
    id: 'merged-page-of-other-replicas',
    bug: 'a coordinator reads all partitions from the replica nodes of the first one after a ring change',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/request/scan-coordinator.ts',
        replace: '!this.hasSameReaders(scan)',
        by: 'false',
      },
    ],
    test: { file: 'test/sim/reads/listings.test.ts', title: 'the client has missed a ring change' },
  },
  {
    id: 'deleted-range-hides-a-write',
    bug: 'a write does not split a deleted range, so scans of a bucket skip its key',
    checkers: ['I8'],
    changes: [
      {
        file: 'actors/replica/own-records.ts',
        replace: '    deletedRanges.onChange(partition, key, after);\n',
        by: '',
      },
    ],
    plan: { ...healthy, scanShare: 0.5, deleteShare: 0.5, buggify: true },
  },
];
