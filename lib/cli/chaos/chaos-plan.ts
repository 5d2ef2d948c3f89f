/**
 * The faults of a run with `--chaos`, drawn from its seed and spread over the whole run: nodes are killed, links are
 * cut in many ways, the files of one node are wiped, and the store file of one node is damaged.
 *
 * Invariants:
 * 1. At most one node is down and at most one cut is in place at any time.
 * 2. A `repair` comes before the second time that files are destroyed, so every key has all its copies again by then.
 *    With W of 2 or more no acknowledged write may be lost.
 */

import { Prng } from '../../core/base/prng.ts';
import type { Cut } from './faults.ts';

/** `wipe` and `damage` kill the node and destroy its files; `repair` waits until every key has all its copies again. */
export type ChaosAction =
  | { readonly type: 'cut'; readonly cut: Cut }
  | { readonly type: 'kill' | 'wipe' | 'damage'; readonly node: string }
  | { readonly type: 'heal' | 'restart' | 'repair' };

export interface ChaosStep {
  /** The share of the lines, from 0 to 1, after which it happens. */
  readonly share: number;
  readonly action: ChaosAction;
}

/** How often a node is killed and keeps its files, and how often links are cut. */
const KILL_COUNT = 5;
const CUT_COUNT = 6;

/** With fewer nodes than this, one that is down or cut off would leave too few for a quorum of two. */
export const CHAOS_NODES_MIN = 3;

/** Draws the steps of a run, in order. @param nodeIds At least {@link CHAOS_NODES_MIN}. */
export function drawChaosPlan(seed: number, nodeIds: readonly string[]): ChaosStep[] {
  const random = new Prng(seed).split('chaos');
  const steps = [...drawKills(random.split('nodes'), nodeIds), ...drawCuts(random, nodeIds)];
  return steps.sort((a, b) => a.share - b.share);
}

function drawKills(random: Prng, nodeIds: readonly string[]): ChaosStep[] {
  const kills = Array.from({ length: KILL_COUNT }, () => 'kill' as const);
  const types = random.shuffle(['wipe', 'damage', ...kills] as const);
  const times = drawTimes(random, types.length);
  const lastHurt = types.findLastIndex((type) => type !== 'kill');
  return types.flatMap((type, index) => {
    const { openShare, startShare, endShare } = times[index]!;
    const steps: ChaosStep[] = [
      { share: startShare, action: { type, node: random.pick(nodeIds) } },
      { share: endShare, action: { type: 'restart' } },
    ];
    return index === lastHurt
      ? [{ share: openShare, action: { type: 'repair' } }, ...steps]
      : steps;
  });
}

function drawCuts(random: Prng, nodeIds: readonly string[]): ChaosStep[] {
  return drawTimes(random, CUT_COUNT).flatMap(({ startShare, endShare }) => [
    { share: startShare, action: { type: 'cut', cut: drawCut(random, nodeIds) } },
    { share: endShare, action: { type: 'heal' } },
  ]);
}

function drawCut(random: Prng, nodeIds: readonly string[]): Cut {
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
  /** The fault before is over by then. */
  readonly openShare: number;
  readonly startShare: number;
  readonly endShare: number;
}

/** Draws times for faults that do not overlap and are spread over the whole run. */
function drawTimes(random: Prng, count: number): FaultTime[] {
  const slot = 1 / count;
  return Array.from({ length: count }, (_, index) => {
    const openShare = slot * (index + 0.05);
    const startShare = openShare + slot * 0.4 * random.float();
    return { openShare, startShare, endShare: startShare + slot * (0.1 + 0.4 * random.float()) };
  });
}
