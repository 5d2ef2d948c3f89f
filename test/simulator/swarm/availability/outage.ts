/** An outage makes a random minority of a world's nodes dead, frozen or cut off. */
import type { ActorAddress } from '../../../../lib/core/base/address.ts';
import type { Prng } from '../../../../lib/core/base/prng.ts';
import type { World } from '../../../../lib/simulator/model-host/world/world.ts';

/** Nodes that are cut off together still reach each other. Clients reach every running node. */
const nodeFaults = [
  'dead',
  'frozen',
  'cut off',
  'unable to send to its peers',
  'unable to receive from its peers',
] as const;
type NodeFault = (typeof nodeFaults)[number];

export class Outage {
  private readonly world: World;
  private readonly faults = new Map<ActorAddress, NodeFault>();

  /** Chooses the faults without injecting them. Nodes that are already dead belong to the minority. */
  constructor(world: World, random: Prng) {
    this.world = world;
    const countMax = Math.floor((world.nodes.length - 1) / 2);
    const count = random.chance(0.75) ? countMax : random.int(countMax + 1);
    const kinds = random.chance(0.5) ? nodeFaults : [random.pick(nodeFaults.slice(0, 3))];
    for (const node of world.nodes) if (!world.isUp(node)) this.faults.set(node, 'dead');
    for (const node of random.shuffle(world.nodes)) {
      if (this.faults.size < count && world.isUp(node)) this.faults.set(node, random.pick(kinds));
    }
  }

  /** Returns those of the nodes that the outage does not affect. */
  responsiveOf(nodes: readonly ActorAddress[]): ActorAddress[] {
    return nodes.filter((node) => !this.faults.has(node));
  }

  /** Heals the previous outage, except for its dead nodes, and injects this one. */
  begin(): void {
    const { world } = this;
    const others = this.responsiveOf(world.nodes);
    world.heal();
    for (const [node, fault] of this.faults) {
      if (fault === 'dead' && world.isUp(node)) world.crash(node);
      if (fault === 'frozen') world.pause(node);
      if (fault === 'cut off' || fault === 'unable to send to its peers')
        world.applyNetwork({ type: 'block', sources: [node], targets: others });
      if (fault === 'cut off' || fault === 'unable to receive from its peers')
        world.applyNetwork({ type: 'block', sources: others, targets: [node] });
    }
  }

  toString(): string {
    const faults = [...this.faults].map(
      ([node, fault]) => `${this.world.nameOf(node)} is ${fault}`,
    );
    return faults.join(', ') || 'all nodes are healthy';
  }
}
