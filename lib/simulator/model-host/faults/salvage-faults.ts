/**
 * The `salvage` fault, which restarts nodes on stores with gaps. It hits either one node, or all
 * running nodes in different keys. It has its own schedule and random stream.
 *
 * Invariant: one fault destroys at most one replica of each key.
 */
import { type ActorAddress, allPartitions, type RecordKey } from '../../../core/base/address.ts';
import type { Prng } from '../../../core/base/prng.ts';
import type { UnreadableRange } from '../../shared/disk/salvage.ts';
import { describeNodes, type FaultScope } from './fault-scope.ts';

const INTERVAL_COUNT_MAX = 12;

export class SalvageFaults {
  private readonly scope: FaultScope;
  private readonly random: Prng;

  constructor(scope: FaultScope) {
    this.scope = scope;
    this.random = scope.random.split('salvage');
  }

  /** Injects the fault about as often as each other kind, until the round ends. */
  start(): void {
    const { faults, faultsPerSecond } = this.scope.plan;
    if (!faults.includes('salvage') || faultsPerSecond === 0) return;
    this.scope.schedule((this.random.float() * 2_000 * faults.length) / faultsPerSecond, () => {
      this.inject();
      this.start();
    });
  }

  private inject(): void {
    const { scope, random } = this;
    const { world, model } = scope;
    const candidates = world.nodes.filter(
      (node) => world.isUp(node) && !world.disk(node).isFull && model.mayDegrade(node),
    );
    if (candidates.length === 0) return;
    const isScattered = model.mayScatterLoss && random.chance(0.5);
    const nodes = isScattered ? candidates : [random.pick(candidates)];
    const ranges = this.divideKeys(nodes, !isScattered && random.chance(0.5));
    const byNode = Map.groupBy(ranges, () => random.pick(nodes));
    scope.recordFault('salvage', describeNodes(nodes));
    if (isScattered) model.recordScatteredLoss();
    else model.recordDegraded(nodes[0]!);
    for (const node of nodes) {
      scope.stopIfUp(node, 'salvage');
      world.disk(node).salvage(byNode.get(node)?.flat() ?? []);
      scope.restart(node);
    }
  }

  /** Returns random disjoint key intervals. Like a page of a store, each spans all partitions. */
  private divideKeys(nodes: readonly ActorAddress[], losesMetadata: boolean): UnreadableRange[][] {
    const { scope, random } = this;
    const entries = nodes.flatMap((node) => [...scope.world.store(node).all()]);
    const keys = [...new Set(entries.map(({ key }) => key))].sort();
    const bounds = [
      '' as RecordKey,
      ...random.shuffle(keys).slice(0, random.int(INTERVAL_COUNT_MAX)).sort(),
    ];
    const partitions = allPartitions(scope.world.ring.partitionCount);
    return bounds.map((from, index) => {
      const known = random.pick(['versions', 'fingerprints', 'nothing', null] as const);
      const to = bounds[index + 1] ?? null;
      return known === null
        ? []
        : partitions.map((partition) => ({ partition, from, to, known, losesMetadata }));
    });
  }
}

/**
 * Accepts the loss of the keys that a node cannot restore, as `ringlet recover` does. The gaps of a
 * partition that has lost only one replica stay, so the nodes must close those themselves.
 */
export function acceptLostGaps({ world, model, log }: FaultScope, node: ActorAddress): void {
  const actor = world.node(node);
  const { gaps } = actor.metadata;
  if (gaps.partitions.length === 0) return;
  for (const { partition, isLost } of actor.ringReport.gaps) {
    if (!isLost || !model.mayHaveLostMajority(partition)) continue;
    log(`nemesis: ${describeNodes([node])} accepts the loss of a gap in partition ${partition}`);
    model.recordAcceptedLoss();
    actor.acceptLoss(partition);
  }
}
