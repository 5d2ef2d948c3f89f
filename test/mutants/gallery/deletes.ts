/** Mutants of deletes, expiry and tombstone garbage collection. */

import { deletes } from '../bucket-plans.ts';
import type { Mutant } from '../mutant.ts';

const collector = 'actors/maintenance/collector.ts';
const collectionMember = 'actors/maintenance/gc-participant.ts';
const tombstoneSearch = 'actors/replica/tombstone-search.ts';
const getCoordinator = 'actors/request/reads/get-coordinator.ts';
const dotFloor = 'actors/replica/dot-floor.ts';
const replica = 'actors/replica/replica.ts';

export const deleteMutants: readonly Mutant[] = [
  {
    id: 'collected-before-hints',
    bug: 'a tombstone is garbage collected while a hint still holds the deleted value',
    checkers: ['I2', 'I5', 'assertion'],
    changes: [
      {
        file: collectionMember,
        replace: 'if (hints.hasAny(partition) || metadata.isBehind(partition)) return false;',
        by: 'if (metadata.isBehind(partition)) return false;',
      },
    ],
    // Handoff is much slower than garbage collection, so hints outlive the tombstones of their keys.
    plan: {
      ...deletes,
      nodes: 5,
      strict: false,
      keys: 20,
      operationsPerSecond: 200,
      durationMs: 6_000,
      handoffMs: 2_000,
      faults: ['partition'],
      faultsPerSecond: 2,
    },
  },
  {
    id: 'collected-by-time',
    bug: 'a tombstone is garbage collected because of its age, although some replicas have not received it',
    checkers: ['I2', 'I1', 'I5'],
    changes: [
      {
        file: collector,
        replace: 'if (waiting.size === 0) this.removeConfirmed(context, this.round);',
        by: 'this.removeConfirmed(context, this.round);',
      },
    ],
    plan: {
      ...deletes,
      keys: 50,
      operationsPerSecond: 300,
      sessions: 30,
      antiEntropyMs: 2_000,
      durationMs: 10_000,
      faults: ['loss'],
      loss: 0.3,
    },
  },
  {
    id: 'collected-what-came-since',
    bug: 'tombstone garbage collection prunes the history of a value that was written after the members agreed',
    checkers: ['scenario'],
    changes: [{ file: collectionMember, replace: 'if (!isSame) continue;', by: '' }],
    scenario: 'deletes/write-during-collection',
  },
  {
    id: 'collected-in-a-known-epoch',
    bug: 'a member agrees to a garbage collection although it has already sent records in that epoch',
    checkers: ['scenario'],
    changes: [
      {
        file: collectionMember,
        replace: 'const isNew = epoch > metadata.epochOf(partition);',
        by: 'const isNew = epoch >= metadata.epochOf(partition);',
      },
    ],
    scenario: 'deletes/collection-heard-of-early',
  },
  {
    id: 'collected-in-doubt',
    bug: 'garbage collection starts while stores have lost data, so they discard their remaining records',
    checkers: ['scenario'],
    changes: [
      {
        file: collector,
        replace: 'if (found !== null) this.sendPrecheck(context, found);',
        by: 'if (found !== null) this.beginRound(context, found);',
      },
    ],
    scenario: 'deletes/collect-after-restore',
  },
  {
    id: 'power-loss-makes-records-suspect',
    bug: 'after a power loss, all replica nodes discard a partition whose GC epoch only other nodes have kept',
    checkers: ['scenario'],
    changes: [
      {
        file: 'actors/replica/partition-metadata.ts',
        replace: "if (this.options.loss === 'promises') this.markAllSuspect();",
        by: 'if (this.hasAmnesia) this.markAllSuspect();',
      },
    ],
    scenario: 'deletes/collect-before-power-loss',
  },
  {
    id: 'late-record-is-taken',
    bug: 'a record that was in flight while its tombstone was garbage collected is resurrected',
    checkers: ['I2', 'I10', 'I5', 'assertion'],
    changes: [
      {
        file: replica,
        replace: 'const isStale = epoch < ownEpoch;',
        by: 'const isStale = false;',
      },
    ],
    plan: {
      ...deletes,
      keys: 20,
      durationMs: 8_000,
      faults: ['delay', 'reordering', 'duplication'],
      latencyMs: 0,
      jitterMs: 30,
      reordering: 0.3,
      duplication: 0.5,
    },
  },
  {
    id: 'floor-is-forgotten',
    bug: 'the counter of a key restarts at 1 after its tombstone was garbage collected',
    checkers: ['I6', 'I1', 'I2'],
    changes: [
      {
        file: dotFloor,
        replace: 'if (count === before.count && time === before.time) return true;',
        by: 'if (count >= before.count) return true;',
      },
    ],
    plan: deletes,
  },
  {
    id: 'read-across-a-collection',
    bug: 'a read merges a record from before a garbage collection with one from after it',
    checkers: ['scenario'],
    changes: [
      {
        file: getCoordinator,
        replace: 'if (core.epochMax <= epoch) return false;',
        by: 'return false;',
      },
    ],
    scenario: 'deletes/read-across-collection',
  },
  {
    id: 'expired-for-the-leader',
    bug: 'a value is removed from all nodes when it has expired by the clock of only one',
    checkers: ['scenario'],
    changes: [
      {
        file: collectionMember,
        replace: 'if (entry === null || isSame) {',
        by: 'if (entry === null || this.matchesDigest(message, index, entry)) {',
      },
    ],
    scenario: 'versions/time-to-live',
  },
  {
    id: 'expired-with-its-past',
    bug: 'a write to a key with only expired values starts a new history, so old values return as siblings',
    checkers: ['scenario'],
    changes: [
      {
        file: replica,
        replace:
          'const left = isBucketKey(key) ? withoutExpired(current, context.wallMs) : current;',
        by: `const isGone = expiryOf(current) <= context.wallMs;
    const left = isGone ? emptyVersionSet(lastWriterWins, put.replicationFactor) : current;`,
      },
    ],
    scenario: 'versions/time-to-live',
  },
  {
    id: 'collected-once',
    bug: 'a failed garbage collection of a tombstone is never retried',
    checkers: ['I17', 'I2'],
    changes: [{ file: tombstoneSearch, replace: 'if (!scan.hasRemainder) return;', by: 'return;' }],
    plan: {
      ...deletes,
      keys: 50,
      blindShare: 0,
      staleShare: 0,
      rounds: 4,
      durationMs: 8_000,
      faults: ['crash'],
      faultsPerSecond: 1,
      awaitsCollection: true,
    },
  },
];
