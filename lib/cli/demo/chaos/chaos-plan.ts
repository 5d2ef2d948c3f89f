/**
 * Generates the fault schedule of `--chaos` from a seed. Over the whole run, nodes are killed, the
 * network is partitioned in several ways, the files of one node are deleted, and a file of one node
 * is corrupted.
 *
 * Invariants:
 * 1. At any time, at most one node is down and at most one network partition is active.
 * 2. A `repair` step precedes the second fault that destroys files, so every key has all of its
 *    replicas again by then. With W of at least 2, no acknowledged write may therefore be lost.
 */

import { Prng } from '../../../core/base/prng.ts';
import type { NetworkPartition } from './fault-injector.ts';

/**
 * The action of a step. `cut` partitions the network. `wipe` kills a node and deletes its files,
 * and `damage` kills a node and corrupts a file. `repair` waits until every key has all of its
 * replicas again.
 */
export type ChaosAction =
  | { readonly type: 'cut'; readonly cut: NetworkPartition }
  | { readonly type: 'kill' | 'wipe' | 'damage'; readonly node: string }
  | { readonly type: 'heal' | 'restart' | 'repair' };

export interface ChaosStep {
  /**
   * The fraction of the invoice file's lines, from 0 to 1, after which this step of the fault
   * schedule is due.
   */
  readonly fraction: number;
  readonly action: ChaosAction;
}

/**
 * The number of plain node kills, which leave the files intact, and the number of network
 * partitions in a run.
 */
const KILL_COUNT = 5;
const PARTITION_COUNT = 6;

/**
 * The minimum cluster size. With fewer nodes, a quorum of two is impossible while one node is down
 * or isolated.
 */
export const CHAOS_NODES_MIN = 3;

/**
 * Generates the steps of a run, in the order in which they are due.
 * @param nodeIds The IDs of at least {@link CHAOS_NODES_MIN} nodes.
 */
export function drawChaosPlan(seed: number, nodeIds: readonly string[]): ChaosStep[] {
  const random = new Prng(seed).split('chaos');
  const steps = [...drawKills(random.split('nodes'), nodeIds), ...drawPartitions(random, nodeIds)];
  return steps.sort((a, b) => a.fraction - b.fraction);
}

function drawKills(random: Prng, nodeIds: readonly string[]): ChaosStep[] {
  const kills = Array.from({ length: KILL_COUNT }, () => 'kill' as const);
  const types = random.shuffle(['wipe', 'damage', ...kills] as const);
  const times = drawTimes(random, types.length);
  const lastDestructive = types.findLastIndex((type) => type !== 'kill');
  return types.flatMap((type, index) => {
    const { slotFraction, startFraction, endFraction } = times[index]!;
    const steps: ChaosStep[] = [
      { fraction: startFraction, action: { type, node: random.pick(nodeIds) } },
      { fraction: endFraction, action: { type: 'restart' } },
    ];
    return index === lastDestructive
      ? [{ fraction: slotFraction, action: { type: 'repair' } }, ...steps]
      : steps;
  });
}

function drawPartitions(random: Prng, nodeIds: readonly string[]): ChaosStep[] {
  return drawTimes(random, PARTITION_COUNT).flatMap(({ startFraction, endFraction }) => [
    { fraction: startFraction, action: { type: 'cut', cut: drawPartition(random, nodeIds) } },
    { fraction: endFraction, action: { type: 'heal' } },
  ]);
}

function drawPartition(random: Prng, nodeIds: readonly string[]): NetworkPartition {
  const nodes = random.shuffle(nodeIds);
  const [one, ...others] = nodes;
  switch (random.pick(['two', 'three', 'mute', 'deaf'] as const)) {
    case 'two': {
      const size = 1 + random.int(nodes.length - 1);
      return { type: 'groups', groups: [nodes.slice(0, size), nodes.slice(size)] };
    }
    case 'three': {
      const size = 1 + random.int(nodes.length - 2);
      const groups = [nodes.slice(0, size), nodes.slice(size, -1), nodes.slice(-1)];
      return { type: 'groups', groups };
    }
    case 'mute':
      return { type: 'one-way', from: [one!], to: others };
    case 'deaf':
      return { type: 'one-way', from: others, to: [one!] };
  }
}

interface FaultTime {
  /**
   * The start of the time slot that is reserved for this fault, as a fraction of the run. The
   * previous fault has ended by then.
   */
  readonly slotFraction: number;
  readonly startFraction: number;
  readonly endFraction: number;
}

/**
 * Picks random start and end points for `count` faults, which do not overlap and are spread over
 * the whole run.
 */
function drawTimes(random: Prng, count: number): FaultTime[] {
  const slot = 1 / count;
  return Array.from({ length: count }, (_, index) => {
    const slotFraction = slot * (index + 0.05);
    const startFraction = slotFraction + slot * 0.4 * random.float();
    return {
      slotFraction,
      startFraction,
      endFraction: startFraction + slot * (0.1 + 0.4 * random.float()),
    };
  });
}
