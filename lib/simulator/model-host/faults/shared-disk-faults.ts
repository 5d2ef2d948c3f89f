/**
 * Fault injection for disks that several nodes share (`lib/simulator/model-host/plan/disks.ts`). A disk can fill up,
 * hang, disappear for a while, be replaced with an empty one, or return with older data. These
 * faults use their own stream of random numbers.
 *
 * Invariant: a disk loses its data only while the host considers it safe to lose.
 */

import type { ActorAddress } from '../../../core/base/address.ts';
import type { Prng } from '../../../core/base/prng.ts';
import { hasDisks, plannedDiskOf } from '../plan/disks.ts';
import type { Plan } from '../plan/plan.ts';
import type { World } from '../world/world.ts';
import type { FaultModelOptions } from './fault-model.ts';
import { describeNodes, type FaultScope } from './fault-scope.ts';

const kinds = ['full', 'hanging', 'gone', 'gone', 'empty', 'older'] as const;

/**
 * The possible upper bounds for a disk fault's duration. Writes wait for an unresponsive disk only
 * until a timeout, and the longest bound exceeds that timeout.
 */
const DURATIONS_MS_MAX = [50, 500, 2_000, 8_000];
/**
 * The nodes of a failed disk crash at different times, as real nodes would on their next file
 * access. The crashes are spread over one of these durations.
 */
const CRASH_WINDOWS_MS = [0, 5, 1_000];

/**
 * Returns the options with which the fault model respects shared disks, if the plan has any.
 * @param replicaCountMin The smallest replication factor of any key.
 */
export function diskModelOf(
  world: World,
  plan: Plan,
  replicaCountMin: number,
): Pick<FaultModelOptions, 'isDiskRedundant' | 'isOnAllDisks'> {
  if (!hasDisks(plan)) return {};
  return {
    isDiskRedundant: (node) => world.diskWatch!.cover.canLose(plannedDiskOf(plan, node)!),
    isOnAllDisks: replicaCountMin >= plan.disks!,
  };
}

export class SharedDiskFaults {
  private readonly scope: FaultScope;
  private readonly random: Prng;
  private readonly sometimes: (id: string, condition: boolean) => void;

  constructor(scope: FaultScope, random: Prng, sometimes: SharedDiskFaults['sometimes']) {
    this.scope = scope;
    this.random = random;
    this.sometimes = sometimes;
  }

  /** Injects whole-disk faults at random times until the current round of fault injection ends. */
  start(): void {
    const { scope, random } = this;
    const { diskFaultsPerSecond = 0 } = scope.plan;
    if (diskFaultsPerSecond === 0) return;
    scope.schedule((random.float() * 2_000) / diskFaultsPerSecond, () => {
      const disk = plannedDiskOf(scope.plan, random.pick(scope.world.nodes))!;
      const durationMs = 1 + random.int(random.pick(DURATIONS_MS_MAX));
      this[random.pick(kinds)](disk, durationMs);
      this.start();
    });
  }

  private nodesOf(disk: string): ActorAddress[] {
    const { world, plan } = this.scope;
    return world.nodes.filter((node) => plannedDiskOf(plan, node) === disk);
  }

  private recordFault(kind: (typeof kinds)[number], disk: string, durationMs: number): void {
    const nodes = describeNodes(this.nodesOf(disk));
    this.sometimes(`disks: an entire disk is ${kind}`, true);
    this.scope.log(`nemesis: ${disk} (${nodes}) is ${kind} for ${durationMs} ms`);
  }

  private full(disk: string, durationMs: number): void {
    const set = (isFull: boolean) => {
      for (const node of this.nodesOf(disk)) this.scope.world.disk(node).isFull = isFull;
    };
    this.recordFault('full', disk, durationMs);
    set(true);
    this.scope.schedule(durationMs, () => set(false));
  }

  private hanging(disk: string, durationMs: number): void {
    const { world } = this.scope;
    this.recordFault('hanging', disk, durationMs);
    for (const node of this.nodesOf(disk)) if (world.isUp(node)) world.pause(node);
    this.scope.schedule(durationMs, () => {
      for (const node of this.nodesOf(disk)) if (world.isPaused(node)) world.resume(node);
    });
  }

  private gone(disk: string, durationMs: number): void {
    const { scope, random } = this;
    const crashWindowMs = random.pick(CRASH_WINDOWS_MS);
    this.recordFault('gone', disk, durationMs);
    for (const node of this.nodesOf(disk)) {
      scope.schedule(random.float() * crashWindowMs, () => this.stop([node], durationMs));
    }
  }

  private empty(disk: string, durationMs: number): void {
    if (!this.lose(disk, durationMs)) return;
    this.recordFault('empty', disk, durationMs);
    for (const node of this.nodesOf(disk)) this.scope.world.disk(node).wipe();
  }

  /**
   * Restores all files on a disk from an older snapshot. A real host detects this from metadata on
   * the other disks, and opens the stores as rolled back. The simulator gets the same effect by
   * deleting each store's high-water mark, the file that records its last commit.
   */
  private older(disk: string, durationMs: number): void {
    const { scope } = this;
    const { world } = scope;
    const images = new Map(this.nodesOf(disk).map((node) => [node, world.disk(node).takeImage()]));
    scope.schedule(scope.durationMs(), () => {
      if (!this.lose(disk, durationMs)) return;
      this.recordFault('older', disk, durationMs);
      for (const node of this.nodesOf(disk)) {
        world.disk(node).putBack(images.get(node) ?? { file: null, mark: null });
        world.disk(node).wipe('mark');
      }
    });
  }

  /**
   * Stops the nodes of a disk that is about to lose its data.
   * @returns `false` if the disk is not safe to lose, in which case nothing happens
   */
  private lose(disk: string, durationMs: number): boolean {
    const { world, model } = this.scope;
    const nodes = this.nodesOf(disk);
    if (!world.diskWatch!.cover.canLose(disk) || !model.mayLoseDisk(nodes)) return false;
    model.recordDiskLoss(nodes);
    this.stop(nodes, durationMs);
    return true;
  }

  private stop(nodes: readonly ActorAddress[], durationMs: number): void {
    const { scope } = this;
    for (const node of nodes) {
      scope.stopIfUp(node, 'its disk is gone');
      scope.downUntilMs.set(node, scope.world.nowMs + durationMs);
    }
  }
}
