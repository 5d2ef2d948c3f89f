/**
 * The simulated host's monitor for shared disks (`lib/core/ring/disks.ts`). It passes the status of
 * all nodes to the disk redundancy tracker, and excludes the nodes of a failed disk from quorums
 * when the tracker allows it.
 *
 * The tracker's state counts as durable immediately, so it survives process crashes and power
 * losses.
 */

import type { NodeStatus } from '../../../client/node-health.ts';
import type { ActorAddress } from '../../../core/base/address.ts';
import { diskOf } from '../../../core/ring/disks.ts';
import type { Ring } from '../../../core/ring/ring.ts';
import { DiskRedundancy, type NodeCondition } from '../../../core/runtime/disk-redundancy.ts';

interface DiskWatchOptions {
  readonly clock: { readonly nowMs: number };
  readonly ringOf: () => Ring;
  readonly statsOf: (node: ActorAddress) => NodeCondition['stats'];
  readonly stop: (node: ActorAddress) => void;
  /** Notifies the clients of a change in a node's status. */
  readonly onStatus: (member: ActorAddress, status: NodeStatus) => void;
  /** Runs `action` at the virtual time `timeMs`. */
  readonly schedule: (timeMs: number, action: () => void) => void;
}

const CHECK_MS = 1000;
/**
 * The delay between the decision to exclude nodes from quorums and the exclusion. It simulates the
 * fsync of that decision.
 */
const EXCLUDE_MS = 2;

/**
 * Tracks which simulated disks can fail without data loss. When such a disk fails, it excludes the
 * disk's nodes, which tells clients to continue without them.
 */
export class DiskWatch {
  /** Computes which disks can fail without data loss. */
  readonly cover = new DiskRedundancy({ alone: [] });
  /** The nodes that clients were told not to wait for. */
  readonly excluded = new Set<ActorAddress>();
  private readonly options: DiskWatchOptions;
  private nodes: readonly NodeCondition[] = [];

  constructor(options: DiskWatchOptions) {
    this.options = options;
  }

  /**
   * Checks which disks have failed and which are safe to lose, now and then once per second of
   * virtual time.
   */
  start(): void {
    const { clock, schedule } = this.options;
    this.look();
    schedule(clock.nowMs + CHECK_MS, () => this.start());
  }

  /** Returns the disk of a member of the current ring, or `null` for any other node. */
  diskOf(node: ActorAddress): string | null {
    return this.nodes.find(({ address }) => address === node)?.disk ?? null;
  }

  /**
   * Returns true if the node must catch up with the other replicas when it starts, because another
   * disk may hold the sole replicas of some writes.
   */
  mustCatchUp(node: ActorAddress): boolean {
    const disk = this.diskOf(node);
    return disk !== null && this.cover.mustCatchUp(disk);
  }

  /**
   * Updates which disks have failed and which are safe to lose. Call it after nodes stop or start,
   * before clients are notified.
   */
  look(): void {
    const { clock, ringOf, statsOf, onStatus, schedule } = this.options;
    this.nodes = ringOf().members.flatMap((member) => {
      const { address } = member;
      const disk = diskOf(member);
      return disk === null ? [] : [{ address, disk, stats: statsOf(address) }];
    });
    this.cover.look(this.nodes, clock.nowMs);
    const { excludable: excludableDisk } = this.cover;
    for (const node of [...this.excluded]) {
      if (statsOf(node) === null && excludableDisk !== null && this.diskOf(node) === excludableDisk)
        continue;
      this.excluded.delete(node);
      onStatus(node, 'down');
    }
    if (excludableDisk !== null) schedule(clock.nowMs + EXCLUDE_MS, () => this.exclude());
  }

  private exclude(): void {
    const { statsOf, stop, onStatus } = this.options;
    for (const { address, disk } of this.nodes) {
      if (disk !== this.cover.excludable || this.excluded.has(address)) continue;
      const stats = statsOf(address);
      // A read-only node on the failed disk is stopped first. That triggers another check of the
      // disks, which then excludes the node from quorums.
      if (stats?.isReadOnly === true) stop(address);
      if (stats !== null) continue;
      this.excluded.add(address);
      onStatus(address, 'excluded');
    }
  }
}
