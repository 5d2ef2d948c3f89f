/**
 * One node is cut off from the others, and clients still reach all of them (I21): each key of which
 * the others have enough copies must soon be read and written. How many milliseconds a request may
 * take is far below its timeout, so a request that waits for its deadline is found.
 *
 * In half of the runs the link is cut in one direction only.
 */
import type { ActorAddress } from '../../core/base/address.ts';
import type { Prng } from '../../core/base/prng.ts';
import { isRingletError, type RingletError } from '../../core/errors.ts';
import { describeAddress, describeKey } from '../../core/protocol/describe.ts';
import { CORRUPT } from '../../core/store/contract.ts';
import type { SharedRun } from '../checkers/checked-run.ts';
import type { LocatedKey } from '../plan/buckets.ts';
import type { World } from '../world/world.ts';
import type { Workload } from './workload.ts';

/** The objects that the phases after the last rest share. */
export interface FinalPhase extends SharedRun {
  readonly workload: Workload;
  readonly random: Prng;
  readonly log: (line: string) => void;
}

const TIMEOUT_MS = 10_000;
/**
 * A read and a write together take no longer. A coordinator passes a request on after up to a
 * second without answers, and the next one may be on the wrong side too.
 */
const UPDATE_MS_MAX = 5_000;
/** Keys that are tried in a run. */
const KEY_COUNT_MAX = 4;

/** Cuts a node off, uses some keys, and heals the links. All nodes must be up, and all copies equal. */
export function checkIsolatedNode(options: FinalPhase): void {
  const { world, keys, random, log, isOver } = options;
  // As hosts do. All nodes that a client knows may have left, and then nobody else can tell it.
  world.tellClients();
  const isolated = random.pick(world.nodes);
  const others = world.nodes.filter((node) => node !== isolated);
  const served = keys.filter((located) => isServable(world, located, isolated));
  if (served.length === 0) return;
  const directions = random.pick([['from', 'to'], ['from', 'to'], ['from'], ['to']] as const);
  log(
    `network partition: all messages ${directions.join(' or ')} ${describeAddress(isolated)} are dropped`,
  );
  const set = (type: 'block' | 'unblock') => {
    for (const direction of directions) {
      const [sources, targets] = direction === 'from' ? [[isolated], others] : [others, [isolated]];
      world.applyNetwork({ type, sources, targets });
    }
  };
  set('block');
  for (const located of random.shuffle(served).slice(0, KEY_COUNT_MAX)) {
    if (!isOver()) checkUpdate(options, located, isolated);
  }
  set('unblock');
}

/**
 * True if the other owners of a key are enough for its reads and writes. A damaged copy that could not be
 * repaired is none: only the node that is cut off may have what was in it.
 */
function isServable(
  world: World,
  { partition, key, bucket }: LocatedKey,
  isolated: ActorAddress,
): boolean {
  const { n, r, w } = bucket.replication;
  const owners = world.preferenceLists
    .of(partition, n)
    .filter((node) => node !== isolated && world.store(node).get(partition, key) !== CORRUPT);
  return owners.length >= Math.max(r, w);
}

/** Reads a key, and sends its next write to the node that is cut off. */
function checkUpdate(
  { world, workload, report, isOver }: FinalPhase,
  located: LocatedKey,
  isolated: ActorAddress,
): void {
  const { replication } = located.bucket;
  const settings = { replication, timeoutMs: TIMEOUT_MS, signal: null, required: [] };
  let end: RingletError | 'done' | null = null;
  const onEnded = (error: RingletError | null) => {
    end = error ?? 'done';
  };
  workload.update(located, settings, onEnded, isolated);
  const beganMs = world.nowMs;
  world.runUntil(beganMs + UPDATE_MS_MAX, () => end !== null || isOver());
  // The other copies may have been damaged beyond what can be repaired.
  const isCorrupt = isRingletError(end, 'RINGLET_RECORD_CORRUPT');
  if (end === 'done' || isCorrupt || isOver()) return;
  const problem = end === null ? 'no response' : (end as RingletError).message;
  const durationMs = Math.round(world.nowMs - beganMs);
  report(
    'I21 prompt',
    `${describeKey(located.key)}: an update had not succeeded after ${durationMs} ms while one node was unreachable: ${problem}`,
  );
}
