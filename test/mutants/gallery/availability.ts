/** Mutants that make a request fail or wait although its keys have a responsive quorum. */
import { detectedIn, type Mutant } from '../mutant.ts';

const pipeline = 'lib/maps/sequencer/pipeline/pipeline.ts';
const failover = 'lib/client/failover.ts';

export const availabilityMutants: readonly Mutant[] = [
  {
    id: 'map-needs-all-replicas',
    bug: 'a map operation fails unless all replica nodes respond',
    checkers: ['I28'],
    changes: [
      {
        file: 'lib/maps/contract/format/quorum.ts',
        replace: 'r: MAJORITY, w: MAJORITY,',
        by: 'r: n, w: n,',
      },
    ],
    // The availability check has its own cluster, which no plan can narrow. The rest of the run is
    // as short as possible.
    plan: { nodes: 1, n: 1, faults: [], durationMs: 100 },
  },
  {
    id: 'read-hedges-once',
    bug: 'a read replaces only one of its unresponsive replica nodes',
    checkers: ['scenario'],
    changes: [
      {
        file: 'actors/request/reads/read-targets.ts',
        replace: 'if (!this.queryOwner(context, read)) return false;',
        by: 'return false;',
      },
    ],
    scenario: 'quorum/two-silent-replicas',
  },
  {
    id: 'client-hedges-once',
    bug: 'a request stays with its second coordinator although that is frozen too',
    checkers: ['scenario'],
    changes: [
      {
        file: failover,
        replace: 'isHedged ? isSilent && isOtherResponsive',
        by: 'isHedged ? false',
      },
    ],
    scenario: 'quorum/two-frozen-coordinators',
  },
  {
    id: 'healed-links-are-ignored',
    bug: 'a request fails because failure detectors have not noticed that the network has healed',
    checkers: ['test'],
    changes: [{ file: failover, replace: '!isQuorumConnected(request, nodes)', by: 'true' }],
    test: {
      file: 'test/sim/availability.test.ts',
      title: 'a read succeeds right after a network partition has healed',
    },
  },
  {
    id: 'batched-write-joins-unrelated-items',
    bug: 'updates of different items share a transaction, and fail if the intent partition is unavailable',
    checkers: ['test'],
    changes: [
      { file: pipeline, replace: '!addsIntent &&', by: '' },
      // The updates would otherwise succeed when they run again alone.
      {
        file: pipeline,
        replace: 'changes.length === 1 && changes[0]!.reject(error)',
        by: 'changes.map((one) => one.reject(error))',
      },
    ],
    test: {
      file: 'test/sim/pipeline/independence.test.ts',
      title: 'updates behind a read-only transaction succeed',
    },
  },
  {
    id: 'read-awaits-known-ring',
    bug: 'a read waits for a ring that its coordinator has already received',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/request/reads/read-coordinator.ts',
        replace: 'read.view !== this.shared.ring.current',
        by: 'false',
      },
    ],
    test: {
      file: 'test/unit/request/read-coordinator.test.ts',
      title: 'a get restarts if the new ring arrives before',
    },
  },
  {
    id: 'read-needs-removed-replicas',
    bug: 'a node crashes if a read restarts in a ring with fewer than PR replica nodes',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/request/reads/read-coordinator.ts',
        replace: 'Math.min(read.primaryQuorum, owners.length)',
        by: 'read.primaryQuorum',
      },
    ],
    test: { file: 'test/unit/request/read-coordinator.test.ts', title: 'fewer than PR' },
  },
  detectedIn('sim/swarm')(
    'liveness-uses-old-ring',
    'the checker expects a quorum from nodes that have left the ring',
    'judged by the new ring',
    ['test/simulator/swarm/liveness.ts', ' || !hasQuorum()'],
  ),
];
