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
        replace: 'let deletedCount = countLeadingDeleted(page);',
        by: `let deletedCount = [...page.records, null].findIndex(
          (record, index) => !record?.[0] || !hasNoValue(page.keys[index], record, context.wallMs - 60_000));`,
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
    checkers: ['I19'],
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
    id: 'merged-page-loses-its-end',
    bug: 'a page that was filtered by partition claims to reach the end of the range',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/scan/direct-scan.ts',
        replace: 'pages.push({ begin: reply.begin, page });',
        by: 'pages.push({ begin: reply.begin, page: { ...page, through: null } });',
      },
    ],
    test: { file: 'test/sim/reads/listings.test.ts', title: 'a direct listing has every key' },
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
    id: 'direct-pages-miss-skipped-tombstone',
    bug: 'a client lists a stale value whose tombstone another replica has skipped',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/scan/direct-scan.ts',
        replace: 'firstSkippedValue(pages, order) !== null',
        by: 'false',
      },
    ],
    test: {
      file: 'test/sim/reads/listings.test.ts',
      title: 'a direct listing omits a stale value',
    },
  },
  {
    id: 'direct-pages-of-different-epochs',
    bug: 'a client merges a page from before a garbage collection with a later one',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/scan/direct-scan.ts',
        replace: ' || epoch !== epochs[index]',
        by: ' || epochs[index] === null',
      },
    ],
    test: { file: 'test/unit/client/direct-pages.test.ts', title: 'different GC epochs' },
  },
  {
    id: 'range-accepts-any-record',
    bug: 'a range accepts a record from one replica although it is not the one that the quorum listed',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/api/client/replica-comparison.ts',
        replace: 'agreed !== null && !isSameRecord(key, agreed, result)',
        by: 'false',
      },
    ],
    test: { file: 'test/sim/reads/faults.test.ts', title: 'bucket page: a replica reverts' },
  },
  {
    id: 'range-keeps-one-digest',
    bug: 'a page keeps the digest of one replica although another differs, so a range returns a stale value',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/store/deferred-records.ts',
        replace: '? other : CONFLICTING',
        by: '? other : placeholder',
      },
    ],
    test: {
      file: 'test/sim/reads/faults.test.ts',
      title: 'page, coordinated: one replica has missed',
    },
  },
  {
    id: 'direct-pages-not-compared',
    bug: 'a range accepts the page of one replica although another differs',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/core/scan/direct-scan.ts',
        replace: 'mergeReplicas(pages, order)',
        by: 'mergeReplicas(pages.slice(0, 1), order)',
      },
    ],
    test: {
      file: 'test/sim/reads/faults.test.ts',
      title: 'bucket page, direct: one replica has missed',
    },
  },
  {
    id: 'direct-pages-of-another-ring',
    bug: 'a node returns direct pages to a client that uses another ring',
    checkers: ['test'],
    changes: [
      { file: 'actors/request/replica-scans.ts', replace: 'if (!isSameRing) return null;', by: '' },
    ],
    test: { file: 'test/unit/client/direct-pages.test.ts', title: 'an outdated ring' },
  },
  {
    id: 'direct-pages-of-wiped-nodes',
    bug: 'a range accepts the empty pages of nodes that have lost their data',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/request/replica-scans.ts',
        replace: ' || metadata.isBehindIn({ partition, from, to })',
        by: '',
      },
    ],
    test: {
      file: 'test/sim/reads/faults.test.ts',
      title: 'bucket page: two nodes that have lost a key',
    },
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
