/** Mutants of direct writes, in which the sequencer's client sends records to their replica nodes. */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { busyMap, fullDisks, unreplicatedMap } from '../map-plans.ts';
import type { Mutant } from '../mutant.ts';

const client = 'lib/client/direct-writes.ts';

/** A plan with little traffic besides map writes, none of which starts at a coordinator. */
const direct: Partial<Plan> = { ...busyMap, directWriteShare: 1, syncMs: 5 };

export const directWriteMutants: readonly Mutant[] = [
  {
    id: 'direct-write-needs-one-replica',
    bug: 'a direct write succeeds at its first acknowledgment instead of waiting for W replicas',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      {
        file: client,
        replace: 'createTally(owners.length, writeQuorum,',
        by: 'createTally(owners.length, 1,',
      },
    ],
    // Scans bypass the sequencer's cache, so they reveal a write that a majority lacks.
    plan: { ...fullDisks, directWriteShare: 1, scanShare: 0.5 },
  },
  {
    id: 'direct-reply-before-fsync',
    bug: 'a replica node acknowledges a direct write before it is fsynced',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      {
        file: 'lib/core/protocol/send-rules.ts',
        replace: 'kind === MessageKind.CollectCheck ||',
        by: 'kind === MessageKind.CollectCheck || kind === MessageKind.DirectPutReply ||',
      },
    ],
    // The power often fails while an fsync is in progress.
    plan: {
      ...unreplicatedMap,
      syncMs: 20,
      faults: ['power-loss'],
      faultsPerSecond: 4,
      durationMs: 10_000,
    },
  },
  {
    id: 'direct-write-needs-one-disk',
    bug: 'a direct write is acknowledged although all of its W replicas are on one disk',
    checkers: ['I24'],
    changes: [{ file: client, replace: '= spansDisks ? disks : null;', by: '= null;' }],
    // The second disk lags. After a crash, the disks become redundant again only between rounds.
    plan: {
      ...direct,
      disks: 2,
      diskFaultsPerSecond: 0,
      syncMs: 0,
      faults: ['slow-node', 'pause'],
      faultsPerSecond: 16,
      operationsPerSecond: 100,
      rounds: 10,
      durationMs: 5_000,
    },
  },
  {
    id: 'rejected-direct-write-counts',
    bug: 'a direct write that a node has rejected counts toward the quorum',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      {
        file: client,
        replace: "isStored = status === 'stored'",
        by: "isStored = status !== 'lost'",
      },
    ],
    plan: { ...direct, faults: ['join', 'leave'], faultsPerSecond: 2, gossipMs: 100 },
  },
  {
    id: 'down-replica-is-not-repaired',
    bug: 'no repair is requested for a replica node that was down during a direct write',
    checkers: ['test'],
    changes: [
      {
        file: 'lib/client/direct-writes.ts',
        replace: 'owners.length < lists.of(partition, request.replicationFactor).length',
        by: 'false',
      },
    ],
    test: {
      file: 'test/unit/client/direct-writes.test.ts',
      title: 'a write goes to the live majority while a replica node is down',
    },
  },
  {
    id: 'late-reply-keeps-deferring',
    bug: 'direct writes wait for a deferred fsync while a node of their quorum is slow',
    checkers: ['test'],
    changes: [{ file: client, replace: 'ageMs >= LATE_REPLY_MS', by: 'false' }],
    test: {
      file: 'test/unit/client/direct-writes.test.ts',
      title: 'a late reply stops the deferral',
    },
  },
];
