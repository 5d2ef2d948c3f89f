/**
 * A recorded simulation, which the web UI replays, matches the actual state at each point in time.
 */
import test from 'ava';
import type { NetworkCommandOptions } from '../../../lib/core/network/rules.ts';
import { readLinkFaults } from '../../../lib/local-cluster/web-ui/browser/story/link-faults.ts';
import { recordSeed } from '../../../lib/local-cluster/web-ui/browser/story/recording.ts';
import {
  type KeyLocation,
  RunState,
  readNode,
  readOwners,
  readReplica,
} from '../../../lib/local-cluster/web-ui/browser/story/run-state.ts';
import { drawPlan } from '../../../lib/sim/plan/draw-plan.ts';
import { runSeed, watchSeed } from '../../../lib/sim/swarm/run-seed.ts';
import { World } from '../../../lib/sim/world/world.ts';

/** These seeds have few nodes, many kinds of faults, and ring changes. */
const seeds = [22, 24];
const PART_COUNT = 5;

/** Reads the complete state of the simulation. */
function readState(world: World, keyLocations: Iterable<KeyLocation>): RunState {
  const state = new RunState();
  state.apply({ type: 'owners', owners: readOwners(world) });
  state.apply({ type: 'links', faults: readLinkFaults(world) });
  for (const node of world.nodes) {
    state.apply({ type: 'node', node, state: readNode(world, node) });
  }
  for (const keyLocation of keyLocations) {
    for (const node of world.nodes) {
      const held = readReplica(world, node, keyLocation);
      state.apply({ type: 'copy', node, key: keyLocation.key, held });
    }
  }
  return state;
}

function inOrder({ nodes, replicas: copies, owners, linkFaults }: RunState) {
  const held = [...copies].map(([key, ofKey]) => [key, ...[...ofKey].sort()] as const);
  return { nodes: [...nodes].sort(([a], [b]) => a - b), held: held.sort(), owners, linkFaults };
}

for (const seed of seeds) {
  test(`web UI: the recording of seed ${seed} matches the simulator state at each sampled step`, (t) => {
    const plan = drawPlan(seed, { durationMs: 2000 });
    const { report, moments, changes, keys } = recordSeed(plan);
    t.is(report.fingerprint, runSeed(plan).fingerprint);
    const looks = Array.from({ length: PART_COUNT }, (_, part) => {
      const index = Math.floor(((part + 1) * (moments.length - 1)) / PART_COUNT);
      return moments[index]!;
    });
    // A moment lasts until the clock moves on. What happens between two steps belongs to it too.
    let world: World | null = null;
    const found: RunState[] = [];
    const onWorld = (made: World) => {
      world = made;
    };
    const onPause = () => {
      while (found.length < looks.length && world!.nowMs > looks[found.length]!.timeMs) {
        found.push(readState(world!, keys));
      }
    };
    watchSeed(plan, { onWorld, onPause, onWrite: () => {} });
    if (found.length < looks.length) found.push(readState(world!, keys));
    for (const [look, { step, changeCount }] of looks.entries()) {
      const state = new RunState();
      for (const change of changes.slice(0, changeCount)) state.apply(change);
      t.deepEqual(inOrder(state), inOrder(found[look]!), `step ${step}`);
    }
  });
}

const [a, b, c, d] = new World({ seed: 1, nodes: 4 }).nodes;

const linkFaults: readonly (readonly [text: string, ...commands: object[]])[] = [
  [
    'all links: 12% loss, latency 5 to about 25 ms',
    { type: 'set-default', settings: { loss: 0.12, latencyMs: 5, jitterMs: 10 } },
  ],
  ['network partition: a | b c d', { type: 'partition', groups: [[a]] }],
  ['a → b c blocked', { type: 'block', sources: [a], targets: [b, c] }],
  [
    'a b ↔ c d blocked',
    { type: 'block', sources: [a, b], targets: [c, d] },
    { type: 'block', sources: [c, d], targets: [a, b] },
  ],
  [
    'a → b delayed',
    { type: 'rule', id: 'x', rule: { sources: [a], targets: [b], verdict: { type: 'hold' } } },
  ],
];

for (const [text, ...commands] of linkFaults) {
  test(`web UI: a network fault is described as "${text}"`, (t) => {
    const world = new World({ seed: 1, nodes: 4 });
    for (const command of commands) world.applyNetwork(command as NetworkCommandOptions);
    t.deepEqual(
      readLinkFaults(world).map((fault) => fault.text),
      [text],
    );
    world.applyNetwork({ type: 'heal' });
    t.deepEqual(readLinkFaults(world), []);
  });
}
