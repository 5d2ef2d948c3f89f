/**
 * The state of a simulated cluster as its story shows it, and how it is read from a world.
 *
 * Invariant: a state is the sum of its changes, so a story keeps only these.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../../core/base/address.ts';
import {
  CORRUPT,
  decodeHint,
  decodeVersionSet,
  describeAddress,
  describeDot,
} from '../../../sim/internal.ts';
import type { World } from '../../../simulator.ts';
import type { LinkFault } from './link-faults.ts';

export interface NodeState {
  /** As messages name it. */
  readonly id: string;
  readonly state: 'running' | 'paused' | 'down';
  /** Writes that it keeps for other nodes. */
  readonly hintCount: number;
  /** The nodes that it keeps them for, by their addresses. */
  readonly hintsFor: readonly number[];
  /** Other problems of the node's machine, in words. */
  readonly troubles: readonly string[];
}

/** A key and its place on the ring. */
export interface KeyPlace {
  readonly key: RecordKey;
  readonly partition: PartitionId;
  /** How many nodes should hold it. */
  readonly n: number;
}

/** A copy that cannot be read. No dot is written like this. */
export const DAMAGED = 'corrupt';

export type Change =
  /** `null`: the node has left for good. */
  | { readonly type: 'node'; readonly node: number; readonly state: NodeState | null }
  /** The dots of the values, those of deletes with a minus; `null` if the node has none. */
  | {
      readonly type: 'copy';
      readonly node: number;
      readonly key: string;
      readonly held: string | null;
    }
  /** For each partition its owners, by their addresses. */
  | { readonly type: 'owners'; readonly owners: readonly (readonly number[])[] }
  | { readonly type: 'links'; readonly faults: readonly LinkFault[] };

export class RunState {
  readonly nodes = new Map<number, NodeState>();
  /** By key and node: only copies that there are, at nodes that are up. */
  readonly copies = new Map<string, Map<number, string>>();
  owners: readonly (readonly number[])[] = [];
  linkFaults: readonly LinkFault[] = [];

  apply(change: Change): void {
    switch (change.type) {
      case 'node':
        this.applyNode(change.node, change.state);
        return;
      case 'copy':
        this.applyCopy(change.key, change.node, change.held);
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
    for (const key of this.copies.keys()) this.applyCopy(key, node, null);
  }

  private applyCopy(key: string, node: number, held: string | null): void {
    const copies = this.copies.get(key) ?? new Map<number, string>();
    if (held === null) copies.delete(node);
    else copies.set(node, held);
    if (copies.size === 0) this.copies.delete(key);
    else this.copies.set(key, copies);
  }
}

// ---------------------------------------------------------------------------------- from a world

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
    // How far would change all the time while a clock stands still.
    ...(skewMs === 0 ? [] : [`clock is ${skewMs > 0 ? 'ahead' : 'behind'}`]),
  ];
}

/** A number that changes when {@link readNode} has something else to say, copies and hints aside. */
export function conditionOf(world: World, node: ActorAddress): number {
  const isFull = world.disk(node).isFull ? 1 : 0;
  if (!world.isUp(node)) return isFull;
  return isFull + (world.isPaused(node) ? 2 : 4) + 8 * (1 + Math.sign(world.cell(node).wallSkewMs));
}

export function readCopy(
  world: World,
  node: ActorAddress,
  { partition, key }: KeyPlace,
): string | null {
  const record = world.isUp(node) ? world.store(node).get(partition, key) : null;
  if (record === null) return null;
  if (record === CORRUPT) return DAMAGED;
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
