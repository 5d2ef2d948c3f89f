/** Mutants of quorums that must follow the ring while a cluster or its zones change size. */
import type { Plan } from '../../../lib/sim/plan/plan.ts';
import { type Mutant, ringChanges } from '../mutant.ts';

/** A single node grows to more than N nodes. Its links have delays, so replicas lag. */
const growth: Partial<Plan> = {
  ...ringChanges,
  resize: true,
  nodes: 1,
  zones: 0,
  partitions: 8,
  r: 1,
  w: 1,
  mapSessions: 8,
  scanShare: 0.3,
  operationsPerSecond: 200,
  durationMs: 4_000,
  sessions: 2,
  directWriteShare: 0,
  latencyMs: 0,
  syncMs: 0,
  gossipMs: 20,
  faultsPerSecond: 8,
  jitterMs: 10,
  isWithinModel: true,
  faults: ['join', 'delay'],
};

export const majorityMutants: readonly Mutant[] = [
  {
    id: 'call-keeps-old-majority',
    bug: 'A map call that began on a single node still writes to one replica after nodes have joined.',
    checkers: ['I19', 'I20', 'I22', 'I23'],
    changes: [{ file: 'lib/api/map/quorum.ts', replace: ' w: MAJORITY,', by: ' w: 1,' }],
    plan: { ...growth, faults: ['join', 'clog', 'partition'], faultsPerSecond: 3 },
  },
  {
    id: 'local-quorum-keeps-old-majority',
    bug: 'Default local quorums keep the size that they had when the bucket was opened.',
    checkers: ['I8', 'I7'],
    changes: [
      {
        file: 'lib/core/config/replication.ts',
        replace: 'if (!inherits) return MAJORITY;',
        by: 'if (!inherits) return nominalSize(MAJORITY, n, shares);',
      },
    ],
    plan: { ...growth, nodes: 2, zones: 2, zoneLatencyMs: 0, local: true, n: 6, mapSessions: 0 },
  },
];
