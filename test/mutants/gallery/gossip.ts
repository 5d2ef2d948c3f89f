/** Mutants of failure detection and gossip in large clusters. */
import type { Plan } from '../../../lib/sim/plan/plan.ts';
import { healthy } from '../bucket-plans.ts';
import type { Mutant } from '../mutant.ts';

const detector = 'actors/replica/failure-detector.ts';
const gossip = 'actors/ring/gossip.ts';
const gossipTests = 'test/sim/gossip.test.ts';

const large: Partial<Plan> = { ...healthy, nodes: 10, steward: 'auto', rounds: 1, durationMs: 50 };

export const gossipMutants: readonly Mutant[] = [
  {
    id: 'idle-neighbor-is-not-probed',
    bug: 'a frozen node that gets no requests is never noticed',
    checkers: ['I30'],
    changes: [{ file: detector, replace: 'idle.push(peer);', by: 'continue;' }],
    plan: large,
  },
  {
    id: 'awaited-peer-is-not-probed',
    bug: 'a background task waits for a frozen node that its failure detector does not monitor',
    checkers: ['I30'],
    changes: [
      {
        file: 'actors/replica/loss-detector.ts',
        replace: 'this.options.peers.requestProbe(peer);',
        by: '',
      },
    ],
    plan: large,
  },
  {
    id: 'gossip-relies-on-broadcasts',
    bug: 'gossip compares only epochs, so a lost broadcast stalls a ring change',
    checkers: ['I31'],
    changes: [
      { file: gossip, replace: ' && message.sum === own.sum', by: '' },
      { file: gossip, replace: 'else this.batchDueMs ??=', by: 'else' },
    ],
    plan: large,
  },
  {
    id: 'gossip-omits-needed-ring',
    bug: 'a member that has missed the end of a ring change never receives the new ring',
    checkers: ['I31'],
    changes: [
      { file: 'lib/core/ring/membership.ts', replace: 'peerEpoch < ring.epoch', by: 'false' },
    ],
    plan: large,
  },
  {
    id: 'all-progress-is-a-milestone',
    bug: "the steward rewrites the membership for each member's progress",
    checkers: ['test'],
    changes: [
      { file: gossip, replace: 'this.membership.milestone !== this.milestone', by: 'true' },
    ],
    test: { file: gossipTests, title: 'a ring change costs' },
  },
];
