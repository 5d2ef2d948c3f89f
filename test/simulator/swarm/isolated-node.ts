/**
 * Checks availability during a network partition (I21). One node is isolated from the others, while
 * clients can still reach every node. Each key for which the other nodes form a quorum must be read
 * and written promptly. The allowed time is far below the timeout, so a request that waits for its
 * deadline is detected.
 *
 * In half of the runs, the partition blocks only one direction.
 */

import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { RingletError } from '../../../lib/core/errors.ts';
import { describeAddress, describeKey } from '../../../lib/core/protocol/describe.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import type { SharedRun } from '../../../lib/simulator/model-host/checkers/checked-run.ts';
import {
  type LocatedKey,
  neededCountOf,
  votersOf,
} from '../../../lib/simulator/model-host/plan/buckets.ts';
import { hasDisks } from '../../../lib/simulator/model-host/plan/disks.ts';
import type { World } from '../../../lib/simulator/model-host/world/world.ts';
import type { Workload } from './workload.ts';

/** The state that the final phases of a run share, after the last round of faults. */
export interface FinalPhase extends SharedRun {
  readonly workload: Workload;
  readonly random: Prng;
  readonly log: (line: string) => void;
}

const TIMEOUT_MS = 10_000;
/**
 * The time allowed for a read and a write together. A coordinator gives up on a request after up to
 * one second without replies, and the next coordinator may be unable to reach a quorum too.
 */
const UPDATE_MS_MAX = 5_000;
/** On multiple disks, a write can wait 5.5 seconds until the nodes of a second disk are confirmed down. */
const MULTI_DISK_UPDATE_MS_MAX = 8_000;
/** The maximum number of keys that are tested while the node is isolated. */
const KEY_COUNT_MAX = 4;

/**
 * Isolates a random node, updates some keys, and heals the partition. All nodes must be up, and all
 * replicas must have converged.
 */
export function checkIsolatedNode(options: FinalPhase): void {
  const { world, plan, keys, random, log, isOver } = options;
  // The clients are sent the current ring, as a real host would do. All nodes that a client knows
  // may have left the cluster, so it could not learn the ring from them.
  world.tellClients();
  const isolated = random.pick(world.nodes);
  const others = world.nodes.filter((node) => node !== isolated);
  const served = keys.filter((located) => isServableWithout(world, located, isolated));
  if (served.length === 0) return;
  const drawn = random.pick([['from', 'to'], ['from', 'to'], ['from'], ['to']] as const);
  // A one-way partition can stall writes on multiple disks, because a coordinator waits for a replica
  // node on a second disk as long as messages arrive from that node.
  const directions = hasDisks(plan) ? ['from', 'to'] : drawn;
  log(
    `network partition: all messages ${directions.join(' or ')} ${describeAddress(isolated)} are dropped`,
  );
  const set = (type: 'block' | 'unblock') => {
    for (const direction of directions) {
      const [sources, targets] = direction === 'from' ? [[isolated], others] : [others, [isolated]];
      world.applyNetwork({ type, sources, targets });
    }
  };
  // Each earlier write can still occupy the isolated coordinator while it waits for a second disk.
  const keyCount = hasDisks(plan)
    ? Math.min(KEY_COUNT_MAX, plan.coordinatorCountMax)
    : KEY_COUNT_MAX;
  set('block');
  for (const located of random.shuffle(served).slice(0, keyCount)) {
    if (!isOver()) checkUpdate(options, located, isolated);
  }
  set('unblock');
}

/**
 * Returns true if the key's other replica nodes form both a read and a write quorum. A corrupt
 * replica does not count, because the isolated node may be the only one that can repair it. If no
 * intact replica is left, a read that finds a corrupt one must fail, even if a quorum has no record.
 */
export function isServableWithout(
  world: World,
  located: LocatedKey,
  isolated: ActorAddress,
): boolean {
  const { partition, key, bucket } = located;
  const records = world.preferenceLists
    .of(partition, bucket.replication.n)
    .filter((node) => node !== isolated)
    .map((node) => world.store(node).get(partition, key));
  if (records.includes(CORRUPT) && !records.some((record) => record instanceof Uint8Array))
    return false;
  const owners = votersOf(world.preferenceLists, located).filter(
    (node) => node !== isolated && world.store(node).get(partition, key) !== CORRUPT,
  );
  return owners.length >= neededCountOf(world.preferenceLists, located);
}

/**
 * Reads a key, writes it with the isolated node as the preferred coordinator, and reports an
 * availability violation (I21) unless both succeed in time.
 */
function checkUpdate(
  { world, plan, workload, report, isOver }: FinalPhase,
  located: LocatedKey,
  isolated: ActorAddress,
): void {
  const { replication, location } = located.bucket;
  const settings = { replication, location, timeoutMs: TIMEOUT_MS, signal: null, required: [] };
  let end: RingletError | 'done' | null = null;
  const onEnded = (error: RingletError | null) => {
    end = error ?? 'done';
  };
  workload.update(located, settings, onEnded, isolated);
  const beganMs = world.nowMs;
  const boundMs = hasDisks(plan) ? MULTI_DISK_UPDATE_MS_MAX : UPDATE_MS_MAX;
  // Both requests may need a round trip between zones on each of three coordinators.
  world.runUntil(
    beganMs + boundMs + 12 * world.config.zoneLatencyMs,
    () => end !== null || isOver(),
  );
  if (end === 'done' || isOver()) return;
  const problem = end === null ? 'no response' : (end as RingletError).message;
  const durationMs = Math.round(world.nowMs - beganMs);
  report(
    'I21 prompt',
    `${describeKey(located.key)}: an update had not succeeded after ${durationMs} ms while one node was unreachable: ${problem}`,
  );
}
