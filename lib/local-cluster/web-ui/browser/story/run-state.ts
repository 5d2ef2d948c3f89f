/**
 * The state of a simulated cluster as the timeline page shows it, and the functions that read this
 * state from the simulator.
 *
 * Invariant: a state is fully determined by its sequence of changes, so a recording stores only the
 * changes.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../../../core/base/address.ts';
import {
  CORRUPT,
  decodeHint,
  decodeVersionSet,
  describeAddress,
  describeDot,
} from '../../../../sim/internal.ts';
import type { World } from '../../../../simulator.ts';
import type { LinkFault } from './link-faults.ts';

export interface NodeState {
  /** The node's name as it appears in trace messages. */
  readonly id: string;
  readonly state: 'running' | 'paused' | 'down';
  /** The number of hints that the node stores for other nodes. */
  readonly hintCount: number;
  /** The addresses of the nodes that the hints are for. */
  readonly hintsFor: readonly number[];
  /** Descriptions of other faults on the node's machine, such as a full disk or clock skew. */
  readonly troubles: readonly string[];
}

/** A key and its partition on the ring. */
export interface KeyLocation {
  readonly key: RecordKey;
  readonly partition: PartitionId;
  /** The key's replication factor. */
  readonly n: number;
}

/** The marker for an unreadable replica. It cannot be confused with a formatted dot. */
export const CORRUPT_REPLICA = 'corrupt';

export type Change =
  /** A node's new state, or `null` if the node has left the cluster permanently. */
  | { readonly type: 'node'; readonly node: number; readonly state: NodeState | null }
  /**
   * A replica's new contents. `held` lists the dots of its siblings, with a minus before
   * tombstones, or is `null` if the node has no record.
   */
  | {
      readonly type: 'copy';
      readonly node: number;
      readonly key: string;
      readonly held: string | null;
    }
  /** The addresses of the replica nodes of each partition. */
  | { readonly type: 'owners'; readonly owners: readonly (readonly number[])[] }
  | { readonly type: 'links'; readonly faults: readonly LinkFault[] };

export class RunState {
  readonly nodes = new Map<number, NodeState>();
  /**
   * The contents of each replica, by key and node. Only existing replicas on nodes that are up are
   * included.
   */
  readonly replicas = new Map<string, Map<number, string>>();
  owners: readonly (readonly number[])[] = [];
  linkFaults: readonly LinkFault[] = [];

  apply(change: Change): void {
    switch (change.type) {
      case 'node':
        this.applyNode(change.node, change.state);
        return;
      case 'copy':
        this.applyReplica(change.key, change.node, change.held);
        return;
      case 'owners':
        this.owners = change.owners;
        return;
      case 'links':
        this.linkFaults = change.faults;
        return;
    }
  }

  private applyNode(node: number, state: NodeState | null): void {
    if (state === null) this.nodes.delete(node);
    else this.nodes.set(node, state);
    if (state !== null && state.state !== 'down') return;
    for (const key of this.replicas.keys()) this.applyReplica(key, node, null);
  }

  private applyReplica(key: string, node: number, held: string | null): void {
    const replicas = this.replicas.get(key) ?? new Map<number, string>();
    if (held === null) replicas.delete(node);
    else replicas.set(node, held);
    if (replicas.size === 0) this.replicas.delete(key);
    else this.replicas.set(key, replicas);
  }
}

// ------------------------------------------------------ Reading the state of a simulated cluster

export function readNode(world: World, node: ActorAddress): NodeState {
  const id = describeAddress(node);
  const troubles = troublesOf(world, node);
  if (!world.isUp(node)) return { id, state: 'down', hintCount: 0, hintsFor: [], troubles };
  const hints = Array.from(world.store(node).allHints(), ({ record }) => record);
  const targets = hints.flatMap((hint) => (hint === CORRUPT ? [] : decodeHint(hint).targets));
  const hintsFor = [...new Set(targets)].sort((a, b) => a - b);
  const state = world.isPaused(node) ? 'paused' : 'running';
  return { id, state, hintCount: hints.length, hintsFor, troubles };
}

function troublesOf(world: World, node: ActorAddress): string[] {
  const skewMs = world.isUp(node) ? world.cell(node).wallSkewMs : 0;
  return [
    ...(world.disk(node).isFull ? ['disk is full'] : []),
    // The amount of clock skew is not shown, because it would change constantly while a node's
    // clock is stopped.
    ...(skewMs === 0 ? [] : [`clock is ${skewMs > 0 ? 'ahead' : 'behind'}`]),
  ];
}

/**
 * Encodes a simulated node's status (running, paused or down, full disk, direction of clock skew)
 * as one number, so that changes are cheap to detect.
 */
export function conditionOf(world: World, node: ActorAddress): number {
  const isFull = world.disk(node).isFull ? 1 : 0;
  if (!world.isUp(node)) return isFull;
  return isFull + (world.isPaused(node) ? 2 : 4) + 8 * (1 + Math.sign(world.cell(node).wallSkewMs));
}

export function readReplica(
  world: World,
  node: ActorAddress,
  { partition, key }: KeyLocation,
): string | null {
  const record = world.isUp(node) ? world.store(node).get(partition, key) : null;
  if (record === null) return null;
  if (record === CORRUPT) return CORRUPT_REPLICA;
  const { siblings } = decodeVersionSet(record);
  return siblings
    .map((sibling) => `${sibling.value === null ? '-' : ''}${describeDot(sibling)}`)
    .join(' ');
}

export function readOwners(world: World): number[][] {
  const { preferenceLists, config } = world;
  const n = Math.min(config.replication.n, world.nodes.length);
  return Array.from({ length: world.ring.partitionCount }, (_, partition) => [
    ...preferenceLists.of(partition as PartitionId, n),
  ]);
}
