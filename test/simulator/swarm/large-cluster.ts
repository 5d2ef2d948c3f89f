/**
 * Checks failure detection (I30) and gossip (I31) in a cluster in which each node monitors only a small
 * fraction of its peers. A node freezes without a report from the host. The membership then changes
 * during a network partition, a node crashes, and all faults are healed.
 *
 * The check uses a separate world with the default timers and no requests, so that it is cheap enough
 * for up to 160 nodes. Another such world runs the check of `writable-sides.ts` (I32).
 */
import { NEIGHBOR_COUNT } from '../../../actors/replica/failure-detector.ts';
import type { ActorAddress, PartitionId } from '../../../lib/core/base/address.ts';
import { equalBytes } from '../../../lib/core/base/bytes.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { encodeRing } from '../../../lib/core/ring/membership-codec.ts';
import type { ChangeRequest } from '../../../lib/core/ring/ring-change.ts';
import { type SharedRun, waitFor } from '../../../lib/simulator/model-host/checkers/checked-run.ts';
import { World } from '../../../lib/simulator/model-host/world/world.ts';
import { checkWritableSides, type LargeRun } from './writable-sides.ts';

/** This allows for the longest idle time before a probe, `downMs`, and the polls of an idle node. */
const DETECTION_MS_MAX = 14_000;
/** Without a steward, each stage of each ring change takes several rounds of gossip. */
const CONVERGENCE_MS_MAX = 120_000;

/** Runs the check if the plan itself has nodes that are not neighbors. */
export function checkLargeCluster(shared: SharedRun): void {
  const { plan, isOver } = shared;
  if (plan.nodes <= NEIGHBOR_COUNT + 1) return;
  const random = new Prng(plan.seed).split('large cluster');
  const largeCount = 32 + 2 * plan.nodes;
  // Gossip alone takes much longer to simulate.
  const nodes = plan.steward === 'off' ? plan.nodes : largeCount;
  const run = startRun(shared, random, { nodes, syncMs: random.pick([0, 1]) });
  checkDetection(run);
  if (!isOver()) checkConvergence(run);
  if (!isOver()) checkWritableSides(startRun(shared, random, { nodes: largeCount, syncMs: 0 }));
}

function startRun(
  { plan, report, isOver }: SharedRun,
  random: Prng,
  { nodes, syncMs }: { nodes: number; syncMs: number },
): LargeRun {
  const { seed, steward } = plan;
  const world = new World({ seed, nodes, threads: random.pick([1, 2, 4]), steward, syncMs });
  world.runUntil(500 + random.int(2_000));
  return {
    world,
    random,
    isOver: () => {
      for (const { error } of world.failures) throw error;
      return isOver();
    },
    report: (checker, message) =>
      report(checker, `in a separate cluster of ${nodes} nodes, ${message}`),
  };
}

/** Freezes a node. Its neighbors must notice, and so must a replica node that synchronizes with it. */
function checkDetection(run: LargeRun): void {
  const { world, random, report } = run;
  const partition = random.int(world.ring.partitionCount) as PartitionId;
  const [frozen, replica] = world.preferenceLists.of(partition, 2) as [ActorAddress, ActorAddress];
  const others = world.nodes.filter((node) => node !== frozen);
  const witnesses = others.filter((node) => {
    const distance = Math.abs(node - frozen);
    return (
      node === replica || Math.min(distance, world.nodes.length - distance) <= NEIGHBOR_COUNT / 2
    );
  });
  world.pause(frozen);
  world.node(replica).metadata.requireSync(partition);
  const unaware = () => witnesses.filter((node) => !world.node(node).detector.isDown(frozen));
  if (!waitFor(run, DETECTION_MS_MAX, () => unaware().length === 0)) {
    report(
      'I30 detection',
      `${namesOf(world, unaware())} did not notice that ${world.nameOf(frozen)} is frozen`,
    );
  }
  const mistaken = others.filter((node) =>
    world.node(node).detector.downPeers.some((peer) => peer !== frozen),
  );
  if (mistaken.length > 0)
    report('I30 detection', `${namesOf(world, mistaken)} marked a healthy node as down`);
}

function checkConvergence(run: LargeRun): void {
  const { world, random, report } = run;
  const shuffled = random.shuffle(world.nodes.filter((node) => !world.isPaused(node)));
  const cutOff = shuffled.splice(0, 1 + random.int(4));
  world.applyNetwork({ type: 'block', sources: shuffled, targets: cutOff });
  world.applyNetwork({ type: 'block', sources: cutOff, targets: shuffled });
  const requests: ChangeRequest[] = [
    { type: 'join', member: { address: world.addNode('new'), id: 'new', weight: 1, rack: null } },
    { type: 'adjust', address: random.pick(shuffled), weight: 2, rack: null },
  ];
  for (const [index, request] of requests.entries()) submit(world, index + 1, request);
  world.runUntil(world.nowMs + random.int(1_000));
  world.heal();
  world.runUntil(world.nowMs + random.int(1_000));
  // The first node is the steward.
  const crashed = random.pick([world.nodes[0]!, random.pick(world.nodes)]);
  world.crash(crashed);
  world.runUntil(world.nowMs + random.int(500));
  world.restart(crashed);

  const hasConverged = (node: ActorAddress) => {
    const { gossip, detector } = world.node(node);
    if (!gossip.isSettled || detector.downPeers.length > 0) return false;
    const { ring, history } = gossip.record.state;
    return (
      history.length === requests.length && equalBytes(encodeRing(ring), encodeRing(world.ring))
    );
  };
  if (waitFor(run, CONVERGENCE_MS_MAX, () => world.nodes.every(hasConverged))) return;
  const behind = world.nodes.filter((node) => !hasConverged(node));
  report(
    'I31 membership',
    `${namesOf(world, behind)} did not agree on the new ring with all members up`,
  );
}

/** Submits a ring change until a member accepts it. */
function submit(world: World, id: number, request: ChangeRequest): void {
  const retry = () => world.at(world.nowMs + 100, () => submit(world, id, request));
  world.clients[0]!.startChangeRing(
    [{ id, request }],
    { timeoutMs: 1_000, signal: null },
    () => {},
    retry,
  );
}

function namesOf(world: World, nodes: readonly ActorAddress[]): string {
  return nodes.map((node) => world.nameOf(node)).join(' ');
}
