/** Mutants of quorums that must follow the ring while a cluster or its zones change size. */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { healthy, quorums } from '../bucket-plans.ts';
import { detectedIn, type Mutant } from '../mutant.ts';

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
  detectedIn('sim/changing-majorities')(
    'call-keeps-old-majority',
    'A map call that began on a single node still writes to one replica after nodes have joined.',
    'a setMany that began on one node',
    ['lib/maps/contract/format/quorum.ts', ' w: MAJORITY,', ' w: 1,'],
  ),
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
