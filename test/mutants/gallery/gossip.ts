/** Mutants of failure detection and gossip in large clusters. */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { healthy } from '../bucket-plans.ts';
import type { Mutant } from '../mutant.ts';

const detector = 'actors/replica/failure-detector.ts';
const gossip = 'actors/ring/gossip.ts';
const survey = 'actors/replica/reachability-survey.ts';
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
    id: 'fallbacks-are-tried-in-turn',
    bug: 'a write on the small side of a partition times out before it finds a reachable node',
    changes: [{ file: survey, replace: 'this.isRequested = true;', by: '' }],
    checkers: ['I32'],
    plan: large,
  },
  {
    id: 'write-waits-for-unreachable-nodes',
    bug: 'every write during a partition waits before it uses a fallback node',
    changes: [
      {
        file: 'actors/request/writes/put-targets.ts',
        replace: 'isStrict || peers.unreachable.isEmpty',
        by: 'true',
      },
    ],
    checkers: ['I32'],
    plan: large,
  },
  {
    id: 'request-is-forwarded-blindly',
    bug: 'a request is forwarded to the other side of a partition, and times out',
    changes: [
      { file: 'actors/request/forwarder.ts', replace: 'peers.areAllNeighbors ||', by: 'true ||' },
    ],
    checkers: ['I32'],
    plan: large,
  },
  {
    id: 'survey-is-not-verified',
    bug: 'a node with faulty links makes a healthy one use fallback nodes',
    changes: [{ file: survey, replace: 'verification.reached.add(source)', by: '{}' }],
    checkers: ['test'],
    test: { file: 'test/sim/small-sides.test.ts', title: 'a node with faulty links' },
  },
  {
    id: 'survey-is-not-revoked',
    bug: 'idle nodes use fallback nodes after the partition has ended',
    changes: [
      {
        file: survey,
        replace: 'silent.length === 0 && requestId === adopted?.requestId',
        by: 'false',
      },
    ],
    checkers: ['test'],
    test: { file: 'test/sim/small-sides.test.ts', title: 'idle nodes learn' },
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
