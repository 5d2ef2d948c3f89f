/**
 * Random fault injection for `simulate`. The user configures the cluster, and the seed determines
 * which faults the nemesis injects into it.
 */

import type { PartitionId } from '../../core/base/address.ts';
import { Prng } from '../../core/base/prng.ts';
import type { LinkSettings } from '../../core/network/rules.ts';
import { FaultModel, type PartitionReplicas } from './faults/fault-model.ts';
import type { FaultScopeOptions } from './faults/fault-scope.ts';
import { linkSettingsOf } from './faults/link-faults.ts';
import { Nemesis } from './faults/nemesis.ts';
import { diskModelOf, SharedDiskFaults } from './faults/shared-disk-faults.ts';
import { hasDisks } from './plan/disks.ts';
import type { FaultKind, Plan } from './plan/plan.ts';
import type { FaultSource } from './recorded-world.ts';
import type { World, WorldObserver } from './world/world.ts';

interface RandomFaultsOptions extends Pick<FaultScopeOptions, 'isSelected' | 'checksPeers'> {
  /** The plan that sets the kinds and the rate of faults. */
  readonly plan: Plan;
  /** The link settings that apply in the absence of faults. */
  readonly links: Partial<LinkSettings>;
  /** Called when faults have destroyed more replicas of a partition than its quorums tolerate. */
  readonly onModelExceeded: (partition: PartitionId) => void;
  readonly onRollback?: (() => void) | undefined;
  /** Called with one line of text for each injected fault. */
  readonly log?: (line: string) => void;
  /** Called if a node opens another node's store or wrongly rejects its own. */
  readonly onWrongOpen: (message: string) => void;
  /**
   * Called once the simulation engine and its fault model (which tracks how much data faults may
   * destroy) have been created.
   */
  readonly onWorld: (world: World, model: FaultModel) => void;
}

/** The interval for retrying unconfirmed membership changes, in milliseconds of virtual time. */
const RING_POLL_MS = 40;

export class RandomFaults implements FaultSource {
  readonly observer: WorldObserver;
  private readonly options: RandomFaultsOptions;
  private world: World | null = null;
  private nemesis: Nemesis | null = null;
  private diskFaults: SharedDiskFaults | null = null;

  constructor(options: RandomFaultsOptions) {
    this.options = options;
    const isWatched = linkSettingsOf(options.plan) !== null;
    this.observer = {
      onNode: (event) => this.nemesis?.onNode(event),
      ...(isWatched && { onVerdict: (event) => this.nemesis?.onVerdict(event) }),
    };
  }

  /** The number of faults of each kind that were actually injected. */
  get counts(): ReadonlyMap<FaultKind, number> {
    return this.nemesis?.counts ?? new Map();
  }

  attach(world: World): void {
    const {
      plan,
      onModelExceeded,
      onWrongOpen,
      isSelected,
      checksPeers = false,
      log = () => {},
    } = this.options;
    const model = new FaultModel({
      isWithinModel: plan.isWithinModel,
      partitions: partitionReplicasOf(world, plan),
      onModelExceeded,
      onRollback: this.options.onRollback,
      ...diskModelOf(world, plan, plan.n),
    });
    const random = new Prng(plan.seed).split('nemesis');
    this.world = world;
    this.nemesis = new Nemesis({
      world,
      plan,
      model,
      random,
      log,
      onWrongOpen,
      isSelected,
      checksPeers,
    });
    if (hasDisks(plan))
      this.diskFaults = new SharedDiskFaults(
        this.nemesis.scope,
        random.split('shared disks'),
        () => {},
      );
    this.options.onWorld(world, model);
  }

  start(): void {
    const { plan, links } = this.options;
    this.nemesis?.start(Number.POSITIVE_INFINITY);
    this.diskFaults?.start();
    const settings = { ...links, ...linkSettingsOf(plan) };
    this.world?.applyNetwork({ type: 'set-default', settings });
  }

  heal(): void {
    this.nemesis?.heal();
    this.finishRing();
  }

  /** Starts the nodes that stay down after {@link heal}, because the others may lack their writes. */
  acceptLosses(): void {
    this.nemesis?.acceptLosses();
  }

  /**
   * Acts as the administrator until the injected membership changes have finished. Otherwise, a destroyed
   * node could remain a member, and a record that is corrupt on all replicas would block a change forever.
   */
  private finishRing(): void {
    const { world, nemesis } = this;
    if (world === null || !nemesis?.ring.changeCount || nemesis.ring.advance()) return;
    // A change that waits for a node which the workload has stopped must not keep the cluster busy.
    world.at(world.nowMs + RING_POLL_MS, () => this.finishRing(), nemesis.ring.hasPendingChange);
  }
}

/**
 * Describes the replication of every partition for the fault model. The user's buckets are not
 * known in advance and may use sloppy quorums, so any node may hold a replica.
 */
function partitionReplicasOf({ ring }: World, { w, dw = w }: Plan) {
  const replicas = new Map<PartitionId, PartitionReplicas>();
  for (let index = 0; index < ring.partitionCount; index++) {
    replicas.set(index as PartitionId, {
      holders: null,
      syncedCountMin: dw,
      countsUnsynced: dw < w,
    });
  }
  return replicas;
}
