/**
 * Decides which disks may alone hold acknowledged writes, and whether a cluster on two disks may go on
 * without one of them. It has no clock and no files, so that the host of threads and the simulator's
 * decide alike.
 *
 * A write is on two disks as long as nodes of two take it (`actors/request/writes/second-disk.ts`). With
 * only two disks, one has most owners of a key, and no majority is left without it. So the host
 * *excuses* its nodes, and clients leave them out of their quorums.
 *
 * Invariants:
 * 1. A disk is `alone` from the look that finds no other disk whole, until all nodes have all they missed.
 * 2. A disk that is `alone` is not excused.
 * 3. A node that was excused starts as behind, also in another process: the other disk is saved as
 *    `alone` before, and stays so until the node is back and has caught up.
 */
import type { ActorAddress } from '../base/address.ts';

/** Saved in `cluster.json`. Plain JSON. */
export interface RedundancyState {
  /**
   * Disks that may alone hold acknowledged writes, each with the wall time since when. Empty: all is on
   * two disks.
   */
  readonly alone: readonly { readonly disk: string; readonly sinceMs: number }[];
}

export interface NodeCondition {
  readonly address: ActorAddress;
  readonly disk: string;
  /** `null` while the node is down. */
  readonly stats: null | {
    readonly isReadOnly: boolean;
    readonly behindCount: number;
    readonly owedCount: number;
    readonly hintCount: number;
    /** The peers that it takes for down. */
    readonly downPeers: readonly ActorAddress[];
  };
}

/**
 * Nodes must have been whole for this long before their counters show all that is missing. A write
 * notes a copy as owed only when it ends, which may be this long after its answer.
 */
export const HEALTHY_MS_MIN = 3000;

export class DiskRedundancy {
  private current: RedundancyState;
  private nodes: readonly NodeCondition[] = [];
  /** Since when all nodes take writes, lack nothing and hear each other; `null` if they do not. */
  private healthySinceMs: number | null = null;
  /** Nodes that were behind when they were last seen up, each with the wall time since when. */
  private readonly behind = new Map<ActorAddress, number>();

  constructor(saved: RedundancyState) {
    this.current = saved;
  }

  /** The same object as long as nothing has changed. */
  get state(): RedundancyState {
    return this.current;
  }

  /**
   * The host calls this about once a second, and at once when a node goes down or comes up, before it
   * tells other nodes. Nodes that stop together, such as those of a thread, must be down in one look:
   * otherwise the disk of the last one seems to have gone on alone.
   *
   * @param nodes The members of the ring in force.
   */
  update(nodes: readonly NodeCondition[], wallMs: number): void {
    const before = this.nodes;
    this.nodes = nodes;
    this.trackBehind(wallMs);
    const added = disksOf(nodes)
      .filter((disk) => this.canLose(disk) && mayHoldSoleReplicas(disk, nodes, before))
      .map((disk) => ({ disk, sinceMs: wallMs }));
    if (added.length > 0) this.current = { alone: [...this.current.alone, ...added] };

    if (disksOf(nodes).length < 2 || !nodes.every((node) => isHealthy(node, nodes))) {
      this.healthySinceMs = null;
      return;
    }
    // The wall clock may have been set back.
    this.healthySinceMs = Math.min(this.healthySinceMs ?? wallMs, wallMs);
    const isRedundant =
      wallMs - this.healthySinceMs >= HEALTHY_MS_MIN && nodes.every(hasNoPendingRepair);
    if (isRedundant && this.current.alone.length > 0) this.current = { alone: [] };
  }

  private trackBehind(wallMs: number): void {
    const earlier = new Map(this.behind);
    this.behind.clear();
    for (const node of this.nodes) {
      const sinceMs = earlier.get(node.address);
      const isStill = node.stats === null && sinceMs !== undefined;
      if (isStill || isBehind(node)) this.behind.set(node.address, sinceMs ?? wallMs);
    }
  }

  /**
   * On three disks or more, the node that has been catching up for the longest time. No disk is `alone`
   * then, and yet a write that the node has lost may be on one other disk only. If that one goes too,
   * the node cannot finish its comparisons, and maps wait.
   */
  get catchingUp(): { readonly address: ActorAddress; readonly sinceMs: number } | null {
    const [first] = [...this.behind].sort(([, a], [, b]) => a - b);
    if (first === undefined || disksOf(this.nodes).length < 3) return null;
    return { address: first[0], sinceMs: first[1] };
  }

  /**
   * The disk whose nodes are excused while they are down. There are exactly two disks, only the other
   * one is `alone`, and none of this one's nodes takes writes. Nodes that are back do not count while they
   * are behind and another is still away, because they cannot finish their comparisons without it.
   *
   * The host first saves {@link state} durably on the other disk, stops this disk's read-only nodes, and
   * only then tells clients `excused`. When this changes, it tells them `down` again.
   */
  get excludableDisk(): string | null {
    const disks = disksOf(this.nodes);
    const redundant = disks.filter((disk) => this.canLose(disk));
    if (disks.length !== 2 || redundant.length !== 1) return null;
    const own = this.nodes.filter(({ disk }) => disk === redundant[0]);
    const writing = own.filter(acceptsWrites);
    return writing.length < own.length && writing.every(isBehind) ? redundant[0]! : null;
  }

  /** A node of this disk that starts now must start as behind. */
  mustCatchUp(disk: string): boolean {
    return this.current.alone.some((other) => other.disk !== disk);
  }

  /** True if nothing acknowledged is lost with all nodes of this disk. */
  canLose(disk: string): boolean {
    return this.current.alone.every((other) => other.disk !== disk);
  }
}

/** True if no other disk is sure to have what this one has acknowledged. */
function mayHoldSoleReplicas(
  disk: string,
  nodes: readonly NodeCondition[],
  before: readonly NodeCondition[],
): boolean {
  const own = nodes.filter((node) => node.disk === disk);
  const isWriting = own.some(acceptsWrites);
  const wasWriting = before.some((node) => node.disk === disk && acceptsWrites(node));
  const mayLack = (node: NodeCondition): boolean => {
    if (isWriting) return !isHealthy(node, own);
    // The host hears at once of a node that stops, but of one that refuses writes only by this look.
    return isBehind(node) || (wasWriting && node.stats?.isReadOnly === true);
  };
  return disksOf(nodes).every(
    (other) => other === disk || nodes.some((node) => node.disk === other && mayLack(node)),
  );
}

/** True if a node has lost nothing, and takes the copies that these nodes have for it. */
function isHealthy(node: NodeCondition, senders: readonly NodeCondition[]): boolean {
  const isSeenAsDown = senders.some(
    ({ stats }) => stats?.downPeers.includes(node.address) === true,
  );
  return acceptsWrites(node) && !isBehind(node) && !isSeenAsDown;
}

function acceptsWrites({ stats }: NodeCondition): boolean {
  return stats !== null && !stats.isReadOnly;
}

function isBehind({ stats }: NodeCondition): boolean {
  return stats !== null && stats.behindCount > 0;
}

function hasNoPendingRepair({ stats }: NodeCondition): boolean {
  return stats !== null && stats.owedCount === 0 && stats.hintCount === 0;
}

function disksOf(nodes: readonly NodeCondition[]): string[] {
  return [...new Set(nodes.map(({ disk }) => disk))];
}
