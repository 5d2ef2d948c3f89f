/**
 * Tests crashes during a join and a leave. At each step, each participating node crashes once,
 * after its commit and before it sends any message, and then restarts. The change must always
 * complete, with every record on its replica nodes and on no others.
 *
 * `npm run verify -- ring-crashes` tries every step. Without `--all`, one step in {@link STRIDE} is
 * tried.
 */
import test from 'ava';
import { type ActorAddress, nodeAddress } from '../../lib/core/base/address.ts';
import { partitionOf } from '../../lib/core/ring/ring.ts';
import type { ChangeRequest } from '../../lib/core/ring/ring-change.ts';
import { withForbiddenGlobals } from '../../lib/simulator/model-host/world/forbidden-globals.ts';
import { isEqualEverywhere, storedKeys } from '../../lib/simulator/model-host/world/stored-keys.ts';
import { World } from '../../lib/simulator/model-host/world/world.ts';
import { settingsOf } from '../helpers/cluster/request-settings.ts';
import { bytesOf, keyOf } from '../helpers/store/store-fixture.ts';

const STRIDE = process.argv.includes('--all') ? 1 : 37;
const KEY_COUNT = 12;
const settings = { ...settingsOf({ n: 2, r: 1, w: 2 }), timeoutMs: 500 };
/** A crashed node starts again after this time. */
const AWAY_MS = 30;
const END_MS = 120_000;

const [a, b, c, d] = [0, 1, 2, 3].map(nodeAddress) as [
  ActorAddress,
  ActorAddress,
  ActorAddress,
  ActorAddress,
];

function openWorld(seed: number): World {
  const world = new World({
    seed,
    nodes: 3,
    threads: 3,
    partitions: 8,
    replication: { n: 2, r: 1, w: 2 },
    scheduler: { type: 'ordered' },
    background: { gossipMs: 40, antiEntropyMs: 100, idleProbeMs: 10_000, scrubPeriodMs: 1e9 },
  });
  for (let index = 0; index < KEY_COUNT; index++) {
    const key = keyOf(`k${index}`);
    const write = { value: bytesOf('v'), context: [], preferred: null, lastWriterWins: false };
    const ignore = () => {};
    world.clients[0]!.startPut(partitionOf(world.ring, key), key, write, settings, ignore, ignore);
  }
  world.runUntil(world.nowMs + 1_000);
  return world;
}

function isDone(world: World): boolean {
  for (const node of world.nodes) {
    if (world.isUp(node) && world.node(node).gossip.hasDeparted) world.retireNode(node);
  }
  const { epoch, members } = world.ring;
  return (
    epoch > 1 &&
    members.every(({ weight }) => weight > 0) &&
    world.nodes.every((node) => {
      if (!world.isUp(node)) return false;
      const { gossip, ring, handover } = world.node(node);
      return gossip.isSettled && ring.ring.epoch === epoch && handover.isIdle;
    }) &&
    storedKeys(world).every((stored) => isEqualEverywhere(world, stored))
  );
}

/**
 * Applies the change. Returns the number of steps that it took, or `null` if it did not complete.
 */
function play(
  request: ChangeRequest,
  crash: { readonly step: number; readonly victim: ActorAddress } | null,
): number | null {
  const world = openWorld(3);
  if (request.type === 'join') world.addNode(request.member.id);
  const firstStep = world.stepCount;
  // The member that receives the request may crash before it gossips the change. The request is
  // therefore retried with the same ID, which makes it idempotent.
  const ask = () => {
    world.clients[0]!.startChangeRing([{ id: 7, request }], settings, () => {}, ask);
  };
  ask();
  const endMs = world.nowMs + END_MS;
  let hasCrashed = crash === null;
  while (world.nowMs < endMs && !(hasCrashed && isDone(world))) {
    const untilStep = crash === null || hasCrashed ? Infinity : firstStep + crash.step;
    world.runUntil(world.nowMs + 10, () => world.stepCount >= untilStep);
    if (crash === null || world.stepCount < untilStep) continue;
    hasCrashed = true;
    const { victim } = crash;
    if (!world.nodes.includes(victim) || !world.isUp(victim)) continue;
    world.crash(victim);
    world.at(world.nowMs + AWAY_MS, () => void world.restart(victim));
  }
  const keyCount = storedKeys(world).length;
  return isDone(world) && keyCount === KEY_COUNT && world.failures.length === 0
    ? world.stepCount - firstStep
    : null;
}

const changes: readonly (readonly [string, ChangeRequest, readonly ActorAddress[]])[] = [
  ['join', { type: 'join', member: { address: d, id: 'd', weight: 1, rack: null } }, [a, b, c, d]],
  ['leave', { type: 'leave', address: b }, [a, b, c]],
];

for (const [name, request, victims] of changes) {
  test(`rebalancing: a ${name} completes without data loss if a node crashes at any step [slow]`, (t) => {
    const stepCount = play(request, null);
    if (stepCount === null) return t.fail('the ring change does not complete even without a crash');
    const stuck: string[] = [];
    // Disabling the globals once is faster than doing so on every run of every world.
    withForbiddenGlobals(() => {
      for (const victim of victims) {
        for (let step = 1 + victim; step < stepCount; step += STRIDE) {
          if (play(request, { step, victim }) === null) stuck.push(`node ${victim}, step ${step}`);
        }
      }
    });
    t.log(`${stepCount} steps`);
    t.deepEqual(stuck, []);
  });
}
