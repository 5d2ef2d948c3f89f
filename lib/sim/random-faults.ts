/**
 * The faults of `simulate`: the user decides what the cluster is like, and the seed decides what
 * goes wrong in it.
 */
import type { PartitionId } from '../core/base/address.ts';
import { Prng } from '../core/base/prng.ts';
import type { LinkSettings } from '../core/network/rules.ts';
import { FaultModel, type PartitionReplicas } from './faults/fault-model.ts';
import { linkSettingsOf } from './faults/link-faults.ts';
import { Nemesis } from './faults/nemesis.ts';
import type { FaultKind, Plan } from './plan/plan.ts';
import type { FaultSource } from './recorded-world.ts';
import type { World, WorldObserver } from './world/world.ts';

interface RandomFaultsOptions {
  /** Decides which faults there are, and how many. */
  readonly plan: Plan;
  /** The settings of links without faults. */
  readonly links: Partial<LinkSettings>;
  /** Called when faults have taken more copies of a partition than its promises can survive. */
  readonly onModelExceeded: (partition: PartitionId) => void;
  /** Called when a node opened another node's store, or refused its own. */
  readonly onWrongOpen: (message: string) => void;
  /** Called when the world has been made. */
  readonly onWorld: (world: World, model: FaultModel) => void;
}

/** Virtual milliseconds between two looks whether a change of the ring was confirmed. */
const RING_POLL_MS = 40;

export class RandomFaults implements FaultSource {
  readonly observer: WorldObserver;
  private readonly options: RandomFaultsOptions;
  private world: World | null = null;
  private nemesis: Nemesis | null = null;

  constructor(options: RandomFaultsOptions) {
    this.options = options;
    const isWatched = linkSettingsOf(options.plan) !== null;
    this.observer = {
      onNode: (event) => this.nemesis?.onNode(event),
      ...(isWatched && { onVerdict: (event) => this.nemesis?.onVerdict(event) }),
    };
  }

  /** By kind, how often a fault really happened. */
  get counts(): ReadonlyMap<FaultKind, number> {
    return this.nemesis?.counts ?? new Map();
  }

  attach(world: World): void {
    const { plan, onModelExceeded, onWrongOpen } = this.options;
    const model = new FaultModel({
      isWithinModel: plan.isWithinModel,
      partitions: partitionReplicasOf(world, plan),
      onModelExceeded,
    });
    const random = new Prng(plan.seed).split('nemesis');
    this.world = world;
    this.nemesis = new Nemesis({ world, plan, model, random, log: () => {}, onWrongOpen });
    this.options.onWorld(world, model);
  }

  start(): void {
    const { plan, links } = this.options;
    this.nemesis?.start(Number.POSITIVE_INFINITY);
    const settings = { ...links, ...linkSettingsOf(plan) };
    this.world?.applyNetwork({ type: 'set-default', settings });
  }

  heal(): void {
    this.nemesis?.heal();
    this.finishRing();
  }

  /**
   * Asks for the last changes of the ring until a member confirms them. Otherwise a node that is gone for
   * good could stay a member, and the others would wait for it.
   */
  private finishRing(): void {
    const { world, nemesis } = this;
    if (world === null || nemesis?.ring.hasPendingChange !== true) return;
    nemesis.ring.advance();
    world.at(world.nowMs + RING_POLL_MS, () => this.finishRing());
  }
}

/**
 * A user's buckets are not known in advance, and any of them may use fallbacks. So all nodes may
 * hold copies.
 */
function partitionReplicasOf({ ring, nodes }: World, { w, dw = w }: Plan) {
  const replicas = new Map<PartitionId, PartitionReplicas>();
  for (let index = 0; index < ring.partitionCount; index++) {
    replicas.set(index as PartitionId, {
      holders: nodes,
      syncedCountMin: dw,
      countsUnsynced: dw < w,
    });
  }
  return replicas;
}
