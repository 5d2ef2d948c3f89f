/** Mutants of zones: timeouts that ignore their latency, the choice of replicas, and local quorums. */
import type { Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { healthy, quorums } from '../bucket-plans.ts';
import type { Mutant } from '../mutant.ts';

/** Each zone has two replicas of a key and one fallback node. */
const threeZones: Partial<Plan> = { nodes: 9, zones: 3, partitions: 16, n: 6, buckets: 1, keys: 4 };

/** A run with zone latency starts with checks that need no faults and no workload. */
const distantZones: Partial<Plan> = {
  ...threeZones,
  zoneLatencyMs: 250,
  unevenZones: false,
  hedgeAfterMs: -1,
  readRepairSample: 0,
  faults: [],
  durationMs: 100,
};

/** Links have random delays, so another zone often replies before the coordinator's own. */
const localQuorums: Partial<Plan> = {
  ...healthy,
  ...threeZones,
  ...quorums(6, 1, 2),
  local: true,
  zoneLatencyMs: 0,
  jitterMs: 30,
  latencyMs: 0,
  faults: ['delay'],
};

export const zoneMutants: readonly Mutant[] = [
  {
    id: 'zone-latency-causes-hints',
    bug: 'A write turns to fallback nodes before another zone can have replied.',
    checkers: ['I25'],
    changes: [
      {
        file: 'actors/request/writes/put-coordinator.ts',
        replace: 'const { roundTripMs } = this.shared.zones;',
        by: 'const roundTripMs = 0;',
      },
    ],
    plan: distantZones,
  },
  {
    id: 'zone-latency-hedges-gets',
    bug: 'A get is hedged before another zone can have replied.',
    checkers: ['I25'],
    changes: [
      {
        file: 'actors/request/reads/read-targets.ts',
        replace: 'this.shared.zones.roundTripTo(node)',
        by: "'key' in read.message ? 0 : this.shared.zones.roundTripTo(node)",
      },
    ],
    plan: distantZones,
  },
  {
    id: 'zone-latency-hedges-scans',
    bug: 'A scan is hedged before another zone can have replied.',
    checkers: ['I25'],
    changes: [
      {
        file: 'actors/request/reads/read-targets.ts',
        replace: 'this.shared.zones.roundTripTo(node)',
        by: "'wanted' in read.message ? 0 : this.shared.zones.roundTripTo(node)",
      },
    ],
    plan: distantZones,
  },
  {
    id: 'zone-latency-is-suspected',
    bug: 'The failure detector counts zone latency against a peer.',
    checkers: ['I25'],
    changes: [
      {
        file: 'actors/replica/failure-detector.ts',
        replace: 'this.options.zones?.roundTripTo(peer) ?? 0',
        by: '0',
      },
    ],
    plan: distantZones,
  },
  {
    id: 'zone-latency-causes-failover',
    bug: 'A client abandons a coordinator that is waiting for another zone.',
    checkers: ['I25'],
    changes: [
      {
        file: 'lib/client/client.ts',
        replace: 'zoneRoundTripMs = 2 * latency.zoneLatencyMs',
        by: 'zoneRoundTripMs = 0',
      },
    ],
    plan: distantZones,
  },
  {
    id: 'reads-ignore-zones',
    bug: 'A read chooses its replicas without regard to their zones.',
    checkers: ['I26'],
    changes: [
      {
        file: 'actors/request/node-selection.ts',
        replace: 'zones.neighbors.size > 1',
        by: 'false',
      },
    ],
    plan: distantZones,
  },
  {
    id: 'reads-ignore-distance',
    bug: 'A read treats all other zones as equally far away.',
    checkers: ['I26'],
    changes: [{ file: 'actors/request/node-selection.ts', replace: 'zones.isUneven', by: 'false' }],
    plan: { ...distantZones, unevenZones: true },
  },
  {
    id: 'hedge-ignores-farthest-zone',
    bug: 'A get that has queried two other zones is hedged after the round trip to the nearer one.',
    checkers: ['I25'],
    changes: [
      {
        file: 'actors/request/reads/read-targets.ts',
        replace: 'Math.max(read.roundTripMs, this.shared.zones.roundTripTo(node))',
        by: 'read.roundTripMs || this.shared.zones.roundTripTo(node)',
      },
    ],
    plan: { ...distantZones, unevenZones: true },
  },
  {
    id: 'local-quorum-crosses-zones',
    bug: 'A local quorum waits for the first replica nodes of a key, whatever their zones.',
    checkers: ['I27'],
    changes: [
      {
        file: 'lib/core/ring/zone-replicas.ts',
        replace: '[...voters, ...owners.filter((node) => !voters.includes(node))]',
        by: 'owners',
      },
    ],
    plan: distantZones,
  },
  {
    id: 'local-write-stays-in-zone',
    bug: 'A write with a local quorum is not sent to the other zones.',
    checkers: ['I27'],
    changes: [
      {
        file: 'actors/request/writes/put-coordinator.ts',
        replace: 'local?.owners ??',
        by: 'local?.voters ??',
      },
    ],
    plan: distantZones,
  },
  {
    id: 'local-write-counts-other-zones',
    bug: 'Acknowledgments from other zones count toward a local quorum.',
    checkers: ['I8', 'I7', 'I2'],
    changes: [
      {
        file: 'actors/request/writes/put-core.ts',
        replace: 'quorum.primariesNeeded, voterCount',
        by: 'quorum.primariesNeeded',
      },
    ],
    plan: localQuorums,
  },
  {
    id: 'local-write-ignores-ring-change',
    bug: 'During a ring change, a local write does not wait for a quorum in both rings.',
    checkers: ['I8', 'I7', 'I2'],
    changes: [
      {
        file: 'actors/request/writes/put-coordinator.ts',
        replace: ', local?.replicationFactor',
        by: '',
      },
    ],
    // In a small cluster, most joins change the replica nodes of some key.
    plan: {
      ...localQuorums,
      nodes: 4,
      zones: 2,
      n: 4,
      partitions: 8,
      keys: 8,
      sessions: 24,
      faults: ['delay', 'join'],
      jitterMs: 10,
      gossipMs: 100,
      faultsPerSecond: 2,
      rounds: 1,
      durationMs: 6_000,
    },
  },
  {
    id: 'direct-page-pays-one-way',
    bug: 'a direct page waits for the latency to another zone instead of the round trip',
    checkers: ['I25'],
    changes: [{ file: 'lib/client/nearest-quorums.ts', replace: 'delayMs: 2 * ', by: 'delayMs: ' }],
    plan: distantZones,
  },
];
