/**
 * The final phase of a run with shared disks (I17). After recovery, the host must come to consider
 * every disk safe to lose. One disk then fails permanently, and buckets and maps must remain
 * available. With exactly two disks, this applies regardless of their quorums.
 */
import { allPartitions, type PartitionId } from '../../../lib/core/base/address.ts';
import { waitFor } from '../../../lib/simulator/model-host/checkers/checked-run.ts';
import { plannedDiskOf } from '../../../lib/simulator/model-host/plan/disks.ts';
import { checkServed, isServable, type LivenessOptions } from './liveness.ts';
import type { MapWrites } from './map-writes.ts';

/** The time within which anti-entropy must restore redundancy across the disks. */
const CATCH_UP_MS_MAX = 120_000;

/**
 * Fails a random disk permanently and checks that requests still succeed. All nodes must be up, and
 * all replicas must have converged.
 */
export function checkLostDisk(options: LivenessOptions, maps: MapWrites): void {
  const { world, plan, keys, random, kill, restartStopped, log, report, sometimes, isOver } =
    options;
  const { cover } = world.diskWatch!;
  const { members } = world.ring;
  const disks = [...new Set(members.flatMap(({ rack, weight }) => (weight > 0 ? [rack!] : [])))];
  // The check is skipped if faults may exceed what the quorums tolerate, because all replicas of a
  // record may then be corrupt, and its partition never regains redundancy.
  if (disks.length < 2 || !plan.isWithinModel) return;
  const isRedundant = () => {
    restartStopped();
    return cover.state.alone.length === 0;
  };
  if (!waitFor(options, CATCH_UP_MS_MAX, isRedundant)) {
    if (!isOver())
      report(
        'I17 liveness',
        `after recovery, ${cover.state.alone[0]!.disk} still holds writes that no other disk has`,
      );
    return;
  }
  world.tellClients();
  const lost = random.pick(disks);
  log(`liveness: ${lost} fails permanently`);
  kill(world.nodes.filter((node) => plannedDiskOf(plan, node) === lost));
  const left = world.nodes.filter((node) => world.isUp(node));
  const isExcluded = cover.excludable === lost;
  sometimes('disks: one of two disks fails permanently', isExcluded);
  for (const located of keys) {
    const isGuaranteed = disks.length === 2 && located.bucket.replication.n >= 2;
    if (!isOver() && (isGuaranteed || isServable(world, located, left)))
      checkServed(options, located);
  }
  const hasMajority = (partition: PartitionId) => {
    const owners = world.preferenceLists.of(partition, plan.n);
    return 2 * owners.filter((node) => left.includes(node)).length > owners.length;
  };
  const areMapsAvailable =
    (disks.length === 2 && plan.n >= 2) ||
    allPartitions(world.ring.partitionCount).every(hasMajority);
  if (!areMapsAvailable || isOver()) return;
  maps.changeAll();
  if (!isOver()) maps.check(true);
}
