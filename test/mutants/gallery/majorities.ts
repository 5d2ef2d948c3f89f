/** Mutants of quorums that must follow the ring while a cluster or its zones change size. */
import type { Plan } from '../../../lib/sim/plan/plan.ts';
import { healthy, quorums } from '../bucket-plans.ts';
import { busyMap } from '../map-plans.ts';
import type { Mutant } from '../mutant.ts';

/** A single node grows to more than N nodes. Its links have delays, so replicas lag. */
const growth: Partial<Plan> = {
  ...quorums(3, 1, 1),
  resize: true,
  nodes: 1,
  threads: 1,
  rounds: 2,
  gossipMs: 20,
  faults: ['join', 'delay'],
  latencyMs: 0,
  jitterMs: 10,
};

export const majorityMutants: readonly Mutant[] = [
  {
    id: 'call-keeps-old-majority',
    bug: 'A map call that began on a single node still writes to one replica after nodes have joined.',
    checkers: ['I34', 'I33'],
    isBulk: true,
    changes: [
      { file: 'lib/maps/contract/format/quorum.ts', replace: ' w: MAJORITY,', by: ' w: 1,' },
    ],
    plan: {
      ...busyMap,
      ...growth,
      scanShare: 0.5,
      jitterMs: 40,
      timeoutMs: 2_000,
      operationsPerSecond: 100,
      rounds: 4,
      durationMs: 12_000,
    },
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
    plan: {
      ...healthy,
      ...growth,
      nodes: 2,
      zones: 2,
      zoneLatencyMs: 0,
      local: true,
      n: 6,
      keys: 2,
    },
  },
];
