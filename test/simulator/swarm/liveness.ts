/**
 * The liveness phase (I17). A small core of nodes survives, and all other nodes fail permanently.
 * Regardless of earlier faults, every key for which the core forms a quorum must soon be readable
 * and writable. With sloppy quorums, any nodes count (Dynamo §4.6), but PR and PW of them must be
 * primaries.
 *
 * Without this phase, a cluster that rejects every request would pass all other checks.
 */

import type { RequestSettings } from '../../../lib/client/client.ts';
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { RingletError } from '../../../lib/core/errors.ts';
import { describeAddress, describeKey } from '../../../lib/core/protocol/describe.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import {
  type LocatedKey,
  neededCountOf,
  votersOf,
} from '../../../lib/simulator/model-host/plan/buckets.ts';
import type { World } from '../../../lib/simulator/model-host/world/world.ts';
import type { FinalPhase } from './isolated-node.ts';

/** The virtual time within which a key must be read and written successfully. */
const BOUND_MS = 10_000;
const TIMEOUT_MS = 1_000;
/**
 * No run stores more hints than this count and size. If the configured limits are lower, fallback
 * nodes may reject writes, so they do not count toward a quorum.
 */
const HINT_COUNT = 1_000;
const HINT_BYTES = 1_000_000;
/** The delay before a failed request is retried. */
const RETRY_MS = 50;

export interface LivenessOptions extends FinalPhase {
  /**
   * Restarts any of the surviving nodes that have stopped, because an fsync that started before the
   * faults were healed can still fail.
   */
  readonly restartStopped: () => void;
  /** True if a membership change was submitted and no member has confirmed it yet. */
  readonly hasPendingRingChange: boolean;
  /** Stops the given nodes permanently. */
  readonly kill: (nodes: readonly ActorAddress[]) => void;
}

/**
 * Kills all nodes except a random few (the core), and then reads and writes every key for which the
 * core forms a quorum.
 */
export function checkLiveness(options: LivenessOptions): void {
  const { world, keys, random, kill, log, isOver, sometimes, hasPendingRingChange } = options;
  // During a membership change, strict writes need quorums in both the old and the new ring, which
  // takes more nodes than are left running.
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
  // A client may have learned a newer ring from the nodes that were just killed. The surviving
  // nodes cannot switch to that ring without them, so the check is skipped.
  if (world.clients.some(({ ring }) => ring.epoch > world.ring.epoch)) return;
  world.tellClients();
  const servedKeys = served([...core]);
  sometimes('liveness: the survivors serve keys while others are down', dead.length > 0);
  const { epoch } = world.ring;
  for (const located of servedKeys) {
    // The survivors can still switch to the next ring, in which those that are leaving do not count.
    const hasQuorum = () => world.ring.epoch === epoch || isServable(world, located, [...core]);
    if (!isOver()) checkServed(options, located, hasQuorum);
  }
}

/**
 * Returns how many nodes are needed to read and write a key, and how many of them must be
 * primaries. Fallback nodes do not count if their hint limits are low.
 */
function needOf(world: World, located: LocatedKey): { count: number; primaryCount: number } {
  const { hintCountMax, hintBytesMax } = world.config.limits;
  const { pr, pw, strict } = located.bucket.replication;
  const count = neededCountOf(world.preferenceLists, located);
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
  // A corrupt replica may have held the newest version. Replies from nodes without a record cannot
  // make up for it, so a read succeeds only if enough primaries have a record.
  const hasCorrupt = primariesOf(world, located).some(
    (node) => nodes.includes(node) && world.isUp(node) && !isHealthy(world, located, node),
  );
  const holdsNothing = (node: ActorAddress) =>
    world.store(node).get(located.partition, located.key) === null;
  if (hasCorrupt && (primaries.length < count || primaries.some(holdsNothing))) return false;
  // A request contacts at most N nodes, so further healthy nodes do not help it reach a quorum.
  return (
    Math.min(healthy.length, located.bucket.replication.n) >= count &&
    primaries.length >= primaryCount
  );
}

/** Picks a random minimal set of nodes that can serve the key. */
function drawCore(world: World, located: LocatedKey, random: Prng): ActorAddress[] {
  const { count, primaryCount } = needOf(world, located);
  const healthy = random.shuffle(healthyNodes(world, located));
  const primaries = primariesOf(world, located).filter((node) => healthy.includes(node));
  const chosen = random.shuffle(primaries).slice(0, primaryCount);
  const others = healthy.filter((node) => !chosen.includes(node));
  return [...chosen, ...others.slice(0, count - chosen.length)];
}

function primariesOf({ preferenceLists }: World, located: LocatedKey) {
  return votersOf(preferenceLists, located);
}

/**
 * Returns the key's primary and fallback nodes that are up and have not lost it to corruption. A node
 * that owns no partition is never included.
 */
function healthyNodes(world: World, located: LocatedKey): ActorAddress[] {
  const { partition, bucket } = located;
  const fallbacks = world.preferenceLists.fallbacks(partition, bucket.replication.n);
  const nodes = [...primariesOf(world, located), ...fallbacks];
  return nodes.filter((node) => isHealthy(world, located, node));
}

function isHealthy(world: World, { key, partition }: LocatedKey, node: ActorAddress): boolean {
  if (!world.isUp(node) || world.node(node).metadata.gaps.isUnfilled(partition, key)) return false;
  const { hints } = world.store(node);
  return world.store(node).get(partition, key) !== CORRUPT && hints.get(partition, key) !== CORRUPT;
}

export function checkServed(
  { world, workload, report, restartStopped, isOver }: LivenessOptions,
  located: LocatedKey,
  hasQuorum: () => boolean = () => true,
): void {
  const { replication, location } = located.bucket;
  const settings: RequestSettings = {
    replication,
    location,
    timeoutMs: TIMEOUT_MS + 4 * world.config.zoneLatencyMs,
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
      if (!isServed && world.nowMs < endMs) world.at(world.nowMs + RETRY_MS, attempt);
    });
  };
  attempt();
  world.runUntil(endMs, () => isServed || isOver());
  if (isServed || isOver() || !hasQuorum()) return;
  const problem = last === null ? 'no response' : (last as RingletError).message;
  report(
    'I17 liveness',
    `no request for ${describeKey(located.key)} succeeded within ${BOUND_MS} ms: ${problem}`,
  );
}
