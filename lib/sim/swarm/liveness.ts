/**
 * The liveness phase (I17): a core of nodes lives on, and all others die for ever. Whatever
 * happened before, each key for which the core has enough nodes must soon be readable and writable.
 * Any nodes will do where fallbacks may stand in for primaries (Dynamo §4.6), but PR and PW of them
 * must be primaries.
 *
 * Without this phase a cluster that answers every request with an error would pass all other
 * checks.
 */

import type { RequestSettings } from '../../api/client/client.ts';
import type { ActorAddress } from '../../core/base/address.ts';
import type { Prng } from '../../core/base/prng.ts';
import type { RingletError } from '../../core/errors.ts';
import { describeAddress, describeKey } from '../../core/protocol/describe.ts';
import { CORRUPT } from '../../core/store/contract.ts';
import type { LocatedKey } from '../plan/buckets.ts';
import type { World } from '../world/world.ts';
import type { FinalPhase } from './isolated-node.ts';

/** A key must have been read and written within this virtual time. */
const BOUND_MS = 10_000;
const TIMEOUT_MS = 1_000;
/** No run reaches limits of hints as high as these. With lower ones fallbacks may refuse. */
const HINT_COUNT = 1_000;
const HINT_BYTES = 1_000_000;
/** Pause after a request that failed. */
const RETRY_MS = 50;

export interface LivenessOptions extends FinalPhase {
  /**
   * Starts nodes of the core that stopped: a sync that began before all was healed may still fail.
   */
  readonly restartStopped: () => void;
  /** A change of the ring was asked for, and no member has confirmed it. */
  readonly hasPendingRingChange: boolean;
  /** Ends nodes for ever. */
  readonly kill: (nodes: readonly ActorAddress[]) => void;
}

/** Kills all nodes but a core, and then reads and writes every key that the core can serve. */
export function checkLiveness(options: LivenessOptions): void {
  const { world, keys, random, kill, log, isOver, sometimes, hasPendingRingChange } = options;
  // While a ring changes strict writes need owners by both rings, which are more nodes than a core
  // has.
  const isChanging = hasPendingRingChange || !world.isRingSettled;
  const open = keys.filter(({ bucket }) => !isChanging || !bucket.replication.strict);
  const served = (nodes: readonly ActorAddress[]) =>
    open.filter((located) => isServable(world, located, nodes));
  const candidates = served(world.nodes);
  if (candidates.length === 0) return;
  const chosen = random.pick(candidates);
  const core = new Set(drawCore(world, chosen, random));
  for (const node of world.nodes) if (random.chance(0.1)) core.add(node);
  const dead = world.nodes.filter((node) => !core.has(node));
  log(`liveness: only ${[...core].map(describeAddress).join(' ')} stay up`);
  kill(dead);
  // A client may have heard of a newer ring from nodes that are dead now. The core cannot change to
  // that ring without them.
  if (world.clients.some(({ ring }) => ring.epoch > world.ring.epoch)) return;
  world.tellClients();
  const servedKeys = served([...core]);
  sometimes('liveness: a core served keys while others were dead', dead.length > 0);
  for (const located of servedKeys) {
    if (!isOver()) checkServed(options, located);
  }
}

/**
 * How many nodes a read and then a write need, and how many of them must be primaries. Fallbacks
 * that may keep only a few hints do not count.
 */
function needOf(world: World, { bucket }: LocatedKey): { count: number; primaryCount: number } {
  const { hintCountMax, hintBytesMax } = world.config.limits;
  const { r, w, pr, pw, strict } = bucket.replication;
  const count = Math.max(r, w);
  const needsPrimaries = strict || hintCountMax < HINT_COUNT || hintBytesMax < HINT_BYTES;
  return { count, primaryCount: needsPrimaries ? count : Math.max(pr, pw) };
}

export function isServable(
  world: World,
  located: LocatedKey,
  nodes: readonly ActorAddress[],
): boolean {
  const { count, primaryCount } = needOf(world, located);
  const healthy = healthyNodes(world, located).filter((node) => nodes.includes(node));
  const primaries = primariesOf(world, located).filter((node) => healthy.includes(node));
  // A damaged record may be the newest. Nodes without any record cannot replace it, so a read
  // succeeds only if enough primaries have one.
  const hasCorrupt = primariesOf(world, located).some(
    (node) => nodes.includes(node) && world.isUp(node) && !isHealthy(world, located, node),
  );
  const holdsNothing = (node: ActorAddress) =>
    world.store(node).get(located.partition, located.key) === null;
  if (hasCorrupt && (primaries.length < count || primaries.some(holdsNothing))) return false;
  // A request asks no more than N nodes.
  return (
    Math.min(healthy.length, located.bucket.replication.n) >= count &&
    primaries.length >= primaryCount
  );
}

/** As few nodes as can serve a key. */
function drawCore(world: World, located: LocatedKey, random: Prng): ActorAddress[] {
  const { count, primaryCount } = needOf(world, located);
  const healthy = random.shuffle(healthyNodes(world, located));
  const primaries = primariesOf(world, located).filter((node) => healthy.includes(node));
  const chosen = random.shuffle(primaries).slice(0, primaryCount);
  const others = healthy.filter((node) => !chosen.includes(node));
  return [...chosen, ...others.slice(0, count - chosen.length)];
}

function primariesOf({ preferenceLists }: World, { partition, bucket }: LocatedKey) {
  return preferenceLists.of(partition, bucket.replication.n);
}

/**
 * The primaries and fallbacks of a key that are up and have no damaged record of it. A node that
 * owns no partition is neither.
 */
function healthyNodes(world: World, located: LocatedKey): ActorAddress[] {
  const { partition, bucket } = located;
  const fallbacks = world.preferenceLists.fallbacks(partition, bucket.replication.n);
  const nodes = [...primariesOf(world, located), ...fallbacks];
  return nodes.filter((node) => isHealthy(world, located, node));
}

function isHealthy(world: World, { key, partition }: LocatedKey, node: ActorAddress): boolean {
  if (!world.isUp(node)) return false;
  const { hints } = world.store(node);
  return world.store(node).get(partition, key) !== CORRUPT && hints.get(partition, key) !== CORRUPT;
}

export function checkServed(
  { world, workload, report, restartStopped, isOver }: LivenessOptions,
  located: LocatedKey,
): void {
  const { replication } = located.bucket;
  const settings: RequestSettings = {
    replication,
    timeoutMs: TIMEOUT_MS,
    signal: null,
    required: [],
  };
  const endMs = world.nowMs + BOUND_MS;
  let last: RingletError | null = null;
  let isServed = false;
  const attempt = () => {
    restartStopped();
    workload.update(located, settings, (error) => {
      last = error;
      isServed = error === null;
      if (!isServed) world.at(world.nowMs + RETRY_MS, attempt);
    });
  };
  attempt();
  world.runUntil(endMs, () => isServed || isOver());
  if (isServed || isOver()) return;
  const problem = last === null ? 'no response' : (last as RingletError).message;
  report(
    'I17 liveness',
    `no request for ${describeKey(located.key)} succeeded within ${BOUND_MS} ms: ${problem}`,
  );
}
