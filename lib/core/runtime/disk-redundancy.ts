/**
 * Disk redundancy tracking: decides which disks may hold the sole replica of an acknowledged write,
 * and whether a cluster on two disks can continue without one of them. It uses no clock and no
 * files, so the real host and the simulator make the same decisions.
 *
 * A write is on two disks as long as nodes on two disks accept writes
 * (`actors/request/writes/second-disk.ts`). With only two disks, one of them has most replicas of a
 * key, so no majority remains without it. The host therefore excludes the nodes of a failed disk
 * from quorums, and clients lower their quorums to match.
 *
 * Invariants:
 * 1. A disk is listed as holding sole replicas (`alone`) from the first update that finds no other
 *    disk healthy, until all nodes have caught up.
 * 2. A disk that may hold sole replicas is never excluded from quorums.
 * 3. An excluded node restarts as behind, even in another process. The other disk is saved as
 *    holding sole replicas before the exclusion, and stays listed until the node is back and has
 *    caught up.
 */
import type { ActorAddress } from '../base/address.ts';

/**
 * The persistent redundancy state, which is stored as plain JSON under `cover` in `cluster.json`.
 */
export interface RedundancyState {
  /**
   * The disks that may hold the sole replica of an acknowledged write, each with the wall-clock
   * time since when. The array is empty if every write is on two disks.
   */
  readonly alone: readonly { readonly disk: string; readonly sinceMs: number }[];
}

export interface NodeCondition {
  readonly address: ActorAddress;
  readonly disk: string;
  /** The node's latest statistics, or `null` while it is down. */
  readonly stats: null | {
    readonly isReadOnly: boolean;
    readonly behindCount: number;
    readonly owedCount: number;
    readonly hintCount: number;
    /** The peers that the node considers down. */
    readonly downPeers: readonly ActorAddress[];
  };
}

/**
 * All nodes must be healthy for this long before their counts of pending repairs are trusted. The
 * counts lag, because a write schedules a repair only when it ends. That can be this long after the
 * response to the client.
 */
export const HEALTHY_MS_MIN = 3000;

export class DiskRedundancy {
  private current: RedundancyState;
  private nodes: readonly NodeCondition[] = [];
  /**
   * The time since which all nodes have been healthy, or `null` if some are not. A healthy node
   * accepts writes, has no lost data to repair, and is reachable by all other nodes.
   */
  private healthySinceMs: number | null = null;
  /**
   * The nodes that were missing data when they were last seen up, each with the wall-clock time at
   * which that was first observed.
   */
  private readonly behind = new Map<ActorAddress, number>();

  constructor(saved: RedundancyState) {
    this.current = saved;
  }

  /** The state to persist. The same object is returned until the state changes. */
  get state(): RedundancyState {
    return this.current;
  }

  /**
   * Updates the state from the condition of all nodes. The host calls this about once a second, and
   * immediately when a node stops or starts, before it notifies other nodes. Nodes that stop
   * together, such as those of one thread, must be reported in one call. Otherwise, the disk of the
   * last one would appear to hold sole replicas.
   * @param nodes The members of the current ring.
   */
  look(nodes: readonly NodeCondition[], wallMs: number): void {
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
    // `Math.min` keeps the start time from lying in the future after the wall clock was set back.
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
   * The node that has been recovering lost data the longest, or `null` if there is none. It is
   * always `null` with fewer than three disks.
   *
   * With three or more disks, no disk is listed as holding sole replicas. A write that this node
   * lost may still exist on only one other disk. If that disk fails too, the node cannot finish
   * anti-entropy, and map operations wait.
   */
  get catchingUp(): { readonly address: ActorAddress; readonly sinceMs: number } | null {
    const [first] = [...this.behind].sort(([, a], [, b]) => a - b);
    if (first === undefined || disksOf(this.nodes).length < 3) return null;
    return { address: first[0], sinceMs: first[1] };
  }

  /**
   * The disk whose nodes may be excluded from quorums while they are down, or `null`. All of the
   * following must hold:
   * - The cluster has exactly two disks.
   * - Only the other disk holds sole replicas.
   * - No node on this disk accepts writes. A node that is back but still missing data is ignored
   *   while another node is down, because it cannot finish anti-entropy without that node.
   *
   * The host first saves {@link state} durably on the other disk and stops this disk's read-only
   * nodes. Only then does it report the exclusion to clients. When this value changes, the host
   * reports the nodes as `down` again.
   */
  get excludable(): string | null {
    const disks = disksOf(this.nodes);
    const redundant = disks.filter((disk) => this.canLose(disk));
    if (disks.length !== 2 || redundant.length !== 1) return null;
    const own = this.nodes.filter(({ disk }) => disk === redundant[0]);
    const writing = own.filter(acceptsWrites);
    return writing.length < own.length && writing.every(isBehind) ? redundant[0]! : null;
  }

  /**
   * True if a node that starts on this disk must assume that it is missing writes, because another
   * disk may hold their only replicas.
   */
  mustCatchUp(disk: string): boolean {
    return this.current.alone.some((other) => other.disk !== disk);
  }

  /** True if losing all nodes of this disk would lose no acknowledged write. */
  canLose(disk: string): boolean {
    return this.current.alone.every((other) => other.disk !== disk);
  }
}

/** True if no other disk is certain to have all writes that this disk has acknowledged. */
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
    // This disk has no writable node now, so the question is whether `node` has the disk's last
    // writes. A read-only node may have missed them, because the host notices that state only in
    // this update. A stopped node is different: the host notices a stop immediately.
    return isBehind(node) || (wasWriting && node.stats?.isReadOnly === true);
  };
  return disksOf(nodes).every(
    (other) => other === disk || nodes.some((node) => node.disk === other && mayLack(node)),
  );
}

/** True if a node has lost no data and accepts replicated writes from all these senders. */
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
