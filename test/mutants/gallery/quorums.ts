/** Mutants of quorums, read repair and direct reads from the shared-memory read cache. */

import {
  healthy,
  laggingReplicas,
  missedWrites,
  quorums,
  rejectedWrites,
} from '../bucket-plans.ts';
import type { Mutant } from '../mutant.ts';

const getCoordinator = 'actors/request/reads/get-coordinator.ts';
const scanCoordinator = 'actors/request/scan-coordinator.ts';
const putCoordinator = 'actors/request/writes/put-coordinator.ts';
const requestBatches = 'actors/request/request-batches.ts';
const requestIds = 'actors/replica/request-ids.ts';
const replica = 'actors/replica/replica.ts';
const getCore = 'actors/request/reads/get-core.ts';
const putCore = 'actors/request/writes/put-core.ts';
const readRepair = 'actors/request/reads/read-repair.ts';
const quorum = 'lib/core/protocol/quorum.ts';
const ownRecords = 'actors/replica/own-records.ts';
const readCache = 'lib/core/runtime/read-cache.ts';
const cachedReads = 'test/unit/client/shared-cache-reads.test.ts';
const directReads = 'lib/client/shared-cache-reads.ts';

export const quorumMutants: readonly Mutant[] = [
  // ------------------------------------------------------------------------------- quorums
  {
    id: 'one-copy-short',
    bug: 'a write is acknowledged with only W - 1 replicas',
    checkers: ['I8', 'I7', 'I1', 'assertion'],
    changes: [
      {
        file: putCore,
        replace: 'const outcome = quorumOutcome(core.tally);',
        by: "const outcome = core.tally.succeeded >= core.tally.needed - 1 ? 'met' : quorumOutcome(core.tally);",
      },
    ],
    plan: laggingReplicas,
  },
  {
    id: 'one-reply-short',
    bug: 'a read returns after only R - 1 replies',
    checkers: ['I8', 'I7', 'assertion'],
    changes: [
      {
        file: getCore,
        replace: 'switch (quorumOutcome(tally)) {',
        by: "switch (tally.succeeded >= tally.needed - 1 ? 'met' : quorumOutcome(tally)) {",
      },
    ],
    // A coordinator still waits for the replicas that it can reach, so it must be isolated.
    plan: { ...missedWrites, durationMs: 12_000, faults: ['partition', 'crash'] },
  },
  {
    id: 'lost-copies-make-a-quorum',
    bug: 'nodes that have lost records count toward a read quorum, although an intact replica is available',
    checkers: ['scenario'],
    changes: [{ file: getCoordinator, replace: 'this.checkQuorum(context, read)', by: "'met'" }],
    scenario: 'files/read-of-lost-copies',
  },
  {
    id: 'lost-pages-make-a-quorum',
    bug: 'nodes that have lost records count toward a scan quorum, although an intact replica is available',
    checkers: ['scenario'],
    changes: [{ file: scanCoordinator, replace: 'this.checkQuorum(context, scan)', by: "'met'" }],
    scenario: 'files/read-of-lost-copies',
  },
  {
    id: 'reply-counts-twice',
    bug: 'a reply that the network duplicates counts twice toward the quorum',
    checkers: ['I8', 'I7', 'I1'],
    changes: [
      {
        file: quorum,
        replace: 'if (state === ReplyState.succeeded || state === ReplyState.failed) return false;',
        by: '',
      },
      {
        file: requestBatches,
        replace: 'sent.remove(message);',
        by: '{}',
      },
    ],
    // With W = N and R = 1, a read is stale if only one replica has missed an acknowledged write.
    plan: {
      ...laggingReplicas,
      ...quorums(5, 1, 5),
      nodes: 5,
      faults: ['duplication', 'loss'],
      duplication: 0.5,
    },
  },
  {
    id: 'repeated-copy-counts-twice',
    bug: 'a node that acknowledges a resent write counts twice toward the quorum',
    checkers: ['test'],
    changes: [
      {
        file: quorum,
        replace: 'if (state === ReplyState.succeeded || state === ReplyState.failed) return false;',
        by: '',
      },
    ],
    test: {
      file: 'test/unit/request/put-coordinator.test.ts',
      title: 'a write and its retransmission counts once',
    },
  },
  {
    id: 'refusal-counts-as-copy',
    bug: 'a replica node that rejects a write counts toward the write quorum',
    checkers: ['I8', 'I7', 'I1', 'I17'],
    changes: [
      {
        file: putCoordinator,
        replace: "addAcknowledgement(request.core, slot, status === 'stored')",
        by: 'addAcknowledgement(request.core, slot, true)',
      },
    ],
    plan: rejectedWrites,
  },
  {
    id: 'too-few-copies-are-synced',
    bug: 'a write is acknowledged although fewer than DW replicas are fsynced',
    checkers: ['scenario'],
    changes: [
      {
        file: putCoordinator,
        replace:
          'const earlyCount = Math.max(0, Math.min(writeQuorum, core.quorum.size) - durableQuorum);',
        by: 'const earlyCount = writeQuorum;',
      },
    ],
    scenario: 'disk/two-synced',
  },
  {
    id: 'early-answer-is-forgotten',
    bug: 'a node that acknowledged writes before their fsync assumes that it lost nothing in a power loss',
    checkers: ['scenario'],
    changes: [
      {
        file: replica,
        replace: "answer === 'early' && !store.allowLoss()",
        by: 'false',
      },
    ],
    scenario: 'disk/power-loss-unsynced',
  },
  {
    id: 'refusal-counts-as-missing',
    bug: 'a replica node that rejects a read counts as having no record',
    checkers: ['scenario'],
    changes: [
      {
        file: 'actors/request/reads/coordinated-read.ts',
        replace: 'countReply(core.tally, slot, false)',
        by: 'countReply(core.tally, slot, true)',
      },
    ],
    scenario: 'load/refused-read',
  },
  {
    id: 'reply-to-an-earlier-round',
    bug: 'a restarted read counts replies from its first attempt',
    checkers: ['scenario'],
    changes: [
      {
        file: getCoordinator,
        replace: "read.state === 'ended' || read.core !== core",
        by: "read.state === 'ended'",
      },
    ],
    scenario: 'deletes/read-across-collection',
  },
  {
    id: 'read-returns-first',
    bug: 'a read returns and repairs with the first record that arrives, instead of merging all of them',
    checkers: ['I8', 'I7', 'I4'],
    changes: [
      {
        file: getCore,
        replace: 'merged = merged === null ? record : mergeRecords(merged, record);',
        by: 'merged ??= record;',
      },
    ],
    plan: laggingReplicas,
  },
  {
    id: 'reply-to-an-earlier-life',
    bug: 'request IDs are reused after a restart, so a late reply is matched to the wrong request',
    checkers: ['I3', 'I4', 'I8', 'I7', 'assertion'],
    changes: [
      {
        file: requestIds,
        replace: 'this.next = 1 + random.int(2 ** 20) * 2 ** 32;',
        by: 'this.next = 1;',
      },
    ],
    // A node in a crash loop restarts before the replies to its first requests arrive.
    plan: {
      ...healthy,
      sessions: 40,
      operationsPerSecond: 1_000,
      durationMs: 16_000,
      faults: ['crash', 'delay'],
      faultsPerSecond: 4,
      latencyMs: 50,
      jitterMs: 20,
    },
  },

  // ------------------------------------------------------------------------------- read repair
  {
    id: 'repair-reaches-nobody',
    bug: 'read repair sends nothing to stale replicas',
    checkers: ['scenario'],
    changes: [
      {
        file: readRepair,
        replace: 'const stale = staleSlots(core, merged);',
        by: 'const stale: number[] = [];',
      },
    ],
    scenario: 'quorum/read-repair',
  },
  {
    id: 'merge-writes-again',
    bug: 'a replica node rewrites a record that it already stores',
    checkers: ['I10', 'I12'],
    changes: [
      {
        file: replica,
        replace: 'if (isKnown && hintFor === null) return this.confirmStored(partition, key);',
        by: '',
      },
      {
        file: replica,
        replace: 'if (!hasNewData && hintFor === null) return this.confirmStored(partition, key);',
        by: '',
      },
    ],
    plan: healthy,
  },
  {
    id: 'repair-of-the-sound',
    bug: 'read repair sends the record to up-to-date replicas too, which rewrite it',
    checkers: ['I12'],
    changes: [
      {
        file: getCore,
        replace: 'if (isBehind || lacksAll) stale.push(slot);',
        by: 'stale.push(slot);',
      },
      {
        file: replica,
        replace: 'if (isKnown && hintFor === null) return this.confirmStored(partition, key);',
        by: '',
      },
      {
        file: replica,
        replace: 'if (!hasNewData && hintFor === null) return this.confirmStored(partition, key);',
        by: '',
      },
    ],
    plan: healthy,
  },

  // ------------------------------------------------------------------------------- direct reads
  {
    id: 'shared-copy-outlives-write',
    bug: 'a write does not invalidate the shared-memory read cache',
    checkers: ['I8', 'I7', 'I2'],
    changes: [
      {
        file: ownRecords,
        replace: 'readCache?.onChange(partition, key, before, after);',
        by: '',
      },
    ],
    plan: { ...healthy, readShare: 0.8 },
  },
  {
    id: 'acknowledged-before-cache-update',
    bug: 'a node acknowledges a write while its cache still shows the old record',
    checkers: ['I8', 'I7', 'I2'],
    changes: [
      {
        file: 'lib/core/runtime/turn.ts',
        replace: 'store;\n    cell.actor.publishDurable?.();',
        by: 'store;',
      },
    ],
    plan: { ...healthy, readShare: 0.8 },
  },
  {
    id: 'cache-shows-unsynced-write',
    bug: 'the cache shows a write before its fsync',
    checkers: ['test'],
    changes: [
      {
        file: readCache,
        replace: '.commitNumber < durableNumber',
        by: '.commitNumber <= durableNumber',
      },
    ],
    test: { file: cachedReads, title: 'durable on no replica' },
  },
  {
    id: 'superseded-entries-outvote',
    bug: 'two superseded entries form a quorum after the third replica has acknowledged the write',
    checkers: ['test'],
    changes: [
      {
        file: directReads,
        replace: 'if (position === 0 || (copies.isSuperseded && !isWritePending))',
        by: 'if (position === 0 || copies.isSuperseded !== supersededCount >= needed)',
      },
    ],
    test: { file: cachedReads, title: 'once one replica has acknowledged' },
  },
  {
    id: 'early-acknowledgment-keeps-cache',
    bug: 'a replica that acknowledges a write before its fsync still caches the old record',
    checkers: ['test'],
    changes: [{ file: replica, replace: "granted === 'early') this", by: 'false) this' }],
    test: { file: cachedReads, title: 'before its fsync no longer caches' },
  },
  {
    id: 'cache-hides-missed-write',
    bug: 'the caches keep serving a key of which a replica has missed a write, so no read repairs it',
    checkers: ['test'],
    changes: [
      {
        file: directReads,
        replace: '      count++;',
        by: 'if (++count >= needed && source.hasRecord) break;',
      },
    ],
    test: { file: cachedReads, title: 'gets its read repair' },
  },
  {
    id: 'any-digest-confirmed',
    bug: 'a replica confirms the digest of a record that differs from its own',
    checkers: ['I8', 'I7', 'I2'],
    changes: [
      {
        file: 'actors/replica/replica.ts',
        replace: 'if (!isEqualDigest(digestOfEntry(entry), digest)) return false;',
        by: '',
      },
    ],
    plan: { ...laggingReplicas, valueBytes: 500 },
  },
  {
    id: 'direct-read-of-one-copy',
    bug: 'a direct read does not compare the cached replicas',
    checkers: ['I8', 'I7', 'I2'],
    changes: [
      {
        file: directReads,
        replace: 'if (!source.hasSameDigest(sourcePosition, copies, position)) return null;',
        by: '',
      },
    ],
    plan: { ...missedWrites, keys: 8, readShare: 0.8, durationMs: 6_000, faults: ['disk-full'] },
  },
];
