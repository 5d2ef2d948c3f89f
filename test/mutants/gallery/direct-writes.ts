/** Mutants of direct writes, in which the sequencer's client sends records to their replica nodes. */
import type { Plan } from '../../../lib/sim/plan/plan.ts';
import { type Mutant, threeCopies } from '../mutant.ts';

const client = 'lib/api/client/direct-writes.ts';

/** A plan with little traffic besides map writes, none of which starts at a coordinator. */
const direct: Partial<Plan> = {
  ...threeCopies,
  strict: true,
  sessions: 1,
  mapSessions: 8,
  directWriteShare: 1,
  operationsPerSecond: 200,
  timeoutMs: 400,
  clientSentCountMax: 1024,
  clientHeldCountMax: 262_144,
};

/** A plan in which the power often fails while fsyncs are in progress. */
const powerLosses: Partial<Plan> = {
  ...direct,
  durability: 'full',
  syncMs: 5,
  faults: ['power-loss'],
  faultsPerSecond: 4,
};

export const directWriteMutants: readonly Mutant[] = [
  {
    id: 'direct-write-needs-one-replica',
    bug: 'a direct write succeeds at its first acknowledgment instead of waiting for W replicas',
    checkers: ['I19', 'I20', 'I22', 'I23'],
    changes: [
      {
        file: client,
        replace: 'createTally(owners.length, writeQuorum,',
        by: 'createTally(owners.length, 1,',
      },
    ],
    plan: {
      ...direct,
      syncMs: 5,
      threads: 5,
      faults: ['crash', 'pause', 'power-loss'],
      faultsPerSecond: 6,
    },
  },
  {
    id: 'direct-reply-before-fsync',
    bug: 'a replica node acknowledges a direct write before it is fsynced',
    checkers: ['I19', 'I20', 'I22', 'I23'],
    changes: [
      {
        file: 'lib/core/protocol/send-rules.ts',
        replace: 'kind === MessageKind.CollectCheck ||',
        by: 'kind === MessageKind.CollectCheck || kind === MessageKind.DirectPutReply ||',
      },
    ],
    plan: powerLosses,
  },
  {
    id: 'direct-write-needs-one-disk',
    bug: 'a direct write is acknowledged although all of its W replicas are on one disk',
    checkers: ['I24'],
    changes: [{ file: client, replace: '= spansDisks ? disks : null;', by: '= null;' }],
    plan: { ...direct, nodes: 3, disks: 2, isWithinModel: true },
  },
  {
    id: 'rejected-direct-write-counts',
    bug: 'a direct write that a node has rejected counts toward the quorum',
    checkers: ['I19', 'I20', 'I22', 'I23'],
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
        file: 'lib/api/client/direct-writes.ts',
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
