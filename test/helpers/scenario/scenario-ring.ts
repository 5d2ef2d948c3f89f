/**
 * The commands of scenario scripts that change the ring: members join, leave, change weight or are
 * removed.
 */
import {
  type ActorAddress,
  clientAddress,
  type RequestId,
} from '../../../lib/core/base/address.ts';
import { changeRing } from '../../../lib/core/protocol/messages.ts';
import type { ChangeRequest } from '../../../lib/core/ring/ring-change.ts';
import type { Scenario } from './scenario.ts';
import { type Command, type Options, parseMs } from './scenario-words.ts';

const HEARD_MS = 100;

/** The counter for change IDs. A script can supply its own ID to request the same change twice. */
let changeCount = 0;
const ASKED_AGAIN = 1_000_000;

/** Sends a change request to the member that `via` names, or else to the first one that is up. */
function ask(scenario: Scenario, request: ChangeRequest, { via, id: again }: Options): void {
  const { world } = scenario;
  const target =
    via === undefined
      ? world.nodes.find((node) => world.isUp(node) && world.node(node).gossip.isCoordinating)!
      : scenario.upNode(via);
  const id = again === undefined ? ++changeCount : ASKED_AGAIN + Number(again);
  const message = changeRing({
    requestId: 1 as RequestId,
    changes: [{ id, request }],
    timeoutMs: 1000,
    heard: null,
  });
  world.inject({ source: clientAddress(0), target, message });
}

/** Describes a node's ring epoch and its stage in the transition to the next ring. */
function stageOf({ world }: Scenario, node: ActorAddress): string {
  if (!world.isUp(node)) return 'down';
  const { settled, planned, isReading } = world.node(node).ring.current;
  if (planned === null) return String(settled.epoch);
  return `${settled.epoch}${isReading ? ' reads' : ' writes'} ${planned.epoch}`;
}

/**
 * Stops the nodes that have departed.
 * @returns `true` if all members use the same ring and none is about to leave
 */
function isSettled({ world }: Scenario): boolean {
  for (const node of world.nodes) {
    if (world.isUp(node) && world.node(node).gossip.hasDeparted) world.retireNode(node);
  }
  const { epoch, members } = world.ring;
  return (
    members.every(({ weight }) => weight > 0) &&
    world.nodes.every((node) => {
      if (!world.isUp(node)) return false;
      const { gossip, ring } = world.node(node);
      return gossip.isSettled && ring.ring.epoch === epoch;
    })
  );
}

export const ringCommands: Readonly<Record<string, Command>> = {
  join: {
    usage: 'NAME [weight=1] [rack=] [via=NODE]; adds a node with an empty disk',
    words: [1, 1],
    options: ['weight', 'rack', 'via'],
    run: (scenario, [id], options) => {
      const address = scenario.world.addNode(id!);
      const { weight = '1', rack = null } = options;
      const member = { address, id: id!, weight: Number(weight), rack };
      ask(scenario, { type: 'join', member }, options);
    },
  },
  leave: {
    usage: 'NODE [via=NODE]; the node transfers its partitions and leaves',
    words: [1, 1],
    options: ['via'],
    run: (scenario, [name], options) => {
      ask(scenario, { type: 'leave', address: scenario.node(name!) }, options);
    },
  },
  remove: {
    usage: 'NODE [via=NODE]; removes the node and its data permanently',
    words: [1, 1],
    options: ['via'],
    run: (scenario, [name], options) => {
      const address = scenario.node(name!);
      scenario.world.retireNode(address);
      ask(scenario, { type: 'remove', address }, options);
    },
  },
  weigh: {
    usage: 'NODE WEIGHT [rack=] [via=NODE] [id=NUMBER]; reusing an id retries that change',
    words: [2, 2],
    options: ['rack', 'via', 'id'],
    run: (scenario, [name, weight], options) => {
      const address = scenario.node(name!);
      const { rack = null } = options;
      ask(scenario, { type: 'adjust', address, weight: Number(weight), rack }, options);
    },
  },
  ring: {
    usage: '',
    words: [0, 0],
    run: (scenario) => {
      const { world } = scenario;
      const stages = world.nodes.map((node) => `${world.nameOf(node)} ${stageOf(scenario, node)}`);
      const { members, owners } = world.ring;
      const counts = members.map(({ id, address }) => {
        return `${id} ${owners.filter((owner) => owner === address).length}`;
      });
      scenario.print(`ring epochs: ${stages.join('  ')}`);
      scenario.print(`partitions: ${counts.join('  ')}`);
    },
  },
  'settle-ring': {
    usage: '[TIME]; waits until no ring change is in progress',
    words: [0, 1],
    run: (scenario, [time = '10m']) => {
      // The change request must reach the member first, or the ring would still appear settled.
      scenario.run(HEARD_MS);
      scenario.until('a ring change is still in progress', parseMs(time), () =>
        isSettled(scenario),
      );
    },
  },
};
